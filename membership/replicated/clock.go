package replicated

// This file translates deadlines between a caller's clock and the store's (rule 22). The store's clock for a key is
// the median of its replicas' clocks. All times are in milliseconds.

import (
	"context"
	"errors"
	"math"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/clusterluck/clusterluck/membership/replicated/internal/disk"
	"github.com/clusterluck/clusterluck/membership/replicated/internal/views"
)

// clockTolerance is the largest difference at which two clocks count as equal.
const clockTolerance = 750

// now returns the clock by which values expire, as a deadline of a record.
func (p pace) now() uint64 { return deadlineOf(time.Now().Add(p.skew)) }

// now returns the node's clock.
func (m *member) now() uint64 { return m.pace.now() }

// A measurement bounds the offset of another clock: the amount by which that is ahead of the node's.
type measurement struct{ low, high int64 }

// measure returns the result of a call that was sent and answered at the given times. The other side has read
// its clock in between, first as arrived and last as replied.
func measure(sent, arrived, replied, answered uint64) measurement {
	return measurement{int64(replied - answered), int64(arrived - sent)}
}

func (m measurement) admits(offset int64) bool {
	return m.low-clockTolerance <= offset && offset <= m.high+clockTolerance
}

// revise returns the offset to use after m. It changes only when m refutes it, so that a deadline that is read and
// written back stays the same. A slow call widens m, so no delay makes right clocks differ.
func (m measurement) revise(offset int64) int64 {
	switch {
	case -clockTolerance/2 <= m.low && m.high <= clockTolerance/2:
		return 0
	case m.admits(offset):
		return offset
	case m.admits(0):
		return 0
	}
	return m.low + (m.high-m.low)/2
}

// shift adds an offset to a deadline. One that never passes stays as it is.
func shift(deadline uint64, offset int64) uint64 {
	if deadline == 0 || deadline >= never {
		return deadline
	}
	return uint64(min(max(1, int64(deadline)+offset), lastDeadline))
}

// doTimed executes a request whose deadlines are on the caller's clock, and returns those of the reply on that clock too.
func (s *Store) doTimed(ctx context.Context, b backend, op string, q keyRequest) (keyReply, error) {
	offset, sent := s.offset.Load(), s.pace.now()
	attempt := q.shifted(offset)
	attempt.Now = shift(sent, offset)
	reply, err := b.do(ctx, op, attempt)
	if err != nil || reply.Now == 0 { // no member has answered a Set that a later one has replaced
		return reply, err
	}

	if revised := measure(sent, reply.Arrived, reply.Now, s.pace.now()).revise(offset); revised != offset {
		offset = revised
		s.offset.Store(offset)
	}
	if reply.OtherClock {
		return b.do(ctx, op, q.shifted(offset))
	}
	for i, v := range reply.Timed {
		reply.Timed[i].Deadline = shift(v.Deadline, -offset)
	}
	return reply, nil
}

// shifted returns q with an offset added to its deadlines.
func (q keyRequest) shifted(offset int64) keyRequest {
	if offset != 0 {
		q.Deadline, q.Values = shift(q.Deadline, offset), slices.Clone(q.Values)
		for i, v := range q.Values {
			q.Values[i].Deadline = shift(v.Deadline, offset)
		}
	}
	return q
}

// errOtherClock ends a request before it writes, because its deadline may not be on the store's clock.
var errOtherClock = errors.New("the caller's clock differs from the store's")

// A clockCheck compares the clock of one request with the store's.
type clockCheck struct {
	expected uint64 // the store's clock when the request was sent, by its caller's estimate; 0 checks nothing
	arrived  uint64 // the member's clock when the request arrived
	offset   int64  // of the store's clock from the member's; the caller's estimate, until it is measured
}

func (c *clockCheck) callerOffset() int64 { return int64(c.expected - c.arrived) }

// verify fails if the clocks differ, or the request was delayed; only its caller can tell which. It must follow a
// read of the storage key. c may be nil.
func (c *clockCheck) verify(l limit, m *member, v *activeView, stored []byte) error {
	if c == nil || c.expected == 0 {
		return nil
	}
	var measured bool
	if c.offset, measured = m.storeOffset(l, v, stored, c.callerOffset()); !measured {
		return errAgain // the next read measures a quorum
	}
	if difference := c.offset - c.callerOffset(); max(difference, -difference) > clockTolerance {
		return errOtherClock
	}
	return nil
}

// stamp adds the store's clock to the result of a request that has asked for it.
func (c *clockCheck) stamp(m *member, reply keyReply, err error) (keyReply, error) {
	if err == errOtherClock {
		reply, err = keyReply{OtherClock: true}, nil
	}
	if err == nil && c.expected != 0 {
		reply.Arrived, reply.Now = shift(c.arrived, c.offset), shift(m.now(), c.offset)
	}
	return reply, err
}

