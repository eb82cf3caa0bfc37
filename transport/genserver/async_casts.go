package genserver

import (
	"container/list"
	"time"
)

// asyncCasts holds the running [Async] functions of an incarnation's casts. A cast has no deadline, and
// its function may run until the server ends, so a graceful stop waits for each only for a limited time.
// The endpoint's lock guards the fields.
type asyncCasts struct {
	running list.List     // of the times when they began, oldest first
	limit   time.Duration // replaces the call timeout, unless it is zero
	timer   *time.Timer   // wakes a draining server when the limit has passed; may be nil
}

// remaining returns the time until every running function is older than limit. It is not positive
// if there is none to wait for. a may be nil.
func (a *asyncCasts) remaining(limit time.Duration) time.Duration {
	if a.len() == 0 {
		return 0
	}
	return limit - time.Since(a.running.Back().Value.(time.Time))
}

// len returns the number of running functions. a may be nil.
func (a *asyncCasts) len() int {
	if a == nil {
		return 0
	}
	return a.running.Len()
}

// beginAsyncCast records that the Async function of f's cast begins. It returns nil for a call, which is
// tracked until its reply, and for a timer message, which no sender relies on.
func (f From) beginAsyncCast() *list.Element {
	if f.call != nil || f.to == nil || f.timer {
		return nil
	}
	f.to.ep.mu.Lock()
	defer f.to.ep.mu.Unlock()
	return f.to.asyncsLocked().running.PushBack(time.Now())
}

// endAsyncCast undoes beginAsyncCast, whose result it takes.
func (f From) endAsyncCast(function *list.Element) {
	if function == nil {
		return
	}
	s, ep := f.to, f.to.ep
	var wake chan<- struct{}
	ep.mu.Lock()
	s.asyncs.running.Remove(function)
	ep.finishedCasts++
	if ep.draining {
		wake = ep.box.interrupt()
	}
	ep.mu.Unlock()
	rouse(wake)
}

// asyncsLocked returns s.asyncs, which most servers never need.
func (s *Server) asyncsLocked() *asyncCasts {
	if s.asyncs == nil {
		s.asyncs = new(asyncCasts)
	}
	return s.asyncs
}

// asyncWaitLocked returns the time for which a graceful stop would still wait for Async functions.
func (s *Server) asyncWaitLocked() time.Duration {
	if s.asyncs != nil && s.asyncs.limit > 0 {
		return s.asyncs.remaining(s.asyncs.limit)
	}
	return s.asyncs.remaining(s.ep.deadlines.timeout())
}

// awaitsAsyncsLocked reports whether a draining server must wait for Async functions. If so, it makes
// sure that the server wakes up when their time has passed.
func (s *Server) awaitsAsyncsLocked() bool {
	wait := s.asyncWaitLocked()
	if wait <= 0 {
		return false
	}
	stopTimer(&s.asyncs.timer)
	s.asyncs.timer = time.AfterFunc(wait, func() { s.change(func(*endpoint) {}) })
	return true
}

// SetAsyncLimit changes the time for which a graceful stop of the current incarnation waits for the
// Async function of a cast. Package membership calls it, through the kernel's registry.
func (ep *endpoint) SetAsyncLimit(limit time.Duration) {
	ep.mu.Lock()
	defer ep.mu.Unlock()
	if ep.inc != nil {
		ep.inc.asyncsLocked().limit = limit
	}
}
