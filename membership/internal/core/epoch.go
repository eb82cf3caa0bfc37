package core

import (
	"fmt"
	"slices"
	"time"

	"github.com/clusterluck/clusterluck/membership/internal/liveness"
	"github.com/clusterluck/clusterluck/membership/internal/placement"
)

// An Era, or collection epoch, is the part of a ring's history between two collections of tombstones. Deleting a
// tombstone is safe if nothing that it superseded can return, so a node merges only the data
// of its own epoch, and enters the next only by merging the tombstones that were deleted.
//
// An Era is immutable. The nil Era is the first of every ring, and has the ID 0.
type Era struct {
	ID     uint64             `cbor:"1,keyasint,omitempty"` // the number of collections, and 32 random bits
	Parent uint64             `cbor:"2,keyasint,omitempty"` // the ID of the epoch before
	Tombs  []*placement.Entry `cbor:"3,keyasint,omitempty"` // deleted when the epoch began
}

func (e *Era) id() uint64 {
	if e == nil {
		return 0
	}
	return e.ID
}

// tomb returns the entry of id that was deleted when the epoch began, or nil.
func (e *Era) tomb(id string) *placement.Entry {
	if e != nil {
		for _, t := range e.Tombs {
			if t.Key() == id {
				return t
			}
		}
	}
	return nil
}

// Collections returns the number of collections that preceded the epoch with the given ID.
func Collections(epoch uint64) uint64 { return epoch >> 32 }

// Features is the set of protocol extensions that a node implements.
type Features uint64

// The extensions.
const (
	FeatureEras  Features = 1 << iota // the node keeps epochs apart
	FeatureForks                      // it handles Fork

	features = FeatureEras | FeatureForks // of this release
)

// errLegacy ends a meeting with a node that lacks FeatureEras.
var errLegacy = fmt.Errorf("it runs an older release, which cannot join a ring that has forgotten node IDs: %w", ErrOtherRing)

// Era returns the node's epoch.
func (n *Node) Era() *Era { return n.gc.epoch }

// lastEntry returns the entry of id, even if the last collection has deleted it.
func (n *Node) lastEntry(id string) *placement.Entry {
	if e := n.entry(id); e != nil {
		return e
	}
	return n.gc.epoch.tomb(id)
}

// setEpoch starts the wait for the next collection.
func (n *Node) setEpoch(now time.Time, e *Era) {
	n.gc = collector{epoch: e, unshared: n.gc.unshared, carried: n.gc.carried}
	n.ring.Era = e.id()
	if n.cfg.ForgetAfter > 0 && len(n.cfg.Operators) == 0 {
		n.gc.next = now
	}
}

// rejectLegacy reports whether m must be dropped because it comes from a release without epochs, and
// the ring has collected. Such a node could not follow the ring, so its probes are ignored
// too, and it is declared down.
func (n *Node) rejectLegacy(now time.Time, from string, m Message, out *Output) bool {
	p := n.peers.get(from)
	if p == nil {
		return false
	}
	switch m := m.(type) {
	case *Hello:
		p.features, p.legacy = m.Features, m.Features&FeatureEras == 0
	case *Meet:
		p.features, p.legacy = m.Features, m.Features&FeatureEras == 0
	}
	if !n.excludes(from) {
		return false
	}
	p.unidentified, p.heard = true, true
	switch m := m.(type) {
	case *Hello:
		if mine := n.entry(from); m.Self != nil && placement.Fenced(mine, m.Self) {
			n.send(from, &NotMember{Entry: mine, Ring: n.ring}, out)
		}
	case *Meet:
		n.send(from, &Reject{m.Ticket, OtherRing, n.ring.Name}, out)
	}
	const why = "it runs an older release, and this ring has forgotten node IDs; upgrade it"
	if n.noteForeign(now, from, why, out); !p.foreign {
		p.foreign = true
		out.Events = append(out.Events, Event{Kind: Foreign, Node: from, Why: why})
	}
	return true
}

// excludes reports whether a linked node lacks a feature that the ring requires.
func (n *Node) excludes(id string) bool {
	if n.gc.epoch == nil || n.Alone() {
		return false
	}
	p := n.peers.get(id)
	return p != nil && p.legacy
}

