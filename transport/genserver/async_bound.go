package genserver

import (
	"context"
	"time"
)

// SetMaxAsync limits the number of the server's running [Async] functions to n. At that bound, further
// requests wait in the mailbox, where deadlines, load shedding and backpressure apply. If n is 0 or less, there
// is no limit, which is the default. Call SetMaxAsync from init, because a restart resets the bound. A bound
// that is set while there is none does not count the functions that are already running.
//
// The bound cannot deadlock the server by itself, because these proceed even when it is reached:
//
//   - A request that one of the functions sends to its own server, with its own context. It overtakes the
//     queued requests. If the mailbox's Len of such requests are waiting, it fails with [transport.ErrOverload].
//   - The messages of timers and monitors. The function of a timer's message does not count toward n, so
//     it cannot keep requests waiting. Nor do the functions that its requests to the server start.
//   - [Server.Stop]. It keeps the bound, but ceases to count the running functions once all of them
//     are older than the kernel's call timeout.
//
// If their handlers call Async, more than n functions can run. A call that returns to the server through
// another server waits like any other, so servers with bounds must not call each other in a cycle.
func (s *Server) SetMaxAsync(n int) {
	s.change(func(ep *endpoint) {
		b := s.bound.Load()
		if b == nil {
			b = new(asyncBound)
			s.bound.Store(b)
		}
		if b.max <= 0 {
			// The running functions must not count, because their requests may wait in the ordinary queue.
			b.slots = new(asyncSlots)
		}
		b.max = n
		s.updateGateLocked()
	})
}

// An asyncBound is the state of [Server.SetMaxAsync]. The endpoint's lock guards it.
type asyncBound struct {
	max       int
	slots     *asyncSlots // of the functions that count; replaced to cease counting them
	lastBegan time.Time   // when the last of those began
	timer     *time.Timer // wakes a draining server when it may lift the bound; may be nil
}

// asyncSlots counts running functions.
type asyncSlots struct{ used int }

// updateGateLocked closes the mailbox's gate while the bound is reached. s must be the current incarnation.
func (s *Server) updateGateLocked() {
	b := s.bound.Load()
	s.ep.box.setGate(b.max > 0, b.max > 0 && b.slots.used >= b.max)
}

// acquireAsyncSlot records that the Async function of f's message begins. The result is nil if no bound counts it.
func (f From) acquireAsyncSlot(ctx context.Context) *asyncSlots {
	s := f.to
	if s == nil {
		return nil
	}
	if f.call != nil {
		f.call.mark(markWorked)
	}
	s.ep.asyncs.Add(1)
	b := s.bound.Load()
	if b == nil || originOf(ctx).uncounted {
		return nil
	}

	s.ep.mu.Lock()
	defer s.ep.mu.Unlock()
	b.slots.used++
	b.lastBegan = time.Now()
	if s.ep.inc == s {
		s.updateGateLocked()
	}
	return b.slots
}

// releaseAsyncSlot undoes acquireAsyncSlot, whose result it takes.
func (f From) releaseAsyncSlot(slots *asyncSlots) {
	s := f.to
	if s == nil {
		return
	}
	ep := s.ep
	ep.asyncs.Add(-1)
	if slots == nil {
		return
	}

	var wake *consumer
	ep.mu.Lock()
	slots.used--
	if ep.inc == s && ep.box.isGated() {
		s.updateGateLocked()
		wake = ep.box.interrupt()
	}
	ep.mu.Unlock()
	rouse(wake)
}

// bypassesBoundLocked reports whether a local request with the origin o belongs in laneOwn. It does so even below
// the bound, which may be reached while the request waits.
func (ep *endpoint) bypassesBoundLocked(o *origin) bool {
	return o.async != nil && o.async == ep.inc && ep.box.hasGate()
}

// isOwnUncountedLocked reports whether o is that of an Async function of this server that does not count toward
// the bound. Those are the functions of timers, and those that their requests start. The bound cannot hold them
// back, so they could otherwise fill it for good.
func (ep *endpoint) isOwnUncountedLocked(o *origin) bool { return o.uncounted && o.async == ep.inc }

// isUncounted reports whether r comes from such a function. r may be nil.
func (r *request) isUncounted() bool { return r != nil && r.more != nil && r.more.uncounted }

// liftBoundLocked is called by a draining server whose messages wait at the bound. If all running functions are
// older than the call timeout, they may never return. It then ceases to count them, and reports true. Otherwise it
// makes sure that the server wakes up at that time.
func (s *Server) liftBoundLocked() bool {
	b := s.bound.Load()
	stopTimer(&b.timer)
	if wait := s.ep.deadlines.timeout() - time.Since(b.lastBegan); wait > 0 {
		b.timer = time.AfterFunc(wait, func() { s.change(func(*endpoint) {}) })
		return false
	}
	b.slots = new(asyncSlots)
	s.updateGateLocked()
	return true
}
