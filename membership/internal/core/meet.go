package core

import (
	"slices"
	"time"

	"github.com/clusterluck/clusterluck/membership/internal/liveness"
	"github.com/clusterluck/clusterluck/membership/internal/placement"
)

// meetTries is the number of Periods after which an unanswered meeting fails.
const meetTries = 10

// A meeting is a handshake in progress that puts this node and another into one ring. The node
// sends Meet, receives Welcome, and sends its own entry. The meeting completes when the other
// node acknowledges that entry.
type meeting struct {
	ticket Ticket
	node   string
	auto   bool      // not requested by an operator, so it does not readmit a removed node
	silent bool      // its end produces no Done
	joined bool      // the Welcome has arrived; this node's entry is not yet acknowledged
	had    *Welcome  // that Welcome, if it has entries
	again  time.Time // when to repeat the last message
	until  time.Time
}

// Meet merges the rings of this node and another, either of which may be standalone. Third
// nodes that either side knows to be removed stay removed. Between two members of one ring it
// only synchronizes the tables.
//
// The driver must have dialed the node. If that link ends, it is asked to dial the same
// address again.
func (n *Node) Meet(now time.Time, node string, out *Output) Ticket {
	return n.meet(now, node, false, out)
}

// Rejoin is Meet for an automatic seed search. It fails with [ErrRemoved] if the node was
// removed from the other's ring.
func (n *Node) Rejoin(now time.Time, node string, out *Output) Ticket {
	return n.meet(now, node, true, out)
}

func (n *Node) meet(now time.Time, node string, auto bool, out *Output) Ticket {
	t := n.ticket()
	switch {
	case n.leave != nil:
		n.done(t, ErrLeaving, out)
	case node == n.id:
		n.done(t, nil, out)
	case auto && n.StaysOut():
		n.done(t, ErrOut, out) // it left or was removed during the search
	default:
		m := &meeting{ticket: t, node: node, auto: auto, until: now.Add(meetTries * n.cfg.Period)}
		n.meets = append(n.meets, m)
		n.askToMeet(now, m, out)
	}
	return t
}

func (n *Node) askToMeet(now time.Time, m *meeting, out *Output) {
	m.again = now.Add(n.cfg.Period)
	if n.excludes(m.node) {
		n.endMeeting(now, m, errLegacy, out)
		return
	}
	if m.joined {
		n.introduce(m, out)
		return
	}
	if p := n.peers.get(m.node); m.auto && p != nil && p.up && !p.heard {
		n.repeatHello(now, p, false, out) // prompts its Hello, in case the first was lost
		return                            // if this node is out of that ring, the peer must learn that first
	}
	if n.known(m.node) != n.entry(m.node) { // the Meet must carry that change, once it is on disk
		m.again = now.Add(n.cfg.Period / 50)
		return
	}
	ringIDs, epoch := ringIDsOf(&n.table), n.gc.epoch
	if n.Alone() {
		if n.ringIDs == nil {
			n.ringIDs = n.initialRingIDs(now)
		}
		ringIDs, epoch = n.ringIDs, nil
	}
	n.send(m.node, &Meet{
		Ticket: m.ticket, Ring: n.ring.Name, Self: n.entry(n.id), Peer: n.entry(m.node), Rec: n.det.Self(), RingIDs: ringIDs, Auto: m.auto,
		Features: features, Era: epoch, MoreIDs: n.moreIDs(ringIDs),
	}, out)
}

// introduce sends this node's entry to the other side of a meeting, to be gossiped and
// acknowledged. It first sends the entries that the other side lacks, because as soon as the
// meeting completes, the caller may give that node a command that needs them, such as a
// removal.
func (n *Node) introduce(m *meeting, out *Output) {
	own := n.entry(n.id)
	if m.had != nil && n.table.Len() <= itemsMax {
		had := map[uint64]bool{own.Hash(): true}
		for _, e := range m.had.Entries {
			had[e.Hash()] = true
		}
		var lacks []*placement.Entry
		for e := range n.table.All() {
			if !had[e.Hash()] {
				lacks = append(lacks, e)
			}
		}
		if len(lacks) > 0 {
			n.send(m.node, &Items{Ring: n.ring, Self: own, Entries: lacks}, out)
		}
	}
	n.send(m.node, &Rumor{
		Ring: n.ring, Self: own, Recs: []*liveness.Rec{n.det.Self()}, Pass: PassAll, Ack: uint64(m.ticket),
	}, out)
}

