package stores_test

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/clusterluck/clusterluck/internal/testenv"
	"github.com/clusterluck/clusterluck/membership/entity"
	"github.com/clusterluck/clusterluck/membership/entity/sqlitestore"
	_ "modernc.org/sqlite"
)

func TestSQLiteIsLinearizable(t *testing.T) {
	if !testenv.Long() {
		t.Skip("repeats the workload of TestStoreModeIsLinearizable on SQLite; run with -long")
	}
	testenv.SkipUnderRace(t, "TestStoreModeIsLinearizable runs the same workload")
	eachStyle(t, func(t *testing.T, methods bool) {
		checkSeeds(t, testenv.Size(1, 5, 50), func(t *testing.T, w *workload) {
			store, db := openSQLite(t, newFile(t))
			orders := newSQLOrders(t, newOutside(t, store), db, "orders")
			orders.oneWriter = true
			w.store, w.orders, w.methods = orders.outside, orders, methods
		})
	})
}

func TestSQLiteMaintenance(t *testing.T) {
	testenv.SkipUnderRace(t, "the driver is too slow for 15,000 rows")
	store, db := openSQLite(t, newFile(t))
	checkMaintenance(t, store, db, `deleted - 8*86400*1000000`,
		`DELETE FROM clusterluck_entities WHERE state = x'' AND deleted < (unixepoch() - 7*86400) * 1000000`)
}

func TestSQLiteNew(t *testing.T) {
	open := func(path, table string) error {
		db, err := sql.Open("sqlite", path)
		if err != nil {
			return err
		}
		defer db.Close()
		_, err = sqlitestore.New(t.Context(), db, sqlitestore.Config{Table: table})
		return err
	}
	t.Run("concurrent creation", func(t *testing.T) {
		for range 5 {
			var all sync.WaitGroup
			path := newFile(t)
			for range 8 {
				all.Go(func() {
					if err := open(path, "select"); err != nil {
						t.Error(err)
					}
				})
			}
			all.Wait()
		}
	})
	t.Run("unusable databases", func(t *testing.T) {
		path := newFile(t)
		_, db := openSQLite(t, path)
		execute(t, db, `CREATE TABLE users (id INTEGER)`)
		wantError(t, open(path, "users"), "no such column")
		wantError(t, open(path, `a"b`), "invalid Config.Table")
		wantError(t, open(path+"?_pragma=synchronous(NORMAL)", ""), "synchronous pragma is 1")
		wantError(t, open(":memory:", ""), "must be a file")
		wantError(t, open("", ""), "must be a file")
		path = newFile(t)
		must(t, os.WriteFile(path, []byte("a text file, and not what SQLite expects"), 0o600))
		wantError(t, open(path, ""), "not a database")
	})
}

func TestSQLiteFailures(t *testing.T) {
	path := newFile(t)
	store, db := openSQLite(t, path)
	db.SetMaxOpenConns(1)
	swap(t, store, 0, "first")
	t.Run("locked database", func(t *testing.T) {
		_, other := openSQLite(t, path)
		tx, err := other.Begin()
		must(t, err)
		defer tx.Rollback()
		_, err = tx.Exec(`DELETE FROM clusterluck_entities`)
		must(t, err)
		ctx, cancel := context.WithTimeout(t.Context(), 50*time.Millisecond)
		defer cancel()
		if _, err := store.Swap(ctx, "kind", "key", 1, nil); !errors.Is(err, entity.ErrStore) || !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("got error %v, want ErrStore and DeadlineExceeded", err)
		}
		wantState(t, store, "first", 1)
		poll(t, store)
	})
	t.Run("a connection's pragma changes", func(t *testing.T) {
		swap(t, store, 1, "second")
		execute(t, db, `PRAGMA synchronous = OFF`)
		if _, err := store.Swap(t.Context(), "kind", "key", 2, nil); !errors.Is(err, entity.ErrStore) {
			t.Errorf("got error %v, want ErrStore", err)
		}
		execute(t, db, `PRAGMA synchronous = FULL`)
	})
	t.Run("full database", func(t *testing.T) {
		execute(t, db, `PRAGMA max_page_count = 20`)
		if _, err := store.Swap(t.Context(), "kind", "key", 2, make([]byte, 1<<20)); !errors.Is(err, entity.ErrStore) {
			t.Errorf("got error %v, want ErrStore", err)
		}
		swap(t, store, 2, "third")
	})
}

// The busy store leaves only microseconds between its transactions, unless it yields.
func TestSQLiteSharesTheWriteLock(t *testing.T) {
	if testing.Short() {
		t.Skip("too slow for -short")
	}
	testenv.SkipUnderRace(t, "the busy store's transactions would take seconds")
	for name, options := range map[string]string{"default": "", "busy timeout": "?_pragma=busy_timeout(5000)"} {
		t.Run(name, func(t *testing.T) {
			path := newFile(t)
			busy, db := openSQLite(t, path)
			quiet, _ := openSQLite(t, path+options)
			execute(t, db, `CREATE TRIGGER slow AFTER INSERT ON clusterluck_entities WHEN NEW.kind = CAST('busy' AS BLOB) BEGIN
				SELECT count(*) FROM (WITH RECURSIVE n (i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < 30000) SELECT i FROM n); END`)
			ctx, cancel := context.WithCancel(t.Context())
			var all sync.WaitGroup
			defer all.Wait()
			defer cancel()
			var commits atomic.Int64
			for writer := range 4 {
				all.Go(func() {
					for i := 0; ctx.Err() == nil; i++ {
						busy.Swap(ctx, "busy", fmt.Sprint(writer, "/", i), 0, nil)
						commits.Add(1)
					}
				})
			}
			// Progress is measured in the other store's commits, so that the machine's speed cancels out.
			const limit = 40
			writes := testenv.Size[int64](4, 10, 10)
			var overtaken int64
			for version := range uint64(writes) {
				for before := commits.Load(); commits.Load() == before; { // until the busy store has the lock again
					<-time.After(time.Millisecond)
				}
				before := commits.Load()
				swap(t, quiet, version, "state")
				overtaken += commits.Load() - before
			}
			if t.Logf("%d commits overtook %d writes", overtaken, writes); overtaken > writes*limit {
				t.Errorf("want at most %d for each", limit)
			}
		})
	}
}

func BenchmarkSQLiteIdlePoll(b *testing.B) {
	benchmarkIdlePoll(b, func(b *testing.B, alarms int) entity.TxStore {
		store, db := openSQLite(b, newFile(b))
		execute(b, db, fmt.Sprintf(`WITH RECURSIVE n (i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < %d)
			INSERT INTO clusterluck_entities_queue (id, kind, key, method, body, created, due)
			SELECT printf('%%064x', i), CAST('kind' AS BLOB), CAST(i AS BLOB), x'', x'', %[2]d + i, %[2]d + i FROM n`,
			alarms, time.Now().AddDate(1, 0, 0).UnixMicro()))
		return store
	})
}

func newFile(t testing.TB) string { return filepath.Join(t.TempDir(), "entities.db") }

func openSQLite(t testing.TB, path string) (*sqlitestore.Store, *sql.DB) {
	t.Helper()
	db, err := sql.Open("sqlite", path)
	must(t, err)
	t.Cleanup(func() { db.Close() })
	store, err := sqlitestore.New(t.Context(), db, sqlitestore.Config{})
	must(t, err)
	return store, db
}
