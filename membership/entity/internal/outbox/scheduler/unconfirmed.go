package scheduler

import (
	"maps"
	"time"

	"github.com/clusterluck/clusterluck/membership/entity/internal/store"
)

const (
	// unconfirmedMemory is how long after the end of an unconfirmed lease the search may take to offer its row.
	unconfirmedMemory = 10 * time.Minute

	// maxUnconfirmed limits the recorded leases, because a store that only reads fails one batch after another.
	maxUnconfirmed = 16 * maxPage
)

// unconfirmed holds the leases whose statements have failed, by placeName.
//
// Suppose that the store applies a lease, and the connection breaks before the reply. The host starts
// nothing, and the lease expires. That looks like a crash, and four of them would park a row that has never
// run. With this record, the host recognizes its own lease, and restores the row's previous state.
type unconfirmed map[string]unconfirmedLease

type unconfirmedLease struct {
	origin store.Row // the header before the lease
	until  time.Time
}

// add records the leases of a batch whose outcome is unknown.
func (u unconfirmed) add(b *batch, now time.Time) {
	var longest time.Duration
	for _, c := range b.changes {
		longest = max(longest, c.Delay)
	}
	u.prune(now)
	for name, p := range b.places {
		if len(u) >= maxUnconfirmed {
			return
		}
		u[name] = unconfirmedLease{origin: p.header, until: now.Add(longest + unconfirmedMemory)}
	}
}

// take returns the ending that undoes the expired lease of a row, or nil unless that lease is a recorded one.
// The offer of an unchanged row keeps the entry, because the statement may still take effect.
func (u unconfirmed) take(header store.Row, now time.Time) *ending {
	name := placeName(&header.Message)
	l, found := u[name]
	follows := header.Attempts == l.origin.Attempts+1 && header.Crashes == l.origin.Crashes
	if !found || !follows || header.Status != store.StatusRunning || now.After(l.until) {
		return nil
	}
	delete(u, name)
	expired := lease{due: header.Due, attempts: header.Attempts}
	return &ending{task: &task{Message: header.Message, origin: l.origin, lease: expired, failures: l.origin.Attempts}}
}

// prune forgets the leases whose rows have not been offered again.
func (u unconfirmed) prune(now time.Time) {
	maps.DeleteFunc(u, func(_ string, l unconfirmedLease) bool { return now.After(l.until) })
}
