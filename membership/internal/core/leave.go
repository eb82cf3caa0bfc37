package core

import (
	"slices"
	"time"

	"github.com/clusterluck/clusterluck/membership/internal/effect"
	"github.com/clusterluck/clusterluck/membership/internal/liveness"
	"github.com/clusterluck/clusterluck/membership/internal/message"
	"github.com/clusterluck/clusterluck/membership/internal/placement"
	"github.com/clusterluck/clusterluck/membership/internal/replica"
	"github.com/clusterluck/clusterluck/membership/internal/timer"
)

// This file takes a node out of its ring at its own request. The node writes a tombstone, which is an entry that puts
// it out, and announces that to the members. In a sparse mesh it has links to only a few of them. The author is the
// name under which the node numbers its writes.

// leaving is the state of a Leave in progress.
type leaving struct {
	ticket message.Ticket
	own    *placement.Entry // the node's tombstone; nil until it is saved
	rec    *liveness.Rec
	acks   []string // the members that have acknowledged it
	ahead  []string // the members whose epoch the node cannot enter
	closed []string // the members whose hosts have refused the last dial since it began
	lonely bool     // all other members were down or stopped when it began
	need   int
	again  time.Time
	until  time.Time
}

// leaveTries is the number of Periods for which a leave is announced.
const leaveTries = 5

func (l *leaving) next() time.Time {
	if l == nil {
		return time.Time{}
	}
	return l.again
}

// noteAhead records that the node cannot enter the epoch of a member.
func (l *leaving) noteAhead(id string) {
	if !slices.Contains(l.ahead, id) {
		l.ahead = append(l.ahead, id)
	}
}

// noteRefusal records whether the host of a node has refused the last dial. l may be nil.
func (l *leaving) noteRefusal(id string, refused bool) {
	if l == nil {
		return
	}
	l.closed = slices.DeleteFunc(l.closed, func(other string) bool { return other == id })
	if refused {
		l.closed = append(l.closed, id)
	}
}

// isLeaving reports whether the node must not enter or change a ring, because it is leaving or has retired.
func (n *Node) isLeaving() bool { return n.leave != nil || n.retired }

// Retire keeps a node that is out from entering a ring again, even on request, because its process is about
// to end. It still answers every message.
func (n *Node) Retire(out *effect.Output) {
	n.retired, n.staysOut = true, true
	n.meetings.Abandon(effect.ErrLeaving, out)
}

// Leave removes this node from the ring, and makes it standalone.
//
// It completes when a majority of the members, and at least two, have acknowledged the leave,
// so that the announcement survives failures among them; or when all that are not down have.
// In a sparse mesh the linked members suffice. It also completes once no member is left to answer.
// After Cancel or a timeout the node is out too, and Done.Acks has the number of acknowledgments.
func (n *Node) Leave(now time.Time, out *effect.Output) message.Ticket {
	t := n.tickets.Next()
	switch {
	case n.leave != nil:
		out.Finish(t, effect.ErrLeaving)
	case n.replica.Alone():
		n.leaveStandalone(now, t, out)
	default:
		n.leaveRing(now, t, out)
	}
	return t
}

// leaveStandalone executes the Leave with the ticket t on a standalone node. There is no ring to leave, but the node
// must stop entering one, and must not rejoin by itself.
func (n *Node) leaveStandalone(now time.Time, t message.Ticket, out *effect.Output) {
	entering := n.replica.Writing() // a write that makes it a member may already be on disk
	n.abandon(effect.ErrOut, out)
	n.replica.Withdraw()
	n.staysOut, n.evicted = true, false
	if !entering {
		n.saveLater(now, 0)
		out.Finish(t, nil)
		return
	}

	// Overwrite the saved state before the leave completes. The node needs a new author, because the abandoned write
	// has used the counter of the old one.
	n.replica.RenewAuthor()
	n.leave = &leaving{ticket: t} // blocks founding and meeting until that state is overwritten
	n.write(now, nil, nil, func(_ time.Time, err error, out *effect.Output) {
		n.leave = nil
		out.Finish(t, err)
	}, out)
}

// leaveRing begins the Leave with the ticket t on a member. It writes the node's tombstone, which is the entry that
// shows the node as out, and then announces it.
func (n *Node) leaveRing(now time.Time, t message.Ticket, out *effect.Output) {
	// If all other members are down or stopped already, the leave does not end early merely because none can answer.
	othersAbsent := n.absent.Len() == n.replica.Size-1
	n.leave = &leaving{ticket: t, need: n.acksNeeded(), lonely: othersAbsent}

	// The tombstone must also supersede the operations of an earlier stay in this ring, or one of them could win over
	// the leave.
	known := placement.Merge(n.replica.Known(n.replica.ID), n.past.Entry(n.replica.Ring, nil))
	tombstone := replica.Operation{ID: n.replica.ID, Known: known, Op: placement.Op{Kind: placement.Tomb, Reason: placement.Left}}

	// A durable node saves the tombstone before it announces it, so that the node is still out after a crash.
	n.write(now, []replica.Operation{tombstone}, nil, func(now time.Time, err error, out *effect.Output) {
		if err != nil {
			n.leave = nil
			out.Finish(t, err)
			return
		}
		n.announceLeave(now, out)
	}, out)
}

