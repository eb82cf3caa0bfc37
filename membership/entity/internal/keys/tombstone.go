package keys

import (
	"time"

	"github.com/clusterluck/clusterluck/membership/entity/internal/dedup"
	"github.com/clusterluck/clusterluck/membership/entity/internal/protocol"
)

// A tombstone is an entry without a holder or a state, which keeps the receipts of a key's messages
// while their senders may repeat them. It moves and delays the barrier as a state does, but it is in
// no count and under no limit.

// tombstone reports whether e is a tombstone.
func (e *entry) tombstone() bool { return !e.held && e.state == "" }

// statesLocked returns the number of entries that are not tombstones.
func (t *Table) statesLocked() int { return len(t.entries) - len(t.tombstones) }

// dormantLocked returns the number of states that are neither active nor moving.
func (t *Table) dormantLocked() int { return t.statesLocked() - len(t.holders) - t.moving }

// buryLocked makes an entry that has no state a tombstone, and reports true. If it has no recent
// receipts, it removes the entry instead.
func (t *Table) buryLocked(e *entry) bool {
	meta := dedup.Unpack(e.meta, time.Now())
	retention := meta.Retention()
	if retention == 0 || t.now()-e.used >= retention {
		t.removeLocked(e)
		return false
	}
	t.tombstones[e] = retention
	t.config.Alarms.Set(e.key, 0)
	return true
}

// sweepTombstones frees the tombstones that are no longer needed.
func (t *Table) sweepTombstones() {
	t.mu.Lock()
	defer t.mu.Unlock()
	now := t.now()
	for e, retention := range t.tombstones {
		if now-e.used >= retention && !e.inFlight && !t.isForeignLocked(e.key) {
			t.removeLocked(e)
		}
	}
	t.publishLocked()
}

// isForeignLocked reports whether another host owns key.
func (t *Table) isForeignLocked(key string) bool {
	owner := t.epoch.Owner(key)
	return owner != t.config.Self && owner != ""
}

// mergeMeta returns the metadata kept, with the receipts of other.
func mergeMeta(kept, other string) string {
	if other == "" {
		return kept
	}
	now := time.Now()
	m := dedup.Unpack(kept, now)
	m.MergeReceipts(dedup.Unpack(other, now))
	return m.Pack()
}

// fitMeta returns the metadata of e, without its receipts if they do not fit into a batch.
func fitMeta(e *entry) string {
	if len(e.state)+len(e.meta) <= protocol.MaxEntryBytes {
		return e.meta
	}
	m := dedup.Unpack(e.meta, time.Now())
	m.DropReceipts()
	return m.Pack()
}
