package pause

import (
	"context"
	"sync/atomic"
	"time"
)

// Lease is how long a replica acts on a decision that it has read. No request may reach it, so whoever
// pauses a kind waits this long after writing the store.
const Lease = time.Second

// Confirm reports whether the host's decision is recent enough for [Switch.Admit]. A replica may first
// read the store, within its timeout.
func (s *Switch) Confirm() bool {
	return !s.Replica || s.lease.renew(func() error {
		_, err := s.read(context.Background())
		return err
	})
}

// A lease shares one read among the deliveries of a [Lease]. It is safe for concurrent use.
type lease struct{ latest atomic.Pointer[reading] }

type reading struct {
	began time.Time
	done  chan struct{}
	err   error // set before done is closed
}

// renew reports whether a read has succeeded that began less than a Lease before the call. It calls
// read if none has begun.
func (l *lease) renew(read func() error) bool {
	for {
		r := l.latest.Load()
		if r != nil && time.Since(r.began) < Lease {
			<-r.done
			return r.err == nil
		}
		next := &reading{began: time.Now(), done: make(chan struct{})}
		if l.latest.CompareAndSwap(r, next) {
			next.err = read()
			close(next.done)
			return next.err == nil
		}
	}
}

// AwaitLease returns once no replica can act on a decision that it read before the call.
func AwaitLease(ctx context.Context) error {
	select {
	case <-time.After(Lease):
		return nil
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}
