package scheduler

import (
	"maps"
	"time"

	"github.com/clusterluck/clusterluck/membership/entity/internal/outbox/policy"
	"github.com/clusterluck/clusterluck/membership/entity/internal/store"
)

const (
	// missPause is the first time for which the host passes over a row that it has failed to lease.
	missPause = 25 * time.Millisecond

	// maxMissPause limits that time, which doubles with each miss.
	maxMissPause = 2 * time.Second

	// maxMissedBatches is the number of statements in a row that lease nothing, after which the search starts
	// from scratch. Another host has probably taken the rows that it knows.
	maxMissedBatches = 3
)

// misses remembers the rows that a statement has failed to lease. The zero value is empty.
//
// Most such rows are gone. But suppose that an application's transaction has locked one, and the host has
// one free slot. Each read would offer that row, the host would reserve the slot for it, and the lease
// would skip it, while the rows behind it starve. So the host ignores the row for a time, which doubles as
// long as the row is unchanged.
type misses struct {
	byID    map[string]miss
	batches int
}

type miss struct {
	due   time.Time // of the row
	pause time.Duration
	until time.Time
}

// note records the rows that a batch has reserved room for but not leased, and reports whether the search
// should start again.
func (ms *misses) note(empty map[string]place, changed int) (restart bool) {
	if ms.byID == nil {
		ms.byID = make(map[string]miss)
	}
	anyNew := false
	for _, p := range empty {
		old := ms.byID[p.header.ID]
		if !old.due.Equal(p.header.Due) {
			old, anyNew = miss{}, true
		}
		pause := min(max(2*old.pause, missPause), maxMissPause)
		ms.byID[p.header.ID] = miss{due: p.header.Due, pause: pause, until: time.Now().Add(pause)}
	}
	switch {
	case changed > 0:
		ms.batches = 0
	case anyNew:
		ms.batches++
		return ms.batches%maxMissedBatches == 0
	}
	return false
}

// recent reports whether it is too early to try a row again.
func (ms *misses) recent(header store.Row) bool {
	m := ms.byID[header.ID]
	return m.due.Equal(header.Due) && time.Now().Before(m.until)
}

// prune forgets the rows that have not been offered again.
func (ms *misses) prune(now time.Time) {
	maps.DeleteFunc(ms.byID, func(_ string, m miss) bool { return now.Sub(m.until) > policy.MinLease })
}
