package storetest

import (
	"context"
	"time"

	"github.com/clusterluck/clusterluck/membership/entity/internal/sqlbase"
)

// Purge implements [entity.Purger].
func (m *Memory) Purge(ctx context.Context, kind, cursor string, age time.Duration) (purged int, next string, err error) {
	if err := ctx.Err(); err != nil {
		return 0, "", err
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	keys := keysFrom(m.deleted, kind, cursor)
	if len(keys) > sqlbase.BulkRows {
		keys, next = keys[:sqlbase.BulkRows], keys[sqlbase.BulkRows]
	}
	cutoff := now().Add(-age)
	for _, key := range keys {
		n := name{kind, key}
		// A version that is ahead of the clock would not grow if the key were created again.
		old := m.deleted[n].Before(cutoff) && int64(m.records[n].Version) < cutoff.UnixMicro()
		if old && m.queue[sqlbase.AlarmID(kind, key)] == nil {
			delete(m.records, n)
			delete(m.deleted, n)
			delete(m.documents, n)
			purged++
		}
	}
	return purged, next, nil
}

// noteWriteLocked records the time of a key's last write, if that has left no state. The zero time is none.
func (m *Memory) noteWriteLocked(n name, at time.Time) {
	if at.IsZero() || len(m.records[n].State) > 0 {
		delete(m.deleted, n)
		return
	}
	m.deleted[n] = at
}
