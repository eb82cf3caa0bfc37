package actor

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/clusterluck/clusterluck/membership/entity/internal/flow"
	"github.com/clusterluck/clusterluck/transport/genserver"
)

// A timeoutError is the cause of a context that has ended at the kind's time limit, which is its value.
type timeoutError time.Duration

func (e timeoutError) Error() string {
	return fmt.Sprintf("the handler exceeded Kind.Timeout of %v", time.Duration(e))
}

// Unwrap serves the libraries that return the cause of a context instead of its error.
func (e timeoutError) Unwrap() error { return context.DeadlineExceeded }

// executeWithin is like execute, with a time limit that starts now.
func (a *Activation) executeWithin(ctx context.Context, limit time.Duration, h *Handler, fn Func) error {
	wait := new(flow.HostWait)
	limited, cancel := context.WithTimeoutCause(flow.WithHostWait(ctx, wait), limit, timeoutError(limit))
	defer cancel()
	a.setCaller(limited, wait)
	defer a.setCaller(ctx, nil) // for the commit, since cancel ends limited

	failure := a.execute(limited, h, fn)
	if failure == nil {
		return nil
	}
	if excuse := a.excuse(failure, wait); excuse != nil {
		return excuse
	}
	exceeded, ok := context.Cause(limited).(timeoutError)
	if !ok {
		return failure
	}
	// The methods of a handler's error are user code.
	return a.pool.config.Guard.Do(a.key, func() error { return withLimit(failure, exceeded) })
}

// setCaller replaces the context that decides whether the running work, which has a time limit, is awaited.
// Wait is nil once the handler has returned.
func (a *Activation) setCaller(ctx context.Context, wait *flow.HostWait) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.work.caller, a.work.limited = ctx, true
	a.work.hostWait = wait
}

// withLimit adds the limit to the error of a handler that has exceeded it, unless that has it already.
// An error with a code of the program's own stays as it is, because callers compare those.
func withLimit(failure error, exceeded timeoutError) error {
	_, hasCode := failure.(*genserver.Error)
	_, badRequest := failure.(BadRequest)
	if hasCode || badRequest || errors.Is(failure, exceeded) {
		return failure
	}
	return fmt.Errorf("%w: %v", failure, exceeded)
}
