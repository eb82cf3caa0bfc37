package replicated

import (
	"context"
	"fmt"
	"sync"
	"time"
)

// writesPerKey limits the writes of one key that a node has in flight. Each of them is an actor in the key's
// record, and may leave a sibling. Without a limit, a popular key would grow until its replicas refuse writes (rule 9).
const writesPerKey = 8

// forwardsPerKey limits the other writes of one key that a client has in flight; see [overwrites]. They wait for their
// turns at a member, so without a limit a popular key would take all of the client's places. A larger one only hides the
// round trip.
const forwardsPerKey = 4 * writesPerKey

// turns makes further writes of a key wait, in the order of their arrival. The zero value is ready to use.
type turns struct {
	mu   sync.Mutex
	keys map[string]*keyTurns
}

type keyTurns struct {
	writes   int           // in flight or waiting
	inFlight chan struct{} // holds a token for each write in flight
}

// take waits up to requestTimeout for one of n turns to write key. Unless it fails, the caller must call end.
func (t *turns) take(ctx context.Context, key string, n int) error {
	k := t.enter(key, n)
	select {
	case k.inFlight <- struct{}{}:
		return nil
	default:
	}

	timer := time.NewTimer(requestTimeout)
	defer timer.Stop()
	err := context.DeadlineExceeded
	select {
	case k.inFlight <- struct{}{}:
		return nil
	case <-timer.C:
	case <-ctx.Done():
		err = ctx.Err()
	}
	t.exit(key)
	return noTurnError(err)
}

func noTurnError(cause error) error {
	return fmt.Errorf("%w: earlier writes of the key have not finished: %w", ErrOverloaded, cause)
}

// end ends a turn.
func (t *turns) end(key string) { <-t.exit(key).inFlight }

// wanted reports whether a write waits for a turn. The caller must have one.
func (t *turns) wanted(key string) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	k := t.keys[key]
	return k.writes > cap(k.inFlight)
}

func (t *turns) enter(key string, n int) *keyTurns {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.keys == nil {
		t.keys = make(map[string]*keyTurns)
	}
	k := t.keys[key]
	if k == nil {
		k = &keyTurns{inFlight: make(chan struct{}, n)}
		t.keys[key] = k
	}
	k.writes++
	return k
}

func (t *turns) exit(key string) *keyTurns {
	t.mu.Lock()
	defer t.mu.Unlock()
	k := t.keys[key]
	if k.writes--; k.writes == 0 {
		delete(t.keys, key)
	}
	return k
}
