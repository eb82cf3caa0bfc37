package core

import (
	"fmt"
	"slices"
	"time"

	"github.com/clusterluck/clusterluck/membership/internal/liveness"
	"github.com/clusterluck/clusterluck/membership/internal/placement"
)

// Receive handles a message from an authenticated node.
func (n *Node) Receive(now time.Time, from string, m Message, out *Output) {
	if IsClient(from) {
		n.serve(now, from, m, out)
		return
	}
	if n.rejectLegacy(now, from, m, out) {
		return
	}
	n.det.Heard(from)
	switch m := m.(type) {
	case *Probe:
		n.handleProbe(now, from, m, out)
	case *Hello:
		n.handleHello(now, from, m, out)
	case *Rumor:
		n.handleRumor(now, from, m, out)
	case *Got:
		n.handleGot(now, from, m, out)
	case *Sync:
		n.handleSync(now, from, m, out)
	case *Branches:
		n.handleBranches(now, from, m, out)
	case *Items:
		n.handleItems(now, from, m, out)
	case *Meet:
		n.handleMeet(now, from, m, out)
	case *Welcome:
		n.handleWelcome(now, from, m, out)
	case *Ready:
		n.handleReady(now, from, m, out)
	case *Reject:
		n.handleReject(now, from, m, out)
	case *NotMember:
		n.handleNotMember(now, from, m, out)
	case *Fork:
		n.handleFork(now, from, m, out)
	case *Broadcast:
		n.handleBroadcast(now, from, m, out)
	case *Have:
		n.handleHave(from, m, out)
	case *Want:
		n.handleWant(from, m, out)
	}
	n.settle(now, out)
}

// handleProbe passes a message to the failure detector, and compares the digest that it
// carries.
func (n *Node) handleProbe(now time.Time, from string, m *Probe, out *Output) {
	answers := len(out.Sends)
	n.det.Receive(now, from, m.Body, &n.live)
	n.drainDetector(now, out)
	switch m.Body.(type) {
	case *liveness.Ping:
		n.handleDigest(now, from, m.Digest, out)
		finishAcks(now, out.Sends[answers:], from, m)
	case *liveness.Ack:
		d := m.Digest
		if d == (Digest{}) {
			d = n.Digest() // the peer omitted it because it equaled the ping's
		}
		n.handleDigest(now, from, d, out)
		n.compareClocks(now, from, m, out)
	}
}

// finishAcks completes the acks to a ping. It omits a digest that equals the ping's, which is
// unambiguous because no node's digest is zero. It adds this node's time if the ping has one.
func finishAcks(now time.Time, answers []Send, to string, ping *Probe) {
	for _, s := range answers {
		m, ok := s.Msg.(*Probe)
		if !ok || s.To != to {
			continue
		}
		if _, ok := m.Body.(*liveness.Ack); !ok {
			continue
		}
		if m.Digest == ping.Digest {
			m.Digest = Digest{}
		}
		if ping.Time != 0 {
			m.Time, m.Asked = unix(now), ping.Time
		}
	}
}

// handleHello identifies a peer. A Hello is the first message on a link, and is repeated when
// the peer enters a ring.
func (n *Node) handleHello(now time.Time, from string, m *Hello, out *Output) {
	p := n.peers.get(from)
	if p == nil {
		return // the link has already closed
	}
	p.unidentified = !n.ring.sharesID(m.Ring)
	if n.past.ring.sharesID(m.Ring) && p.unidentified {
		n.sendExit(from, m.Ring, nil, out)
	}
	again := p.heard
	if !again {
		p.heard = true
		n.resumeMeetings(now, from)
	}
	if again || p.unidentified {
		n.repeatHello(now, p, false, out) // this node's Hello may have been lost
	}
	switch {
	case n.Alone():
		// If the peer lists this node, it will send a Welcome.
	case p.unidentified && n.foreign(m.Ring.Name):
		n.noteForeign(now, from, fmt.Sprintf("the node with its ID belongs to ring %q", m.Ring.Name), out)
	case len(m.Ring.RingIDs) == 0:
		n.welcomeIfListed(from, out)
	case p.unidentified:
		if n.present(from) {
			n.reunite(now, from, m.Ring, n.sampleOf(from, m), out)
		}
	case n.admit(now, from, m.Ring, m.Self, nil, PassAll, out):
		n.clearForeign(now, from, out)
		if m.Rec != nil && m.Rec.Node == from {
			n.learn(now, m.Rec, PassAll, from, out)
		}
		n.handleDigest(now, from, m.Digest, out)
		if mine := n.entry(from); !mine.Present(n.settings.Policy) {
			n.send(from, &NotMember{Entry: mine, Ring: n.ring}, out) // acknowledges that it is leaving
		}
	}
}

