package scheduler

import (
	"cmp"
	"slices"
	"time"

	"github.com/clusterluck/clusterluck/membership/entity/internal/store"
)

// This file returns a reserve that has turned out too large, as when long jobs follow short ones.

// releaseSurplusLocked releases the keys at the end of the line for which the host no longer has room.
// Their rows would pass for running, and count as suspects after a crash.
func (s *Scheduler) releaseSurplusLocked(heads map[*lane]*record, now time.Time) {
	var line []*record
	var longest time.Duration
	for _, r := range heads {
		if r.stage == awaitingTurn && r.local && r.leased() && !r.suspect {
			line = append(line, r)
			longest = max(longest, now.Sub(r.added))
		}
	}
	// The first in line stays. A key that is often busy with calls gets a slot only by waiting for it.
	count := min(-s.room().FreeKeys(s.load), len(line)-1)
	if s.separated(s.router.Placement()) { // each of the rows holds its key against calls
		count = len(line)
	}
	if count <= 0 || longest < s.leasedWait() { // the estimate varies, and a return costs two writes
		return
	}
	slices.SortFunc(line, func(a, b *record) int { return cmp.Compare(a.serial, b.serial) })
	surplus := make(map[*lane]bool, count)
	for _, r := range line[len(line)-count:] {
		surplus[r.lane] = true
	}
	for _, r := range s.records {
		if surplus[r.lane] && !r.started() {
			keepsTurn := r == heads[r.lane] || r.IsAlarm()
			s.removeLocked(r)
			s.returnLocked(&ending{record: r, keepsTurn: keepsTurn})
		}
	}
}

// keptTurns returns the new headers of the returned rows that keep their turns, in the order of those.
func keptTurns(batch map[string]*ending, returned []store.Row) (headers []store.Row) {
	for _, row := range returned {
		if e := batch[row.ID]; e != nil && e.keepsTurn {
			row.Size = len(e.Body)
			row.Body = nil
			headers = append(headers, row)
		}
	}
	slices.SortFunc(headers, func(a, b store.Row) int { return cmp.Compare(batch[a.ID].serial, batch[b.ID].serial) })
	return headers
}
