// Package broadcast remembers the recent broadcasts of a cluster, so that a member delivers each
// of them once, and can repeat those that another member has missed. Package gossip sends them.
package broadcast

import (
	"slices"
	"time"

	"github.com/clusterluck/clusterluck/membership/internal/liveness"
	"github.com/clusterluck/clusterluck/membership/internal/merkle"
	"github.com/clusterluck/clusterluck/membership/internal/message"
	"github.com/clusterluck/clusterluck/membership/internal/timer"
)

// A broadcast is kept for recentFor, so that members that missed it can request it. Its ID is
// kept for rememberFor, to suppress duplicates. After that only the highest sequence number of
// each run is kept, and covers its lower ones: a member that was paused for minutes still
// forwards the broadcasts in its queue.
const (
	recentFor    = 10 * time.Second
	rememberFor  = 6 * recentFor
	recentMax    = 1024 // limit on kept broadcasts
	rememberMax  = 16 * recentMax
	broadcastIDs = 256 // limit on the IDs in one Have
)

// A Log holds the recently received broadcasts, oldest first. The zero Log is empty.
type Log struct {
	recent []recentBroadcast
	seen   map[message.BroadcastID]time.Time // time of receipt; its iteration order must not affect behavior
	order  []message.BroadcastID             // of seen, oldest first
	past   map[run]uint64                    // the highest Seq that has expired from seen
	sum    uint64                            // XOR of the ID hashes in recent
	seq    uint64                            // number of broadcasts that this node has sent
	next   time.Time
}

// countBits is the number of bits of a sequence number that follow the epoch of its origin.
const countBits = 20

// A run identifies the broadcasts of one process. Runs have no order, because the epoch falls if a node restarts
// from a backup with a slow clock. A process whose count overflows continues as another run.
type run struct {
	uid   liveness.UID
	epoch uint64
}

func runOf(id message.BroadcastID) run { return run{id.UID, id.Seq >> countBits} }

type recentBroadcast struct {
	msg *message.Broadcast
	at  time.Time
}

func hash(id message.BroadcastID) uint64 {
	var x uint64
	for _, b := range id.UID {
		x = x<<8 | x>>56
		x ^= uint64(b)
	}
	const golden = 0x9e3779b97f4a7c15
	return merkle.Mix((x ^ id.Seq*golden) + golden)
}

// Sum returns the hash of the recent broadcasts.
func (b *Log) Sum() uint64 { return b.sum }

// Deadline returns when [Log.Tick] must be called next, or zero.
func (b *Log) Deadline() time.Time { return b.next }

// Originate adds a broadcast of this node, whose record is self, and returns it.
func (b *Log) Originate(now time.Time, self *liveness.Rec, topic string, body []byte) *message.Broadcast {
	b.seq++
	m := &message.Broadcast{From: self.Node, UID: self.UID, Seq: self.Epoch<<countBits + b.seq, Topic: topic, Body: body}
	b.Add(now, m)
	return m
}

// knows reports whether a broadcast is a duplicate.
func (b *Log) knows(id message.BroadcastID) bool {
	_, ok := b.seen[id]
	return ok || id.Seq <= b.past[runOf(id)]
}

// Add remembers a broadcast and reports whether it is new.
func (b *Log) Add(now time.Time, m *message.Broadcast) bool {
	id := m.ID()
	if b.knows(id) {
		return false
	}
	if b.seen == nil {
		b.seen, b.past = make(map[message.BroadcastID]time.Time), make(map[run]uint64)
	}
	b.seen[id] = now
	b.order = append(b.order, id)
	b.recent = append(b.recent, recentBroadcast{m, now})
	b.sum ^= hash(id)
	b.next = timer.Earlier(b.next, now.Add(recentFor))
	b.trim(now)
	return true
}

// trim discards the broadcasts and IDs that have expired or exceed the limits.
func (b *Log) trim(now time.Time) {
	n := 0
	for n < len(b.recent) && (len(b.recent)-n > recentMax || !now.Before(b.recent[n].at.Add(recentFor))) {
		b.sum ^= hash(b.recent[n].msg.ID())
		n++
	}
	b.recent = slices.Delete(b.recent, 0, n)
	for n = 0; n < len(b.order) && (len(b.order)-n > rememberMax || !now.Before(b.seen[b.order[n]].Add(rememberFor))); n++ {
		id := b.order[n]
		delete(b.seen, id)
		if len(b.past) >= rememberMax {
			clear(b.past)
		}
		b.past[runOf(id)] = max(b.past[runOf(id)], id.Seq)
	}
	b.order = slices.Delete(b.order, 0, n)
}

// Tick discards the broadcasts and IDs that have expired.
func (b *Log) Tick(now time.Time) {
	if !timer.Due(b.next, now) {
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

// Offers returns messages that list the IDs of the recent broadcasts.
func (b *Log) Offers() (offers []*message.Have) {
	for part := range slices.Chunk(b.recent, broadcastIDs) {
		m := &message.Have{IDs: make([]message.BroadcastID, len(part))}
		for i, r := range part {
			m.IDs[i] = r.msg.ID()
		}
		offers = append(offers, m)
	}
	return offers
}

// Missing returns the IDs of the broadcasts that have not arrived, of those given.
func (b *Log) Missing(ids []message.BroadcastID) []message.BroadcastID {
	return slices.DeleteFunc(slices.Clone(ids), b.knows)
}

// Kept returns the broadcasts with the given IDs that are still kept, oldest first.
func (b *Log) Kept(ids []message.BroadcastID) (kept []*message.Broadcast) {
	for _, r := range b.recent {
		if slices.Contains(ids, r.msg.ID()) {
			kept = append(kept, r.msg)
		}
	}
	return kept
}
