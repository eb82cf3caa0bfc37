package route

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/clusterluck/clusterluck/membership/entity/internal/protocol"
	"github.com/clusterluck/clusterluck/membership/internal/random"
	"github.com/clusterluck/clusterluck/transport/genserver"
)

// This file paces a call whose runs keep losing their commits to another writer.

// The pause after a conflict doubles at most maxDoublings times, and up to maxConflictPause.
const (
	maxDoublings     = 8
	maxConflictPause = 20 * time.Second
)

// conflictPause returns the longest pause after a call's nth conflict, given the duration of its handler.
//
// The shorter of two handlers always commits first, so a slow one can lose every run on a busy key, and repeat its
// external effects each time. A single conflict is routine, and needs no pause.
func conflictPause(n int, work time.Duration) time.Duration {
	if n < 2 {
		return 0
	}
	return min(work<<min(n-2, maxDoublings), maxConflictPause)
}

// awaitConflict counts a conflict, and pauses if the handler is slow. It reports whether the call should run again.
//
// It reports false if another run would not end in time, because that run could only repeat the external effects, and
// leave the outcome unknown. A call whose outcome is already unknown runs again in any case.
func (c *call) awaitConflict(ctx context.Context, conflict error) bool {
	c.conflicts++
	work := protocol.LostWork(conflict) // how long the handler ran before its commit failed

	// The calls of a key wait in line while a process outside the ring runs a message or an alarm of the key; see
	// awaitHold. A slow call has had its turn, so it leaves that line, and lets the other calls go first from now on.
	if work >= protocol.SlowUpdate {
		c.slow = true
		c.yieldPlace()
	}

	pause := conflictPause(c.conflicts, work)
	if pause == 0 {
		return true
	}

	// The pause must leave time for another run. As a margin, allow a quarter more than the last run took, plus minReserve.
	deadline, bounded := ctx.Deadline()
	if !bounded {
		deadline = c.cutoff // the default time limit, which c.expired has set after the first failure
	}
	spare := time.Until(deadline) - work - work/4 - minReserve
	if spare <= 0 {
		return c.inv.InDoubt // only another attempt can settle the call
	}

	select {
	case <-time.After(min(pause/2+random.N(pause/2), spare)):
	case <-ctx.Done():
	}
	return true
}

// withConflicts adds repeated conflicts to the error of a call, whose last attempt may only have timed out. The
// result matches the same errors as err.
func (c *call) withConflicts(err error) error {
	request, ok := err.(*genserver.RequestError)
	if c.conflicts < 2 || !ok || request.Verbatim {
		return err
	}
	named := *request
	if errors.Is(err, protocol.ErrConflict) {
		named.Err = fmt.Errorf("%d runs failed with a %v%.0w", c.conflicts, protocol.ErrRepeatedConflict, request.Err)
	} else {
		named.Err = fmt.Errorf("%w; %d earlier runs failed with a %v", request.Err, c.conflicts, protocol.ErrRepeatedConflict)
	}
	return &named
}
