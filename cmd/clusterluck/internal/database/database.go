// Package database opens the store of a service by its URL, and registers the command as a guest of its
// instances. It is the only package of the command that imports drivers. No error includes the URL.
package database

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"regexp"
	"slices"
	"strings"
	"sync"

	"github.com/go-sql-driver/mysql"
	"github.com/jackc/pgx/v5/pgconn"

	"github.com/clusterluck/clusterluck/cmd/clusterluck/internal/cli"
	"github.com/clusterluck/clusterluck/membership/entity"
	"github.com/clusterluck/clusterluck/membership/entity/mysqlstore"
	"github.com/clusterluck/clusterluck/membership/entity/pgstore"
	"github.com/clusterluck/clusterluck/membership/entity/sqlitestore"
	"github.com/clusterluck/clusterluck/membership/service"
)

// DefaultTable is the default of Config.Table in all stores.
const DefaultTable = "clusterluck_entities"

// maxConns leaves the database's connections to the service.
const maxConns = 2

var tablePattern = regexp.MustCompile(`^([a-z_][a-z0-9_]*\.)?[a-z_][a-z0-9_]*$`)

// lockPattern matches the words with which the stores report a lock.
var lockPattern = regexp.MustCompile(`another session holds a lock[^:;]*`)

// A DB is an open store, in which the command has registered a key. It is safe for concurrent use.
type DB struct {
	Store entity.Store
	Guest *service.Guest

	engine engine
	pool   *sql.DB
	closed sync.Once
}

// Open opens an existing store. ctx limits only the call. The error has an exit code.
func Open(ctx context.Context, source, table string) (_ *DB, err error) {
	if !tablePattern.MatchString(table) {
		return nil, cli.Usagef("invalid --database-table: want NAME or SCHEMA.NAME, in lowercase letters, digits and underscores")
	}
	db := &DB{engine: engineOf(source)}
	db.pool, err = db.engine.newPool(source)
	if errors.Is(err, errNoFile) {
		return nil, cli.Errorf(cli.ExitNotFound, "%w", err)
	}
	if err != nil {
		return nil, cli.Usagef("%w", err)
	}
	db.Store, err = db.openStore(ctx, table)
	if err == nil {
		db.Guest, err = service.NewGuest(ctx, db.Store)
	}
	if err != nil {
		db.pool.Close()
		return nil, db.explain(ctx, err, table)
	}
	return db, nil
}

// Close deletes the key, and closes the connections. Further calls do nothing.
func (db *DB) Close() {
	db.closed.Do(func() {
		_ = db.Guest.Close() // the key expires by itself, and its private half ends with this process
		db.pool.Close()
	})
}

func (db *DB) openStore(ctx context.Context, table string) (entity.Store, error) {
	// The constructors create missing tables, which a mistyped URL must not cause.
	if err := db.probe(ctx, table); err != nil {
		return nil, err
	}
	// Only PostgreSQL has a store without a queue. Elsewhere, a new queue would hide the loss of the old one.
	lacksQueue := isMissingTable(db.probe(ctx, table+"_queue"))
	if lacksQueue && db.engine != enginePostgres {
		return nil, fmt.Errorf("the table %s_queue is missing", table)
	}
	quiet := slog.New(slog.DiscardHandler) // the hosts give the same advice
	switch db.engine {
	case engineSQLite:
		return sqlitestore.New(ctx, db.pool, sqlitestore.Config{Table: table, Logger: quiet})
	case engineMySQL:
		return mysqlstore.New(ctx, db.pool, mysqlstore.Config{Table: table, MaxConns: maxConns})
	}
	// The program has already decided whether it accepts the server's durability.
	c := pgstore.Config{Table: table, MaxConns: maxConns, AllowFsyncOff: true, Logger: quiet}
	if lacksQueue {
		return pgstore.OpenStates(ctx, db.pool, c) // NewTx would add a queue to the application's database
	}
	return pgstore.NewTx(ctx, db.pool, c)
}

// probe returns an error unless a table can be read, or is locked. It leaves the wait for a lock to the
// store's constructor, which names the table, and leaves no session behind.
func (db *DB) probe(ctx context.Context, table string) error {
	quote, start := `"`, "SELECT"
	switch db.engine {
	case enginePostgres:
		start = "SET LOCAL lock_timeout = '100ms'; SELECT"
	case engineMySQL:
		quote = "`"
		start = "/*M! SET STATEMENT lock_wait_timeout = 1 FOR */ SELECT /*+ SET_VAR(lock_wait_timeout = 1) */"
	}
	name := quote + strings.ReplaceAll(table, ".", quote+"."+quote) + quote
	_, err := db.pool.ExecContext(ctx, fmt.Sprintf("%s 1 FROM %s WHERE 1 = 0", start, name))
	if hasCode(err, "55P03", "1205") {
		return nil
	}
	return err
}

// explain gives an error of Open its advice and its exit code.
func (db *DB) explain(ctx context.Context, err error, table string) error {
	cause := strings.Join(strings.Fields(err.Error()), " ") // pgx has a line for each attempt
	switch {
	case isMissingTable(err):
		return cli.Errorf(cli.ExitNotFound, "the %s database has no table %s: check the URL, and --database-table", db.engine, table)
	case isReadOnly(err):
		return cli.Errorf(cli.ExitRefused, "%s is read-only, as a standby is; the command needs to write the store: %s", db.engine, cause)
	case isDenied(err):
		return cli.Errorf(cli.ExitRefused, "%s denied access; the command needs a role that can write the store: %s", db.engine, cause)
	case lockPattern.MatchString(cause):
		return cli.Errorf(cli.ExitTimeout, "timed out waiting for %s: %s", db.engine, lockPattern.FindString(cause))
	case ctx.Err() != nil:
		return cli.Errorf(cli.ExitTimeout, "no reply from %s in time: see --timeout", db.engine)
	case errors.As(err, new(*net.OpError)), errors.As(err, new(*net.DNSError)):
		return cli.Errorf(cli.ExitUnreachable, "cannot reach %s: %s", db.engine, cause)
	}
	return cli.Errorf(cli.ExitFailed, "cannot use %s: %s", db.engine, cause)
}

func isMissingTable(err error) bool {
	return err != nil && (hasCode(err, "42P01", "1146") || strings.Contains(err.Error(), "no such table"))
}

// isDenied reports a wrong password or a missing privilege.
func isDenied(err error) bool {
	return hasCode(err, "28000", "28P01", "42501", "1044", "1045", "1142")
}

func isReadOnly(err error) bool {
	return hasCode(err, "25006", "1290", "1792") || strings.Contains(err.Error(), "readonly database")
}

// hasCode reports whether err has one of the given SQLSTATEs of PostgreSQL, or error numbers of MySQL.
func hasCode(err error, codes ...string) bool {
	if e, ok := errors.AsType[*pgconn.PgError](err); ok {
		return slices.Contains(codes, e.Code)
	}
	e, ok := errors.AsType[*mysql.MySQLError](err)
	return ok && slices.Contains(codes, fmt.Sprint(e.Number))
}
