package actor

import (
	"context"
	"fmt"
	"time"

	"github.com/clusterluck/clusterluck/membership/entity/internal/keys"
)

// The defaults of Kind.HangTimeout.
const (
	hangTimeout       = time.Minute
	pinnedHangTimeout = 30 * time.Minute
)

// A watchdog samples an activation at intervals, which spares each call from reading the clock. It
// stops an idle entity, and kills a hung one. Its fields are guarded by Pool.mu.
type watchdog struct {
	timer       *time.Timer
	sampledCall uint64        // lastCall at the last sample
	usedAt      time.Duration // when the entity was last seen in use

	orphan     uint64        // the last work that was seen running without a caller
	orphanedAt time.Duration // when it was first seen so
	warned     uint64        // the last work that was logged as slow
}

// check is the function of an activation's watchdog timer. It stops an idle entity, warns of a handler that runs long
// without a caller, and kills the entity once that time reaches its limit.
func (p *Pool) check(a *Activation) {
	p.mu.Lock()
	if a.finished {
		p.mu.Unlock()
		return
	}

	w := p.sampleLocked(a) // the user code that the entity runs now, if any
	if p.isIdleLocked(a) {
		a.stop()
	}
	orphaned := p.orphanedForLocked(a, w) // how long the handler has run without a caller
	limit := p.hangLimitLocked(a, w)      // negative if there is none
	evicted := a.evicted                  // another key waits for this entity to stop

	// The configured limit may be long or absent, so warn at the default limit. Warn once for each run of user code,
	// which w.number identifies.
	warn := orphaned >= hangTimeout && a.warned != w.number
	if warn {
		a.warned = w.number
	}
	a.timer.Reset(p.checkIntervalLocked(a))
	p.mu.Unlock()

	// Kill or warn without the lock, because a kill takes p.mu, and the logger may block.
	switch {
	case limit > 0 && orphaned >= limit:
		a.killStuck(limit, p.hangError(w, limit, evicted))
	case warn:
		p.config.Log.Warn("an entity may be stuck; its key is unavailable meanwhile", "key", a.key, "after", hangTimeout)
	}
}

// hangError describes the limits that w has exceeded, when it is killed after the given time without
// a caller.
func (p *Pool) hangError(w work, after time.Duration, evicted bool) error {
	setting := "Kind.HangTimeout"
	if evicted {
		setting = "the limit for an entity that is evicted at Kind.MaxActive"
	}
	if w.limited {
		if cause, ok := context.Cause(w.caller).(timeoutError); ok {
			return fmt.Errorf("%v, and was killed %v later (%s)", cause, after, setting)
		}
	}
	return fmt.Errorf("the entity's code was killed after %v without a caller (%s)", after, setting)
}

// sampleLocked updates the time of last use if a was called since the previous sample, or is serving
// a call or a watch. It returns the present work of a.
func (p *Pool) sampleLocked(a *Activation) work {
	if s := a.currentServer(); s != nil {
		a.countOverloads(s.Stats().Overloads)
	}
	w := a.currentWork()
	if last := a.lastCall.Load(); last != a.sampledCall || w.caller != nil || a.watchers.any.Load() {
		a.sampledCall = last
		a.usedAt = p.now()
	}
	return w
}

func (p *Pool) isIdleLocked(a *Activation) bool {
	quiet := p.now() - a.usedAt
	awaitsFirstCall := a.sampledCall == a.createdCall && quiet < firstCallGrace
	return !a.pinned && quiet >= p.config.Idle && !awaitsFirstCall
}

// orphanedForLocked returns how long w has been seen running while no caller waits for it.
func (p *Pool) orphanedForLocked(a *Activation, w work) time.Duration {
	if !w.running || w.caller != nil && w.caller.Err() == nil {
		return 0
	}
	if a.orphan != w.number {
		a.orphan = w.number
		a.orphanedAt = p.now()
	}
	return p.now() - a.orphanedAt
}

// hangLimitLocked returns how long w may run without a caller, or a negative value for no limit.
func (p *Pool) hangLimitLocked(a *Activation, w work) time.Duration {
	configured := p.config.HangTimeout
	switch {
	case a.evicted && (configured <= 0 || configured > keys.StuckAfter):
		return keys.StuckAfter
	case configured != 0:
		return configured
	case a.pinned && w.caller == nil:
		return pinnedHangTimeout
	}
	return hangTimeout
}

// checkIntervalLocked returns the time until the next check of a: an eighth of the shortest limit.
func (p *Pool) checkIntervalLocked(a *Activation) time.Duration {
	shortest := min(p.config.Idle, hangTimeout)
	if p.config.HangTimeout > 0 {
		shortest = min(shortest, p.config.HangTimeout)
	}
	if a.evicted {
		shortest = min(shortest, keys.StuckAfter)
	}
	return max(shortest/8, time.Millisecond)
}
