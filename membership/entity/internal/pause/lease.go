package pause

import (
	"context"
	"sync/atomic"
	"time"
)

// Lease is how long an instance acts on a decision that it has read. No request may reach it, so whoever
// pauses a kind waits this long after writing the store.
const Lease = time.Second

// leaseAttempts is the number of slow reads for which one delivery waits.
const leaseAttempts = 2

// Confirm reports whether a delivery may go on to [Switch.Admit]. An instance needs a read of the store that
// found no pause and began within the last [Lease], so it may block.
func (s *Switch) Confirm() bool {
	if !s.Replica {
		return true
	}
	for range leaseAttempts {
		r := s.lease.renew(func() bool {
			paused, _, err := s.read(context.Background())
			return err == nil && !paused
		})
		if !r.admits || r.recent() {
			return r.admits
		}
	}
	// A slow store must not stop the deliveries of instances that every request to pause reaches.
	if len(s.Router.Cluster().Separated()) == 0 {
		return true
	}
	if s.lease.mayWarn() {
		s.Log.Warn("entity messages and alarms wait, because the store is too slow to show whether an unreachable replica has paused them", "limit", Lease)
	}
	return false
}

// A lease shares one read among the deliveries of a [Lease]. It is safe for concurrent use.
type lease struct {
	latest atomic.Pointer[reading]
	warned atomic.Pointer[time.Time]
}

type reading struct {
	began  time.Time
	done   chan struct{}
	admits bool // it has succeeded, and found no pause; set before done is closed
}

func (r *reading) recent() bool { return time.Since(r.began) < Lease }

// renew returns a finished read that began less than a Lease before the call. It calls read if none has begun.
func (l *lease) renew(read func() (admits bool)) *reading {
	for {
		r := l.latest.Load()
		if r != nil && r.recent() {
			<-r.done
			return r
		}
		next := &reading{began: time.Now(), done: make(chan struct{})}
		if l.latest.CompareAndSwap(r, next) {
			next.admits = read()
			close(next.done)
			return next
		}
	}
}

// end makes the next delivery read the store.
func (l *lease) end() { l.latest.Store(nil) }

// mayWarn reports true at most once a minute.
func (l *lease) mayWarn() bool {
	last := l.warned.Load()
	if last != nil && time.Since(*last) < time.Minute {
		return false
	}
	return l.warned.CompareAndSwap(last, new(time.Now()))
}

// AwaitLease returns once no instance can act on a decision that it read before the call.
func AwaitLease(ctx context.Context) error {
	select {
	case <-time.After(Lease):
		return nil
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}
