package stores_test

import (
	"database/sql"
	"log/slog"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/clusterluck/clusterluck/internal/testenv"
	"github.com/clusterluck/clusterluck/membership/entity"
	"github.com/clusterluck/clusterluck/membership/entity/sqlitestore"
	"github.com/clusterluck/clusterluck/membership/entity/storetest"
)

// A backup has no write-ahead log, and so differs from the file itself.
func TestSQLiteCopiesAReadOnlySource(t *testing.T) {
	live := newFile(t)
	store, db := openSQLite(t, live)
	swap(t, store, 0, "state")
	backup := filepath.Join(t.TempDir(), "backup.db")
	execute(t, db, `VACUUM INTO '`+backup+`'`)
	empty := newFile(t)
	must(t, os.WriteFile(empty, nil, 0o600))
	open := func(t *testing.T, path string) (*sqlitestore.Store, error) {
		db, err := sql.Open("sqlite", "file:"+path+"?mode=ro")
		must(t, err)
		t.Cleanup(func() { db.Close() })
		return sqlitestore.New(t.Context(), db, sqlitestore.Config{AllowReadOnly: true})
	}
	_, err := open(t, empty)
	wantError(t, err, "no such table")

	for name, path := range map[string]string{"live": live, "backup": backup} {
		t.Run(name, func(t *testing.T) {
			testenv.Bubble(t, func(t *testing.T) {
				from, err := open(t, path)
				must(t, err)
				wantUnsealedCopy(t, from)
			})
		})
	}
}

// wantUnsealedCopy copies a read-only store that has one state.
func wantUnsealedCopy(t *testing.T, from entity.Store) {
	to, _ := openSQLite(t, newFile(t))
	got, err := entity.CopyStore(t.Context(), entity.CopyConfig{From: from, To: to, Logger: slog.New(slog.DiscardHandler)})
	if want := (entity.CopyStats{States: 1, Unsealed: true}); got != want || err != nil {
		t.Errorf("CopyStore = %v, %v, want %v", got, err, want)
	}
}

func TestSQLiteCopyFailsBesideAnOpenEnqueue(t *testing.T) {
	testenv.Bubble(t, func(t *testing.T) {
		from, db := openSQLite(t, newFile(t))
		tx, err := db.Begin()
		must(t, err)
		defer tx.Rollback()
		checkCopyBesideAnOpenEnqueue(t, from, from.In(tx))
		must(t, tx.Rollback())
		time.Sleep(time.Second) // lets the store end its wait for the lock
	})
}

func checkCopyBesideAnOpenEnqueue(t *testing.T, from entity.Store, inTx entity.Enqueuer) {
	t.Helper()
	must(t, greet.Enqueue(t.Context(), from.(entity.Enqueuer), "committed", ""))
	must(t, greet.Enqueue(t.Context(), inTx, "open", ""))
	if got, err := entity.CopyStore(t.Context(), entity.CopyConfig{From: from, To: storetest.NewMemory(), StoreTimeout: time.Second}); err == nil {
		t.Errorf("the copy has succeeded with %v", got)
	}
}
