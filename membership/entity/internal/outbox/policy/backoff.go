package policy

import (
	"time"

	"github.com/clusterluck/clusterluck/membership/entity/internal/protocol"
	"github.com/clusterluck/clusterluck/membership/internal/random"
)

// This file has the delays of both modes. Other code derives its limits from them.

const (
	// jitterDivisor makes [Jitter] add up to a quarter.
	jitterDivisor = 4

	// MaxMemoryBackoff is the longest backoff in memory mode, with its jitter.
	MaxMemoryBackoff = maxMemoryDelay + maxMemoryDelay/jitterDivisor

	// MaxBackoff is the longest time for which a failure delays a row in either mode. The queue may add a second.
	MaxBackoff = max(maxStoreDelay+maxStoreDelay/jitterDivisor, MaxMemoryBackoff) + time.Second
)

// The limits of the backoff in memory mode. With jitter, maxMemoryDelay becomes at most 30 seconds.
const (
	FirstMessageDelay = 100 * time.Millisecond
	FirstAlarmDelay   = time.Second
	maxMemoryDelay    = 24 * time.Second
)

// A Backoff is the retry state of one message or alarm in memory mode; a stored row has [StoreDelay] instead. A
// message's is guarded by the lock of memory.Dispatcher, and an alarm's by that of delivery.Schedule.
type Backoff struct {
	Failures int
	delay    time.Duration // after the last delivery, without jitter
}

// BackoffAfter returns the backoff that follows a number of failures on another host.
func BackoffAfter(failures int, first time.Duration) Backoff {
	b := Backoff{Failures: max(failures, 0)}
	for i := 0; i < failures && !b.AtLimit(); i++ {
		b.double(first)
	}
	return b
}

// Next returns the delay in memory mode after a delivery that has ended with err, and counts it if the
// handler has failed. The delay doubles from first.
func (b *Backoff) Next(err error, first time.Duration) time.Duration {
	if asked, ok := protocol.RetryDelay(err); ok {
		return PostponedDelay(asked)
	}
	if Classify(err) == Failed {
		b.Failures++
	}
	b.double(first)
	return Jitter(b.delay)
}

func (b *Backoff) double(first time.Duration) { b.delay = min(max(2*b.delay, first), maxMemoryDelay) }

// AtLimit reports whether the delay has reached its limit.
func (b *Backoff) AtLimit() bool { return b.delay == maxMemoryDelay }

// Restart returns to the first delay, for an operator's retry.
func (b *Backoff) Restart() { b.delay = 0 }

// Jitter lengthens a delay by up to a quarter, so that rows which fail together do not return together.
func Jitter(delay time.Duration) time.Duration { return delay + random.N(delay/jitterDivisor+1) }

// PostponedDelay returns the delay for a handler that has asked for one. Its jitter is at most 30
// seconds, because the handler knows when it can succeed.
func PostponedDelay(asked time.Duration) time.Duration {
	asked = max(asked, FirstMessageDelay) // or a handler could run in a tight loop
	spread := min(asked, 2*time.Minute)
	return asked - spread + Jitter(spread)
}

// The delays of a row in a store. Its backoff doubles like that of entity.TxStore.Claim, so hosts that lease
// and hosts that claim can share a queue.
const (
	firstStoreDelay = time.Second
	maxStoreDelay   = 48 * time.Minute // an hour with jitter

	// maxBlockedDelay, with its jitter and a poll, lets a row run within 30 seconds of its host's repair.
	maxBlockedDelay = 20 * time.Second

	// MinLease is the usual length of a lease, and so the wait of a row after its holder has crashed.
	MinLease = 10 * time.Second

	// RefundDelay keeps an attempt that does not count from being repeated in a tight loop.
	RefundDelay = 500 * time.Millisecond
)

// StoreDelay returns the backoff of a row after its given number of failures, which is positive.
func StoreDelay(failures int) time.Duration {
	return min(firstStoreDelay<<min(max(failures-1, 0), 20), maxStoreDelay) // a larger shift could overflow
}

// BlockedDelay returns the backoff of a row that has been [Blocked] for the given time. No column counts
// these outcomes, but waiting that time again doubles the delay likewise.
func BlockedDelay(since time.Duration) time.Duration {
	return firstStoreDelay + min(max(since, 0), maxBlockedDelay-firstStoreDelay)
}

// BlockedReturn returns a time within which a [Blocked] row is taken again. Without leases, the store's
// own backoff applies.
func BlockedReturn(leased bool, attempts int) time.Duration {
	if leased {
		return 2 * maxBlockedDelay
	}
	return 2 * max(StoreDelay(attempts+1), maxBlockedDelay)
}

// LeaseTerm returns the length of a lease in a store whose statements have the given latency. The
// renewal is due at half of it, and may have to wait for another statement.
func LeaseTerm(latency time.Duration) time.Duration { return max(MinLease, 5*latency) }

// PausedDelay returns the time after which a message in memory of the given age is offered to a paused
// kind again. Its sender does not learn of the resumption.
func PausedDelay(age time.Duration) time.Duration {
	return Jitter(min(max(age/4, RefundDelay), 8*time.Second))
}