// admit reports whether the data in a message may be merged. It may not if the two nodes share
// no ring or are in different epochs, or if the sender was removed and does not know it, in
// which case admit sends NotMember. Nor may it if its entries come from the other side of a
// fork, which is judged by what this node knew of the sender before the message.
//
// An admitted sender's own entry is merged first, because other members fence the sender by
// it.
func (n *Node) admit(now time.Time, from string, ring Identity, self *placement.Entry, entries []*placement.Entry, pass Pass, out *Output) bool {
	if !n.ring.sharesID(ring) || self == nil || self.Key() != from {
		if p := n.peers.get(from); p != nil && p.up {
			p.unidentified = true
			n.repeatHello(now, p, len(ring.RingIDs) == 0, out) // the peer wrongly assumes a common ring
		}
		return false
	}
	current := n.inEpoch(now, from, ring.Era, out)
	mine := n.entry(from)
	same := mine != nil && mine.Hash() == self.Hash() // the usual case
	if !same && placement.Fenced(mine, self) {
		if p := n.peers.get(from); p != nil && n.exclusionOf(from) == Evicted {
			p.unidentified = true // it may be on the other side of a fork, and must not merge this table
		}
		n.send(from, &NotMember{Entry: mine, Ring: n.ring}, out)
		return false
	}
	if !current {
		return false
	}
	if n.contestEntries(now, from, entries, out) || n.postpones(now, from, entries) {
		return false
	}
	if p := n.peers.get(from); p != nil {
		p.unidentified = false
	}
	n.addRingIDs(ring)
	if !same {
		n.take(now, self, pass, from, out)
	}
	return true
}

// take merges an entry and, if the table changed, queues it for gossip according to pass.
func (n *Node) take(now time.Time, e *placement.Entry, pass Pass, from string, out *Output) {
	old := n.entry(e.Key())
	if !n.merge(now, e, out) {
		return
	}
	if n.ousted && n.peers.notifier == "" {
		n.peers.notifier = from
	}
	if pass != PassNone || n.around.sparse {
		n.pending.addEntry(now, old, n.entry(e.Key()), pass, from)
	}
}

// learn merges a record and, if it is new, queues it for gossip according to pass.
func (n *Node) learn(now time.Time, r *liveness.Rec, pass Pass, from string, out *Output) {
	old, _ := n.det.Records().Get(r.Node)
	if n.mergeRec(now, r, out) && (pass != PassNone || n.around.sparse) {
		n.pending.addRec(now, old, r, pass, from)
	}
}

// mergeRec passes a record to the detector, and reports whether it was new. The first record
// of a node shares its strings with the node's entry, because every member keeps both.
func (n *Node) mergeRec(now time.Time, r *liveness.Rec, out *Output) bool {
	if e := n.entry(r.Node); e != nil && !n.seen(r.Node) {
		shared := *r
		shared.Node = e.Key()
		if _, op := e.Winner(n.settings.Policy); op.Addr == r.Addr {
			shared.Addr = op.Addr
		}
		r = &shared
	}
	novel := n.det.Learn(now, r, &n.live)
	n.drainDetector(now, out)
	return novel
}

