package policy

import (
	"errors"
	"time"

	"github.com/clusterluck/clusterluck/membership/entity/internal/protocol"
	"github.com/clusterluck/clusterluck/membership/entity/internal/store"
)

// MaxEarlyDelay limits the delay of an alarm that the store has offered before its time. Either clock may soon be
// corrected. If that is the store's, the limit tells package queue where to find the delayed rows.
const MaxEarlyDelay = time.Minute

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

	// Punctual forbids the queue to lengthen Delay, to which it may otherwise add up to a second.
	Punctual bool
}

// Judge returns the state of a row after an attempt. A suspect stays one until its handler is seen to end.
func Judge(a Attempt) Verdict {
	v := Verdict{Status: store.StatusBlocked, Delay: RefundDelay, Failures: a.Failures, Crashes: a.Crashes}
	switch outcome := Classify(a.Err); {
	case outcome == Postponed:
		return postpone(a)
	case outcome == Succeeded:
		return Verdict{Delay: min(a.Early, MaxEarlyDelay), Failures: a.Failures}
	case outcome == Failed:
		v = Verdict{Status: store.StatusFailed, Delay: StoreDelay(a.Failures + 1), Failures: a.Failures + 1}
	case ReceiverCrashed(a.Err):
		v = Verdict{Status: store.StatusCrashed, Failures: a.Failures, Crashes: min(a.Crashes+1, store.MaxCrashes-1)}
	case outcome == Blocked && a.Blocked >= 0:
		v.Delay = BlockedDelay(a.Blocked)
	}
	if Parks(a.Err, v.Failures, a.MaxAttempts) {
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

// Exhausted reports whether a message or an alarm with the given failures has reached entity.Kind.MaxAttempts,
// which is 0 for no limit.
func Exhausted(failures, maxAttempts int) bool { return maxAttempts > 0 && failures >= maxAttempts }

// Parks reports whether a message or an alarm must wait for an operator, in either mode. Its delivery has ended
// with err, and the failures include that one. A caller that does not know the receiver's limit passes 0; the
// receiver then refuses the next attempt with protocol.ErrExhausted.
func Parks(err error, failures, maxAttempts int) bool {
	// A message that has the ID of another request would otherwise run once that ID has expired.
	reusesID := errors.Is(err, protocol.ErrRequestID) && Classify(err) == Blocked
	return reusesID || errors.Is(err, protocol.ErrExhausted) || Exhausted(failures, maxAttempts)
}

// InRetryAll reports whether entity.Admin.RetryAll applies to a decoded row, in either mode. The row must have
// failed, and not be running. If its handler has since postponed it beyond any backoff, it keeps that time: a
// store could find it only by reading all future alarms.
func InRetryAll(r store.Row, now time.Time) bool {
	if r.Attempts == 0 || r.Status == store.StatusRunning {
		return false
	}
	return r.Status == store.StatusParked || r.Due.Sub(now) <= MaxBackoff
}
