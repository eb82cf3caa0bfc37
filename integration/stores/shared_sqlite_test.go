package stores_test

import (
	"context"
	"database/sql"
	"database/sql/driver"
	"errors"
	"strings"
	"testing"

	"github.com/clusterluck/clusterluck/internal/testenv"
	"github.com/clusterluck/clusterluck/membership/entity"
	"github.com/clusterluck/clusterluck/membership/entity/sqlitestore"
	"github.com/clusterluck/clusterluck/membership/entity/storetest"
	"modernc.org/sqlite"
)

func TestSQLiteLeavesASharedConnectionUnchanged(t *testing.T) {
	store, db := openSQLite(t, newFile(t))
	db.SetMaxOpenConns(1)
	execute(t, db, `PRAGMA temp_store = FILE`)
	use := func(key string) {
		commit(t, store, entity.Commit{Key: key})
		must(t, errorOf(store.Pending(t.Context(), "kind", 1)))
		var setting int
		must(t, db.QueryRow(`PRAGMA temp_store`).Scan(&setting))
		if setting != 1 {
			t.Errorf("%s: got temp_store = %d, want 1", key, setting)
		}
	}
	use("without a temporary table")
	execute(t, db, `PRAGMA temp_store = FILE; CREATE TEMP TABLE report (n)`)
	use("with a temporary table")
	execute(t, db, `INSERT INTO report VALUES (1)`)
}

// With cache=shared, some drivers report the table locks of other connections as errors. The driver of
// these tests waits for them instead, so the errors are injected.
func TestSQLiteWaitsForTheLocksOfASharedCache(t *testing.T) {
	if !testenv.Long() {
		t.Skip("repeats the conformance suite; run with -long")
	}
	testenv.SkipUnderRace(t, "the driver is too slow")
	storetest.Conformance(t, func(t *testing.T) entity.Store {
		db := sql.OpenDB(sharedCache(newFile(t)))
		t.Cleanup(func() { db.Close() })
		store, err := sqlitestore.New(t.Context(), db, sqlitestore.Config{})
		must(t, err)
		return store
	})
}

// A sharedCache opens connections to a file, on which the first run of each statement finds its table locked.
type sharedCache string

func (path sharedCache) Driver() driver.Driver { return new(sqlite.Driver) }

func (path sharedCache) Connect(context.Context) (driver.Conn, error) {
	conn, err := path.Driver().Open(string(path))
	return &sharedConn{Conn: conn, refused: make(map[string]bool)}, err
}

type sharedConn struct {
	driver.Conn
	refused map[string]bool // by statement
}

func (c *sharedConn) Prepare(query string) (driver.Stmt, error) {
	stmt, err := c.Conn.Prepare(query)
	if err != nil || !strings.Contains(query, "clusterluck_entities") {
		return stmt, err
	}
	return sharedStmt{stmt, c, query}, nil
}

type sharedStmt struct {
	driver.Stmt
	conn  *sharedConn
	query string
}

func (s sharedStmt) lock() error {
	if s.conn.refused[s.query] {
		return nil
	}
	s.conn.refused[s.query] = true
	return errors.New("database table is locked: clusterluck_entities")
}

func (s sharedStmt) ExecContext(ctx context.Context, args []driver.NamedValue) (driver.Result, error) {
	if err := s.lock(); err != nil {
		return nil, err
	}
	return s.Stmt.(driver.StmtExecContext).ExecContext(ctx, args)
}

func (s sharedStmt) QueryContext(ctx context.Context, args []driver.NamedValue) (driver.Rows, error) {
	if err := s.lock(); err != nil {
		return nil, err
	}
	return s.Stmt.(driver.StmtQueryContext).QueryContext(ctx, args)
}