// reunite meets a node that the table lists as a member but that is in another ring, for
// example because it and another member lost their disks and found each other first.
//
// It does not merge the rings if either node is out of the other's ring, or if the node's
// member sample shows nodes that were never in this ring. Nor does it if the node was only
// inserted and has never been reached: unlike a meeting, an insertion does not bring in the
// node's cluster.
func (n *Node) reunite(now time.Time, node string, ring Identity, sample Roster, out *Output) {
	_, heard := n.det.Records().Get(node)
	switch {
	case n.past.ring.sharesID(ring):
		n.noteForeign(now, node, "it belongs to a cluster that this node left or was removed from", out)
	case !heard, !n.knowsAll(sample):
		n.noteForeign(now, node, "it belongs to a separate cluster; meet it or remove it", out)
	case n.leave == nil && !n.meeting(node):
		m := &meeting{ticket: n.ticket(), node: node, auto: true, silent: true, until: now.Add(meetTries * n.cfg.Period)}
		n.meets = append(n.meets, m)
		n.askToMeet(now, m, out)
	}
}

// noteForeign records that a listed member is in another ring. Such a member is not chosen as
// a neighbor, because a node with only such neighbors would receive no gossip. A node that is
// no longer a member is ignored, or it would be dialed indefinitely.
func (n *Node) noteForeign(now time.Time, node, why string, out *Output) {
	if !n.present(node) {
		return
	}
	if p := n.peers.get(node); p != nil && !p.foreign {
		p.foreign = true
		out.Events = append(out.Events, Event{Kind: Foreign, Node: node, Why: why})
	}
	if !slices.Contains(n.foreignIDs, node) {
		n.foreignIDs = append(n.foreignIDs, node)
		n.watchForeign(node)
		n.absent.next = earlier(n.absent.next, now.Add(n.cfg.Period))
		if n.around.sparse {
			n.rearrange(now, node, out)
		}
	}
}

// watchForeign probes a member that appears to be in another ring, unless it is down. In a
// sparse mesh it is never chosen as a neighbor, so it would otherwise stay alive.
func (n *Node) watchForeign(node string) {
	if r, ok := n.det.Records().Get(node); ok && r.Status < liveness.Down && n.around.sparse && slices.Contains(n.foreignIDs, node) {
		n.det.Watch(node)
	}
}

// clearForeign reverses noteForeign for a member that is, or may be, in this ring after all.
func (n *Node) clearForeign(now time.Time, node string, out *Output) {
	if i := slices.Index(n.foreignIDs, node); i >= 0 {
		n.foreignIDs = slices.Delete(n.foreignIDs, i, i+1)
		if p := n.peers.get(node); p == nil || !p.wanted {
			n.det.Unwatch(node)
		}
		if n.around.sparse {
			n.consider(now, node, out)
		}
	}
}

