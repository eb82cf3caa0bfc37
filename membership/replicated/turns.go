package replicated

// This file limits the writes of one key that a member or a client has in flight (rule 9).
//
// Each write takes a share of its key's capacity, and further writes wait in the order of their arrival. If several
// overwrites wait in a row, only the newest is executed. It would remove the values of the others, so its success is
// theirs too. A popular key can thus take any rate of Sets.

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"time"
)

const (
	// writesPerKey limits the writes of a member. Each of them is an actor in the key's record, and may leave a
	// sibling. Without a limit, a popular key would grow until its replicas refuse writes.
	writesPerKey = 8

	// forwardsPerKey limits the writes of a client. They wait for their turns at a member, so without a limit a
	// popular key would take all of the client's places. A larger one only hides the round trip.
	forwardsPerKey = 4 * writesPerKey

	// overwritesPerKey is that limit for a client's Sets and Clears, which do not pile up at the member.
	overwritesPerKey = firstLimit / 2

	// overwriteBytes limits the values of those writes, if they are more than writesPerKey.
	overwriteBytes = 32 << 10

	// keyCapacity is the sum of the shares of a key's writes in flight.
	keyCapacity = MaxSize
)

// memberShare returns the share of a member's write that adds size bytes. The values in flight may all become
// siblings, so they must fit in [MaxSize] together.
func memberShare(size int) int { return min(max(size, keyCapacity/writesPerKey), keyCapacity) }

// overwriteShare returns the share of a client's Set or Clear. Many small values may be in flight, as long as they
// have at most overwriteBytes together. Larger ones get the limit of a member. A write in the connection can
// no longer be replaced by a later one, so more of them would only fill a slow link with outdated values.
func overwriteShare(size int) int {
	return min(max(size*(keyCapacity/overwriteBytes), keyCapacity/overwritesPerKey), memberShare(size))
}

// turns holds the queues of the keys that have writes. The zero value is ready to use.
type turns struct {
	mu   sync.Mutex
	keys map[string]*keyTurns
}

type keyTurns struct {
	taken   int     // the shares of the writes in flight
	waiting []*turn // oldest first; it is empty if taken is 0
}

// A turn is one write's claim on its key.
type turn struct {
	key        string
	share      int
	overwrites bool // the write removes all values of the key

	state   turnState
	decided chan struct{} // closed when the write no longer waits
	earlier []*turn       // the overwrites that wait for the result of this one
}

type turnState int

const (
	turnWaits turnState = iota
	turnInFlight
	turnReplaced // a later overwrite has succeeded
	turnGone     // the write has given up
)

// take waits up to requestTimeout for a write's turn, and then the caller must call end. If a later overwrite
// succeeds first, take instead reports that the write was replaced.
func (all *turns) take(ctx context.Context, t *turn) (replaced bool, _ error) {
	if waits := all.enter(t); !waits {
		return false, nil
	}

	timer := time.NewTimer(requestTimeout)
	defer timer.Stop()
	cause := context.DeadlineExceeded
	select {
	case <-t.decided:
	case <-timer.C:
	case <-ctx.Done():
		cause = ctx.Err()
	}

	all.mu.Lock()
	defer all.mu.Unlock()
	if t.state != turnWaits {
		return t.state == turnReplaced, nil
	}
	t.state = turnGone
	return false, fmt.Errorf("%w: earlier writes of the key have not finished: %w", ErrOverloaded, cause)
}

func (all *turns) enter(t *turn) (waits bool) {
	all.mu.Lock()
	defer all.mu.Unlock()
	if all.keys == nil {
		all.keys = make(map[string]*keyTurns)
	}
	k := all.keys[t.key]
	if k == nil {
		k = new(keyTurns)
		all.keys[t.key] = k
	}

	if len(k.waiting) == 0 && k.taken+t.share <= keyCapacity {
		k.taken += t.share
		return false
	}
	t.decided = make(chan struct{})
	k.waiting = append(k.waiting, t)
	return true
}

// end ends a turn, and starts the next ones. written reports whether its write has succeeded.
func (all *turns) end(t *turn, written bool) {
	all.mu.Lock()
	defer all.mu.Unlock()
	k := all.keys[t.key]
	k.taken -= t.share

	if written {
		for _, earlier := range t.earlier {
			earlier.decide(turnReplaced)
		}
	} else if len(t.earlier) > 0 {
		// They go first, and apart from the newer writes, which could all fail too.
		k.waiting = slices.Concat(k.startNext(t.earlier), k.waiting)
	}

	k.waiting = k.startNext(k.waiting)
	if k.taken == 0 {
		delete(all.keys, t.key)
	}
}

// startNext starts the first writes of a queue as far as their shares fit, and returns the rest.
func (k *keyTurns) startNext(queue []*turn) (rest []*turn) {
	for len(queue) > 0 {
		next := newestOverwrite(queue)
		t := queue[next]
		if t.state == turnWaits {
			if k.taken+t.share > keyCapacity {
				break
			}
			k.taken += t.share
			t.earlier = queue[:next]
			t.decide(turnInFlight)
		}
		queue = queue[next+1:]
	}
	return queue
}

// newestOverwrite returns the index of the last write that still waits among the overwrites at the start of a
// queue. If none of them waits, it returns that of the last, and if there are none, 0.
func newestOverwrite(queue []*turn) (index int) {
	for i, t := range queue {
		if !t.overwrites {
			break
		}
		if t.state == turnWaits || queue[index].state == turnGone {
			index = i
		}
	}
	return index
}

func (t *turn) decide(state turnState) {
	if t.state == turnWaits {
		t.state = state
		close(t.decided)
	}
}
