package core

import (
	"time"

	"github.com/clusterluck/clusterluck/membership/internal/admission"
	"github.com/clusterluck/clusterluck/membership/internal/effect"
	"github.com/clusterluck/clusterluck/membership/internal/message"
)

// An occasion describes the message that a node contests.
type occasion struct {
	fork    bool // it is a Fork, so the answer is a reply
	meeting bool // its sender is meeting the node explicitly
}

// contest tells a node that it is on the other side of a fork.
func (n *Node) contest(now time.Time, to string, on occasion, out *effect.Output) {
	n.mesh.NoteFork(now, to, out)
	n.separation.Add(now, to)
	m := &message.Fork{Ring: n.replica.Ring, Peer: n.replica.Entry(to), Listed: n.replica.Present(to), Reply: on.fork}
	m.Side = n.mesh.ProvenSide(to)
	_, m.Meeting = n.meetings.With(to)

	// An explicit meeting needs the real count, whichever node has requested it. Otherwise this node
	// could keep the larger side, while the other saw no reason to leave the smaller one.
	explicit := m.Meeting || on.meeting
	if !explicit && n.startedRecently(now) {
		m.Side = message.Side{Live: 1, First: n.replica.ID}
	}
	n.mesh.Send(to, m, out)
}

// handleFork keeps the node's ring, or gives it up for the sender's.
func (n *Node) handleFork(now time.Time, from string, m *message.Fork, out *effect.Output) {
	p := n.mesh.Peer(from)
	if p == nil {
		return
	}
	v := n.facts(now).Fork(from, m, n.mesh.ForkedFor(now, p, n.cfg.Period/2))
	if v.Action == admission.Ignore {
		return
	}
	n.mesh.NoteFork(now, from, out)
	n.separation.Add(now, from)
	switch v.Action {
	case admission.Contest:
		n.contest(now, from, occasion{fork: true, meeting: m.Meeting}, out)
	case admission.Merge:
		n.takeTombstone(now, from, m.Peer, m.Ring.Epoch, out)
	case admission.ChangeSides:
		n.changeSides(now, from, out)
	}
}

// changeSides makes the node evict itself, and then join the ring of host; see [Node.applyRemoval].
func (n *Node) changeSides(now time.Time, host string, out *effect.Output) {
	if n.Writing() {
		return // the Fork is repeated
	}
	n.evictSelf(now, func(_ time.Time, err error, _ *effect.Output) {
		if err == nil && n.tombstoned {
			n.notifier, n.changing = host, true
		}
	}, out)
}
