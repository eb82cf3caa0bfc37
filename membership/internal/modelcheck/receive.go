package modelcheck

import (
	"github.com/clusterluck/clusterluck/membership/internal/admission"
	"github.com/clusterluck/clusterluck/membership/internal/message"
	"github.com/clusterluck/clusterluck/membership/internal/placement"
)

// receive delivers a message.
func (w *world) receive(e envelope) {
	n := &w.s.node[e.to]
	alone, epochBefore := w.alone(e.to), n.epoch
	w.knownIDs = n.ringIDs
	w.senderIDs, w.senderOwn = e.ringIDs, e.self
	switch e.kind {
	case gossip:
		w.handleGossip(e)
	case refusal:
		w.handleNotMember(e)
	case asking, rejoining:
		w.handleMeet(e)
	case welcome:
		w.handleWelcome(e, n.asks&(1<<e.from) != 0)
	case rejoined:
		// An automatic meeting is not part of the state. It may last until the node is out of that ring.
		w.handleWelcome(e, (!alone || w.seeded && !n.staysOut) && n.left&e.ringIDs == 0)
	case inviting:
		w.handleWelcome(e, false)
	case farewell:
		if n.ringIDs&e.ringIDs != 0 && w.factsOf(e.to).Exit(keyName(e.from), w.entries[e.entry], w.epochID(e.epoch)).Action == admission.Merge {
			w.take(e.to, w.entry(w.factsOf(e.to).ExitPart(w.entries[e.entry], w.epochID(e.epoch))))
		}
	}
	if n.ringIDs&^w.knownIDs != 0 && n.past != 0 {
		w.mergeExit(e.to)
	}
	w.deliverCarried(e.to)
	w.settle(e.to)
	if w.alone(e.to) {
		n.epoch = 0
		if n.asks != 0 && n.fresh == 0 { // a meeting has outlasted a discard
			n.fresh = w.newRingID()
		}
		return
	}
	// A node that enters a past epoch of a ring is as outdated as one that was restored to it.
	if alone || n.epoch != epochBefore {
		n.restored = n.restored || w.outdated(n.ringIDs, n.epoch)
	}
}

// handleGossip handles a Hello or an entry. To a standalone node that the sender lists, the
// message stands for the Welcome that follows the Hello.
func (w *world) handleGossip(e envelope) {
	n, from := &w.s.node[e.to], keyName(e.from)
	if w.alone(e.to) {
		if w.present(e.entry) && w.facts[e.entry].key == e.to {
			w.handleWelcome(e, false)
		}
		return
	}
	f, ring := w.factsOf(e.to), w.identity(e.ringIDs, e.epoch)
	switch f.Gossip(from, ring, w.entries[e.self]).Action {
	case admission.Greet:
		if f.Past.Left(ring) {
			w.sendExit(e)
		}
		if f.Reunion(from, ring, true).Action == admission.Reunite {
			w.send(packet{rejoining, e.to, e.from, n.ringIDs, n.table[e.to], n.table[e.from]})
		}
	case admission.Fence:
		w.fence(e.to, e.from, n.table[e.from])
	case admission.Accept:
		w.outside(e.packet)
		w.mergeGossip(e.packet)
		if mine := n.table[e.from]; !w.present(mine) && mine != e.self {
			w.fence(e.to, e.from, mine)
		}
	}
}

func (w *world) mergeGossip(m packet) {
	if n := &w.s.node[m.to]; n.met&(1<<m.from) == 0 {
		n.met |= 1 << m.from
		w.changed = true
	}
	w.join(m.to, m.ringIDs)
	w.take(m.to, m.entry)
	w.take(m.to, m.self)
}

func (w *world) handleNotMember(e envelope) {
	n, from, tomb := &w.s.node[e.to], keyName(e.from), w.entries[e.entry]
	f := w.factsOf(e.to)
	if f.NotMember(from, &message.NotMember{Entry: tomb, Ring: w.identity(e.ringIDs, e.epoch)}).Action != admission.Accept {
		return
	}
	v := f.Tombstone(from, tomb, w.epochID(e.epoch))
	if v.Action == admission.Ignore {
		return
	}
	w.take(e.to, e.entry)
	if v.Action == admission.Overwrite && !n.leaving && !w.lists(e.to, e.to) {
		w.excuse(n, table{})
		n.table[e.to] = e.entry
	}
}

