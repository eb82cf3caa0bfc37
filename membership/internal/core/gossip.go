package core

import (
	"time"

	"github.com/clusterluck/clusterluck/membership/internal/liveness"
	"github.com/clusterluck/clusterluck/membership/internal/placement"
)

// few is how many others are told what came from a comparison of tables. Each of
// them tells as many, if it is news there, which reaches everybody in log3 n steps.
const few = 3

// pendingGossip holds the updates that are waiting to be gossiped. They wait for the
// next tick, so that a burst goes out as one message.
type pendingGossip struct {
	entries     []*placement.Entry
	recs        []*liveness.Rec
	accusations []liveness.Accusation
	pass        Pass   // the widest that any of it asks for
	from        string // who told this node all of it; empty if it was not one node
	due         time.Time
}

func (s *pendingGossip) add(at time.Time, pass Pass, from string) {
	if s.due.IsZero() {
		s.from = from
	}
	s.due = earlier(s.due, at)
	if s.from != from {
		s.from = ""
	}
	s.pass = max(s.pass, pass)
}

func (s *pendingGossip) addEntry(now time.Time, e *placement.Entry, pass Pass, from string) {
	s.add(now, pass, from)
	s.entries = append(s.entries, e)
}

func (s *pendingGossip) addRec(now time.Time, r *liveness.Rec, pass Pass, from string) {
	s.add(now, pass, from)
	s.recs = append(s.recs, r)
}

func (s *pendingGossip) addAccusation(at time.Time, a liveness.Accusation, pass Pass, from string) {
	s.add(at, pass, from)
	s.accusations = append(s.accusations, a)
}

// tell sends the news that there are. If this node has a link to everybody, they go
// once to each; if not, to all that it has links to, who do the same. Where they came
// from a comparison of tables, they go to a few.
func (n *Node) tell(now time.Time, out *Output) {
	s := n.pending
	if !due(s.due, now) {
		return
	}
	n.pending = pendingGossip{}
	if n.Alone() {
		return
	}
	own := n.entry(n.id)
	plain := &Rumor{Ring: n.ring, Self: own, Entries: s.entries, Recs: s.recs, Accusations: s.accusations}
	n.tellAll(plain, s.pass, s.from, out)
}

// tellAll sends a message that others may have to pass on, but for the one that it
// came from.
func (n *Node) tellAll(m passed, pass Pass, from string, out *Output) {
	to, linked := make([]*peer, 0, n.peers.up), 0
	for _, p := range n.peers.list {
		if !p.up || p.stranger {
			continue
		}
		if linked++; p.id != from {
			to = append(to, p)
		}
	}
	onward := PassNone
	switch {
	case pass == PassFew && !n.around.sparse:
		n.rng.Shuffle(len(to), func(i, j int) { to[i], to[j] = to[j], to[i] })
		to = to[:min(few, len(to))]
		onward = PassFew
	case linked < n.members-1:
		onward = PassAll
	}
	msg := m.passing(onward)
	for _, p := range to {
		n.send(p.id, msg, out)
	}
}

// passed is a message that its receivers may have to pass on.
type passed interface {
	Message
	passing(Pass) Message // the same message, to be passed on so
}

func (m *Rumor) passing(p Pass) Message {
	if m.Pass == p {
		return m
	}
	c := *m
	c.Pass = p
	return &c
}

func (m *Broadcast) passing(p Pass) Message {
	if m.Pass == p {
		return m
	}
	c := *m
	c.Pass = p
	return &c
}