// handleMeet replies to a Meet with Welcome or Reject. If this node is standalone, or is out
// according to the sender, it enters the ring first.
func (n *Node) handleMeet(now time.Time, from string, m *Meet, out *Output) {
	ring := Identity{RingIDs: m.MoreIDs}.with(m.RingIDs)
	sameRing := n.ring.sharesID(ring) // also if this node was out of that ring once, and returned
	reject := func(why RejectReason) { n.send(from, &Reject{m.Ticket, why, n.ring.Name}, out) }
	if n.contestsInvitation(now, m.invitation(n.id, from)) {
		if m.Auto {
			reject(Outside)
		}
		n.contest(now, from, false, out)
		return
	}
	if !n.Alone() && m.Era.id() < n.ring.Era { // the sender must first enter this epoch
		peer := m.Peer
		if sameRing {
			peer = nil // a collected tombstone may have superseded it
		}
		m = &Meet{Ticket: m.Ticket, Ring: m.Ring, Peer: peer, Auto: m.Auto, Era: n.gc.epoch}
	}
	ringIDs := m.RingIDs
	if m.Self == nil && (!n.Alone() || slices.ContainsFunc(ringIDs, n.unauthorized)) {
		ringIDs = nil // the sender is standalone, and will not found this ring
	}
	excluded := exclusion(n.entry(from), n.settings.Policy)
	switch {
	case n.foreign(m.Ring):
		reject(OtherRing)
		return
	case n.leave != nil:
		reject(Busy)
		return
	case n.known(from) == nil && n.checkCapacity(1) != nil:
		reject(Full)
		return
	case m.Auto && excluded != 0:
		reject(excluded)
		return
	case m.Auto && !sameRing && n.past.ring.sharesID(ring):
		reject(Outside)
		return
	case m.Auto && n.StaysOut():
		reject(Apart)
		return
	case m.Auto && exclusion(n.standing(ringIDs, m.Peer)) != 0:
		n.noteExclusion(now, from, sameRing, ringIDs, m.Peer, out)
		reject(Outside)
		return
	case !n.catchUp(now, m.invitation(n.id, from), out):
		reject(Busy)
		return
	}
	n.enter(now, m.Ring, ringIDs, m.Peer, out, func(now time.Time, err error, out *Output) {
		if err != nil {
			reject(Busy)
			return
		}
		// The removal of the sender may have arrived while the entry was being saved.
		if why := exclusion(n.entry(from), n.settings.Policy); m.Auto && why != 0 {
			reject(why)
			return
		}
		if m.Self != nil && m.Self.Key() == from && m.Era.id() == n.ring.Era {
			if mine := n.entry(from); !placement.Fenced(mine, m.Self) {
				n.take(now, m.Self, PassAll, from, out)
			}
		}
		n.welcome(from, m.Ticket, out)
	})
}

// noteExclusion handles a seed search by a member of a ring that this node is out of. That ring
// has the given IDs, and holds told as the entry of this node.
func (n *Node) noteExclusion(now time.Time, from string, sameRing bool, ringIDs []*placement.Entry, told *placement.Entry, out *Output) {
	switch {
	case sameRing && entryFor(n.id, told) != nil:
		n.take(now, told, PassFew, from, out) // this node has just learned that it is out
	case !sameRing && !n.Alone() && exclusion(n.standing(ringIDs, told)) == Evicted:
		n.noteStray(from, out)
	}
}

// welcome tells a node that this one is in the ring. A node that is not yet in it also gets
// the tables or, if they are large, the first members. In a sparse mesh it gets them once per
// link: a busy seed would otherwise fall further behind with every repeated Meet.
func (n *Node) welcome(to string, t Ticket, out *Output) {
	if n.excludes(to) {
		return
	}
	own := n.entry(n.id)
	peer := n.entry(to)
	m := &Welcome{Ticket: t, Ring: n.ring.Name, Self: own, Peer: peer, RingIDs: ringIDsOf(&n.table), Era: n.gc.epoch}
	m.MoreIDs = n.moreIDs(m.RingIDs)
	p := n.peers.get(to)
	switch {
	case p != nil && (!p.unidentified || p.welcomed && n.around.sparse):
	case n.table.Len() <= itemsMax:
		m.Entries = slices.Collect(n.table.All())
		m.Recs = slices.Collect(n.det.Records().All())
	default:
		m.Recs = []*liveness.Rec{n.det.Self()}
		for e := range n.Members() {
			if r, ok := n.det.Records().Get(e.Key()); ok && r.Node != n.id {
				m.Recs = append(m.Recs, r)
			}
			if m.Entries = append(m.Entries, e); len(m.Entries) == itemsMax {
				break
			}
		}
	}
	if p != nil && len(m.Entries) > 0 {
		p.welcomed = true
	}
	n.send(to, m, out)
}

// welcomeIfListed sends a Welcome to a standalone node if the table lists it as a member,
// because it was inserted or restarted without its disk.
func (n *Node) welcomeIfListed(to string, out *Output) {
	if e := n.entry(to); e.Present(n.settings.Policy) {
		if p := n.peers.get(to); p != nil {
			p.unidentified = true
		}
		n.welcome(to, 0, out)
	}
}

