package core

import (
	"cmp"
	"slices"
	"time"

	"github.com/clusterluck/clusterluck/membership/internal/liveness"
	"github.com/clusterluck/clusterluck/membership/internal/placement"
)

// A ring has forked if the two sides of a partition have evicted each other. Each side then
// tells the other that it is out, and neither is lagging. A node therefore contests such a
// claim with a Fork message, and the sides stay separate. They merge only by the nodes of the
// smaller side giving up their ring and joining the larger one, which is left undisturbed.
//
// A node contests the eviction of a live peer as it does its own. The other side has no claim
// against a node that joined during the partition, or that it has inserted again. Such a node
// would otherwise merge both tables, and pass on the evictions as a trusted member.

// restoreGrace is the number of Periods after its start in which a node claims no side but itself.
// Nodes that were restored from old backups together look like a side until their ring finds them.
// See also [Node.defendsPeers].
const restoreGrace = 30

// linkGrace is the number of Periods that a node has, after changing sides, to link to its new side.
const linkGrace = 5

// A Side describes the members that are alive on one side of a fork.
type Side struct {
	Live  uint32 `cbor:"1,keyasint,omitempty"` // their number
	First string `cbor:"2,keyasint,omitempty"` // their lowest ID
}

// compare orders two sides, in the given epochs. The greater one survives a merge.
func (s Side) compare(epoch uint64, o Side, otherEpoch uint64) int {
	return cmp.Or(cmp.Compare(s.Live, o.Live), cmp.Compare(epoch, otherEpoch), cmp.Compare(o.First, s.First))
}

func (s *Side) add(id string) {
	if s.Live++; s.First == "" || id < s.First {
		s.First = id
	}
}

// sides returns an upper and a lower bound of this node's side, without the node other. The
// lower bound needs links as evidence, because the records may come from an old disk. A node
// compares its own upper bound with the other's lower bound, so the larger side never yields.
func (n *Node) sides(other string) (most, least Side) {
	neighbors := uint32(0)
	for e := range n.Members() {
		id := e.Key()
		r, known := n.det.Records().Get(id)
		p := n.peers.get(id)
		switch {
		case id == n.id:
			most.add(id)
			least.add(id)
		case id == other, !known, r.Status >= liveness.Down, slices.Contains(n.foreignIDs, id):
		case p == nil:
			most.add(id)
		case !p.forked:
			most.add(id)
			if p.wanted {
				neighbors++
			}
			if p.up && p.agreed && !p.unidentified {
				least.add(id)
			}
		}
	}
	if n.around.sparse && 2*(least.Live-1) > neighbors {
		least = most // most neighbors vouch for the records of the others
	}
	return most, least
}

// contests reports whether the claim that this node or a live peer is out comes from the other side
// of a fork. tomb is the sender's entry for that node, or nil if the sender has forgotten it.
func (n *Node) contests(from string, tomb *placement.Entry) bool {
	_, op := tomb.Winner(n.settings.Policy)
	switch {
	case n.leave != nil || op.Reason == placement.Left:
		return false
	case op.Reason == placement.Removed:
		return n.exclusionOf(from) == Evicted
	case n.opposes(from, op):
		return true
	}
	// The other side may consist of nodes that this one has forgotten, has never known, or has
	// inserted again.
	trusted := n.onThisSide(from) && n.present(op.By)
	return !trusted && n.selfSufficient(from)
}

// opposes reports whether this side has evicted or removed the sender of an operation, or its author.
func (n *Node) opposes(from string, op placement.Op) bool {
	return n.exclusionOf(from) != 0 || n.exclusionOf(op.By) != 0
}

// exclusionOf returns the reason why a node is out of this ring, or 0 if it is not known to be.
func (n *Node) exclusionOf(id string) RejectReason {
	return exclusion(n.lastEntry(id), n.settings.Policy)
}

// selfSufficient reports whether this side has a majority of its ring, and may evict the rest.
// Whichever side has evicted this node, this one has then evicted it too, or is about to.
func (n *Node) selfSufficient(other string) bool {
	side, confirmed := n.sides(other)
	if n.present(other) {
		side = confirmed // a member is the likely source of news, so demand evidence
	}
	voters := 0 // as in mayEvict
	for e := range n.Members() {
		if r, known := n.det.Records().Get(e.Key()); known && r.Status != liveness.Left {
			voters++
		}
	}
	spared := slices.ContainsFunc(n.absent.list, func(a absence) bool { return a.spared })
	evicts := n.cfg.RemoveDownAfter > 0 && n.mayEvict() && !spared
	return 2*int(side.Live) > voters && (n.unreachable() == 0 || evicts)
}

