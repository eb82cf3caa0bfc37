package store

import (
	"context"
	"fmt"
	"time"
)

// DefaultTimeout is the default of entity.Kind.StoreTimeout.
const DefaultTimeout = 10 * time.Second

// WithTimeout returns b with d as its entity.Kind.StoreTimeout, from which every user of b derives its limits.
func WithTimeout(b Backend, d time.Duration) Backend { return timedBackend{b, d} }

// TimeoutOf returns the limit of one operation on b.
func TimeoutOf(b Backend) time.Duration {
	switch b := b.(type) {
	case timedBackend:
		return b.timeout
	case *OptionalRecords:
		return TimeoutOf(b.Backend)
	}
	return DefaultTimeout
}

// ProbeTimeoutOf returns the limit of one operation of a probe of b.
func ProbeTimeoutOf(b Backend) time.Duration { return TimeoutOf(b) / 2 }

type timedBackend struct {
	Backend
	timeout time.Duration
}

type timeoutKey struct{}

func (b timedBackend) Commit(ctx context.Context, c Commit) (uint64, error) {
	if b.timeout > DefaultTimeout {
		ctx = context.WithValue(ctx, timeoutKey{}, b.timeout)
	}
	return b.Backend.Commit(ctx, c)
}

// RaisedTimeout returns the StoreTimeout of the host whose write has the context ctx, or 0 unless that
// exceeds the default. A store's own limit must not be shorter.
func RaisedTimeout(ctx context.Context) time.Duration {
	d, _ := ctx.Value(timeoutKey{}).(time.Duration)
	return d
}

// ForProbes returns b with [ProbeTimeoutOf] as the limit of each read and write. A limit for a whole
// probe would reject a store that serves each of them in time.
func ForProbes(b Backend) Backend { return LimitedBackend{b, ProbeTimeoutOf(b)} }

// Limited returns b with [TimeoutOf] as the limit of each read and write.
func Limited(b Backend) LimitedBackend { return LimitedBackend{b, TimeoutOf(b)} }

// A LimitedBackend limits the time of each Fetch and Commit.
type LimitedBackend struct {
	Backend
	Limit time.Duration
}

// Fetch implements [Backend].
func (b LimitedBackend) Fetch(ctx context.Context, key string) (Record, error) {
	return Within(ctx, b.Limit, func(ctx context.Context) (Record, error) { return b.Backend.Fetch(ctx, key) })
}

// Commit implements [Backend].
func (b LimitedBackend) Commit(ctx context.Context, c Commit) (uint64, error) {
	return Within(ctx, b.Limit, func(ctx context.Context) (uint64, error) { return b.Backend.Commit(ctx, c) })
}

// Within runs one operation with a limit that derives from StoreTimeout.
func Within[T any](ctx context.Context, limit time.Duration, op func(context.Context) (T, error)) (T, error) {
	limited, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	result, err := op(limited)
	if err != nil && ctx.Err() == nil {
		err = describe(limited, err, limit)
	}
	return result, err
}

// describe explains the error of an operation that ctx has limited to timeout. A bare "context
// deadline exceeded" would not show that the store was silent.
func describe(ctx context.Context, err error, timeout time.Duration) error {
	return describeLimit(ctx, err, timeout, "see Kind.StoreTimeout")
}

func describeLimit(ctx context.Context, err error, timeout time.Duration, origin string) error {
	if ctx.Err() != context.DeadlineExceeded {
		return err
	}
	return fmt.Errorf("no reply from the store within %v (%s): %w", max(timeout, 0).Round(time.Millisecond), origin, err)
}
