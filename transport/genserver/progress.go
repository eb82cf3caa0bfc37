package genserver

import "time"

// This file tells package membership whether a server has finished the work that it has accepted. That
// package calls the methods through the kernel's registry, between the drain of its pools and their stop.

// Progress returns a function that reports whether the server has unfinished work, and how many casts
// it has finished. The work consists of all casts, and of the calls that are open now. It omits later
// calls, because callers that ignore pools may keep a server busy until it stops.
//
// The Async function of a cast counts until asyncLimit after it began.
func (ep *endpoint) Progress(asyncLimit time.Duration) func() (busy bool, casts uint64) {
	calls := make(map[*request]bool)
	ep.mu.Lock()
	for r := range ep.calls.all {
		calls[r] = true
	}
	ep.mu.Unlock()

	return func() (bool, uint64) {
		ep.mu.Lock()
		defer ep.mu.Unlock()
		return ep.hasWorkLocked(calls, asyncLimit), ep.finishedCasts
	}
}

// hasWorkLocked reports whether a cast or one of the given calls is unfinished.
func (ep *endpoint) hasWorkLocked(calls map[*request]bool, asyncLimit time.Duration) bool {
	if ep.inc != nil && ep.inc.asyncs.remaining(asyncLimit) > 0 {
		return true
	}
	if ep.calls.defersAny(calls) {
		return true
	}
	if ep.box.isPaused() && ep.box.isAsleep() {
		return false // only its program, or Stop, makes it continue
	}

	// A blocked connection does not show whether its backlog holds casts.
	if ep.box.hasBlocked() || ep.box.isResuming() {
		return true
	}
	for it := range ep.box.items {
		if it.isCast() || calls[it.req] {
			return true
		}
	}
	return false
}

// Idle reports whether the server is waiting for a message, and has no unfinished work. The first
// release of package membership with pools calls it in place of Progress.
func (ep *endpoint) Idle() bool {
	ep.mu.Lock()
	defer ep.mu.Unlock()
	return ep.over || ep.box.isAsleep() && ep.calls.numDeferred() == 0 && ep.inc.asyncs.len() == 0
}
