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
	taken   int          // of writesPerKey turns
	waiting []*overwrite // oldest first
}

// turnsFor returns the number of turns that a Set or a Clear takes. The values in flight may all become siblings,
// so each takes its share of [MaxSize].
func turnsFor(q keyRequest) int {
	if len(q.Values) == 0 {
		return 1
	}
	return max(1, (len(q.Values[0].Data)*writesPerKey+MaxSize-1)/MaxSize)
}

type overwrite struct {
	turns   int // once it is in flight, enough for each of earlier too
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
func (o *overwrites) run(ctx context.Context, key string, turns int, send func() (written bool)) (replaced bool, _ error) {
	w, waits := o.enter(key, turns)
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

func (o *overwrites) enter(key string, turns int) (w *overwrite, waits bool) {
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

	if len(k.waiting) == 0 && k.taken+turns <= writesPerKey {
		k.taken += turns
		return &overwrite{turns: turns, state: overwriteInFlight}, false
	}
	w = &overwrite{turns: turns, decided: make(chan struct{})}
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
	k.taken -= w.turns
	if written {
		for _, earlier := range w.earlier {
			earlier.decide(overwriteReplaced)
		}
	} else {
		k.startNewest(w.earlier) // they go first, or newer writes that fail could starve them
	}

	k.waiting = k.startNewest(k.waiting)
	if k.taken == 0 {
		delete(o.keys, key)
	}
}

// startNewest lets the newest write that still waits take the place of the others. If too few turns are free, it
// returns them all.
func (k *keyOverwrites) startNewest(writes []*overwrite) (waiting []*overwrite) {
	writes = slices.DeleteFunc(writes, func(w *overwrite) bool { return w.state == overwriteGone })
	turns := 0
	for _, w := range writes {
		turns = max(turns, w.turns)
	}
	last := len(writes) - 1
	if last < 0 || k.taken+turns > writesPerKey {
		return writes
	}

	k.taken += turns
	writes[last].turns, writes[last].earlier = turns, writes[:last]
	writes[last].decide(overwriteInFlight)
	return nil
}

func (w *overwrite) decide(state overwriteState) {
	if w.state == overwriteWaits {
		w.state = state
		close(w.decided)
	}
}