// handleWelcome handles the reply to a Meet, or a member's unsolicited notice that this node
// is in its ring.
func (n *Node) handleWelcome(now time.Time, from string, m *Welcome, out *Output) {
	if m.Self == nil || m.Self.Key() != from || n.foreign(m.Ring) {
		return
	}
	meeting := n.meetingWith(from, m.Ticket)
	ring := Identity{RingIDs: m.MoreIDs}.with(m.RingIDs)
	in := invitation{from, m.Era, ring, m.RingIDs, m.Self, entryFor(n.id, m.Peer), m.Entries, m.Ticket, meeting != nil, n.meetingExplicitly(from)}
	if n.contestsInvitation(now, in) {
		if meeting != nil && meeting.auto {
			n.endMeeting(now, meeting, ErrRemoved, out)
		}
		n.contest(now, from, false, out)
		return
	}
	if !n.catchUp(now, in, out) || n.leave != nil {
		return
	}
	if meeting == nil && in.explicit && !m.Peer.Present(placement.AddWins) {
		return // the answer to the Meet will supersede the entry
	}
	if meeting == nil {
		n.acceptListing(now, from, m, out)
		return
	}
	if meeting.joined {
		return
	}
	// The sender may not know of the removal, or may be an older version that does not
	// check for it again after saving.
	if why := exclusion(n.standing(m.RingIDs, m.Peer)); meeting.auto && why != 0 {
		n.handleReject(now, from, &Reject{Ticket: m.Ticket, Reason: why}, out)
		return
	}
	n.enter(now, m.Ring, m.RingIDs, m.Peer, out, func(now time.Time, err error, out *Output) {
		if err != nil {
			n.endMeeting(now, meeting, err, out)
			return
		}
		if m.Era.id() != n.ring.Era {
			return // the ring collected during the save, and the Meet is repeated
		}
		meeting.joined = true
		if len(m.Entries) > 0 {
			meeting.had = m
		}
		n.mergeWelcome(now, from, m, out)
		// If this node has entered another ring since it sent the Meet, that ring may have
		// removed the sender. The sender must then receive a new Meet, with its tombstone, to
		// rejoin.
		meeting.joined = meeting.auto || n.present(from)
		n.askToMeet(now, meeting, out)
	})
}

// acceptListing enters the ring of a member that lists this standalone node. If the member's entry
// for the node lacks the node's exit from that ring, the node sends the exit instead, and
// stays out.
func (n *Node) acceptListing(now time.Time, from string, m *Welcome, out *Output) {
	if !n.Alone() || m.Ticket != 0 || m.Peer == nil || m.Peer.Key() != n.id || !n.authorized(m.Peer) {
		return
	}
	ring := Identity{}.with(m.RingIDs)
	exit, exitEpoch := n.past.entry(ring, m.Peer), n.past.epoch(ring, m.Peer)
	collected := m.Peer.Present(placement.AddWins) && !binds(exit, exitEpoch, m.Peer, n.gc.epoch)
	_, policy := n.standing(m.RingIDs, nil)
	if collected || moot(exit, exitEpoch, m.Peer, n.ring.Era, policy) {
		n.past, exit = n.past.without(ring, m.Peer), nil
	}
	if placement.Merge(m.Peer, exit) != m.Peer {
		n.sendExit(from, ring, m.Peer, out)
		return
	}
	n.ring.Name = m.Ring
	n.mergeRingIDs(now, m.RingIDs, out)
	n.merge(now, m.Peer, out)
	n.mergeWelcome(now, from, m, out)
}

// mergeWelcome merges the contents of a Welcome, and starts to load the rest of the tables.
func (n *Node) mergeWelcome(now time.Time, from string, m *Welcome, out *Output) {
	if p := n.peers.get(from); p != nil {
		p.unidentified = false
	}
	n.clearForeign(now, from, out)
	n.load, n.transfer = load{from: from, fresh: n.members <= 1}, transfer{}
	n.take(now, m.Self, PassAll, from, out)
	n.mergeItems(now, from, &Items{Entries: m.Entries, Recs: m.Recs}, out)
	n.syncAt, n.synced = now, time.Time{}
	n.saveLater(now, 0)
}

