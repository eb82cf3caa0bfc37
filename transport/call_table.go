package transport

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"
)

// A pendingCall is a call that waits for its outcome. It is reused for later calls. The
// generation in corr keeps a late reply from matching those.
type pendingCall struct {
	corr     uint64 // slot index in the low 32 bits, generation in the high 32 bits
	server   string
	deadline time.Time
	done     chan outcome // buffered; receives exactly one outcome

	waiting atomic.Uint64 // corr+1, once the caller is blocked on nothing but the outcome
	woken   bool          // counted in callTable.woken
	alone   bool          // no other call was in flight when it was added
}

// id returns the correlation ID that the request and its reply carry.
func (p *pendingCall) id() uint64 { return p.corr }

// isAlone reports whether p was the only call in flight when it was added.
func (p *pendingCall) isAlone() bool { return p.alone }

// A callTable holds the outgoing calls of a link, and enforces their deadlines with one
// timer. A caller calls add, sends the request, and then calls either wait or, if the
// send failed, withdraw. The reader calls complete or completeAll. It is safe for
// concurrent use.
type callTable struct {
	out *outbox // for CANCEL frames; not used with mu held

	mu    sync.Mutex
	slots []*pendingCall // by index; nil if the slot has no waiting call
	free  []*pendingCall // ready for reuse; each keeps its index
	err   error          // non-nil once the link has failed
	open  int            // number of waiting calls
	empty cond           // signaled when open is 0
	first uint64         // generation of a new slot
	timer *time.Timer
	next  time.Time // when timer fires; zero if it is not armed

	woken    int32         // callers that have a reply and have not run yet
	awaited  int32         // how many more of them gather waits for
	gathered chan struct{} // wakes gather; buffered
}

func (c *callTable) init(out *outbox) { c.out = out }

// add registers a call, which fails with ErrTimeout at the deadline.
func (c *callTable) add(server string, deadline time.Time) (*pendingCall, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.err != nil {
		return nil, fmt.Errorf("%w: %w", errLink, c.err)
	}
	var p *pendingCall
	if n := len(c.free); n > 0 {
		p, c.free = c.free[n-1], c.free[:n-1]
		p.corr += 1 << 32
		c.slots[uint32(p.corr)] = p
	} else {
		p = &pendingCall{corr: c.first<<32 | uint64(len(c.slots)), done: make(chan outcome, 1)}
		c.slots = append(c.slots, p)
	}
	c.open++
	p.server, p.deadline, p.alone = server, deadline, len(c.slots)-len(c.free) == 1
	if c.next.IsZero() || deadline.Before(c.next) {
		c.arm(deadline)
	}
	return p, nil
}

// wait returns the outcome of a call that was sent, and releases p. If ctx is done
// first, it cancels the call.
func (c *callTable) wait(ctx context.Context, p *pendingCall) (o outcome) {
	p.waiting.Store(p.corr + 1)
	if done := ctx.Done(); done == nil { // a select costs twice as much as a receive
		o = <-p.done
	} else {
		select {
		case o = <-p.done:
		case <-done:
			if c.take(p.corr) != nil {
				c.out.sendCancel(p.corr, p.server)
				o.err = ctxError(ctx)
			} else {
				o = <-p.done
			}
		}
	}
	c.release(p)
	return o
}

// withdraw releases a call whose send failed with sendErr, and returns the call's error.
// That is sendErr, unless the call ended for another reason while it waited to be sent.
func (c *callTable) withdraw(p *pendingCall, sendErr error) error {
	defer c.release(p)
	if c.take(p.corr) != nil {
		return sendErr
	}
	o := <-p.done
	if o.stream != nil {
		o.stream.Close()
	}
	switch {
	case unsent(sendErr) && errors.Is(o.err, ErrNodeDown): // the next link can carry it
		return sendErr
	case o.err == nil: // a reply to a request that was not sent completely
		return ErrCanceled
	}
	return o.err
}

// arm sets the timer. c is locked.
func (c *callTable) arm(at time.Time) {
	c.next = at
	if c.timer == nil {
		c.timer = time.AfterFunc(time.Until(at), c.expire)
		return
	}
	c.timer.Reset(time.Until(at))
}

// take removes and returns a waiting call, or returns nil if it has ended.
func (c *callTable) take(corr uint64) *pendingCall {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.takeLocked(corr)
}

func (c *callTable) takeLocked(corr uint64) *pendingCall {
	p := c.find(corr)
	if p != nil {
		c.slots[uint32(corr)] = nil
		c.open--
		c.signalEmpty()
	}
	return p
}

// find returns a waiting call, or nil if it has ended. c is locked.
func (c *callTable) find(corr uint64) *pendingCall {
	i := uint32(corr)
	if uint64(i) >= uint64(len(c.slots)) || c.slots[i] == nil || c.slots[i].corr != corr {
		return nil
	}
	return c.slots[i]
}

// waits reports whether a call is waiting for its reply.
func (c *callTable) waits(corr uint64) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.find(corr) != nil
}

