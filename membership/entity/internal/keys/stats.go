package keys

import "github.com/clusterluck/clusterluck/membership/entity/internal/route"

// Counts holds the counters of a table; see membership.EntityStats.
type Counts struct {
	MovedIn, MovedOut, Merged, Discarded, Expired, Killed uint64
}

// Stats describes a table for its operator; see membership.EntityStats.
type Stats struct {
	Counts
	Active, Dormant, Moving int
	Settling                bool

	placement *route.Placement
}

// Stats returns the table's statistics. It never waits for the table's lock.
func (t *Table) Stats() Stats {
	t.statsMu.Lock()
	s := t.published
	t.statsMu.Unlock()
	if s.placement.Stale() && t.life.Err() == nil { // the change may move keys
		s.Settling = true
	}
	return s
}

// publishLocked updates the result of Stats. Every method that changes a count calls it.
func (t *Table) publishLocked() {
	holdsForeignKeys := len(t.entries) != t.held[t.config.Self]
	s := Stats{
		Counts:    t.counts,
		Active:    len(t.holders),
		Dormant:   t.dormantLocked(),
		Moving:    t.moving,
		Settling:  holdsForeignKeys || t.failover.waiting() || t.awaitsKeysLocked(),
		placement: t.epoch.Placement,
	}
	t.statsMu.Lock()
	defer t.statsMu.Unlock()
	t.published = s
}