// inEpoch reports whether a member of this ring is in this node's epoch. If not, the later of
// the two sends the other its epoch.
func (n *Node) inEpoch(now time.Time, from string, epoch uint64, out *Output) bool {
	p := n.peers.get(from)
	if p != nil {
		p.epoch = epoch
	}
	if epoch == n.ring.Era {
		return true
	}
	n.disagree(from)
	if p == nil || p.toldEpoch == n.ring.Era && now.Before(p.toldEpochAt.Add(n.cfg.Period/2)) {
		return false
	}
	p.toldEpoch, p.toldEpochAt = n.ring.Era, now
	switch {
	case epoch > n.ring.Era:
		n.send(from, &Ready{Ring: n.ring}, out)
	case !n.Loading() || n.entry(from) != nil || epoch == n.gc.epoch.Parent:
		// The peer takes a Welcome without its entry to mean that it is out, so a node that is still
		// loading must not send one by mistake.
		n.welcome(from, 0, out)
	}
	return false
}

// binds reports whether a node that is in epoch ownEpoch, and has the entry own, must accept a
// tombstone from tombEpoch. It must not if the last collection deleted an entry that superseded
// the tombstone. Any earlier one may have too, and the node may have joined again since.
func binds(tomb *placement.Entry, tombEpoch uint64, own *placement.Entry, ownEpoch *Era) bool {
	if tomb != nil && ownEpoch.tomb(tomb.Key()).Supersedes(tomb) {
		return false
	}
	return Collections(tombEpoch)+1 >= Collections(ownEpoch.id()) || tomb.Supersedes(own)
}

// moot reports whether a node's exit, which it remembers from another epoch, loses against the
// ring's entry for it. It is then not merged, because it may hold operations whose tombstones are gone.
func moot(exit *placement.Entry, exitEpoch uint64, listing *placement.Entry, epoch uint64, p placement.Policy) bool {
	merged := placement.Merge(listing, exit)
	return exitEpoch != epoch && merged != listing && merged.Present(p)
}

// An invitation is the part of a Meet or Welcome that can move a node to the sender's epoch.
type invitation struct {
	from       string
	epoch      *Era
	ring       Identity // has the sender's ring IDs
	ringIDs    []*placement.Entry
	self, peer *placement.Entry
	entries    []*placement.Entry // of a Welcome
	ticket     Ticket             // of this node's own meeting, if the message answers one
	meeting    bool               // the two nodes are to be in one ring
	explicit   bool               // even if this node is out of the sender's
}

// invitation returns the invitation of a Meet that the node with the ID self has received.
func (m *Meet) invitation(self, from string) invitation {
	ring := Identity{RingIDs: m.MoreIDs}.with(m.RingIDs)
	return invitation{from, m.Era, ring, m.RingIDs, m.Self, entryFor(self, m.Peer), nil, 0, true, !m.Auto}
}

// entryFor returns e if it is an entry of id, and nil otherwise.
func entryFor(id string, e *placement.Entry) *placement.Entry {
	if e == nil || e.Key() != id {
		return nil
	}
	return e
}