// storeOffsetAt is [member.storeOffset] for a key.
func (m *member) storeOffsetAt(ctx context.Context, key string, caller int64) int64 {
	v := m.view()
	stored, _ := v.Locate(key)
	offset, _ := m.storeOffset(newLimit(ctx), v, stored, caller)
	return offset
}

// storeOffset returns the amount by which the store's clock for a storage key is ahead of the node's. It must follow
// a read of that key, whose replies have measured a quorum. It sends messages only after a clock has changed.
// caller is the offset by the estimate of the request's caller, which breaks a tie.
//
// A changed offset voids the others, even those of that read. If no quorum could be measured again, the only clock
// that is left may be the wrong one. The result is then caller, and measured is false.
func (m *member) storeOffset(l limit, v *activeView, stored []byte, caller int64) (offset int64, measured bool) {
	if !m.clocks.load().differ {
		return 0, true
	}

	g := v.ReplicasOf(stored)
	table := m.measureClocks(l, v, g, stored)
	ofReplicas, _ := table.offsets(g.All)
	if tied := medianNear(ofReplicas, math.MinInt64) != medianNear(ofReplicas, math.MaxInt64); tied {
		table = m.measureClocks(l, v, &views.Group{All: v.Sorted}, stored)
	}
	if !g.MetBy(func(r views.Replica) bool { return table.nodes[r.Node].current }) {
		return caller, false
	}
	return table.median(g.All, caller), true
}

// measureClocks reads a storage key from the nodes of g if some offset of theirs is not current, and returns the table.
func (m *member) measureClocks(l limit, v *activeView, g *views.Group, stored []byte) clockTable {
	unknown := func(r views.Replica) bool {
		return !m.clocks.load().nodes[r.Node].current && !v.peers[r].reads.failing.Load()
	}
	if slices.ContainsFunc(g.All, unknown) {
		r := v.startRound(g, g.All, func(from views.Replica, in *inbox[disk.Result]) {
			v.peers[from].reads.enqueue(m, v, disk.Operation{Key: stored, HashOnly: true}, in)
		})
		_ = r.linger(l, clockPatience, unknown) // a round without accept has no error
		r.close()
	}
	return m.clocks.load()
}

// replicaClocks holds the offsets of the other nodes' clocks. The zero value is ready to use.
type replicaClocks struct {
	changing sync.Mutex
	table    atomic.Pointer[clockTable]
}

// A clockTable is an immutable state of [replicaClocks].
type clockTable struct {
	nodes  map[string]replicaClock
	differ bool // some offset is not 0
}

type replicaClock struct {
	offset int64
	// current is false if another offset has changed since this one was measured. The node's own clock may have
	// caused that, and then this one has changed too.
	current bool
}

func (c *replicaClocks) load() clockTable {
	if t := c.table.Load(); t != nil {
		return *t
	}
	return clockTable{}
}

// note records a measurement of a node. It forgets those that are not in v.
func (c *replicaClocks) note(v *activeView, node string, m measurement) {
	if known := c.load().nodes[node]; known.current && m.revise(known.offset) == known.offset {
		return
	}

	c.changing.Lock()
	defer c.changing.Unlock()
	old := c.load().nodes
	offset := m.revise(old[node].offset)
	next := &clockTable{nodes: map[string]replicaClock{node: {offset, true}}, differ: offset != 0}
	for _, r := range v.Sorted {
		if other, known := old[r.Node]; known && r.Node != node {
			other.current = other.current && offset == old[node].offset
			next.nodes[r.Node], next.differ = other, next.differ || other.offset != 0
		}
	}
	c.table.Store(next)
}

// median returns the median of the current offsets of some replicas. If that lies between two of them, the clocks of
// the other nodes decide, and then the caller's.
func (t clockTable) median(replicas []views.Replica, caller int64) int64 {
	ofReplicas, ofAll := t.offsets(replicas)
	return medianNear(ofReplicas, medianNear(ofAll, caller))
}

// offsets returns the current offsets of some replicas, and those of all nodes.
func (t clockTable) offsets(replicas []views.Replica) (ofReplicas, ofAll []int64) {
	for node, c := range t.nodes {
		if !c.current {
			continue
		}
		if slices.ContainsFunc(replicas, func(r views.Replica) bool { return r.Node == node }) {
			ofReplicas = append(ofReplicas, c.offset)
		}
		ofAll = append(ofAll, c.offset)
	}
	return ofReplicas, ofAll
}

// medianNear returns the median of some offsets that is nearest to the preferred one. It sorts them.
func medianNear(offsets []int64, preferred int64) int64 {
	if len(offsets) == 0 {
		return preferred
	}
	slices.Sort(offsets)
	return min(max(preferred, offsets[(len(offsets)-1)/2]), offsets[len(offsets)/2])
}
