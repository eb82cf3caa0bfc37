package transport

import (
	"bytes"
	"context"
	"fmt"
	"slices"
	"time"
)

// A peer without a link may be down, or healthy and still being dialed. It is presumed healthy for
// a grace period, which begins with the dialing, and ends with the first failed attempt or after
// dialTimeout. During that period a full queue blocks its senders, and Close waits for the queue.

// beginGraceLocked begins a grace period, if p is being dialed and has none.
func (p *peer) beginGraceLocked() {
	if !p.dialing || p.grace != nil {
		return
	}
	var timer *time.Timer
	timer = time.AfterFunc(dialTimeout, func() {
		p.mu.Lock()
		defer p.mu.Unlock()
		if p.grace == timer {
			p.endGraceLocked()
		}
	})
	p.grace = timer
}

// isKnownSilentLocked reports whether new dialing only continues the unanswered attempts that
// MaxRetries has ended, and so gets no grace period. That evidence expires after the longest backoff,
// because the node may have recovered. A refusal does not count: another costs only a round trip.
func (p *peer) isKnownSilentLocked() bool {
	return p.gaveUp && !isRefused(p.failed) && time.Since(p.failedAt) < p.k.config.Backoff.Max
}

// endGraceLocked ends the grace period, if there is one.
func (p *peer) endGraceLocked() {
	if p.grace != nil {
		p.grace.Stop()
		p.grace = nil
		p.changed.broadcast()
	}
}

// flushQueue waits until the queued casts are sent, the node proves unreachable, or ctx ends.
func (p *peer) flushQueue(ctx context.Context) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.link == nil && p.queue.len > 0 {
		p.connectNow(true)
	}
	p.waitWhileLocked(ctx, p.isFlushingLocked)
}

// awaitDrained waits until the link of p has sent the queued casts, or has ended.
func (p *peer) awaitDrained(ctx context.Context) error {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.waitWhileLocked(ctx, func() bool { return p.draining })
	if p.draining {
		return fmt.Errorf("%w: %w", ErrNotConnected, ctxError(ctx))
	}
	return nil
}

// waitWhileLocked waits until busy reports false or ctx ends. It unlocks p between the calls of busy.
func (p *peer) waitWhileLocked(ctx context.Context, busy func() bool) {
	for busy() && ctx.Err() == nil {
		changed := p.changed.wait()
		p.mu.Unlock()
		select {
		case <-changed:
		case <-ctx.Done():
		}
		p.mu.Lock()
	}
}

// isFlushingLocked reports whether p has queued casts that are likely to be sent soon.
func (p *peer) isFlushingLocked() bool {
	switch {
	case p.draining:
		return true
	case p.queue.len == 0:
		return false
	case p.link == nil:
		return p.grace != nil
	}
	r := p.link.restriction.Load()
	return r != nil && r.Pending
}

// A queued is a cast that waits for a connection.
type queued struct {
	names []string
	m     Message
}

func (q *queued) bytes() int {
	n := len(q.m.Hdr) + len(q.m.Body)
	for _, name := range q.names {
		n += len(name)
	}
	return n
}

// A queue holds casts in FIFO order, urgent ones separately. When it is full, it drops
// the oldest casts, non-urgent ones first.
type queue struct {
	lanes [2][]queued // urgent, normal
	len   int
	bytes int

	unsent map[string]int // casts to each server that were pushed and not yet settled
}

// fits reports whether push would drop no cast.
func (q *queue) fits(names []string, m *Message, c *Config) bool {
	return q.len < c.QueueLen && q.bytes+(&queued{names: names, m: *m}).bytes() <= c.QueueBytes
}

// push adds a cast and returns the casts that were dropped as a result.
func (q *queue) push(names []string, m *Message, lenMax, bytesMax int) []queued {
	// The lanes are indexed by priority: 0 is urgent, and 1 is normal.
	lane := 1
	if m.Urgent {
		lane = 0
	}
	e := queued{names: names, m: *m}
	e.m.Hdr, e.m.Body = bytes.Clone(m.Hdr), bytes.Clone(m.Body) // the caller may reuse them
	q.lanes[lane] = append(q.lanes[lane], e)
	q.len++
	q.bytes += e.bytes()

	// Count the cast for each of its servers, so that a later request to such a server does not overtake it.
	if q.unsent == nil {
		q.unsent = make(map[string]int)
	}
	for _, name := range names {
		q.unsent[name]++
	}

	// Drop the oldest casts until the queue fits, and urgent ones only when no others remain.
	var dropped []queued
	for q.len > lenMax || q.bytes > bytesMax {
		if len(q.lanes[1]) > 0 {
			dropped = append(dropped, q.take(1))
			continue
		}
		dropped = append(dropped, q.take(0))
	}
	for _, old := range dropped {
		q.settle(old)
	}
	return dropped
}

// take removes and returns the oldest cast of a lane, which must not be empty.
func (q *queue) take(lane int) queued {
	e := q.lanes[lane][0]
	q.lanes[lane][0] = queued{}
	if q.lanes[lane] = q.lanes[lane][1:]; len(q.lanes[lane]) == 0 {
		q.lanes[lane] = nil
	}
	q.len--
	q.bytes -= e.bytes()
	return e
}

// pop removes and returns the next cast to send. The caller must pass it to settle or unpop.
func (q *queue) pop() (queued, bool) {
	for lane := range q.lanes {
		if len(q.lanes[lane]) > 0 {
			return q.take(lane), true
		}
	}
	return queued{}, false
}

// unpop undoes pop.
func (q *queue) unpop(e queued) {
	lane := 1
	if e.m.Urgent {
		lane = 0
	}
	q.lanes[lane] = append([]queued{e}, q.lanes[lane]...)
	q.len++
	q.bytes += e.bytes()
}

// settle records that a cast which left the queue was sent or dropped. It reports whether that was
// the last cast to one of its servers.
func (q *queue) settle(e queued) (last bool) {
	for _, name := range e.names {
		q.unsent[name]--
		if q.unsent[name] == 0 {
			delete(q.unsent, name)
			last = true
		}
	}
	if len(q.unsent) == 0 {
		q.unsent = nil
	}
	return last
}

// holds reports whether a cast to any of the servers is not yet settled.
func (q *queue) holds(servers []string) bool {
	return slices.ContainsFunc(servers, func(name string) bool { return q.unsent[name] > 0 })
}
