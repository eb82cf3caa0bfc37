package policy

import (
	"errors"
	"time"

	"github.com/clusterluck/clusterluck/membership/entity/internal/protocol"
	"github.com/clusterluck/clusterluck/membership/entity/internal/store"
)

// An Attempt is a delivery that has not consumed its stored row.
type Attempt struct {
	Err   error
	Early time.Duration // if Err is nil, the time until the alarm is due at its key

	// Blocked is the time for which the fault behind Err has lasted. It is negative for one of the row's
	// first conflicts with another writer.
	Blocked time.Duration

	Failures, Crashes int // of the row, before the attempt
	MaxAttempts       int
	Exact             bool // omits the jitter, for the test kit
}

// A Verdict is the next state of a row.
type Verdict struct {
	Status            store.Status
	Delay             time.Duration // 0 for a parked row
	Failures, Crashes int

	// Punctual is that of store.Change.
	Punctual bool
}

// Judge returns the state of a row after an attempt. A suspect stays one until its handler is seen to end.
func Judge(a Attempt) Verdict {
	v := Verdict{Status: store.StatusBlocked, Delay: RefundDelay, Failures: a.Failures, Crashes: a.Crashes}
	switch outcome := Classify(a.Err); {
	case outcome == Postponed:
		return postpone(a)
	case outcome == Succeeded:
		return Verdict{Delay: a.Early, Failures: a.Failures}
	case outcome == Failed:
		v = Verdict{Status: store.StatusFailed, Delay: StoreDelay(a.Failures + 1), Failures: a.Failures + 1}
	case ReceiverCrashed(a.Err):
		v = Verdict{Status: store.StatusCrashed, Failures: a.Failures, Crashes: min(a.Crashes+1, store.MaxCrashes-1)}
	case outcome == Blocked && a.Blocked >= 0:
		v.Delay = BlockedDelay(a.Blocked)
	}
	// A message that has the ID of another request would otherwise run once that ID has expired.
	reusesID := errors.Is(a.Err, protocol.ErrRequestID) && Classify(a.Err) == Blocked
	if reusesID || errors.Is(a.Err, protocol.ErrExhausted) || a.MaxAttempts > 0 && v.Failures >= a.MaxAttempts {
		return Verdict{Status: store.StatusParked, Failures: v.Failures}
	}
	if !a.Exact {
		v.Delay = Jitter(v.Delay)
	}
	return v
}

func postpone(a Attempt) Verdict {
	asked, _ := protocol.RetryDelay(a.Err)
	v := Verdict{Status: store.StatusPostponed, Delay: max(asked, FirstMessageDelay), Failures: a.Failures, Punctual: true}
	if a.Exact {
		return v
	}
	v.Delay = PostponedDelay(asked)
	if asked >= store.LongPostponement { // the second that the queue may add fits into the jitter
		v.Delay = max(asked, v.Delay-time.Second)
		v.Punctual = false
	}
	return v
}
