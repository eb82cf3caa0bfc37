package storetest

import (
	"context"
	"strconv"
	"time"

	"github.com/clusterluck/clusterluck/membership/entity"
)

// A purgeableStore is a store with the methods that checkPurge needs.
type purgeableStore interface {
	entity.TxStore
	entity.Purger
}

// checkPurge checks that a purge removes only the records that nothing needs, and that versions outgrow it.
func checkPurge(ctx context.Context, store purgeableStore) error {
	s := newScript(ctx, store)
	gone := name{"kind", "\x00\xff'gone"}
	for _, key := range []string{gone.key, "created again", "swapped"} {
		s.commit(entity.Commit{Kind: "kind", Key: key, State: []byte{1}})
		s.commit(entity.Commit{Kind: "kind", Key: key, Meta: []byte{1}})
	}
	s.commit(entity.Commit{Kind: "kind", Key: "created again", State: []byte{2}})
	s.swap(name{"kind", "swapped"}, "state")
	s.swap(name{"kind", "without methods"}, "")
	s.commit(entity.Commit{Kind: "kind", Key: "alarm", SetAlarm: true, Alarm: future})
	s.commit(entity.Commit{Kind: "other", Key: gone.key})

	s.purge(store, time.Hour, 0)
	<-time.After(50 * time.Millisecond)
	s.purge(store, time.Millisecond, 1)
	last := s.records[gone].Version
	s.records[gone] = entity.Record{}
	for n := range s.records {
		s.verify(n)
	}

	s.refuse("the version of a purged key", entity.Commit{Kind: gone.kind, Key: gone.key, Old: last, State: []byte{3}}, entity.ErrConflict)
	s.commit(entity.Commit{Kind: gone.kind, Key: gone.key, State: []byte{3}})
	s.want(s.records[gone].Version > last, "after Purge: got version %d, want more than %d", s.records[gone].Version, last)
	return s.err
}

// A bulkPurgeableStore is a store with the methods that checkPurgeOfCopy needs.
type bulkPurgeableStore interface {
	purgeableStore
	entity.BulkStore
}

// checkPurgeOfCopy purges more records than fit in a page, which have come from another store.
func checkPurgeOfCopy(ctx context.Context, store bulkPurgeableStore) error {
	const count = 2100
	s := newScript(ctx, store)
	deleted := func(key string, version uint64, at time.Time) entity.StoredRecord {
		return entity.StoredRecord{Kind: "kind", Key: key, Version: version, Deleted: at}
	}
	records := []entity.StoredRecord{deleted("version ahead of the clock", 1<<62, past), deleted("recent", 1, future)}
	for i := range count {
		records = append(records, deleted(strconv.Itoa(i), 1, past))
	}
	err := store.WriteRows(ctx, entity.Rows{Records: records})
	s.want(err == nil, "WriteRows: %v", err)
	s.purge(store, time.Hour, count)
	s.wantRows("after Purge", store, entity.Rows{Records: records[:2]})
	return s.err
}

// purge purges all pages, and expects the given count.
func (s *script) purge(store entity.Purger, age time.Duration, want int) {
	total := 0
	for cursor, more := "", true; more; more = cursor != "" {
		n, next, err := store.Purge(s.ctx, "kind", cursor, age)
		if !s.want(err == nil, "Purge: %v", err) {
			return
		}
		total += n
		cursor = next
	}
	s.want(total == want, "Purge with an age of %v: got %d records, want %d", age, total, want)
}