// handleRumor merges gossiped updates, forwards the new ones, and acknowledges them if asked.
func (n *Node) handleRumor(now time.Time, from string, m *Rumor, out *Output) {
	if m.Out {
		n.handleOutRumor(now, from, m, out)
		return
	}
	if !n.admit(now, from, m.Ring, m.Self, m.Entries, m.Pass, out) {
		return
	}
	n.agree(now, from)
	n.clearForeign(now, from, out)
	for _, e := range m.Entries {
		n.take(now, e, m.Pass, from, out)
	}
	for _, r := range m.Recs {
		n.learn(now, r, m.Pass, from, out)
	}
	for _, a := range m.Accusations {
		novel := n.det.Accused(now, a, &n.live)
		n.drainDetector(now, out)
		if novel && (m.Pass != PassNone || n.around.sparse) {
			n.pending.addAccusation(now.Add(n.accusationDelay()), a, m.Pass, from)
		}
	}
	if m.Ack != 0 {
		n.send(from, &Got{m.Ack}, out)
	}
}

// accusationDelay returns how long an accusation waits before it is forwarded. Several members accuse a
// failed node at almost the same time, so in a sparse mesh a short delay combines their
// accusations into one flood.
func (n *Node) accusationDelay() time.Duration {
	if !n.around.sparse {
		return 0
	}
	return n.cfg.Period / 500
}

// handleOutRumor handles a node's report that it is out of this ring. The node may lack some
// operations: after a concurrent removal and insertion, for example, the members list it, and
// yet would fence it. The report changes only the sender's own entry, so it bypasses admit.
func (n *Node) handleOutRumor(now time.Time, from string, m *Rumor, out *Output) {
	if !n.ring.sharesID(m.Ring) || m.Self == nil || m.Self.Key() != from {
		return
	}
	if p := n.peers.get(from); p != nil {
		p.unidentified = true
	}
	mine := n.entry(from)
	// An entry that is not current may be one that this ring has already collected.
	current := (mine != nil || n.gc.epoch == nil) && binds(m.Self, m.Ring.Era, mine, n.gc.epoch)
	current = current && !moot(m.Self, m.Ring.Era, mine, n.ring.Era, n.settings.Policy)
	if current && (n.present(from) || !placement.Fenced(mine, m.Self)) {
		n.take(now, m.Self, m.Pass, from, out)
	}
	// The sender may still be a member by an operation that it has not seen. If so, tell it.
	n.welcomeIfListed(from, out)
}

// handleNotMember merges a member's claim that this node is out. If the node is still a member
// by the merged entry, it replies with that entry, because the sender has missed an operation.
func (n *Node) handleNotMember(now time.Time, from string, m *NotMember, out *Output) {
	// Clear the link's agreement last, because the code below uses it to tell which side of a fork the
	// sender is on.
	defer n.disagree(from)
	if m.Entry == nil || m.Entry.Key() != n.id || !n.ring.sharesID(m.Ring) || !binds(m.Entry, m.Ring.Era, n.entry(n.id), n.gc.epoch) {
		return
	}
	// A meeting supersedes the entry, unless it is automatic and the node was removed.
	if slices.ContainsFunc(n.meets, func(o *meeting) bool {
		return o.node == from && (!o.auto || exclusion(n.standing(nil, m.Entry)) == 0)
	}) {
		return
	}
	if !n.authorized(m.Entry) {
		n.refuse(m.Entry, out)
		return // a refutation would only make the sender repeat it
	}
	if (n.claimsOut(m.Entry) || n.ousts(m.Entry)) && n.contests(from, m.Entry) {
		n.contest(now, from, false, out)
		return
	}
	n.takeTombstone(now, from, m.Entry, m.Ring.Era, out)
	if l := n.leave; l != nil && l.own != nil {
		n.confirmLeave(now, from, l.ticket, out) // the rejection shows that the sender knows of the leave
		return
	}
	// If the claim was not merged, the sender would reject the reply with the same claim, without end.
	if own := n.entry(n.id); own.Present(n.settings.Policy) && !placement.Fenced(m.Entry, own) {
		n.send(from, &Rumor{Ring: n.ring, Self: own}, out)
	}
}
