package replicated

// This file merges a client's Sets and Clears of a popular key (rule 20). Each holds one of the key's turns for the
// round trip of its confirmation, so a distant client could otherwise make only a few in that time.

import (
	"context"
	"slices"
	"sync"
	"time"
)

// overwrites limits the Sets and Clears of one key that are in flight. The newest of those that wait goes next. If it
// succeeds, so have the others, because it would have replaced their effect. The zero value is ready to use.
type overwrites struct {
	mu   sync.Mutex
	keys map[string]*keyOverwrites
}

type keyOverwrites struct {
	inFlight int
	waiting  []*overwrite // oldest first
}

type overwrite struct {
	state   overwriteState
	decided chan struct{} // closed when it no longer waits
	earlier []*overwrite  // those that it replaces, once it is in flight
}

type overwriteState int

const (
	overwriteWaits overwriteState = iota
	overwriteInFlight
	overwriteReplaced
	overwriteGone
)

// run calls send, unless a later write of the key replaces this one first. It waits up to requestTimeout for either.
func (o *overwrites) run(ctx context.Context, key string, send func() (written bool)) (replaced bool, _ error) {
	w, waits := o.enter(key)
	if waits {
		if err := o.await(ctx, w); err != nil {
			return false, err
		}
	}
	if w.state == overwriteReplaced {
		return true, nil
	}

	written := false
	defer func() { o.leave(key, w, written) }()
	written = send()
	return false, nil
}

func (o *overwrites) enter(key string) (w *overwrite, waits bool) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.keys == nil {
		o.keys = make(map[string]*keyOverwrites)
	}
	k := o.keys[key]
	if k == nil {
		k = new(keyOverwrites)
		o.keys[key] = k
	}

	if k.inFlight < writesPerKey {
		k.inFlight++
		return &overwrite{state: overwriteInFlight}, false
	}
	w = &overwrite{decided: make(chan struct{})}
	k.waiting = append(k.waiting, w)
	return w, true
}

func (o *overwrites) await(ctx context.Context, w *overwrite) error {
	timer := time.NewTimer(requestTimeout)
	defer timer.Stop()
	cause := context.DeadlineExceeded
	select {
	case <-w.decided:
	case <-timer.C:
	case <-ctx.Done():
		cause = ctx.Err()
	}

	o.mu.Lock()
	defer o.mu.Unlock()
	if w.state != overwriteWaits {
		return nil
	}
	w.state = overwriteGone
	return noTurnError(cause)
}

// leave ends a write that was in flight, and starts the next.
func (o *overwrites) leave(key string, w *overwrite, written bool) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if written {
		for _, earlier := range w.earlier {
			earlier.decide(overwriteReplaced)
		}
	} else if startNewest(w.earlier) { // they go first, or newer writes that fail could starve them
		return
	}

	k := o.keys[key]
	started := startNewest(k.waiting)
	k.waiting = nil
	if !started {
		k.inFlight--
	}
	if k.inFlight == 0 {
		delete(o.keys, key)
	}
}

// startNewest lets the newest write that still waits take the place of the others, and reports whether there is one.
func startNewest(writes []*overwrite) bool {
	writes = slices.DeleteFunc(writes, func(w *overwrite) bool { return w.state == overwriteGone })
	last := len(writes) - 1
	if last >= 0 {
		writes[last].earlier = writes[:last]
		writes[last].decide(overwriteInFlight)
	}
	return last >= 0
}

func (w *overwrite) decide(state overwriteState) {
	if w.state == overwriteWaits {
		w.state = state
		close(w.decided)
	}
}