// acksNeeded returns the number of acknowledgments that a leave waits for: a majority of the ring and at least two, as
// far as there are other members. In a sparse mesh, the linked members suffice.
func (n *Node) acksNeeded() int {
	others, majority := n.replica.Size-1, n.replica.Size/2+1
	need := min(others, max(2, majority))
	if n.mesh.Sparse() {
		need = min(need, max(n.mesh.Links(), 1))
	}
	return need
}

// announceLeave announces the node's tombstone, which has just taken effect. tickLeave repeats the announcement for
// leaveTries Periods.
func (n *Node) announceLeave(now time.Time, out *effect.Output) {
	n.leave.own = n.replica.Own()
	n.replica.Detector.Leave(now, &n.live)
	n.live = liveness.Output{} // tickLeave sends the record instead
	n.leave.rec = n.replica.Detector.Self()
	n.leave.again, n.leave.until = now, now.Add(leaveTries*n.cfg.Period)
	n.mesh.Wake(now) // makes the next tick due at once
	n.tickLeave(now, out)
}

// tickLeave repeats the leave announcement, every half Period, to the peers that have not acknowledged it. It finishes
// the leave once enough members have acknowledged, no member can, or the time is up.
func (n *Node) tickLeave(now time.Time, out *effect.Output) {
	l := n.leave
	if l == nil || l.own == nil || !timer.Due(l.again, now) {
		return
	}
	l.again = now.Add(n.cfg.Period / 2)
	announcement := &message.Rumor{
		Ring: n.replica.Ring, Self: l.own, Recs: []*liveness.Rec{l.rec}, Pass: message.PassAll, Ack: uint64(l.ticket),
	}

	// The members in l.ahead are in a later epoch: they have deleted old tombstones that this node still has. They
	// would discard the announcement, so they get a report marked Out, which is valid in any epoch.
	report := &message.Rumor{Ring: n.replica.Ring, Self: l.own, Pass: message.PassAll, Ack: uint64(l.ticket), Out: true}

	for _, p := range n.mesh.Peers() {
		switch {
		case slices.Contains(l.acks, p.ID):
		case p.Up() && slices.Contains(l.ahead, p.ID):
			n.mesh.Send(p.ID, report, out)
		case p.Member():
			n.mesh.Send(p.ID, announcement, out)
		}
	}
	if n.leaveAcked() || n.noneCanAck() || timer.Due(l.until, now) {
		n.finishLeave(now, nil, out)
	}
}

// checkLeave completes a leave that has nothing more to wait for.
func (n *Node) checkLeave(now time.Time, out *effect.Output) {
	if n.leave != nil && n.leave.own != nil && (n.leaveAcked() || n.noneCanAck()) {
		n.finishLeave(now, nil, out)
	}
}

// leaveAcked reports whether enough members have acknowledged the leave. It requires at least one,
// even if all appear to be down.
func (n *Node) leaveAcked() bool {
	l := n.leave
	listedAsLive := func(id string) bool { return n.replica.Present(id) && !n.absent.Has(id) }

	// A member that leaves at the same time may have closed before it was linked to this node.
	alive := n.replica.Size - n.absent.Len()
	for _, id := range l.closed {
		if listedAsLive(id) {
			alive--
		}
	}

	acks := 0
	for _, id := range l.acks {
		// A member that has since left or stopped may not have told those that remain.
		if alive == 0 || listedAsLive(id) && !slices.Contains(l.closed, id) {
			acks++
		}
	}
	return acks >= min(l.need, max(alive, 1))
}

// noneCanAck reports whether all other members have left, stopped or closed. If none was running when the leave
// began, it waits for them nevertheless: one may be restarting, and would otherwise list the node permanently.
func (n *Node) noneCanAck() bool {
	for e := range n.replica.Members() {
		r, seen := n.replica.Record(e.Key())
		ended := seen && r.Status == liveness.Left || slices.Contains(n.leave.closed, e.Key())
		if !ended || n.leave.lonely {
			return false
		}
	}
	return true
}

func (n *Node) confirmLeave(now time.Time, from string, t message.Ticket, out *effect.Output) {
	l := n.leave
	if l == nil || l.own == nil || l.ticket != t || slices.Contains(l.acks, from) {
		return
	}
	l.acks = append(l.acks, from)
	n.checkLeave(now, out)
}

// finishLeave completes a leave and makes the node standalone. It reports [effect.ErrNoAnswer] if
// there are other members and none acknowledged, because they may list the node permanently.
func (n *Node) finishLeave(now time.Time, err error, out *effect.Output) {
	l := n.leave
	if err == nil && len(l.acks) == 0 && n.replica.Size > 0 {
		err = effect.ErrNoAnswer
	}
	out.Emit(effect.Event{Kind: effect.Left, Node: n.replica.ID, By: n.replica.ID, Reason: placement.Left, Entry: l.own})
	out.Done = append(out.Done, effect.Done{Ticket: l.ticket, Err: err, Acks: len(l.acks)})
	n.reset(now, effect.ErrOut, nil, out)
	n.staysOut = true
}
