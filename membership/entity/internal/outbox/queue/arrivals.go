package queue

import (
	"context"
	"time"

	"github.com/clusterluck/clusterluck/membership/entity/internal/store"
)

const (
	// A round reads the arrivals after this many pages of one lap, and this much time, without a full host.
	arrivalPages    = 4
	arrivalInterval = 250 * time.Millisecond

	// maxBacklogs limits the keys that one lap remembers.
	maxBacklogs = 1 << 16
)

// arrivals finds the new rows of idle keys during a long lap. Each deep backlog costs the cursor a page, so
// many of them can keep it from a key for seconds, although the host has room.
type arrivals struct {
	kind   string
	leases store.Leases

	pages int       // that the cursor has read since the last restart
	since time.Time // of the first of those
	from  time.Time // the earliest Due of the next read

	// These hold the positions at which this lap and the last have left rows behind. A new row must not take
	// the turns of those.
	backlogs, oldBacklogs map[int64]bool
}

// notePage counts a page of the cursor, given the store's time.
func (a *arrivals) notePage(now time.Time) {
	if a.pages == 0 {
		a.since = time.Now()
	}
	a.pages++
	if recent := now.Add(-overlap); a.pages == 1 && recent.After(a.from) {
		a.from = recent
	}
}

// restart postpones the next read.
func (a *arrivals) restart() { a.pages = 0 }

func (a *arrivals) noteBacklog(pos int64) {
	if a.backlogs == nil {
		a.backlogs = make(map[int64]bool)
	}
	if len(a.backlogs) < maxBacklogs {
		a.backlogs[pos] = true
	}
}

func (a *arrivals) endLap() {
	a.restart()
	a.oldBacklogs, a.backlogs = a.backlogs, nil
}

func (a *arrivals) due() bool {
	return a.pages >= arrivalPages && time.Since(a.since) >= arrivalInterval
}

// read offers one recent row of each key that has no known backlog. The cursor finds those that it misses.
func (a *arrivals) read(ctx context.Context, d Demand) error {
	a.restart()
	entries, _, err := a.leases.Upcoming(ctx, store.QueueQuery{Kinds: []string{a.kind}, From: a.from, Limit: MaxChanges})
	if err != nil {
		return err
	}
	if len(entries) == MaxChanges { // a burst must not hide the rows after it
		a.from = entries[len(entries)-1].Due.Add(time.Microsecond)
	}
	offered := make(map[int64]bool)
	for _, row := range headersOf(entries) {
		pos := store.Position(row.Key, row.IsAlarm())
		_, behind := d.Backlogged[row.Key]
		idle := !behind && !a.backlogs[pos] && !a.oldBacklogs[pos] && !offered[pos]
		if !idle || row.Status != store.StatusWaiting || !d.Share.Has(row.Key) {
			continue
		}
		offered[pos] = true
		if d.Offer(row) == HostFull {
			break
		}
	}
	return nil
}