func (n *Node) meetingWith(node string, t Ticket) *meeting {
	for _, m := range n.meets {
		if m.ticket == t && m.node == node {
			return m
		}
	}
	return nil
}

// meeting reports whether a meeting with the node is in progress.
func (n *Node) meeting(node string) bool {
	return slices.ContainsFunc(n.meets, func(m *meeting) bool { return m.node == node })
}

// meetingExplicitly is like meeting, but ignores seed searches.
func (n *Node) meetingExplicitly(node string) bool {
	return slices.ContainsFunc(n.meets, func(m *meeting) bool { return m.node == node && !m.auto })
}

func (n *Node) endMeeting(now time.Time, m *meeting, err error, out *Output) {
	if i := slices.Index(n.meets, m); i >= 0 {
		n.meets = slices.Delete(n.meets, i, i+1)
		if n.around.sparse && !n.near(m.node) && !n.meeting(m.node) {
			n.unwant(now, m.node) // relink skipped it during the meeting
		}
		if !m.silent {
			n.done(m.ticket, err, out)
		}
	}
}

// handleGot takes an acknowledgment: of this node's own entry after a meeting, of a page of a
// transfer, or of its leave announcement.
func (n *Node) handleGot(now time.Time, from string, m *Got, out *Output) {
	if meeting := n.meetingWith(from, Ticket(m.Ack)); meeting != nil && meeting.joined {
		n.endMeeting(now, meeting, nil, out)
	}
	if t := &n.transfer; t.peer == from && t.ack == Ticket(m.Ack) {
		n.nextPage(now, out)
	}
	n.confirmLeave(now, from, Ticket(m.Ack), out)
}

// handleReject ends a meeting that the other side has rejected, with two exceptions. A Busy
// peer is asked again. So is one whose ring evicted this node, if Config.AutoReadmit is set: a
// node without a disk has no other way to learn of its eviction.
func (n *Node) handleReject(now time.Time, from string, m *Reject, out *Output) {
	meeting := n.meetingWith(from, m.Ticket)
	if meeting == nil {
		return
	}
	switch {
	case m.Reason == OtherRing:
		n.endMeeting(now, meeting, ErrOtherRing, out)
	case m.Reason == Full:
		n.endMeeting(now, meeting, ErrFull, out)
	case m.Reason == Apart:
		n.endMeeting(now, meeting, ErrOut, out)
	case m.Reason == Evicted && n.Alone() && n.cfg.AutoReadmit:
		meeting.auto = false
		n.askToMeet(now, meeting, out)
	case m.Reason == Outside, m.Reason == Evicted:
		n.staysOut = n.Alone()
		p := n.peers.get(from)
		separate := p == nil || p.unidentified // otherwise this node is out of its own ring, and will be notified
		err := ErrRemoved
		if separate && m.Reason == Evicted && !n.Alone() {
			err = ErrStray
			n.noteStray(from, out)
		}
		n.endMeeting(now, meeting, err, out)
		if separate {
			n.noteForeign(now, from, "it is no longer in this ring, and belongs to another cluster", out)
		}
	}
}

func (n *Node) nextMeeting() (next time.Time) {
	for _, m := range n.meets {
		next = earlier(earlier(next, m.again), m.until)
	}
	return next
}

func (n *Node) tickMeetings(now time.Time, out *Output) {
	for _, m := range slices.Clone(n.meets) {
		switch {
		case due(m.until, now):
			n.endMeeting(now, m, ErrNoAnswer, out)
		case due(m.again, now):
			if p := n.peers.get(m.node); !m.auto && (p == nil || !p.up) { // a seed search dials again by itself
				out.Links = append(out.Links, LinkOp{Op: Dial, Node: m.node})
			}
			n.askToMeet(now, m, out)
		}
	}
}

// resumeMeetings makes the meetings with a node due immediately, because a link to it is
// ready.
func (n *Node) resumeMeetings(now time.Time, node string) {
	for _, m := range n.meets {
		if m.node == node {
			m.again = now
		}
	}
}
