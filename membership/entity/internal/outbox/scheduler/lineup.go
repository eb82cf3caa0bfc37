package scheduler

import (
	"math"
	"slices"
	"time"

	"github.com/clusterluck/clusterluck/membership/entity/internal/outbox/policy"
	"github.com/clusterluck/clusterluck/membership/entity/internal/outbox/queue"
	"github.com/clusterluck/clusterluck/membership/entity/internal/store"
)

// A suspect is a row whose host crashed while holding it. The culprit is the row whose handler causes the crashes.
// Scheduler.suspects.waiting holds the suspects that this host has postponed, and has yet to start.

// lineupCrashes is the count of crashes that the rows of a lineup have in the store.
const lineupCrashes = store.MaxCrashes - 2

// A lineup is a binary search for the culprit among the suspects of three crashes. It is used if running
// them one by one would take too long. The zero value is empty.
//
// If several such suspects ran together, a fourth crash would park them all, including the harmless ones.
// So the host first lowers their stored counts to two, and then runs half of them. If it crashes, only that
// half returns to three crashes, and the search continues among those. If it does not, it runs half of the
// rest.
type lineup struct {
	rest    []string // the IDs that are in no group yet
	group   []string // the IDs of the present half that have yet to start
	started bool     // another member of that half has started
}

// formLineupLocked puts the suspects of three crashes into a lineup if it is time for one, and reports
// whether it is.
func (s *Scheduler) formLineupLocked(b *batch) bool {
	all := &s.suspects
	var strongest []store.Row
	for _, row := range all.order {
		if row.Crashes <= lineupCrashes || len(strongest) == queue.MaxChanges {
			break
		}
		if _, waits := all.waiting[row.ID]; waits && s.share.Has(row.Key) {
			strongest = append(strongest, row)
		}
	}
	if !policy.HalvesSuspects(len(strongest), time.Since(all.since)) {
		return false
	}
	for _, row := range strongest {
		row.Crashes = lineupCrashes
		b.changes = append(b.changes, s.postponeChange(row))
		delete(all.waiting, row.ID) // until the change has applied
		all.lineup.rest = append(all.lineup.rest, row.ID)
	}
	return true
}

// takeLineupLocked leases the next half of the lineup once the last has ended. It reports false if there is no
// lineup.
func (s *Scheduler) takeLineupLocked(b *batch) bool {
	all, l := &s.suspects, &s.suspects.lineup

	s.advanceLineupLocked()
	if len(l.group) == 0 {
		return false
	}

	// The first row of a group must wait until no other suspect runs. Once it has started, the rest of the group may run
	// beside it.
	for _, id := range l.group {
		row := all.waiting[id]
		maxRunning := 1 // the limit on running suspects, including this row
		switch {
		case l.started:
			maxRunning = math.MaxInt
		case len(l.group) == 1:
			// The row runs alone, so another crash would prove that it is the culprit. Restore the count that
			// formLineupLocked has lowered, so that such a crash parks the row.
			row.Crashes++
		}
		verdict := s.startSuspectLocked(b, row, maxRunning)
		if verdict == queue.HostFull {
			break
		}
		l.started = l.started || verdict == queue.Taken
	}
	return true
}

// advanceLineupLocked forgets the rows that have left the lineup. Once the current group is empty, half of the rest
// forms the next.
func (s *Scheduler) advanceLineupLocked() {
	all, l := &s.suspects, &s.suspects.lineup
	gone := func(id string) bool {
		row, waits := all.waiting[id] // a row that has started no longer waits
		return !waits || row.Crashes != lineupCrashes || !s.share.Has(row.Key)
	}
	l.group = slices.DeleteFunc(l.group, gone)
	if len(l.group) == 0 {
		rest := slices.DeleteFunc(l.rest, gone)
		half := (len(rest) + 1) / 2
		*l = lineup{group: slices.Clone(rest[:half]), rest: rest[half:]}
	}
}