// catchUp brings the node into the epoch of an invitation, and reports whether it is in it. The
// node may be standalone afterward.
func (n *Node) catchUp(now time.Time, in invitation, out *Output) bool {
	epoch := n.gc.epoch
	switch {
	case n.Alone() && !n.Writing():
		n.setEpoch(now, in.epoch)
		return true
	case in.epoch.id() == epoch.id():
		return true
	case in.epoch.id() < epoch.id() || n.Alone() || len(n.cfg.Operators) > 0: // signatures do not cover epochs
		return false
	case !n.ring.sharesID(in.ring):
		// This node may know of its removal from that ring, though the sender does not.
		if why := exclusion(n.standing(in.ringIDs, in.peer)); why != 0 && !in.explicit {
			n.handleReject(now, in.from, &Reject{Ticket: in.ticket, Reason: why}, out)
			return false
		}
		if !in.meeting || n.leave != nil || n.Writing() { // a write may add ring IDs
			return false
		}
		n.adoptEpoch(now, in, out)
		return true
	}
	if mine := n.lastEntry(in.from); placement.Fenced(mine, in.self) && binds(mine, epoch.id(), in.self, in.epoch) {
		n.send(in.from, &NotMember{Entry: mine, Ring: n.ring}, out)
		return false
	}
	n.peers.notifier = in.from
	switch {
	case n.adopted(in):
		n.adoptEpoch(now, in, out)
	case n.follows(in.epoch):
		if in.epoch.Parent != epoch.id() { // two members collected at once, and the greater ID wins
			n.undoCollection(now, out)
		}
		n.advance(now, in.epoch, in.epoch.Tombs, out)
	case in.peer.Present(n.settings.Policy):
		return n.discard(now, in, n.survivors(in.peer), out)
	case in.explicit:
		return n.discard(now, in, nil, out)
	default:
		n.expel(now, in.peer, out)
		return false
	}
	if !n.ousted {
		n.peers.notifier = ""
	}
	return true
}

// follows reports whether a later epoch is a child or a sibling of the node's own.
func (n *Node) follows(later *Era) bool {
	return later.Parent == n.ring.Era || n.gc.epoch != nil && later.Parent == n.gc.epoch.Parent
}

// undoCollection restores the tombstones that were deleted when the node's epoch began.
func (n *Node) undoCollection(now time.Time, out *Output) {
	if n.gc.epoch == nil {
		return
	}
	for _, t := range n.gc.epoch.Tombs {
		n.merge(now, t, out)
	}
}

// advance enters the next epoch, and deletes tombs. It keeps an entry that has changed since it
// was collected.
func (n *Node) advance(now time.Time, next *Era, tombs []*placement.Entry, out *Output) {
	for _, t := range tombs {
		if !t.Collectable() || n.entry(t.Key()) == nil {
			continue
		}
		if n.merge(now, t, out); n.entry(t.Key()).Hash() == t.Hash() && t.Key() != n.id {
			n.table.Delete(t.Key())
			if t.Context().Count(n.author.Actor) > 0 {
				// Its next operation on the ID would claim to have seen its deleted ones, but not
				// the operations that those superseded.
				n.author = n.nextAuthor()
			}
			if n.peers.get(t.Key()) == nil { // the driver may still hold its address
				out.Links = append(out.Links, LinkOp{Op: Drop, Node: t.Key()})
			}
		}
	}
	n.det.Forget(func(id string) bool { return n.entry(id) == nil })
	n.pending.entries = slices.DeleteFunc(n.pending.entries, func(e *placement.Entry) bool { return next.tomb(e.Key()) != nil })
	n.pending.recs = slices.DeleteFunc(n.pending.recs, func(r *liveness.Rec) bool { return !n.seen(r.Node) })
	n.transfer = transfer{}
	n.setEpoch(now, next)
	n.saveLater(now, 0)
	n.sendReady(now, out)
}

// expel takes the node out of a ring that has collected twice without it. own is the ring's
// entry for the node. If that is gone too, the node counts as evicted.
func (n *Node) expel(now time.Time, own *placement.Entry, out *Output) {
	switch {
	case n.leave != nil || n.Writing(): // the next Welcome repeats it
	case own == nil:
		op := placement.Op{Kind: placement.Tomb, Reason: placement.Evicted}
		n.write(now, []operation{{n.id, n.entry(n.id), op}}, nil, func(time.Time, error, *Output) {}, out)
	default:
		_, op := n.entry(n.id).Winner(n.settings.Policy)
		// Replace the entry instead of merging it. A merge could revive an operation that a collected
		// tombstone had superseded.
		n.table.Set(own)
		n.ousted, n.weight = true, op.Weight
	}
}

