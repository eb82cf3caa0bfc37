package dispatch

import (
	"errors"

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

// returnAlarm ends the delivery of an alarm. Unless its entity has replaced it, it is parked or runs again.
func (x *Dispatcher) returnAlarm(d *Delivery) {
	failures := d.Backoff.Failures
	if policy.Classify(d.Err) == policy.Failed {
		failures++
	}
	if d.Err == nil || !x.exhausted(d, failures) {
		x.Schedule.Postpone(d.alarm, d.Err)
		return
	}
	if x.Schedule.Park(d.alarm, failures) {
		x.LogParked(&store.Message{Key: d.Key, Attempts: failures}, "")
	}
}