// contestsInvitation reports whether an invitation comes from the other side of a fork.
func (n *Node) contestsInvitation(now time.Time, in invitation) bool {
	if n.Alone() || in.self == nil || !n.ring.sharesID(in.ring) {
		return false
	}
	p := n.peers.get(in.from)
	handlesForks := p != nil && p.features&FeatureForks != 0
	if in.explicit && !handlesForks {
		return false // the meeting would fail, because an older release ignores Fork
	}
	own := n.entry(n.id)
	later := in.epoch.id() > n.ring.Era && !n.adopted(in)
	next := later && n.follows(in.epoch) // accepting would merge the deleted tombstones
	gap := later && !next                // accepting would drop the tables
	deleted := in.epoch.tomb(n.id)
	switch {
	case next && n.defendsPeers(now, in.from, in.epoch.Tombs):
		return true
	case (next || in.epoch.id() == n.ring.Era) && n.defendsPeers(now, in.from, in.entries):
		return true
	case n.claimsOut(in.peer):
		return n.contests(in.from, in.peer)
	case next && n.claimsOut(deleted), in.epoch.id() != n.ring.Era && deleted.Supersedes(own):
		return n.contests(in.from, deleted)
	case gap && handlesForks && n.leave == nil && n.diverged(in):
		return true // the larger side must be known first
	}
	// A member that merely lags is listed by the entry that it has. Otherwise it is forgotten, has
	// changed sides, or the other side has inserted it again.
	return gap && in.peer.Hash() != own.Hash() && n.contests(in.from, nil)
}

// diverged reports whether this node has a history of its own since it parted from the sender of
// an invitation, which a node that merely lags has not.
func (n *Node) diverged(in invitation) bool {
	own := n.entry(n.id)
	if !n.readmits(in.peer) {
		// The node has entered a ring again, which the sender's entry for it does not show.
		dot, op := own.Winner(n.settings.Policy)
		reentered := in.peer != nil && op.Reason != placement.Updated && !in.peer.Context().Covers(dot)
		return reentered || n.past.entry(in.ring, nil).Supersedes(in.peer)
	}
	// The sender has admitted it again. Meanwhile its ring has merged with one that the sender does
	// not know, or its entry has changed on this side too.
	unknown := func(id uint64) bool { return !slices.Contains(in.ring.RingIDs, id) }
	concurrent := related(own, in.peer) && !in.peer.Context().Descends(own.Context())
	return concurrent || slices.ContainsFunc(n.ring.RingIDs, unknown)
}

// contestEntries contests gossip that would put this node or a live peer out, and reports whether
// it did. The other entries then come from the same side, and must not be merged either.
func (n *Node) contestEntries(now time.Time, from string, entries []*placement.Entry, out *Output) bool {
	contested := func(e *placement.Entry) bool { return e.Key() == n.id && n.ousts(e) && n.contests(from, e) }
	if !slices.ContainsFunc(entries, contested) && !n.defendsPeers(now, from, entries) {
		return false
	}
	n.contest(now, from, false, out)
	return true
}

// defendsPeers reports whether the entries hold an eviction of a live peer that this node contests.
// Only a link with agreement shows that a peer is live, because records may come from an old disk.
//
// A node that has just resumed from its disk may share an outdated ring with that peer. It therefore
// defends the peer only against a side that its table shows as out.
func (n *Node) defendsPeers(now time.Time, from string, entries []*placement.Entry) bool {
	maybeRestored := n.resumed && n.startedRecently(now)
	return slices.ContainsFunc(entries, func(e *placement.Entry) bool {
		if e.Key() == from || !n.evictsMember(e) {
			return false
		}
		if _, op := e.Winner(n.settings.Policy); maybeRestored && !n.opposes(from, op) {
			return false
		}
		p := n.peers.get(e.Key())
		return p != nil && p.up && p.agreed && !p.unidentified && n.contests(from, e)
	})
}

// startedRecently reports whether the node is within its [restoreGrace].
func (n *Node) startedRecently(now time.Time) bool {
	return now.Before(n.started.Add(restoreGrace * n.cfg.Period))
}

// postpones reports whether a node that has just changed sides must ignore gossip for now. It may
// hold the evictions of the former side, which the node cannot contest before it has its new links.
// Anti-entropy repeats the entries.
func (n *Node) postpones(now time.Time, from string, entries []*placement.Entry) bool {
	if !now.Before(n.changedSides.Add(linkGrace*n.cfg.Period)) || n.onThisSide(from) {
		return false
	}
	return slices.ContainsFunc(entries, func(e *placement.Entry) bool {
		r, known := n.det.Records().Get(e.Key())
		return known && r.Status == liveness.Alive && n.evictsMember(e)
	})
}

