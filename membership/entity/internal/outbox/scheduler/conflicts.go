package scheduler

import (
	"errors"
	"fmt"
	"maps"
	"time"

	"github.com/clusterluck/clusterluck/membership/entity/internal/protocol"
)

const (
	// routineConflicts is the number of conflicts after which a row is repeated promptly, and without a report.
	// A move of its key explains that many.
	routineConflicts = 2

	// conflictMemory is how long a host remembers the conflicts of a row, which other hosts may run meanwhile.
	conflictMemory = 10 * time.Minute
)

// conflicts holds the rows whose last runs on this host have ended in a version conflict, by ID.
type conflicts map[string]streak

// A streak is the consecutive conflicts of one row.
type streak struct {
	count       int
	began, last time.Time
	alarm       time.Time // the Created of an alarm, whose ID the key's next alarm may share
}

// note records the outcome of a delivery, and returns its error. That wraps protocol.ErrRepeatedConflict once the
// row's conflicts are no longer routine.
//
// A conflict is not a failed attempt, so the row normally runs again after half a second, unreported. If
// some other writer changes the key during every run, the handler would repeat its external effects at that
// rate indefinitely. From the third conflict on, the row therefore backs off, and the error is logged.
func (cs conflicts) note(t *task, err error, now time.Time) error {
	if !errors.Is(err, protocol.ErrConflict) {
		if !protocol.IsRefusal(err) { // otherwise the handler has not run
			delete(cs, t.ID)
		}
		return err
	}
	s := cs[t.ID]
	if s.count == 0 || t.IsAlarm() && !s.alarm.Equal(t.Created) {
		s = streak{began: now, alarm: t.Created}
	}
	s.count++
	s.last = now
	cs[t.ID] = s
	if s.count <= routineConflicts {
		return err
	}
	return fmt.Errorf("%d runs in a row: %w", s.count, protocol.ErrRepeatedConflict)
}

// prune forgets the rows that have not come back, given the host's tasks by ID.
func (cs conflicts) prune(tasks map[string]*task, now time.Time) {
	maps.DeleteFunc(cs, func(id string, s streak) bool { return now.Sub(s.last) > conflictMemory && tasks[id] == nil })
}
