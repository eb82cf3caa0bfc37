package scheduler

import (
	"cmp"
	"slices"
	"time"

	"github.com/clusterluck/clusterluck/membership/entity/internal/store"
)

// This file returns a reserve that has turned out too large, as when long jobs follow short ones.

// releaseSurplusLocked returns to the queue the rows that the host has leased in advance, and cannot start soon. A lane
// holds the tasks of one key, and the map heads has the first task of each lane.
//
// Suppose that handlers have taken a millisecond, so the host has leased rows for hundreds of keys, and that these rows
// take minutes each. The waiting rows would appear as running to an operator, and a crash would count against them all.
// So once a row has waited for leasedWait, the host returns the rows that it took last. The queue offers them again
// before any other row, so they keep their order.
func (s *Scheduler) releaseSurplusLocked(heads map[*lane]*task, now time.Time) {
	line, longestWait := waitingLine(heads, now)

	// Give up the keys beyond the host's room. The first key in line stays, because a key that is often busy with calls
	// gets a slot only by waiting for it.
	beyondRoom := -s.room().FreeKeys(s.load) // FreeKeys is negative if the host holds too many keys
	count := min(beyondRoom, len(line)-1)

	// Separated instances share the store but cannot reach each other. Among them, each leased row blocks the calls to
	// its key at the other instances, so give up all keys.
	if s.separated(s.router.Placement()) {
		count = len(line)
	}

	// The estimate of the room varies, and a return costs two writes. So act only after a row has waited for long.
	if count <= 0 || longestWait < s.leasedWait() {
		return
	}

	// Return all unstarted rows of the keys that came last. Serial numbers give the order in which the host took the
	// tasks. A key's first task and its alarm keep their turns, so the queue offers them again before any other row. The
	// key's further messages wait until the queue reads them as usual.
	slices.SortFunc(line, func(a, b *task) int { return cmp.Compare(a.serial, b.serial) })
	surplus := make(map[*lane]bool, count)
	for _, t := range line[len(line)-count:] {
		surplus[t.lane] = true
	}
	for _, t := range s.tasks {
		if surplus[t.lane] && !t.started() {
			keepsTurn := t == heads[t.lane] || t.IsAlarm()
			s.removeLocked(t)
			s.returnLocked(&ending{task: t, keepsTurn: keepsTurn})
		}
	}
}

// waitingLine returns the heads that have a lease, and wait for a turn under MaxDeliveries or MaxRate at this host. It
// omits the suspects of crashes, which start by their own rules. Longest is the greatest time since one was added.
func waitingLine(heads map[*lane]*task, now time.Time) (line []*task, longest time.Duration) {
	for _, t := range heads {
		if t.stage == awaitingTurn && t.local && t.leased() && !t.suspect {
			line = append(line, t)
			longest = max(longest, now.Sub(t.added))
		}
	}
	return line, longest
}

// keptTurns returns the new headers of the returned rows that the queue must offer first, in the order in
// which the host took them.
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
