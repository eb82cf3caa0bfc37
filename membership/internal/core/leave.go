package core

import (
	"slices"
	"time"

	"github.com/clusterluck/clusterluck/membership/internal/liveness"
	"github.com/clusterluck/clusterluck/membership/internal/placement"
)

// leaving is the state of a Leave in progress.
type leaving struct {
	ticket Ticket
	own    *placement.Entry // the node's tombstone; nil until it is saved
	rec    *liveness.Rec
	acks   []string // the members that have acknowledged it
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

// Leave removes this node from the ring, and makes it standalone.
//
// It completes when a majority of the members, and at least two, have acknowledged the leave,
// so that the announcement survives failures among them; or when all that are not down have.
// In a sparse mesh the linked members suffice. After Cancel or a timeout the node is out too,
// and Done.Acks has the number of acknowledgments.
func (n *Node) Leave(now time.Time, out *Output) Ticket {
	t := n.ticket()
	switch {
	case n.leave != nil:
		n.done(t, ErrLeaving, out)
		return t
	case n.Alone():
		entering := len(n.writes.staged) > 0 // a write that makes it a member may already be on disk
		n.abandon(ErrOut, out)
		n.ring, n.ringIDs, n.staysOut = Identity{}, nil, true // a node that received its Meet may have founded a ring with these IDs
		if entering {
			n.author = n.nextAuthor()
			n.leave = &leaving{ticket: t} // blocks founding and meeting until that state is overwritten
			n.write(now, nil, nil, func(_ time.Time, err error, out *Output) {
				n.leave = nil
				n.done(t, err, out)
			}, out)
			return t
		}
		n.saveLater(now, 0)
		n.done(t, nil, out)
		return t
	}
	others := n.members - 1
	n.leave = &leaving{ticket: t, need: min(others, max(2, (n.members+2)/2))}
	if n.around.sparse {
		n.leave.need = min(n.leave.need, max(n.peers.up, 1))
	}
	// Supersede the operations of an earlier stay in this ring too, or one of them could win over the
	// leave.
	known := placement.Merge(n.known(n.id), n.past.entry(n.ring, nil))
	n.write(now, []operation{{n.id, known, placement.Op{Kind: placement.Tomb, Reason: placement.Left}}}, nil,
		func(now time.Time, err error, out *Output) {
			if err != nil {
				n.leave = nil
				n.done(t, err, out)
				return
			}
			n.leave.own = n.entry(n.id)
			n.det.Leave(now, &n.live)
			n.live = liveness.Output{} // tickLeave sends the record instead
			n.leave.rec = n.det.Self()
			n.leave.again, n.leave.until = now, now.Add(leaveTries*n.cfg.Period)
			n.peers.next = now
			n.tickLeave(now, out)
		}, out)
	return t
}

// tickLeave repeats the leave announcement to the peers that have not acknowledged it.
func (n *Node) tickLeave(now time.Time, out *Output) {
	l := n.leave
	if l == nil || l.own == nil || !due(l.again, now) {
		return
	}
	l.again = now.Add(n.cfg.Period / 2)
	m := &Rumor{
		Ring: n.ring, Self: l.own, Recs: []*liveness.Rec{l.rec}, Pass: PassAll, Ack: uint64(l.ticket),
	}
	for _, p := range n.peers.list {
		if p.up && !p.unidentified && !slices.Contains(l.acks, p.id) {
			n.send(p.id, m, out)
		}
	}
	if n.leaveAcked() || due(l.until, now) {
		n.finishLeave(now, nil, out)
	}
}

// leaveAcked reports whether enough members have acknowledged the leave. If there are other
// members it requires at least one, even if all appear to be down.
func (n *Node) leaveAcked() bool {
	alive := n.members - len(n.absent.list)
	acks := 0
	for _, id := range n.leave.acks {
		// A member that has since left or stopped may not have told those that remain.
		if alive == 0 || n.present(id) && !n.absent.has(id) {
			acks++
		}
	}
	return acks >= min(n.leave.need, max(alive, 1))
}

func (n *Node) confirmLeave(now time.Time, from string, t Ticket, out *Output) {
	l := n.leave
	if l == nil || l.own == nil || l.ticket != t || slices.Contains(l.acks, from) {
		return
	}
	l.acks = append(l.acks, from)
	if n.leaveAcked() {
		n.finishLeave(now, nil, out)
	}
}

// finishLeave completes a leave and makes the node standalone. It reports [ErrNoAnswer] if
// there are other members and none acknowledged, because they may list the node permanently.
func (n *Node) finishLeave(now time.Time, err error, out *Output) {
	l := n.leave
	if err == nil && len(l.acks) == 0 && n.members > 0 {
		err = ErrNoAnswer
	}
	out.Events = append(out.Events, Event{Kind: Left, Node: n.id, By: n.id, Reason: placement.Left, Entry: l.own})
	out.Done = append(out.Done, Done{Ticket: l.ticket, Err: err, Acks: len(l.acks)})
	n.reset(now, ErrOut, nil, out)
	n.staysOut = true
}
