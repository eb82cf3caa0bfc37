package actor

import (
	"context"
	"fmt"
	"time"

	"github.com/clusterluck/clusterluck/membership/entity/internal/commit"
	"github.com/clusterluck/clusterluck/membership/entity/internal/dedup"
	"github.com/clusterluck/clusterluck/membership/entity/internal/protocol"
	"github.com/clusterluck/clusterluck/membership/entity/internal/store"
)

// NextAlarm returns the index of the program's alarm that runs next, or dedup.NoAlarm, and the time until
// which that must wait because it was postponed, if any. Only the entity's goroutine may call it.
func (a *Activation) NextAlarm() (index int, notBefore time.Time) {
	index, from := a.saved.Alarms.First(len(a.alarms)).Next(a.saved.Alarm)
	if index == dedup.NoAlarm || from == a.saved.Alarms.At(index) {
		return index, time.Time{}
	}
	return index, from.Time()
}

// AlarmSalt returns the value that distinguishes a pending alarm from earlier ones for the same time,
// or 0. Only the entity's goroutine may call it.
func (a *Activation) AlarmSalt(index int, at time.Time) uint64 {
	return a.saved.Occurrences.Salt(index, store.AlarmTimeOf(at))
}

// scheduleAlarm derives the alarms of the saved state, and commits them if they have changed.
func (a *Activation) scheduleAlarm(ctx context.Context) error {
	if !a.pool.config.Program.HasAlarms() && len(a.saved.Alarms) == 0 {
		return nil
	}
	err := a.pool.config.Guard.Do(a.key, func() error {
		a.alarms = a.instance.AppendAlarms(a.alarms[:0], a.HasState())
		return nil
	})
	if err != nil {
		return fmt.Errorf("%w: %v", protocol.ErrBadState, err)
	}
	a.saved.SetAlarms(a.alarms)
	return a.committer.Schedule(ctx, a.saved)
}

// advance updates a copy of the saved snapshot after a run that changed the state to the given encoding.
func (a *Activation) advance(s *commit.Snapshot, state []byte, h *Handler, effects *Effects) {
	s.State = state
	a.alarms = a.instance.AppendAlarms(a.alarms[:0], len(state) > 0)
	if h.Style == Rewrite { // all hosts have this program, so the further alarms are retired
		s.Alarms = s.Alarms.First(len(a.alarms))
	}
	cause := dedup.Cause{ID: effects.ID, Since: effects.Since, Ran: dedup.NoAlarm}
	if effects.RanAlarm {
		cause.Ran = effects.AlarmIndex
	}
	s.Advance(a.alarms, cause)
}

// yieldRow follows the delivery of an alarm that has changed nothing. If the alarm is postponed, or the program
// does not declare it, the key's other alarms get the row.
func (a *Activation) yieldRow(ctx context.Context) error {
	declared := len(a.alarms)
	_, failure := a.run.Result.Answer()
	delay, _ := protocol.RetryDelay(protocol.HandlerError(failure))
	switch {
	case a.stale:
		return nil
	case delay >= store.LongPostponement && max(declared, len(a.saved.Alarms)) > 1:
		index, _ := a.NextAlarm()
		a.saved.Alarms = a.saved.Alarms.Postpone(index, store.AlarmTimeOf(time.Now().Add(delay)))
	case len(a.saved.Alarms) <= declared:
		return nil
	case a.pool.undeclaredAlarms.Allow(time.Minute):
		a.pool.config.Log.Warn("keeping an entity alarm that this program does not declare; clusterluck entity rewrite retires it", "key", a.key)
	}
	if err := a.scheduleAlarm(ctx); err != nil {
		a.stale = true
		return err
	}
	a.run.Snapshot = a.saved
	return nil
}
