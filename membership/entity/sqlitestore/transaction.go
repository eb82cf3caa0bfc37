package sqlitestore

import (
	"context"
	"database/sql"
	"fmt"

	"github.com/clusterluck/clusterluck/membership/entity/internal/sqlbase"
)

// A transaction holds the database's write lock. It is not an sql.Tx, because database/sql has no
// portable way to ask for BEGIN IMMEDIATE. Its statements are never interrupted, which could
// leave in doubt whether it is still open.
type transaction struct {
	conn     *sql.Conn
	turns    *turnstile
	prepared map[string]*sql.Stmt
	open     bool
	unusable bool
	restore  func() // undoes useMemoryTemp
}

// update calls f in a transaction, and commits it unless f fails.
func (s *Store) update(ctx context.Context, f func(*transaction) error) error {
	tx, err := s.begin(ctx)
	if err != nil {
		return err
	}
	defer tx.close()
	if err := f(tx); err != nil {
		tx.fail(err)
		return err
	}
	return tx.commit()
}

// begin starts a transaction, which the caller must close. It waits for the database's write lock until ctx ends.
func (s *Store) begin(ctx context.Context) (*transaction, error) {
	// SQLite has no queue for its write lock. So s.turns, a [turnstile], admits this store's transactions one at a time,
	// in order.
	if err := s.turns.enter(ctx); err != nil {
		return nil, err
	}
	tx := &transaction{turns: s.turns, prepared: make(map[string]*sql.Stmt), open: true}

	// Repeat makes another attempt while the error reports a locked database. Each attempt takes a connection from the
	// pool, and releases it on failure.
	err := sqlbase.Repeat(ctx, locked, func() (err error) {
		if tx.conn, err = s.db.Conn(ctx); err != nil {
			return err
		}
		tx.restore, err = useMemoryTemp(tx.conn) // a container may have no writable temporary directory
		if err == nil {
			err = s.lock(ctx, tx.conn)
		}
		if err == nil {
			return nil
		}

		// The application shares the connection, so undo useMemoryTemp before releasing it.
		tx.restore()
		if locked(err) {
			tx.conn.Close()
		} else {
			sqlbase.Discard(tx.conn) // its state is unknown, and a new one may work
		}
		return err
	})
	if err != nil {
		s.turns.leave()
		return nil, err
	}
	return tx, nil
}

// lock checks the settings of conn, and begins a transaction on it, which takes the write lock. While the database is
// locked, it retries until retryCtx ends. If the pool has a limit on connections, it tries only once, so that the caller
// can release conn between attempts and reads can continue.
func (s *Store) lock(retryCtx context.Context, conn *sql.Conn) error {
	ctx := context.Background() // an interrupted statement could leave the transaction in doubt
	var level, timeout int
	if err := conn.QueryRowContext(ctx, `PRAGMA synchronous`).Scan(&level); err != nil {
		return err
	}
	if level < 2 {
		return fmt.Errorf("the synchronous pragma is %d, want 2 (FULL) or 3, or a power failure could lose acknowledged updates", level)
	}
	if err := conn.QueryRowContext(ctx, `PRAGMA busy_timeout`).Scan(&timeout); err != nil {
		return err
	}

	// A busy_timeout makes SQLite itself wait for the lock, so turn it off until lock returns. SQLite's wait ignores
	// contexts, and retries too seldom to notice the short pauses that other writers leave between their transactions.
	if timeout > 0 {
		if _, err := conn.ExecContext(ctx, `PRAGMA busy_timeout = 0`); err != nil {
			return err
		}
		defer conn.ExecContext(ctx, fmt.Sprint(`PRAGMA busy_timeout = `, timeout))
	}
	attempt := func() error {
		_, err := conn.ExecContext(ctx, `BEGIN IMMEDIATE`)
		if err != nil && locked(err) {
			s.turns.refused() // tells the turnstile that another connection competes for the lock
		}
		return err
	}
	if s.poolLimited() {
		return attempt()
	}
	return sqlbase.Repeat(retryCtx, locked, attempt)
}

func (t *transaction) prepare(statement string) (stmt *sql.Stmt, err error) {
	if stmt = t.prepared[statement]; stmt == nil {
		if stmt, err = t.conn.PrepareContext(context.Background(), statement); err == nil {
			t.prepared[statement] = stmt
		}
	}
	return stmt, err
}

// exec runs a statement, and reports whether it changed a row.
func (t *transaction) exec(statement string, args ...any) (changed bool, err error) {
	n, err := t.change(statement, args...)
	return n > 0, err
}

func (t *transaction) execAll(statements []string) error {
	for _, statement := range statements {
		if _, err := t.exec(statement); err != nil {
			return err
		}
	}
	return nil
}

// change runs a statement, and counts the rows that it changed.
func (t *transaction) change(statement string, args ...any) (int64, error) {
	stmt, err := t.prepare(statement)
	if err != nil {
		return 0, err
	}
	var result sql.Result
	err = awaitReaders(func() (err error) {
		result, err = stmt.Exec(args...)
		return err
	})
	if err != nil {
		return 0, err
	}
	return result.RowsAffected()
}

// awaitReaders repeats a statement of a transaction while a reader that shares its cache holds the table. The
// statement has then had no effect, and SQLite admits no new readers as long as the transaction stays open.
func awaitReaders(statement func() error) error {
	return sqlbase.Repeat(context.Background(), tableLocked, statement)
}

// test runs a query that returns one boolean.
func (t *transaction) test(query string, args ...any) (result bool, err error) {
	stmt, err := t.prepare(query)
	if err != nil {
		return false, err
	}
	err = awaitReaders(func() error { return stmt.QueryRow(args...).Scan(&result) })
	return result, err
}

func (t *transaction) commit() error {
	_, err := t.conn.ExecContext(context.Background(), `COMMIT`)
	t.open = err != nil
	return err
}

// fail records the error of a statement. A connection that was opened while the file was
// read-only stays so, and must be replaced.
func (t *transaction) fail(err error) {
	t.unusable = readOnly(err)
}

// close rolls back unless the transaction has committed, and releases the connection.
func (t *transaction) close() {
	for _, stmt := range t.prepared {
		stmt.Close()
	}
	if t.open {
		if _, err := t.conn.ExecContext(context.Background(), `ROLLBACK`); err != nil {
			t.unusable = true // discarding the connection releases its lock
		}
	}
	t.restore()
	if t.unusable {
		sqlbase.Discard(t.conn)
	}
	t.conn.Close()
	t.turns.leave()
}
