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
	k := o.keys[key]
	if written {
		for _, earlier := range w.earlier {
			earlier.decide(overwriteReplaced)
		}
	} else {
		k.waiting = append(w.earlier, k.waiting...)
	}

	waiting := slices.DeleteFunc(k.waiting, func(w *overwrite) bool { return w.state == overwriteGone })
	k.waiting = nil
	if last := len(waiting) - 1; last >= 0 {
		waiting[last].earlier = waiting[:last]
		waiting[last].decide(overwriteInFlight)
	} else if k.inFlight--; k.inFlight == 0 {
		delete(o.keys, key)
	}
}

func (w *overwrite) decide(state overwriteState) {
	if w.state == overwriteWaits {
		w.state = state
		close(w.decided)
	}
}
