package keys

import (
	"time"

	"github.com/clusterluck/clusterluck/membership/entity/internal/dedup"
)

// RunExpiry frees expired states and tombstones until the host closes. Every use of a key checks for
// expiry too, so the interval only bounds memory.
func (t *Table) RunExpiry() {
	var expiries <-chan time.Time
	if t.config.Expire > 0 {
		expiries = time.Tick(max(t.config.Expire/8, 100*time.Millisecond))
	}
	sweeps := time.Tick(dedup.TombstoneTTL / 8)
	for {
		select {
		case <-t.life.Done():
			return
		case <-expiries:
			t.expireAll()
		case <-sweeps:
			t.sweepTombstones()
		}
	}
}

func (t *Table) expireAll() {
	t.mu.Lock()
	defer t.mu.Unlock()
	now, visited := t.now(), 0
	for _, e := range t.entries {
		t.expireLocked(e, now)
		visited++
		if visited%1024 == 0 { // lets activations proceed; a map may change between iterations
			t.mu.Unlock()
			t.mu.Lock()
		}
	}
}

// expireLocked removes the state of e if it is dormant and has expired, and reports whether it did.
func (t *Table) expireLocked(e *entry, now time.Duration) bool {
	if t.config.Expire == 0 || now-e.used < t.config.Expire {
		return false
	}
	dormant := e.state != "" && !e.inFlight && t.ownsLocked(e.key)
	if !dormant || t.config.Pinned[e.key] || t.config.Alarms.Has(e.key) {
		return false
	}
	e.state = ""
	t.buryLocked(e)
	t.counts.Expired++
	t.publishLocked()
	return true
}
