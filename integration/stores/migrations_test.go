//go:build (postgres || mysql) && linux

package stores_test

import (
	"database/sql"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/clusterluck/clusterluck/membership/entity"
	"github.com/clusterluck/clusterluck/membership/entity/sqlitestore"
)

// A migrationTarget is a store package with a server for it.
type migrationTarget struct {
	driver     string
	migrations func(table string) (fs.FS, error)

	// create returns an empty database, which accepts several statements at once.
	create  func(*testing.T) (db *sql.DB, dsn string)
	open    func(*testing.T, *sql.DB) fullStore
	migrate func(*sql.DB) error

	// catalog lists the columns and the indexes of the queue and the requests, one in each row.
	catalog string
}

// createReleased creates the tables of the first migration, which are those of commit 1885cef.
func (m migrationTarget) createReleased(t *testing.T, db *sql.DB) {
	files, err := m.migrations("")
	must(t, err)
	script, err := fs.ReadFile(files, "0001_tables.up.sql")
	must(t, err)
	execute(t, db, string(script))
}

func (m migrationTarget) describe(t *testing.T, db *sql.DB) string {
	rows, err := db.Query(m.catalog)
	must(t, err)
	defer rows.Close()
	var lines []string
	for rows.Next() {
		var line string
		must(t, rows.Scan(&line))
		lines = append(lines, line)
	}
	must(t, rows.Err())
	return strings.Join(lines, "\n")
}

// apply migrates with a tool, or with three concurrent calls of the package.
func (m migrationTarget) apply(t *testing.T, way string, db *sql.DB, dsn string) {
	if way == "package" {
		var errs [3]error
		var calls sync.WaitGroup
		for i := range errs {
			calls.Go(func() { errs[i] = m.migrate(db) })
		}
		calls.Wait()
		must(t, errors.Join(errs[:]...))
		return
	}
	files, err := m.migrations("")
	must(t, err)
	dir := t.TempDir()
	must(t, os.CopyFS(dir, files))
	cmd := exec.Command("go", "-C", "../migrator", "run", ".", way, m.driver, dsn, dir)
	cmd.Env = append(os.Environ(), "GOWORK=off")
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
}

// checkMigrations expects every way to migrate to lead from each start to the schema of a new database.
func checkMigrations(t *testing.T, m migrationTarget, starts ...string) {
	fresh, _ := m.create(t)
	m.open(t, fresh)
	want := m.describe(t, fresh)
	for _, name := range []string{"last_error", "_pos", "_expiry"} {
		if !strings.Contains(want, name) {
			t.Errorf("a new database lacks %s:\n%s", name, want)
		}
	}
	for _, way := range []string{"package", "goose", "golang-migrate"} {
		for _, start := range starts {
			t.Run(way+"/"+start, func(t *testing.T) {
				db, dsn := m.create(t)
				switch start {
				case "released":
					m.createReleased(t, db)
				case "current":
					m.open(t, db)
				}
				m.apply(t, way, db, dsn)
				if got := m.describe(t, db); got != want {
					t.Errorf("got the schema\n%s\nwant\n%s", got, want)
				}
				store := m.open(t, db)
				must(t, greet.Enqueue(t.Context(), store, "key", ""))
				wantMessages(t, store, 1)
			})
		}
	}
}

// checkOnlineMigration migrates behind a long transaction. An ALTER TABLE that kept waiting would block the
// commits, which precede the end of that transaction. The query tells whether a statement waits for a lock.
func checkOnlineMigration(t *testing.T, m migrationTarget, waiting string) {
	db, _ := m.create(t)
	m.createReleased(t, db)
	before := m.describe(t, db)
	store := m.open(t, db)
	if m.describe(t, db) != before {
		t.Error("the constructor has changed existing tables")
	}
	report, err := db.Begin()
	must(t, err)
	defer report.Rollback()
	must(t, errorOf(report.Exec(`SELECT count(*) FROM clusterluck_entities_queue`)))

	done := make(chan error, 1)
	go func() { done <- m.migrate(db) }()
	eventually(t, time.Minute, func() error { return db.QueryRow(waiting).Scan(new(int)) })
	sent := 0
	for ; sent <= 20 || len(done) == 0; sent++ {
		id := fmt.Sprintf("%032x", sent)
		commit(t, store, entity.Commit{Key: id, Send: []entity.Message{{ID: id, Kind: "kind", Key: id, Method: "m"}}})
		if sent == 20 {
			must(t, report.Rollback())
		}
		<-time.After(10 * time.Millisecond)
	}
	must(t, <-done)
	wantMessages(t, m.open(t, db), sent)
}

// checkCopyOfStatuses copies a failed message from an SQLite file to a new database, and back.
func checkCopyOfStatuses(t *testing.T, m migrationTarget) {
	first, db := openSQLite(t, newFile(t))
	must(t, greet.Enqueue(t.Context(), first, "key", ""))
	const cause = "caf\u00e9 \U0001f4a5"
	execute(t, db, `UPDATE clusterluck_entities_queue SET status = 'blocked', status_due = due, crashes = 2, last_error = '`+cause+`'`)
	db, _ = m.create(t)
	second := m.open(t, db)
	last, db := openSQLite(t, newFile(t))
	must(t, errorOf(entity.CopyStore(t.Context(), entity.CopyConfig{From: first, To: second})))
	must(t, errorOf(entity.CopyStore(t.Context(), entity.CopyConfig{From: second, To: last})))
	var kept int
	err := db.QueryRow(`SELECT count(*) FROM clusterluck_entities_queue
		WHERE status = 'blocked' AND status_due = due AND crashes = 2 AND last_error = ?`, cause).Scan(&kept)
	must(t, wantCount(kept, 1, err))
}

// It needs no server, but builds the tools, which is too slow for the default tests.
func TestSQLiteMigrations(t *testing.T) {
	checkMigrations(t, migrationTarget{
		driver:     "sqlite",
		migrations: sqlitestore.Migrations,
		create: func(t *testing.T) (*sql.DB, string) {
			file := newFile(t)
			db, err := sql.Open("sqlite", file)
			must(t, err)
			t.Cleanup(func() { db.Close() })
			return db, file
		},
		open: func(t *testing.T, db *sql.DB) fullStore {
			store, err := sqlitestore.New(t.Context(), db, sqlitestore.Config{})
			must(t, err)
			return store
		},
		migrate: func(db *sql.DB) error { return errorOf(sqlitestore.New(t.Context(), db, sqlitestore.Config{})) },
		catalog: `SELECT sql FROM sqlite_schema WHERE name LIKE 'clusterluck%' ORDER BY name`,
	}, "empty", "released", "current")
}
