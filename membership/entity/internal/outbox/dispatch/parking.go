package dispatch

import (
	"errors"
	"time"

	"github.com/clusterluck/clusterluck/membership/entity/internal/outbox/policy"
	"github.com/clusterluck/clusterluck/membership/entity/internal/protocol"
	"github.com/clusterluck/clusterluck/membership/entity/internal/store"
)

// exhausted reports whether d, whose attempt has ended and which now has the given failures, must be parked.
// The limit of another kind is known only from its refusal of the next attempt.
func (x *Dispatcher) exhausted(d *Delivery, failures int) bool {
	if errors.Is(d.Err, protocol.ErrExhausted) {
		return true
	}
	return d.Kind == x.Kind && x.MaxAttempts > 0 && failures >= x.MaxAttempts
}

// holdBackAlarm returns the alarm of d to the schedule if it is paused or must be parked, and reports
// whether it has done so.
func (x *Dispatcher) holdBackAlarm(d *Delivery) bool {
	failures := d.Backoff.Failures
	if policy.Classify(d.Err) == policy.Failed {
		failures++
	}
	switch {
	case d.Err == nil:
		return false
	case x.exhausted(d, failures):
		if x.Schedule.delay(d.alarm, store.ParkDelay, failures) {
			x.LogParked(&store.Message{Key: d.Key, Attempts: failures}, "")
		}
	case errors.Is(d.Err, protocol.ErrPaused):
		x.Schedule.delay(d.alarm, policy.RefundDelay, failures)
	default:
		return false
	}
	return true
}

// delay ends the delivery of an alarm, and makes it due after d. It reports false if the entity has replaced
// the alarm, or an operator has dropped it.
func (s *Schedule) delay(a *Alarm, d time.Duration, failures int) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.byKey[a.Key] != a || a.dropped {
		return false
	}
	a.Due = store.AlarmTimeOf(time.Now().Add(d))
	a.backoff.Failures = failures
	s.pushLocked(a)
	return true
}

func (a *Alarm) parked() bool { return store.Parked(a.Due.Time(), a.backoff.Failures) }
