package stores_test

import (
	"database/sql"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/clusterluck/clusterluck/internal/testenv"
	"github.com/clusterluck/clusterluck/membership/entity/sqlitestore"
)

func TestSQLiteStatusMigrationLosesNothing(t *testing.T) {
	db, err := sql.Open("sqlite", newFile(t))
	must(t, err)
	defer db.Close()
	files, err := sqlitestore.Migrations("")
	must(t, err)
	apply := func(file string) error {
		script, err := fs.ReadFile(files, file+".up.sql")
		must(t, err)
		tx, err := db.Begin()
		must(t, err)
		defer tx.Rollback()
		if _, err := tx.Exec(string(script)); err != nil {
			return err
		}
		return tx.Commit()
	}
	wantRow := func(condition string) {
		t.Helper()
		var n int
		err := db.QueryRow(`SELECT count(*) FROM report WHERE id = '007' AND due = 2 AND body = x'ff' AND ` + condition).Scan(&n)
		must(t, wantCount(n, 1, err))
	}
	must(t, apply("0001_tables"))
	execute(t, db, `CREATE VIEW report AS SELECT * FROM clusterluck_entities_queue`)
	execute(t, db, `INSERT INTO clusterluck_entities_queue VALUES ('007', x'61', x'62', x'63', 1, 2, 3, x'ff')`)
	must(t, apply("0002_queue_status"))
	wantRow(`pos = -1 AND crashes = 0 AND status IS NULL`)

	execute(t, db, `UPDATE clusterluck_entities_queue SET pos = 7, status = 'failed', status_due = 2, crashes = 1, last_error = 'e'`)
	must(t, apply("0002_queue_status"))
	wantRow(`(pos, status, status_due, crashes, last_error) = (7, 'failed', 2, 1, 'e')`)

	execute(t, db, `CREATE INDEX by_method ON clusterluck_entities_queue (method)`)
	if err := apply("0002_queue_status"); err == nil || !strings.Contains(err.Error(), "your own indexes") {
		t.Errorf("got %v, want a refusal to drop the application's index", err)
	}
}

func TestSQLiteReportsAnEnqueueThatNoHostReads(t *testing.T) {
	testenv.Bubble(t, func(t *testing.T) {
		db, err := sql.Open("sqlite", newFile(t))
		must(t, err)
		defer db.Close()
		log, err := os.Create(filepath.Join(t.TempDir(), "log"))
		must(t, err)
		defer log.Close()
		store, err := sqlitestore.New(t.Context(), db, sqlitestore.Config{Logger: slog.New(slog.NewTextHandler(log, nil))})
		must(t, err)
		enqueue := func(wait time.Duration, warnings int) {
			t.Helper()
			must(t, greet.Enqueue(t.Context(), store, "key", ""))
			<-time.After(wait)
			text, err := os.ReadFile(log.Name())
			must(t, wantCount(strings.Count(string(text), `has this Store" to=`+greet.Kind), warnings, err))
		}
		enqueue(time.Second, 0)
		enqueue(time.Minute, 1)
		enqueue(time.Hour, 1)
		enqueue(time.Hour, 2)
		must(t, errorOf(store.Swap(t.Context(), "$store", "id", 0, []byte("AAAAAAAA")))) // as the first host does
		enqueue(time.Hour, 2)
	})
}