// complete ends a call, and reports false if it had already ended.
func (c *callTable) complete(corr uint64, o outcome) bool {
	p := c.take(corr)
	if p == nil {
		return false
	}
	p.done <- o
	return true
}

// A replyBatch holds consecutive replies of one record.
type replyBatch struct{ replies []batchedReply }

type batchedReply struct {
	corr uint64
	body []byte
	call *pendingCall
}

func (b *replyBatch) add(corr uint64, body []byte) {
	b.replies = append(b.replies, batchedReply{corr: corr, body: body})
}

func (b *replyBatch) isEmpty() bool { return len(b.replies) == 0 }

// completeAll ends the calls that b answers, and empties b. It counts their callers for
// gather before it wakes the first. A caller that is still sending is not counted,
// because it may be the writer or be waiting for the writer.
func (c *callTable) completeAll(b *replyBatch) {
	c.mu.Lock()
	for i := range b.replies {
		r := &b.replies[i]
		if r.call = c.takeLocked(r.corr); r.call != nil && r.call.waiting.Load() == r.corr+1 {
			r.call.woken = true
			c.woken++
		}
	}
	c.mu.Unlock()
	for _, r := range b.replies {
		if r.call != nil {
			r.call.done <- outcome{body: r.body}
		}
	}
	clear(b.replies)
	b.replies = b.replies[:0]
}

// gatherMax limits the callers that one write waits for, so that the peer has work while
// the others run.
const gatherMax = 256

// gather waits until the callers that completeAll has woken have run, and reports false
// if there are none. Many of them call again at once, and their requests can share a
// write. They are all runnable, so gather waits only for the scheduler. The caller is
// the writer.
func (c *callTable) gather() bool {
	c.mu.Lock()
	if c.woken == 0 {
		c.mu.Unlock()
		return false
	}
	if c.gathered == nil {
		c.gathered = make(chan struct{}, 1)
	}
	gathered := c.gathered
	c.awaited = min(c.woken, gatherMax)
	c.mu.Unlock()
	<-gathered
	return true
}

// release makes p available for reuse, and ends gather if it waits for no other caller.
func (c *callTable) release(p *pendingCall) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.err == nil {
		c.free = append(c.free, p)
	}
	if !p.woken {
		return
	}
	p.woken = false
	c.woken--
	if c.awaited > 0 {
		if c.awaited--; c.awaited == 0 {
			c.gathered <- struct{}{}
		}
	}
}

// scanPause is the minimum delay between two scans by expire, per slot. It bounds the
// cost of scanning: with 100,000 calls in flight, a call times out up to 10 ms late.
const scanPause = 100 * time.Nanosecond

// expire fails the calls whose deadline has passed, and arms the timer for the earliest remaining deadline.
func (c *callTable) expire() {
	now := time.Now()
	type lateCall struct {
		corr   uint64
		server string
	}
	var late []lateCall

	// One scan fails the late calls, and finds the earliest deadline of the remaining calls.
	c.mu.Lock()
	c.next = time.Time{}
	var next time.Time
	for _, p := range c.slots {
		switch {
		case p == nil:
		case !p.deadline.After(now):
			late = append(late, lateCall{p.corr, p.server})
			c.takeLocked(p.corr).done <- outcome{err: ErrTimeout}
		case next.IsZero() || p.deadline.Before(next):
			next = p.deadline
		}
	}

	// A scan visits every slot, so the pause before the next scan grows with the table; see scanPause.
	if !next.IsZero() && c.err == nil {
		if pause := now.Add(time.Duration(len(c.slots)) * scanPause); next.Before(pause) {
			next = pause
		}
		c.arm(next)
	}
	c.mu.Unlock()

	// The outbox is never used with c locked, so the CANCEL frames are sent afterward.
	for _, l := range late {
		c.out.sendCancel(l.corr, l.server)
	}
}

// trim frees the slots if no call is in flight. New slots start at a later generation.
func (c *callTable) trim() {
	c.mu.Lock()
	defer c.mu.Unlock()
	if len(c.free) < len(c.slots) { // a call is waiting, or has not been released yet
		return
	}
	for _, p := range c.free {
		c.first = max(c.first, p.corr>>32+1)
	}
	c.slots, c.free, c.gathered = nil, nil, nil
	if c.next.IsZero() {
		c.timer = nil
	}
}

// fail ends all waiting calls with err, and rejects new ones.
func (c *callTable) fail(err error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.err = err
	if c.timer != nil {
		c.timer.Stop()
	}
	for i, p := range c.slots {
		if p != nil {
			c.slots[i] = nil
			p.done <- outcome{err: err}
		}
	}
	c.free, c.open = nil, 0
	c.signalEmpty()
}

// signalEmpty closes the channel of ended if no call is waiting. c is locked.
func (c *callTable) signalEmpty() {
	if c.open == 0 {
		c.empty.broadcast()
	}
}

// ended returns a channel that is closed once no call is waiting.
func (c *callTable) ended() <-chan struct{} {
	c.mu.Lock()
	defer c.mu.Unlock()
	empty := c.empty.wait()
	c.signalEmpty()
	return empty
}

// len returns the number of waiting calls.
func (c *callTable) len() int {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.open
}
