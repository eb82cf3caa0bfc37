package entity

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/clusterluck/clusterluck/transport"
	"github.com/clusterluck/clusterluck/transport/genserver"
)

const (
	// batchBytes limits the entries of a batch, except that one entry always fits. The
	// transport receives a body of up to 256 KiB without growing its buffer or waiting for credit.
	batchBytes = 255 << 10

	// maxLanes limits the batches that are open to one receiver. An outbox adds lanes while its
	// batches are answered within laneTime, to fill a long link, and drops them on a slow one.
	maxLanes = 16
	laneTime = time.Second

	// receiptTTL is how long a receiver remembers a sender that is silent. A sender repeats
	// an open batch far more often, or declares the receiver down.
	receiptTTL = time.Hour
)

// A mover sends states to their owners, and receives those that the host owns. Its fields
// require Host.mu.
type mover struct {
	host     *Host
	outboxes map[string]*outbox       // by owner
	received map[string]*batchReceipt // by sender
	batches  uint64                   // the number of the last batch
}

func newMover(h *Host) mover {
	return mover{host: h, outboxes: make(map[string]*outbox), received: make(map[string]*batchReceipt)}
}

// An outbox holds the states for one receiver. It exists as long as one of its lanes runs.
type outbox struct {
	queue   []*record // most recently used last
	lanes   [maxLanes]lane
	running int
}

// A lane is a goroutine that sends one batch at a time.
type lane struct {
	running   bool
	open      []*record // sealed
	returning bool      // the host now owns a key in open again
}

// A batchReceipt is a receiver's answer to the last batch of a sender.
type batchReceipt struct {
	number   uint64
	reply    handoffReply
	at       time.Duration
	progress *importing // in store mode, instead of reply
}

// enqueue queues r for its owner. Host.mu must be held.
func (m *mover) enqueue(owner string, r *record) {
	o := m.outboxes[owner]
	if o == nil {
		o = new(outbox)
		m.outboxes[owner] = o
		m.addLane(owner, o)
	}
	o.queue = append(o.queue, r)
	m.host.stats.Moving++
}

// addLane starts another lane, if there is a free one. Host.mu must be held.
func (m *mover) addLane(to string, o *outbox) {
	if i := slices.IndexFunc(o.lanes[:], func(l lane) bool { return !l.running }); i >= 0 {
		o.lanes[i].running = true
		o.running++
		go m.send(to, o, i)
	}
}

// clearQueues takes back the states that are not sealed, after the ring has changed. Host.mu
// must be held.
func (m *mover) clearQueues() {
	h := m.host
	for _, o := range m.outboxes {
		h.stats.Moving -= len(o.queue)
		o.queue = nil
		for i := range o.lanes {
			o.lanes[i].returning = slices.ContainsFunc(o.lanes[i].open, func(r *record) bool { return h.view.owner(r.key) == h.self })
		}
	}
}

// sortQueues makes the most recently used states move first. Host.mu must be held.
func (m *mover) sortQueues() {
	for _, o := range m.outboxes {
		slices.SortFunc(o.queue, func(a, b *record) int { return cmp.Compare(a.used, b.used) })
	}
}

// returning reports whether the host owns one of its sealed keys. Host.mu must be held.
func (m *mover) returning() bool {
	for _, o := range m.outboxes {
		if slices.ContainsFunc(o.lanes[:], func(l lane) bool { return l.returning }) {
			return true
		}
	}
	return false
}

// sending reports whether a batch is open to a node. Host.mu must be held.
func (m *mover) sending(to string) bool {
	o := m.outboxes[to]
	return o != nil && slices.ContainsFunc(o.lanes[:], func(l lane) bool { return len(l.open) > 0 })
}

// send runs lane i of an outbox.
func (m *mover) send(to string, o *outbox, i int) {
	h := m.host
	var buf []byte
	var b batch
	for delay, smooth := backoff(0), true; ; {
		size := m.seal(to, o, i, smooth, &b)
		if size == 0 {
			return
		}
		buf = appendBatch(slices.Grow(buf[:0], size), b)
		began := h.now()
		reply := m.deliver(to, buf)
		smooth = h.now()-began < laneTime
		if refused := m.unseal(to, o, i, reply, smooth); refused {
			smooth = false
			delay.wait(h.life, pollMax, nil) // for the views to converge
		} else {
			delay = 0
		}
	}
}

// seal opens the next batch of lane i in b, and returns its approximate size. It ends the lane
// and returns 0 if the queue is empty, or if the last batch was not smooth and other lanes run.
func (m *mover) seal(to string, o *outbox, i int, smooth bool, b *batch) (size int) {
	h, l := m.host, &o.lanes[i]
	h.lock()
	defer h.unlock()
	if len(o.queue) == 0 || !smooth && o.running > 1 {
		l.running = false
		if o.running--; o.running == 0 {
			delete(m.outboxes, to)
			h.broadcast()
		}
		return 0
	}
	receiver, _ := h.view.ring.Get(to)
	now, provisional := h.now(), o.queue[len(o.queue)-1].provisional
	m.batches++
	*b = batch{from: senderName(h.instance, i, provisional), to: receiver.Meta, number: m.batches, entries: b.entries[:0]}
	for last := len(o.queue) - 1; last >= 0; last-- {
		r := o.queue[last]
		n := len(r.key) + len(r.state) + entryOverhead
		if size > 0 && size+n > batchBytes || r.provisional != provisional {
			break
		}
		size += n
		r.sealed = true
		o.queue[last], o.queue, l.open = nil, o.queue[:last], append(l.open, r)
		b.entries = append(b.entries, entry{key: r.key, state: r.state, age: now - r.used})
	}
	return size
}

