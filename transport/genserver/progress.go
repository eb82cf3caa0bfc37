package genserver

import (
	"slices"
	"time"
)

// This file tells package membership whether a server has finished the work that it has accepted. That
// package calls the methods through the kernel's registry, between the drain of its pools and their stop.

// Arrivals returns the number of casts that the server has received from its own node, and the number of
// requests that have come from anywhere but a handler on that node.
func (ep *endpoint) Arrivals() (localCasts, fromOutside uint64) {
	ep.mu.Lock()
	defer ep.mu.Unlock()
	return ep.localCasts, ep.fromOutside
}

// Progress returns a function that reports whether the work that the server has accepted by now is unfinished.
// It omits later requests, because senders that ignore pools may keep a server busy until it stops. The Async
// function of a cast counts until asyncLimit after it began. The function must be polled.
func (ep *endpoint) Progress(asyncLimit time.Duration) (busy func() bool) {
	p := &progress{ep: ep, asyncLimit: asyncLimit}
	return p.isBusy
}

// AsyncProgress is like Progress for the Async functions of casts that are running now.
func (ep *endpoint) AsyncProgress(asyncLimit time.Duration) (busy func() bool) {
	p := &progress{ep: ep, asyncLimit: asyncLimit, passed: time.Now()}
	return p.isBusy
}

// Unfinished returns the number of messages in the mailbox, and of casts whose Async functions are running.
func (ep *endpoint) Unfinished() int {
	ep.mu.Lock()
	defer ep.mu.Unlock()
	n, _ := ep.box.waiting()
	if ep.inc != nil {
		n += ep.inc.asyncs.len()
	}
	return n
}

// Idle reports whether the server is waiting for a message, and has no unfinished work. The first
// release of package membership with pools calls it in place of Progress.
func (ep *endpoint) Idle() bool {
	ep.mu.Lock()
	defer ep.mu.Unlock()
	return ep.over || ep.box.isAsleep() && ep.calls.numDeferred() == 0 && ep.inc.asyncs.len() == 0
}

// A progress follows a marker through the mailbox, and then the work that has outlived its handler. The
// endpoint's lock guards it.
type progress struct {
	ep         *endpoint
	asyncLimit time.Duration

	queued bool       // the marker has entered the mailbox
	passed time.Time  // when the server reached it; zero until then
	calls  []*request // those that were open then
}

func (p *progress) isBusy() bool {
	ep := p.ep
	var wake chan<- struct{}
	defer func() { rouse(wake) }()
	ep.mu.Lock()
	defer ep.mu.Unlock()

	switch {
	case ep.over:
		return false
	case !p.passed.IsZero():
	case ep.box.isAsleep(): // it is idle, or waits for its program to resume it
		p.passLocked()
	case p.queued:
		return true
	case ep.box.hasBlocked() || ep.box.isResuming(): // accepted casts may have yet to enter the mailbox
		return true
	default:
		p.queued = true
		wake = ep.box.putMarker(p.pass)
		return true
	}

	p.calls = slices.DeleteFunc(p.calls, func(r *request) bool { return !r.isOpen() })
	return len(p.calls) > 0 || ep.inc != nil && ep.inc.asyncs.remaining(p.passed, p.asyncLimit) > 0
}

// pass is the marker.
func (p *progress) pass() {
	p.ep.mu.Lock()
	defer p.ep.mu.Unlock()
	p.ep.box.removeMarker()
	if p.passed.IsZero() {
		p.passLocked()
	}
}

func (p *progress) passLocked() {
	p.passed = time.Now()
	p.calls = slices.Collect(p.ep.calls.all)
}