// takeTombstone merges the entry by which a member in the given epoch regards this node as out.
func (n *Node) takeTombstone(now time.Time, from string, tomb *placement.Entry, epoch uint64, out *Output) {
	if !n.uncollectedSince(epoch) && !n.present(from) && !n.ousts(tomb) {
		return // it would change nothing, but may hold operations whose tombstones are gone
	}
	own := n.entry(n.id)
	n.take(now, tomb, PassFew, from, out)
	// If the ring forgot the node before it wrote tomb, the node must not bring its old entry back.
	// A node that stays in the ring needs that entry's history.
	if n.mustReset() && epoch != n.ring.Era && !tomb.Supersedes(own) && own.Present(n.settings.Policy) {
		n.table.Set(tomb)
	}
}

// uncollectedSince reports whether it is certain that no collection has deleted an entry of this node
// since the given epoch.
func (n *Node) uncollectedSince(epoch uint64) bool {
	if epoch == n.ring.Era {
		return true
	}
	own := n.gc.epoch
	return own != nil && own.Parent == epoch && own.tomb(n.id) == nil
}

// discard drops the tables, which may hold operations whose tombstones are gone, so that the
// node enters the ring of an invitation as if it had lost its disk. It brings the carried
// entries with it. discard reports false if the node is leaving.
func (n *Node) discard(now time.Time, in invitation, carried []*placement.Entry, out *Output) bool {
	if n.leave != nil {
		return false
	}
	for e := range n.Members() {
		if e.Key() != n.id {
			out.Events = append(out.Events, Event{Kind: Exited, Node: e.Key(), Entry: e, Why: "this node is reloading the ring"})
		}
	}
	out.Events = append(out.Events, Event{Kind: Reloaded, Node: n.id, By: in.from})
	_, own := n.entry(n.id).Winner(n.settings.Policy)
	name, past, meets := n.ring.Name, n.past, n.meets
	n.meets = nil
	n.reset(now, ErrChanged, []string{in.from}, out)
	n.ring.Name, n.past, n.meets, n.weight, n.gc.carried = name, past, meets, own.Weight, carried
	for _, m := range meets {
		m.joined, m.had = false, nil
	}
	n.setEpoch(now, in.epoch)
	return true
}

// survivors returns the entries that a lagging member keeps when it discards its tables. listing
// is the ring's entry for it. If that shows a new admission, the node was out, and keeps nothing.
func (n *Node) survivors(listing *placement.Entry) []*placement.Entry {
	if n.readmits(listing) {
		return nil
	}
	return slices.AppendSeq(ringIDsOf(&n.table), n.gc.unshared.All()) // reserved keys are never collected
}

// readmits reports whether a ring's entry for this node shows an admission that the node has not seen.
func (n *Node) readmits(listing *placement.Entry) bool {
	dot, op := listing.Winner(n.settings.Policy)
	return op.Kind == placement.Present && op.Reason != placement.Updated && !n.entry(n.id).Context().Covers(dot)
}

// deliverCarried merges the entries that survived a discard, once the node is in a ring again.
func (n *Node) deliverCarried(now time.Time, out *Output) {
	if len(n.gc.carried) == 0 || n.Alone() {
		return
	}
	for _, e := range n.gc.carried {
		if t := n.gc.epoch.tomb(e.Key()); t == nil || !t.Supersedes(e) {
			n.take(now, e, PassAll, "", out)
		}
	}
	n.gc.carried = nil
	n.saveLater(now, 0)
}

// noteWritten records a change that this node has confirmed to its caller. Until another node
// can have merged it, no deleted tombstone can have superseded it, so it may survive a discard.
// That preserves the changes made on a node that was restored from an old backup.
func (n *Node) noteWritten(e *placement.Entry) {
	switch _, op := e.Winner(n.settings.Policy); op.Reason {
	case placement.Inserted, placement.Updated, placement.Removed:
		if n.cfg.ForgetAfter > 0 && e.Key() != n.id {
			n.gc.unshared.Set(e)
		}
	}
}

// noteSent forgets the unshared changes if the receiver of m may merge them.
func (n *Node) noteSent(to string, m Message) {
	switch m.(type) {
	case *Rumor, *Items, *Meet, *Welcome:
		if p := n.peers.get(to); p == nil || p.epoch <= n.ring.Era {
			n.gc.unshared = placement.Table{}
		}
	}
}
