package stores_test

import (
	"database/sql"
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/clusterluck/clusterluck/membership/entity"
)

// checkMaintenance checks the behavior of an SQL store that the conformance suite cannot reach.
// Aged is an expression for the deleted column 8 days earlier, and purge is the statement of earlier releases' manuals.
func checkMaintenance(t *testing.T, store fullStore, db *sql.DB, aged, purge string) {
	t.Run("a parked row keeps its mark, and a retry revives it", func(t *testing.T) {
		const id, mark, years = "00000000000000000000000000000bad", 731_420, 365 * 24 * time.Hour
		version := commit(t, store, entity.Commit{Key: "parked", State: []byte{1}, Send: []entity.Message{{ID: id, Kind: "kind", Key: "parked", Method: "m"}}})
		_, err := store.Reschedule(t.Context(), []entity.QueueChange{{ID: id, Delay: 250*years + 999_999*time.Microsecond, Attempts: 1, Mark: mark}})
		must(t, err)
		rows, _, err := store.Upcoming(t.Context(), entity.QueueQuery{Kinds: []string{"kind"}, From: time.Now().Add(200 * years), Within: 251 * years, Limit: 9})
		if err != nil || len(rows) != 1 || rows[0].Due.Nanosecond() != mark*1000 {
			t.Fatalf("Upcoming = %+v, %v, want one row with the mark %d", rows, err, mark)
		}
		if n, err := store.(entity.QueueEditor).RetryFailed(t.Context(), "kind"); n != 1 || err != nil {
			t.Errorf("RetryFailed = %d, %v, want 1", n, err)
		}
		commit(t, store, entity.Commit{Key: "parked", Old: version, State: []byte{1}, Consume: []string{id}})
	})
	t.Run("purge", func(t *testing.T) {
		versions := make(map[string]uint64)
		for _, key := range []string{"deleted", "recreated", "swapped", "recent"} {
			version := commit(t, store, entity.Commit{Key: key, State: []byte{1}})
			versions[key] = commit(t, store, entity.Commit{Key: key, Old: version})
		}
		execute(t, db, `UPDATE clusterluck_entities SET deleted = `+aged)
		commit(t, store, entity.Commit{Key: "recreated", Old: versions["recreated"], State: []byte{1}})
		commit(t, store, entity.Commit{Key: "recent", Old: versions["recent"]})
		_, err := store.Swap(t.Context(), "kind", "swapped", versions["swapped"], nil)
		must(t, err)
		execute(t, db, purge)
		for key := range versions {
			if r, err := store.Fetch(t.Context(), "kind", key); err != nil || (r.Version == 0) != (key == "deleted") {
				t.Errorf("Fetch(%q) = %+v, %v after the purge", key, r, err)
			}
		}
		if version := commit(t, store, entity.Commit{Key: "deleted"}); version <= versions["deleted"] {
			t.Errorf("got version %d after the purge, want more than %d", version, versions["deleted"])
		}
	})
	t.Run("backoff ends at an hour", func(t *testing.T) {
		commit(t, store, entity.Commit{Key: "failing", SetAlarm: true, Alarm: time.Unix(1, 0)})
		execute(t, db, `UPDATE clusterluck_entities_queue SET attempts = 5000`)
		rows, err := store.Claim(t.Context(), "kind", 1)
		if err != nil || len(rows) != 1 || rows[0].Attempts != 5001 || time.Until(rows[0].Due).Round(10*time.Minute) != time.Hour {
			t.Errorf("Claim = %+v, %v, want one row that is due in an hour", rows, err)
		}
	})
	t.Run("counts are capped", func(t *testing.T) {
		c := entity.Commit{Key: "sender"}
		for i := range 10_001 {
			c.Send = append(c.Send, entity.Message{ID: fmt.Sprintf("%032x", i), Kind: "receiver", Key: "key", Method: "m"})
		}
		commit(t, store, c)
		if b, err := store.Backlog(t.Context(), "receiver"); err != nil || b.Messages != 10_000 {
			t.Errorf("Backlog = %+v, %v, want 10000 messages", b, err)
		}
	})
	t.Run("pages are bounded in rows and bytes", func(t *testing.T) {
		for kind, n := range map[string]struct{ keys, live, size int }{"sparse": {5000, 3, 1}, "large": {6, 6, 1 << 20}} {
			var all sync.WaitGroup
			for i := range n.keys {
				all.Go(func() {
					state := make([]byte, n.size*min(1, max(0, n.live-i)))
					if _, err := store.Swap(t.Context(), kind, fmt.Sprint(i), 0, state); err != nil {
						t.Error(err)
					}
				})
			}
			all.Wait()
			keys, pages := 0, 0
			for cursor := ""; pages == 0 || cursor != ""; pages++ {
				page, next, err := store.Scan(t.Context(), kind, cursor, 100)
				must(t, err)
				if keys, cursor = keys+len(page), next; len(page) > 4 {
					t.Errorf("kind %s: got a page of %d keys, want at most 4", kind, len(page))
				}
			}
			if keys != n.live || pages < 2 {
				t.Errorf("kind %s: got %d keys in %d pages, want %d in several", kind, keys, pages, n.live)
			}
		}
	})
}

// poll does what an idle host does.
func poll(t testing.TB, store entity.TxStore) {
	rows, err := store.Claim(t.Context(), "kind", 100)
	must(t, err)
	b, err := store.Backlog(t.Context(), "kind")
	if err != nil || len(rows) > 0 || b != (entity.Backlog{}) {
		t.Fatalf("got %d rows, backlog %+v and error %v, want no work", len(rows), b, err)
	}
}

func benchmarkIdlePoll(b *testing.B, open func(b *testing.B, alarms int) entity.TxStore) {
	for _, alarms := range []int{1000, 1_000_000} {
		b.Run(fmt.Sprint("alarms=", alarms), func(b *testing.B) {
			store := open(b, alarms)
			b.ReportAllocs()
			for b.Loop() {
				poll(b, store)
			}
		})
	}
}