// deliver sends a batch until its outcome is known. After a timeout the receiver may have
// taken the states, so the only safe step is to repeat the same batch to the same receiver.
// The result is an empty reply if no attempt was delivered, or if the receiver is gone.
func (m *mover) deliver(to string, body []byte) handoffReply {
	h := m.host
	timeout, delivered := 5*time.Second, false
	for b := backoff(0); ; {
		h.lock()
		_, live := h.view.peers[to]
		live = live || delivered && h.failover.silent[to] != nil
		viewCtx := h.viewCtx
		h.unlock()
		if !live {
			return handoffReply{}
		}
		ctx, cancel := context.WithTimeout(viewCtx, timeout)
		reply, err := genserver.Call[handoffReply](ctx, h.cluster.Kernel(), hostName(h.name)+"@"+to, handoffEvent, body)
		cancel()
		if err == nil {
			return reply
		}
		h.warnFailure(to, err)
		delivered = delivered || !transport.NotDelivered(err)
		switch {
		case !delivered || errors.Is(err, transport.ErrNoServer):
			return handoffReply{}
		case errors.Is(err, transport.ErrTimeout):
			timeout = min(2*timeout, time.Minute) // the link may be slow
		}
		if !b.wait(h.life, pollMax, nil) {
			return handoffReply{}
		}
	}
}

// unseal closes the open batch of lane i, and reports whether any state was refused.
func (m *mover) unseal(to string, o *outbox, i int, reply handoffReply, smooth bool) (refused bool) {
	h, l := m.host, &o.lanes[i]
	h.lock()
	defer h.unlock()
	h.stats.Moving -= len(l.open)
	for i, r := range slices.Backward(l.open) {
		if r.sealed = false; reply.took(i) {
			h.remove(r)
			h.stats.MovedOut++
		} else {
			refused = true
			h.place(r)
		}
	}
	clear(l.open)
	l.open, l.returning = l.open[:0], false
	if smooth && !refused && len(o.queue) > 0 {
		m.addLane(to, o)
		m.addLane(to, o)
	}
	h.broadcast()
	return refused
}

func (m *mover) handleHandoff(ctx context.Context, from genserver.From, body []byte) (handoffReply, error) {
	h := m.host
	if from.Role() != transport.RoleNode {
		return handoffReply{}, transport.ErrDenied
	}
	b, err := parseBatch(body)
	if err != nil || b.to != h.instance {
		return handoffReply{}, err
	}
	alarms := make([]int64, len(b.entries))
	for i := 0; i < len(alarms) && h.alarms != nil && h.store == nil; i++ {
		alarms[i] = h.code.alarmOf(b.entries[i].key, []byte(b.entries[i].state))
	}
	r, duplicates, err := m.receive(b, alarms)
	if len(duplicates) > 0 {
		h.log.Warn("merging two states of one entity", "key", duplicates[0], "keys", len(duplicates), "from", from.Node())
	}
	if r.progress == nil {
		return r.reply, err
	}
	return genserver.Async(ctx, from, func(ctx context.Context) (handoffReply, error) {
		return h.migration.importBatch(ctx, b, r.progress)
	})
}

// receive handles b, unless it has done so before. It also returns the keys that the host
// already held.
func (m *mover) receive(b batch, alarms []int64) (r batchReceipt, duplicates []string, err error) {
	h := m.host
	h.lock()
	defer h.unlock()
	now := h.now()
	switch last := m.received[b.from]; {
	case last == nil:
		maps.DeleteFunc(m.received, func(_ string, r *batchReceipt) bool { return now-r.at > receiptTTL })
	case b.number < last.number:
		return r, nil, fmt.Errorf("batch %d arrived after batch %d", b.number, last.number)
	case b.number == last.number && last.progress != nil && len(last.progress.states) != len(b.entries):
		return r, nil, fmt.Errorf("batch %d was repeated with other states", b.number)
	case b.number == last.number:
		last.at = now
		return *last, nil, nil
	}
	r = batchReceipt{number: b.number, at: now}
	if h.store != nil {
		r.progress = &importing{turn: make(chan struct{}, 1), states: make([]uint8, len(b.entries))}
		if !strings.Contains(b.from, ".") {
			h.migration.unmarked[b.from] = true
		}
	} else {
		r.reply, duplicates = m.take(b, alarms, now)
	}
	m.received[b.from] = &r
	return r, duplicates, nil
}

// take adds the states of b that the host owns and has not sealed, with their alarms.
// Host.mu must be held.
func (m *mover) take(b batch, alarms []int64, now time.Duration) (reply handoffReply, duplicates []string) {
	h := m.host
	reply = newHandoffReply(len(b.entries))
	closing, provisional := h.life.Err() != nil, b.provisional()
	for i, e := range b.entries {
		r := h.records[e.key]
		switch {
		case closing || h.view.owner(e.key) != h.self || r != nil && r.sealed:
			continue
		case r == nil:
			h.add(e.key, e.state, now-e.age, provisional)
			h.alarms.set(e.key, alarms[i], false)
		default:
			duplicates = append(duplicates, e.key)
			h.addDuplicate(r, duplicate{e.state, alarms[i], provisional}, now-e.age)
		}
		reply.take(i)
		h.stats.MovedIn++
	}
	h.broadcast()
	return reply, duplicates
}