func (w *world) handleMeet(e envelope) {
	n, f := &w.s.node[e.to], w.factsOf(e.to)
	in := f.Usable(w.invitation(e, true, e.kind == asking))
	if !w.acceptMeet(e, in) {
		return
	}
	step := f.CatchUp(in)
	if !w.catchUp(e, step, in) {
		return
	}
	if step.Action.DropsTables() && !w.acceptMeet(e, in) {
		return
	}

	w.enter(e, in)
	v := w.factsOf(e.to).Answer(in)
	if v.Action == admission.Merge {
		w.take(e.to, e.self)
	}
	if v.Action != admission.Reject {
		w.send(packet{e.kind + 1, e.to, e.from, n.ringIDs, n.table[e.to], n.table[e.from]})
	}
}

// acceptMeet reports whether a node agrees to a Meet, and otherwise executes the rejection.
func (w *world) acceptMeet(e envelope, in admission.Invitation) bool {
	n := &w.s.node[e.to]
	action := w.factsOf(e.to).Meet(in).Action
	switch action {
	case admission.StayOut, admission.Abdicate:
		w.stopServing(e.to, in, action)
	case admission.TakeNotice:
		w.take(e.to, e.entry)
	case admission.Fence:
		w.fence(e.to, e.from, n.table[e.from])
	case admission.Reclaim:
		if n.asks&(1<<e.from) == 0 {
			n.asks, w.changed = n.asks|1<<e.from, true
		}
	}
	return action == admission.Accept
}

// handleWelcome handles a Welcome. meeting reports whether it answers a meeting in progress.
func (w *world) handleWelcome(e envelope, meeting bool) {
	n := &w.s.node[e.to]
	in := w.invitation(e, meeting, n.asks&(1<<e.from) != 0)
	if e.kind == welcome || e.kind == rejoined {
		in.Ticket = 1
	}
	switch {
	case !w.catchUp(e, w.factsOf(e.to).CatchUp(in), in):
	case !meeting:
		w.acceptListing(e, in)
	case w.factsOf(e.to).Welcome(in, e.kind == rejoined).Action == admission.Accept:
		w.enter(e, in)
		w.take(e.to, e.self)
		if e.kind == welcome {
			n.asks &^= 1 << e.from
			w.changed = true
		}
	}
}

func (w *world) acceptListing(e envelope, in admission.Invitation) {
	switch w.factsOf(e.to).Listing(in).Action {
	case admission.Ignore:
		return
	case admission.SendExit:
		w.sendExit(e)
		return
	case admission.ForgetExit:
		w.forgetExit(e.to)
	}
	if w.seeded {
		w.s.node[e.to].arrival = admission.ListedArrival(in.Peer)
	}
	w.mergeGossip(e.packet)
}

// enter makes a node a member through a meeting, unless it is one.
func (w *world) enter(e envelope, in admission.Invitation) {
	own, write := w.factsOf(e.to).Entrance(in)
	if w.seeded && w.alone(e.to) {
		w.s.node[e.to].arrival = arrivals[e.kind]
	}
	if in.Reserved != nil {
		w.join(e.to, e.ringIDs)
	}
	if write {
		w.write(e.to, e.to, w.entry(own), w.entry(in.Peer), placement.Met)
	}
}

// join adds ring IDs to a node.
func (w *world) join(i uint8, ringIDs uint16) {
	if n := &w.s.node[i]; ringIDs&^n.ringIDs != 0 {
		n.ringIDs |= ringIDs
		w.changed = true
	}
}

// mergeExit applies a node's exit from a ring that its current one has merged with.
func (w *world) mergeExit(i uint8) {
	f := w.factsOf(i)
	switch f.Return().Action {
	case admission.Merge:
		w.take(i, w.entry(f.ExitPart(f.Past.Own, f.Past.Epoch)))
	case admission.ForgetExit:
		w.forgetExit(i)
	}
}

// forgetExit forgets an exit that was collected, or that no member has acknowledged.
func (w *world) forgetExit(i uint8) {
	var past memory
	past.table[i], w.s.node[i].past = w.s.node[i].past, 0
	w.s.lost |= w.knows(&past)
}

// sendExit answers a message with the receiver's exit from the sender's ring.
func (w *world) sendExit(e envelope) {
	if past := w.s.node[e.to].past; past != 0 {
		w.send(packet{farewell, e.to, e.from, e.ringIDs, 0, past})
	}
}

// fence sends NotMember.
func (w *world) fence(from, to uint8, e eid) {
	w.send(packet{refusal, from, to, w.s.node[from].ringIDs, 0, e})
}
