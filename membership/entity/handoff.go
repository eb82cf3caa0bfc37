package entity

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/clusterluck/clusterluck/transport"
	"github.com/clusterluck/clusterluck/transport/genserver"
)

const (
	// batchBytes limits the entries of a batch, except that one entry always fits. The
	// transport receives a body of up to 256 KiB without growing its buffer or waiting for credit.
	batchBytes = 255 << 10

	// receiptTTL is how long a receiver remembers a sender that is silent. A sender repeats
	// an open batch far more often, or declares the receiver down.
	receiptTTL = time.Hour
)

// An outbox holds the states for one receiver. It exists as long as its goroutine, which
// sends one batch at a time.
type outbox struct {
	queue     []*record // most recently used last
	open      []*record // sealed
	returning bool      // the host now owns a key in open again
}

// A receipt is a receiver's answer to the last batch of a sender.
type receipt struct {
	number uint64
	reply  handoffReply
	at     time.Duration
}

// enqueue queues r for its owner. h.mu must be held.
func (h *Host) enqueue(owner string, r *record) {
	o := h.outboxes[owner]
	if o == nil {
		o = new(outbox)
		h.outboxes[owner] = o
		go h.send(owner, o)
	}
	o.queue = append(o.queue, r)
	h.stats.Moving++
}

// send empties an outbox.
func (h *Host) send(to string, o *outbox) {
	var buf []byte
	for delay := backoff(0); ; {
		b, size := h.seal(to, o)
		if len(b.entries) == 0 {
			return
		}
		buf = appendBatch(slices.Grow(buf[:0], size), b)
		if refused := h.unseal(o, h.deliver(to, buf)); !refused {
			delay = 0
		} else {
			delay.wait(h.life, pollMax, nil) // for the views to converge
		}
	}
}

// seal opens the next batch and returns it with its approximate size. If the queue is
// empty, it removes the outbox and returns an empty batch.
func (h *Host) seal(to string, o *outbox) (b batch, size int) {
	h.lock()
	defer h.unlock()
	if len(o.queue) == 0 {
		delete(h.outboxes, to)
		return batch{}, 0
	}
	receiver, _ := h.view.ring.Get(to)
	h.batches++
	b = batch{from: h.instance, to: receiver.Meta, number: h.batches}
	now := h.now()
	for last := len(o.queue) - 1; last >= 0; last-- {
		r := o.queue[last]
		n := len(r.key) + len(r.state) + entryOverhead
		if size > 0 && size+n > batchBytes {
			break
		}
		size += n
		r.sealed = true
		o.queue[last], o.queue, o.open = nil, o.queue[:last], append(o.open, r)
		b.entries = append(b.entries, entry{key: r.key, state: r.state, age: now - r.used})
	}
	return b, size
}

// deliver sends a batch until its outcome is known. After a timeout the receiver may have
// taken the states, so the only safe step is to repeat the same batch to the same receiver.
// The result is an empty reply if no attempt was delivered, or if the receiver is gone.
func (h *Host) deliver(to string, body []byte) handoffReply {
	kernel := h.cluster.Kernel()
	timeout, delivered := 5*time.Second, false
	for b := backoff(0); ; {
		h.lock()
		_, live := h.view.peers[to]
		viewCtx := h.viewCtx
		h.unlock()
		if !live {
			return handoffReply{}
		}
		ctx, cancel := context.WithTimeout(viewCtx, timeout)
		reply, err := genserver.Call[handoffReply](ctx, kernel, hostName(h.name)+"@"+to, handoffEvent, body)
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

// unseal closes the open batch, and reports whether any state was refused.
func (h *Host) unseal(o *outbox, reply handoffReply) (refused bool) {
	h.lock()
	defer h.unlock()
	h.stats.Moving -= len(o.open)
	for i, r := range slices.Backward(o.open) {
		if r.sealed = false; reply.took(i) {
			h.remove(r)
			h.stats.MovedOut++
		} else {
			refused = true
			h.place(r)
		}
	}
	o.open, o.returning = nil, false
	h.broadcast()
	return refused
}

func (h *Host) handleHandoff(_ context.Context, from genserver.From, body []byte) (handoffReply, error) {
	if from.Role() != transport.RoleNode {
		return handoffReply{}, transport.ErrDenied
	}
	b, err := parseBatch(body)
	if err != nil || b.to != h.instance || h.store != nil {
		return handoffReply{}, err
	}
	reply, duplicates, err := h.receive(b)
	for _, key := range duplicates {
		h.log.Warn("merging two states of one entity", "key", key, "from", from.Node())
	}
	return reply, err
}

// receive takes the states of b that the host owns and has not sealed. It also returns the
// keys that it already held.
func (h *Host) receive(b batch) (reply handoffReply, duplicates []string, err error) {
	h.lock()
	defer h.unlock()
	now := h.now()
	switch last := h.receipts[b.from]; {
	case last == nil:
		maps.DeleteFunc(h.receipts, func(_ string, r *receipt) bool { return now-r.at > receiptTTL })
	case b.number == last.number:
		last.at = now
		return last.reply, nil, nil
	case b.number < last.number:
		return reply, nil, fmt.Errorf("batch %d arrived after batch %d", b.number, last.number)
	}
	reply.Taken = make([]byte, (len(b.entries)+7)/8)
	closing := h.life.Err() != nil
	for i, e := range b.entries {
		r := h.records[e.key]
		switch {
		case closing || h.view.owner(e.key) != h.self || r != nil && r.sealed:
			continue
		case r == nil:
			h.add(e.key, e.state, now-e.age)
		default:
			duplicates = append(duplicates, e.key)
			h.addDuplicate(r, e.state, now-e.age)
		}
		reply.Taken[i/8] |= 1 << (i % 8)
		h.stats.MovedIn++
	}
	h.receipts[b.from] = &receipt{b.number, reply, now}
	h.broadcast()
	return reply, duplicates, nil
}
