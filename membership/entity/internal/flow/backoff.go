package flow

import (
	"context"
	"time"

	"github.com/clusterluck/clusterluck/membership/internal/random"
)

// PollMax is the longest delay between attempts while calls may be waiting.
const PollMax = 100 * time.Millisecond

// A Backoff is the current delay of an exponential backoff with jitter, for polling. The zero value
// starts at about a millisecond. Failed messages and alarms have their own, in outbox/policy/backoff.go.
type Backoff time.Duration

// Wait blocks for the next delay, of at most limit, or until wake is closed. It reports false if
// ctx is done.
func (b *Backoff) Wait(ctx context.Context, limit time.Duration, wake <-chan struct{}) bool {
	d := min(max(2*time.Duration(*b), time.Millisecond), limit)
	*b = Backoff(d)
	t := time.NewTimer(d/2 + random.N(d/2))
	defer t.Stop()
	select {
	case <-t.C:
	case <-wake:
	case <-ctx.Done():
	}
	return ctx.Err() == nil
}

// Reset returns to the shortest delay.
func (b *Backoff) Reset() { *b = 0 }

// DefaultTimeout limits ctx to d, unless it has a deadline.
func DefaultTimeout(ctx context.Context, d time.Duration) (context.Context, context.CancelFunc) {
	if _, ok := ctx.Deadline(); ok {
		return ctx, func() {}
	}
	return context.WithTimeout(ctx, d)
}