// onThisSide reports whether a peer's placement table has equaled this node's, and their link has
// had agreement since. Agreement alone proves less, because harmless gossip crosses a fork.
func (n *Node) onThisSide(id string) bool {
	p := n.peers.get(id)
	return p != nil && p.agreed && p.matched
}

// evictsMember reports whether merging e would evict another member.
func (n *Node) evictsMember(e *placement.Entry) bool {
	id := e.Key()
	if e.Present(n.settings.Policy) || id == n.id || !n.present(id) {
		return false
	}
	mine := n.entry(id)
	if !related(mine, e) {
		return false // it was evicted from a ring that this one is merging with
	}
	_, op := placement.Merge(mine, e).Winner(n.settings.Policy)
	return op.Reason == placement.Evicted && op.By != id // a node evicts itself to change sides
}

// related reports whether two entries have an author in common.
func related(a, b *placement.Entry) bool {
	return slices.ContainsFunc(slices.Collect(a.Context().Actors()), b.Context().Has)
}

// claimsOut reports whether e shows this node as out, by an operation that the node has not seen.
// A concurrent operation in its own entry may still win over that one.
func (n *Node) claimsOut(e *placement.Entry) bool {
	return !e.Present(n.settings.Policy) && placement.Fenced(e, n.entry(n.id))
}

// ousts reports whether merging an entry of this node would put it out of the ring.
func (n *Node) ousts(e *placement.Entry) bool {
	return !placement.Merge(n.entry(n.id), e).Present(n.settings.Policy)
}

// contest tells a node that it is on the other side of a fork. reply marks the answer to a Fork.
func (n *Node) contest(now time.Time, to string, reply bool, out *Output) {
	n.noteFork(now, to, out)
	_, side := n.sides(to)
	m := &Fork{Ring: n.ring, Peer: n.entry(to), Listed: n.present(to), Side: side, Meeting: n.meetingExplicitly(to), Reply: reply}
	if !m.Meeting && n.startedRecently(now) {
		m.Side = Side{1, n.id}
	}
	n.send(to, m, out)
}

// noteFork stops gossip to a peer on the other side of a fork, and reports it once per link.
func (n *Node) noteFork(now time.Time, id string, out *Output) {
	p := n.peers.get(id)
	if p == nil {
		return
	}
	p.unidentified, p.agreed = true, false
	if !p.forked {
		p.forked, p.forkedAt = true, now
		const why = "it is on the other side of a partition in which both sides evicted; meet it to merge the two"
		out.Events = append(out.Events, Event{Kind: Foreign, Node: id, Why: why})
	}
}

// handleFork decides whether this node gives up its ring for the sender's.
func (n *Node) handleFork(now time.Time, from string, m *Fork, out *Output) {
	p := n.peers.get(from)
	if p == nil || n.leave != nil || !n.ring.sharesID(m.Ring) || m.Peer != nil && m.Peer.Key() != n.id {
		return
	}
	n.noteFork(now, from, out)
	if own, _ := n.sides(from); m.Side.compare(m.Ring.Era, own, n.ring.Era) <= 0 {
		if !m.Reply {
			n.contest(now, from, true, out)
		}
		return
	}
	switch {
	case m.Meeting || n.meetingExplicitly(from):
		n.changeSides(now, from, out)
	case m.Listed:
		// The sender may count other members too that are about to turn out to be on this side.
		if !now.Before(p.forkedAt.Add(n.cfg.Period / 2)) {
			n.changeSides(now, from, out)
		}
	case exclusion(m.Peer, n.settings.Policy) == Outside && n.ousts(m.Peer):
		n.takeTombstone(now, from, m.Peer, m.Ring.Era, out)
	case n.cfg.AutoReadmit || n.present(from): // in the latter case, this side has begun to move
		n.changeSides(now, from, out)
	}
}

// changeSides makes the node evict itself, and then join the ring of host; see [Node.applyRemoval].
func (n *Node) changeSides(now time.Time, host string, out *Output) {
	if n.Writing() {
		return // the Fork is repeated
	}
	op := placement.Op{Kind: placement.Tomb, Reason: placement.Evicted}
	n.write(now, []operation{{n.id, n.entry(n.id), op}}, nil, func(_ time.Time, err error, _ *Output) {
		if err == nil && n.ousted {
			n.peers.notifier, n.changing = host, true
		}
	}, out)
}
