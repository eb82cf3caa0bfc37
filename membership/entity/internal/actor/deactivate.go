package actor

import (
	"context"
	"fmt"
	"time"

	"github.com/clusterluck/clusterluck/membership/entity/internal/keys"
)

// preemptAfter is how long user code may delay an operator's change of its key. The request then
// completes within the default timeout of 5 seconds, of which each node that forwards it reserves a part.
const preemptAfter = 3 * time.Second

// Deactivate stops the entity, and kills it if its handler is stuck. It implements keys.Holder.
func (a *Activation) Deactivate() {
	began := time.Now()
	a.mu.Lock()
	a.killTimer = time.AfterFunc(keys.StuckAfter, func() { a.expireGrace(began) })
	a.mu.Unlock()
	a.stop()
	if a.fromMemory.Load() {
		a.pool.config.Tasks.AnnounceHold(a.key, a.done)
	}
}

// Preempt implements keys.Holder.
func (a *Activation) Preempt() {
	a.mu.Lock()
	defer a.mu.Unlock()
	if !a.preempted {
		a.preempted = true
		a.killTimer.Reset(preemptAfter)
	}
}

// expireGrace kills an entity that has been asked to deactivate since began, unless its handler is
// entitled to more time.
func (a *Activation) expireGrace(began time.Time) {
	const recheck = 250 * time.Millisecond
	if cause := a.killCause(); cause != nil {
		a.killStuck(time.Since(began).Round(time.Second), cause)
		return
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	if !a.released {
		a.killTimer.Reset(recheck)
	}
}

// cancelKill stops the timer of Deactivate, once the key is back in the table.
func (a *Activation) cancelKill() {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.released = true
	if a.killTimer != nil {
		a.killTimer.Stop()
	}
}

// killCause returns the reason that the running code may not delay the move of its key any longer, or nil if it may.
//
// A handler that runs under the kind's time limit has a grace period: the rest of that limit, plus keys.StuckAfter for
// its commit. An earlier kill would gain little, because the handler would run again at the key's new owner. The cases
// that precede inGrace in the switch end the grace period early.
func (a *Activation) killCause() error {
	a.mu.Lock()
	w, preempted := a.work, a.preempted
	a.extendGraceLocked() // graceEnd keeps moving forward while the handler is within its time limit
	inGrace := time.Now().Before(a.graceEnd)
	a.mu.Unlock()

	placement, _ := a.pool.config.Table.Current()

	// The handler may be waiting in a call to a kind that has no host. A drain tolerates that wait for hostPatience.
	waitForHost := w.hostWait.Current(time.Now())
	switch {
	case preempted:
		return interrupted("an operator is changing the key")
	case placement.Out || placement.Minority:
		return interrupted("the node is out of its cluster, or below Config.MinMembers")
	case a.pool.DrainHurried(): // a drain that missed its deadline could lose the key's state
		return interrupted("the host's drain is about to reach its deadline")
	case waitForHost.Lasted >= hostPatience && a.pool.config.Draining():
		return interruptedBy(waitForHost)
	case inGrace:
		return nil
	case !w.limited: // no handler is running under the kind's time limit
		return interrupted(fmt.Sprintf("it has delayed the move of its key by %v; Kind.Timeout gives a handler more time", keys.StuckAfter))
	}

	// The handler ran under the time limit, and its context has ended.
	if cause, ok := context.Cause(w.caller).(timeoutError); ok {
		return fmt.Errorf("%v, and was killed because its key is moving", cause)
	}
	return interrupted("its caller has left, and its key is moving")
}

// extendGraceLocked gives a handler that is within the kind's time limit keys.StuckAfter from now.
func (a *Activation) extendGraceLocked() {
	if a.work.limited && a.work.caller.Err() == nil {
		a.graceEnd = time.Now().Add(keys.StuckAfter)
	}
}

// DrainHurried reports whether a drain is about to run out of time; see [Pool.LimitMoves].
func (p *Pool) DrainHurried() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	for cutoff := range p.drainCutoffs {
		if !time.Now().Before(*cutoff) {
			return true
		}
	}
	return false
}

// LimitMoves makes the handlers that delay a move end early enough for a drain with the given context,
// until done is called.
func (p *Pool) LimitMoves(ctx context.Context) (done func()) {
	deadline, ok := ctx.Deadline()
	if !ok {
		return func() {}
	}
	cutoff := new(deadline.Add(-keys.StuckAfter)) // leaves time to send the states
	p.mu.Lock()
	defer p.mu.Unlock()
	p.drainCutoffs[cutoff] = true
	return func() {
		p.mu.Lock()
		defer p.mu.Unlock()
		delete(p.drainCutoffs, cutoff)
	}
}
