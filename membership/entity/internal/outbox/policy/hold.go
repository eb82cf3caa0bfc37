package policy

import (
	"slices"
	"time"

	"github.com/clusterluck/clusterluck/membership/entity/internal/store"
)

const (
	// LookInterval is the time between two reads of the other hosts' leases, while a row waits for its key.
	LookInterval = 250 * time.Millisecond

	// KeyTurn is how long a separated instance goes on leasing the rows of one key, before the key rests.
	KeyTurn = time.Second

	// maxHandovers is the number of turns that follow without a rest, at which calls stop waiting. One can be
	// a coincidence: an instance that has not seen a turn may begin its own just after that.
	maxHandovers = 2
)

// KeyRest returns the time for which separated instances leave a key to its calls after a turn, in a store whose
// statements have the given latency. A call needs four: a look, the load, another look and the commit.
func KeyRest(latency time.Duration) time.Duration { return LookInterval + 4*latency }

// HoldsKey reports whether another host may be running a decoded row at the store's time now. The keys last
// moved at the store's time moved, which is zero if that was long ago.
func HoldsKey(r *store.Row, now, moved time.Time) bool {
	if r.Status == store.StatusRunning {
		// A live holder renews at half of the term, so a lease that is nearly over belongs to a dead one.
		return r.Due.Sub(now) > MinLease/3
	}
	// The previous owner runs a new message without a lease until that is nearly due.
	unleased := r.Status == store.StatusWaiting && r.Attempts == 0 && !r.IsAlarm()
	return unleased && r.Due.After(now) && !r.Due.After(moved.Add(store.SendDelay))
}

// A Hold is the use of a key by other hosts, as successive looks have seen it. The zero value is no hold.
type Hold struct {
	rows      []string  // the IDs that were leased in the present turn
	began     time.Time // when that turn was first seen
	seen      time.Time // the last look
	handovers int       // the turns that have followed another without a rest
}

// With returns the hold after a look at the time now, which has found the rows with the given IDs.
//
// It counts the turns that follow one another without a rest, for [Hold.StopsCalls]. During the first
// KeyTurn, it collects the holder's rows. Afterward, the turn continues while any of those is still leased,
// as with one long handler. If only other rows are, a new turn has begun. That proves a missing rest only
// if the two looks were too close together for a rest to fit between them.
func (h Hold) With(ids []string, now time.Time) Hold {
	next := Hold{rows: ids, began: now, seen: now}
	unwatched := now.Sub(h.seen)
	switch {
	case len(h.rows) == 0 || unwatched > MinLease:
	case h.handovers >= maxHandovers:
		next.handovers = h.handovers
	case unwatched >= LookInterval: // the key may have rested meanwhile
	case now.Sub(h.began) <= KeyTurn+LookInterval:
		next.rows = slices.Compact(slices.Sorted(slices.Values(slices.Concat(h.rows, ids))))
		next.began, next.handovers = h.began, h.handovers
	case slices.ContainsFunc(ids, func(id string) bool { return slices.Contains(h.rows, id) }):
		next.rows, next.began, next.handovers = h.rows, h.began, h.handovers
	default:
		next.handovers = h.handovers + 1
	}
	return next
}

// StopsCalls reports whether the updates of the key wait for the hold.
//
// A host that ignores holds runs a key's backlog without ever letting the key rest. Updates that waited
// for it would starve. So after maxHandovers turns without a rest they proceed, at the risk of making a
// handler run again.
func (h Hold) StopsCalls() bool { return len(h.rows) > 0 && h.handovers < maxHandovers }
