package core

import (
	"slices"
	"time"

	"github.com/clusterluck/clusterluck/membership/internal/liveness"
)

// Broadcasts are kept for recentFor, so that members who missed one can ask for it,
// and remembered for rememberFor, so that nobody gets one twice. Of older ones only the
// last of each process is remembered, and counts for all before it: a member that stood
// still for minutes passes on what it finds waiting.
const (
	recentFor    = 10 * time.Second
	rememberFor  = 6 * recentFor
	recentMax    = 1024 // broadcasts that are kept
	rememberMax  = 16 * recentMax
	broadcastIDs = 256 // that one message names
)

// broadcasts are the messages to all that the node heard lately, oldest first.
type broadcasts struct {
	recent []recentBroadcast
	seen   map[BroadcastID]time.Time // only looked up, never ranged over but to forget
	order  []BroadcastID             // of seen, oldest first
	past   map[liveness.UID]uint64   // by process: Seq of the last that is not in seen any more
	sum    uint64                    // XOR of what recent holds
	seq    uint64                    // of this node's own
	next   time.Time
}

type recentBroadcast struct {
	msg *Broadcast
	at  time.Time
}

// ID returns what tells a broadcast from all others.
func (m *Broadcast) ID() BroadcastID { return BroadcastID{m.UID, m.Seq} }

func (id BroadcastID) hash() uint64 {
	var x uint64
	for _, b := range id.UID {
		x = x<<8 | x>>56
		x ^= uint64(b)
	}
	return position(x^id.Seq*0x9e3779b97f4a7c15, 0)
}

// knows reports whether a broadcast is not new.
func (b *broadcasts) knows(id BroadcastID) bool {
	_, ok := b.seen[id]
	return ok || id.Seq <= b.past[id.UID]
}

// add remembers a broadcast and reports whether it is new.
func (b *broadcasts) add(now time.Time, m *Broadcast) bool {
	id := m.ID()
	if b.knows(id) {
		return false
	}
	if b.seen == nil {
		b.seen, b.past = make(map[BroadcastID]time.Time), make(map[liveness.UID]uint64)
	}
	b.seen[id] = now
	b.order = append(b.order, id)
	b.recent = append(b.recent, recentBroadcast{m, now})
	b.sum ^= id.hash()
	b.next = earlier(b.next, now.Add(recentFor))
	b.trim(now)
	return true
}

// trim forgets what is too old, or too much.
func (b *broadcasts) trim(now time.Time) {
	n := 0
	for n < len(b.recent) && (len(b.recent)-n > recentMax || !now.Before(b.recent[n].at.Add(recentFor))) {
		b.sum ^= b.recent[n].msg.ID().hash()
		n++
	}
	b.recent = slices.Delete(b.recent, 0, n)
	for n = 0; n < len(b.order) && (len(b.order)-n > rememberMax || !now.Before(b.seen[b.order[n]].Add(rememberFor))); n++ {
		id := b.order[n]
		delete(b.seen, id)
		if len(b.past) >= rememberMax {
			clear(b.past)
		}
		b.past[id.UID] = max(b.past[id.UID], id.Seq)
	}
	b.order = slices.Delete(b.order, 0, n)
}

func (b *broadcasts) tick(now time.Time) {
	if !due(b.next, now) {
		return
	}
	b.trim(now)
	b.next = time.Time{}
	switch {
	case len(b.recent) > 0:
		b.next = b.recent[0].at.Add(recentFor)
	case len(b.order) > 0:
		b.next = b.seen[b.order[0]].Add(rememberFor)
	}
}

// Broadcast sends a message to all members that are alive, each of which gets it
// once. A node that is alone has nobody to send it to.
func (n *Node) Broadcast(now time.Time, topic string, body []byte, out *Output) Ticket {
	t := n.ticket()
	if n.Alone() {
		n.done(t, ErrAlone, out)
		return t
	}
	n.broadcasts.seq++
	m := &Broadcast{From: n.id, UID: n.det.Self().UID, Seq: n.det.Self().Epoch<<20 + n.broadcasts.seq, Topic: topic, Body: body}
	n.broadcasts.add(now, m)
	n.tellAll(m, n.floodLinks(now, 0), PassAll, "", out)
	n.done(t, nil, out)
	return t
}

// handleBroadcast takes a broadcast, and passes it on if it is new.
func (n *Node) handleBroadcast(now time.Time, from string, m *Broadcast, out *Output) {
	if n.Alone() || !n.broadcasts.add(now, m) {
		return
	}
	out.Events = append(out.Events, Event{Kind: Heard, Node: m.From, By: m.From, Topic: m.Topic, Body: m.Body})
	if m.Pass != PassNone || n.around.sparse {
		n.tellAll(m, n.floodLinks(now, 0), m.Pass, from, out)
	}
}

// offerBroadcasts names what the node has heard lately to one that heard something else.
// It does so for as long as the two differ: the names may be lost, and so may what the
// other asks for then. Members forget at different times, so that digests may differ though
// nobody missed anything, but not for longer than broadcasts are kept.
func (n *Node) offerBroadcasts(to string, out *Output) {
	recent := n.broadcasts.recent
	for len(recent) > 0 {
		part := recent[:min(broadcastIDs, len(recent))]
		recent = recent[len(part):]
		m := &Have{IDs: make([]BroadcastID, len(part))}
		for i, h := range part {
			m.IDs[i] = h.msg.ID()
		}
		n.send(to, m, out)
	}
}

// handleHave asks for the broadcasts that the node has not heard.
func (n *Node) handleHave(from string, m *Have, out *Output) {
	if n.Alone() {
		return
	}
	var ids []BroadcastID
	for _, id := range m.IDs {
		if !n.broadcasts.knows(id) {
			ids = append(ids, id)
		}
	}
	if len(ids) > 0 {
		n.send(from, &Want{ids}, out)
	}
}

// handleWant sends what another missed.
func (n *Node) handleWant(from string, m *Want, out *Output) {
	for _, h := range n.broadcasts.recent {
		if slices.Contains(m.IDs, h.msg.ID()) {
			n.send(from, h.msg.passing(PassFew), out)
		}
	}
}
