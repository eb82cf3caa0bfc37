package entity

import (
	"context"
	"time"
)

const (
	// stuckAfter is how long a handler may delay the move, merge or eviction of its entity.
	stuckAfter = 5 * time.Second

	// The defaults of Kind.HangTimeout.
	hangTimeout       = time.Minute
	pinnedHangTimeout = 30 * time.Minute
)

// work is the user code that an activation runs: Init, a handler or a timer function.
type work struct {
	number  uint64 // counts the runs
	running bool
	caller  context.Context // of the call that waits for it; nil if there is none
}

// A watchdog samples an activation at intervals, which spares each call from reading the
// clock. It stops an idle entity, and kills a hung one. Its fields require Host.mu.
type watchdog struct {
	timer     *time.Timer
	sampled   uint64        // lastCall at the last sample
	sampledAt time.Duration // when the entity was last seen in use
	overloads uint64        // calls refused by the mailbox that are in Host.stats

	orphan     uint64        // the last work that was seen running without a caller
	orphanedAt time.Duration // when it was first seen so
	warned     uint64        // the last work that was logged as slow
	evicted    bool          // another key waits for this one to stop
}

// begin marks the start of user code on behalf of caller, which may be nil.
func (a *activation) begin(caller context.Context) {
	a.mu.Lock()
	a.work = work{a.work.number + 1, true, caller}
	a.startMeter()
	a.mu.Unlock()
}

// end marks the end of the user code, after which the encoded state has the given size.
func (a *activation) end(size int) {
	a.mu.Lock()
	a.work.running, a.work.caller = false, nil
	a.stopMeter(size)
	a.mu.Unlock()
}

// touch records a call.
func (a *activation) touch() { a.lastCall.Store(a.host.calls.Add(1)) }

func (a *activation) currentWork() work {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.work
}

// sample updates the time of last use if a was called since the previous sample or is serving
// a call or a watch, and collects its counts. h.mu must be held.
func (h *Host) sample(a *activation) work {
	if a.server != nil {
		overloads := a.server.Stats().Overloads
		h.stats.Refused += overloads - a.overloads
		a.overloads = overloads
	}
	w := a.currentWork()
	if last := a.lastCall.Load(); last != a.sampled || w.caller != nil || a.watchers.any.Load() {
		a.sampled, a.sampledAt = last, h.now()
		a.record.used = a.sampledAt
	}
	return w
}

// checkInterval returns the time until the next check of a. h.mu must be held.
func (h *Host) checkInterval(a *activation) time.Duration {
	d := min(h.idle, hangTimeout)
	if h.hangTimeout > 0 {
		d = min(d, h.hangTimeout)
	}
	if a.evicted {
		d = min(d, stuckAfter)
	}
	return max(d/8, time.Millisecond)
}

// check is the function of an activation's watchdog timer.
func (h *Host) check(a *activation) {
	h.lock()
	if a.record.active != a {
		h.unlock()
		return
	}
	w, now := h.sample(a), h.now()
	if quiet := now - a.sampledAt; a.limited && quiet >= h.idle && (a.sampled != a.first || quiet >= firstCallGrace) {
		h.stop(a)
	}
	var overdue time.Duration // how long w has run without a caller
	if w.running && (w.caller == nil || w.caller.Err() != nil) {
		if a.orphan != w.number {
			a.orphan, a.orphanedAt = w.number, now
		}
		overdue = now - a.orphanedAt
	}
	limit := h.hangLimit(a, w)
	slow := overdue >= hangTimeout && a.warned != w.number
	if slow {
		a.warned = w.number
	}
	a.timer.Reset(h.checkInterval(a))
	h.unlock()
	if limit > 0 && overdue >= limit {
		h.killStuck(a, limit)
	} else if slow {
		h.log.Warn("an entity may be stuck; its key is unavailable meanwhile", "key", a.record.key, "after", hangTimeout)
	}
}

// hangLimit returns how long w may run without a caller, or a negative value for no limit.
// h.mu must be held.
func (h *Host) hangLimit(a *activation, w work) time.Duration {
	switch {
	case a.evicted && (h.hangTimeout <= 0 || h.hangTimeout > stuckAfter):
		return stuckAfter
	case h.hangTimeout != 0:
		return h.hangTimeout
	case !a.limited && w.caller == nil:
		return pinnedHangTimeout
	}
	return hangTimeout
}

// killStuck kills an activation that has exceeded a deadline.
func (h *Host) killStuck(a *activation, after time.Duration) {
	h.log.Warn("killing a stuck entity; its state is that of its last update", "key", a.record.key, "after", after)
	h.count(&h.stats.Killed)
	h.kill(a)
}
