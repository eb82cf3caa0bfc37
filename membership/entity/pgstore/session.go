package pgstore

import (
	"context"
	"crypto/rand"
	"database/sql"
	"errors"
	"fmt"
	"strings"
	"sync/atomic"

	"github.com/clusterluck/clusterluck/membership/entity"
	"github.com/clusterluck/clusterluck/membership/entity/internal/sqlbase"
)

// The timeout frees the row locks of a host that is paused or cut off before its COMMIT.
const beginStatement = `BEGIN; SET LOCAL idle_in_transaction_session_timeout = %d`

// beginBounded also limits the wait for locks, including those on the tables of a statement.
const beginBounded = beginStatement + `; SET LOCAL lock_timeout = '500ms'`

// newPool returns the pool of a store, and the lockWatch that looks for locks on the store's tables. While pinned is
// set, the pool runs each statement in a transaction, which keeps it on one server connection; see [splitsStatements].
func newPool(db *sql.DB, c Config, pinned *atomic.Bool) (*sqlbase.DB, *lockWatch) {
	w := new(lockWatch)
	w.pool = sqlbase.NewDB(sqlbase.DBConfig{
		DB:             db,
		MaxConns:       c.MaxConns,
		ConnectTimeout: c.ConnectTimeout,
		Prompt:         isPgx(db),       // pgx returns as soon as a context ends
		Nested:         usesPgxpool(db), // db borrows its connections from another pool
		Unusable:       unusable,
		Check:          checkWritable,
		Discard:        discard,
		Transient:      lostRace,
		Misdirected:    func(err error) bool { return readOnly(err) || unsent(err) },

		// The pool runs its statements through Around, and f sends them. Each path goes through w.run, which starts a
		// search for locked tables if f is slow.
		Around: func(ctx context.Context, s *sqlbase.Session, f func() error) error {
			switch {
			case w.found.Load() != nil && w.open.Load():
				// A search has found a locked table, and the store's constructor has succeeded. Limit the wait for that
				// table. Doing so for every statement would cost two more round trips each time.
				return w.withLockTimeout(ctx, s, f)
			case pinned.Load():
				return w.run(func() error { return inTransaction(ctx, s, beginStatement, f) })
			}
			return w.run(f)
		},
	})
	return w.pool, w
}

// inTransaction calls f in a transaction, and commits unless f fails. If s is already in a transaction, it just calls f.
//
// The argument begin is the format of the statement that starts the transaction, such as beginStatement. Its %d receives
// the time in milliseconds for which the transaction may be idle.
func inTransaction(ctx context.Context, s *sqlbase.Session, begin string, f func() error) error {
	if s.InTransaction {
		return f()
	}
	s.InTransaction = true
	defer func() { s.InTransaction = false }()

	_, err := s.Conn.ExecContext(ctx, fmt.Sprintf(begin, s.DB.StatementLimit().Milliseconds()))
	if err == nil {
		err = f()
	}
	if err != nil {
		if _, err := s.Conn.ExecContext(ctx, `ROLLBACK`); err != nil {
			discard(s.Conn) // it may still be in the transaction
		}

		// After a fault of the connection, a caller must usually assume that its statement may have committed. No COMMIT
		// was sent here, so Unavailable marks the error as having had no effect.
		if unusable(err) {
			return sqlbase.Unavailable(err)
		}
		return err
	}

	// An error without an SQLSTATE did not come from the server, so the transaction may still be open.
	_, err = s.Conn.ExecContext(ctx, `COMMIT`)
	if err != nil && sqlState(err) == "" {
		discard(s.Conn)
	}
	return err
}

// checkWritable returns an error unless conn leads to a session that takes writes.
func checkWritable(ctx context.Context, conn *sql.Conn) error {
	var readOnly bool // also on a standby
	err := conn.QueryRowContext(ctx, `SELECT current_setting('transaction_read_only')::boolean`).Scan(&readOnly)
	if err == nil && readOnly {
		return errStandby
	}
	return err
}

// examineDriver decides whether the pool's statements need transactions.
func examineDriver(ctx context.Context, p *sqlbase.DB, pinned *atomic.Bool) error {
	// Test without a transaction, which would hide that the driver splits a statement into two round
	// trips.
	pinned.Store(false)
	splits, err := splitsStatements(ctx, p)
	pinned.Store(splits)
	return err
}

// splitsStatements reports whether the driver prepares the unnamed statement in one round trip and
// executes it in another, as lib/pq does by default. A transaction pooler can change the server
// connection between the two, and the arguments then reach the statement of another client. An
// explicit transaction keeps both on one connection.
func splitsStatements(ctx context.Context, p *sqlbase.DB) (bool, error) {
	// The probe can go astray itself. With this many arguments, it fits no other statement.
	args := make([]any, 37)
	var params []string
	for i := range args {
		params = append(params, fmt.Sprintf("$%d::text", i+1))
	}
	// The server evaluates the literal 'now' when it parses, and now() when it executes.
	const probe = `SELECT CASE WHEN num_nulls(%s) > 0 AND ('now'::timestamptz = now() OR
		EXISTS (SELECT FROM pg_prepared_statements WHERE statement = current_query())) THEN '%s' ELSE '' END`

	// A concurrent schema change makes the server parse again, which hides a split from one probe.
	for range 3 {
		token := rand.Text()
		reply, err := sqlbase.QueryOne(ctx, p, sqlbase.ScanValue[string], fmt.Sprintf(probe, strings.Join(params, ", "), token), args...)
		if err != nil && (ctx.Err() != nil || errors.Is(err, entity.ErrStore)) {
			return false, err
		}
		if reply != token { // also after any other error, since a transaction is always safe
			return true, nil
		}
	}
	return false, nil
}
