package mysqlstore

import (
	"context"
	"database/sql"
	"encoding/hex"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/clusterluck/clusterluck/membership/entity/internal/sqlbase"
)

const (
	// A statement names at most statementRows rows. From 1,000, MariaDB turns a list into a join.
	statementRows = 500

	// A CASE has at most maxCases branches, because the server tries them in turn for each row.
	maxCases = 128

	// An INSERT takes no further row once it has statementBytes.
	statementBytes = 1 << 20
)

// A conn sends the statements of one operation on a shard.
type conn struct {
	*engine
	ctx     context.Context
	session *sqlbase.Session
	shard   *shard
}

// An operation runs on one shard.
type operation[T any] func(context.Context, *shard) (T, error)

// reading returns an operation that calls f outside a transaction, possibly more than once.
func reading[T any](f func(conn) (T, error)) operation[T] {
	return func(ctx context.Context, sh *shard) (T, error) { return sh.read(ctx, f) }
}

// read calls f outside a transaction, possibly more than once. F must change only its result.
func (sh *shard) read[T any](ctx context.Context, f func(conn) (T, error)) (T, error) {
	return sqlbase.Read(ctx, sh.db, func(ctx context.Context, s *sqlbase.Session) (T, error) {
		return f(sh.conn(ctx, s))
	})
}

// current returns f with a check that fails on a replica, unless the Config allows one. It is for the
// queries that have no such check in their columns.
func current[T any](f func(conn) (T, error)) func(conn) (T, error) {
	return func(c conn) (result T, _ error) {
		if !c.config.AllowReadOnly {
			if err := c.checkPrimary(); err != nil {
				return result, err
			}
		}
		return f(c)
	}
}

// change calls f in a transaction, which takes effect at most once. F must change only its result.
func (sh *shard) change[T any](ctx context.Context, f func(conn) (T, error)) (T, error) {
	return sqlbase.Change(ctx, sh.db, func(ctx context.Context, s *sqlbase.Session) (result T, err error) {
		c := sh.conn(ctx, s)
		err = c.transact(func() (err error) {
			if err := c.checkPrimary(); err != nil {
				return err
			}
			result, err = f(c)
			return err
		})
		return result, err
	})
}

// checkPrimary fails on a replica. It reads no table, so it takes no snapshot.
func (c conn) checkPrimary() error {
	if c.vitess() {
		return nil
	}
	return checkWritable(c.replica)(c.ctx, c.session.Conn)
}

// transact calls f in a transaction, and commits it unless f fails. After any error but a commitError,
// the transaction has had no effect.
func (c conn) transact(f func() error) error {
	err := c.execAll(c.begin(2 * c.shard.db.StatementLimit()))
	if err == nil {
		err = f()
	}
	if err == nil {
		err = c.commit()
	}
	if errors.As(err, new(commitError)) {
		c.session.Spoil()
		return err
	}
	end := c.restore
	if err != nil { // restoring autocommit would commit a transaction that is still open
		end = append([]string{`ROLLBACK`}, end...)
	}
	if c.execAll(end) != nil {
		c.session.Spoil()
	}
	return err
}

func (c conn) commit() error {
	if err := c.session.Abandoned(); err != nil {
		return err
	}
	_, err := c.exec(`COMMIT`)
	// A single server checks for a backup's lock and for read_only first, and then rolls back.
	rolledBack := !c.vitess() && (number(err) == lockWaitTimeout || readOnly(err) || c.unsent(err))
	if err == nil || rolledBack {
		return err
	}
	return commitError{err}
}

// exec runs a statement, and counts the rows that it has affected. The driver's settings decide whether
// that includes the rows which an UPDATE leaves unchanged.
func (c conn) exec(statement string, args ...any) (int, error) {
	result, err := c.session.Conn.ExecContext(c.ctx, c.fill(statement), args...)
	if err != nil {
		return 0, c.blameLock(statement, err)
	}
	n, err := result.RowsAffected()
	return int(n), err
}

func (c conn) execAll(statements []string) error {
	for _, statement := range statements {
		if _, err := c.exec(statement); err != nil {
			return err
		}
	}
	return nil
}

func (c conn) query[T any](scan func(*sql.Rows, *T) error, statement string, args ...any) ([]T, error) {
	// The driver may prepare a query that has arguments, and that step has no lock timeout. On Vitess it asks
	// the first shard for the types of the columns, so every read would depend on that shard.
	statement, err := inline(statement, args)
	if err != nil {
		return nil, err
	}
	rows, err := sqlbase.Query(c.ctx, c.session.Conn, scan, c.fill(c.bound(statement)))
	return rows, c.blameLock(statement, err)
}

// ask evaluates expressions on the server that holds a row ID, whether or not the row exists.
func (c conn) ask(id, expressions string, dest ...any) error {
	scan := func(rows *sql.Rows, count *int) error { return rows.Scan(append(dest, count)...) }
	_, err := sqlbase.First(c.query(scan, `SELECT `+expressions+`, COUNT(*) FROM {table} WHERE id = ?`, []byte(id)))
	return err
}

// now returns the time, in Unix microseconds, of the server that holds a row ID. It fails on a replica.
func (c conn) now(id string) (now int64, err error) {
	err = c.ask(id, `{now}, {replica}`, &now, primary{})
	return now, err
}

// insert adds rows, each with a value for every column of t. The suffix ends each statement.
func (c conn) insert(t table, rows [][]any, suffix string) error {
	for _, rows := range sqlbase.Chunks(rows, statementRows, statementBytes, rowSize) {
		values := strings.Repeat(","+params(len(rows[0])), len(rows))[1:]
		if _, err := c.exec(`INSERT INTO `+t.name+` (`+t.columns+`) VALUES `+values+suffix, slices.Concat(rows...)...); err != nil {
			return err
		}
	}
	return nil
}

func rowSize(row []any) (size int) {
	for _, value := range row {
		switch value := value.(type) {
		case []byte:
			size += len(value)
		case string:
			size += len(value)
		}
	}
	return size
}

// A ref identifies a row of any table.
type ref struct {
	id   string
	home string // the ID of the key's state, which selects the shard
	size int    // of the row's content, if that is to be read
}

func stateRef(id []byte) ref { return ref{id: string(id), home: string(id)} }

func alarmRef(home string) ref { return ref{id: hex.EncodeToString([]byte(home)), home: home} }

func refSize(r ref) int { return r.size }

// where returns the condition that selects rows of t, of which there must be one.
func where(t table, refs []ref) (condition string, args []any) {
	// The size is never negative. If a statement needed only the ID, the server would scan a small table
	// despite FORCE INDEX, and meet the locks of other rows.
	condition = ` WHERE size >= 0 AND id IN ` + params(len(refs))
	for _, r := range refs {
		args = append(args, []byte(r.id))
	}
	if t.home == "id" {
		return condition, args
	}
	for _, r := range refs {
		args = append(args, []byte(r.home))
	}
	return condition + ` AND home IN ` + params(len(refs)), args
}

// A lockMode ends a SELECT.
type lockMode string

// Above READ COMMITTED, locking a missing row locks the gap around it. So a transaction locks, updates and
// deletes only the rows that it expects to exist.
const (
	noLock     lockMode = ``
	awaitLocks lockMode = ` FOR UPDATE`
	skipLocked lockMode = ` FOR UPDATE SKIP LOCKED`
)

// find returns the given columns of the rows that exist. Vitess limits the size of each result.
func (c conn) find[T any](t table, columns string, refs []ref, mode lockMode, scan func(*sql.Rows, *T) error) (found []T, _ error) {
	for _, refs := range sqlbase.Chunks(refs, statementRows, sqlbase.PageBytes, refSize) {
		condition, args := where(t, refs)
		rows, err := c.query(scan, `SELECT `+columns+` FROM `+t.name+` FORCE INDEX (PRIMARY)`+condition+string(mode), args...)
		if err != nil {
			return nil, err
		}
		found = append(found, rows...)
	}
	return found, nil
}

// findMap is like find for one column, by ID. It fails if it finds a row on a replica.
func (c conn) findMap[T any](t table, column string, refs []ref, mode lockMode) (map[string]T, error) {
	values := make(map[string]T, len(refs))
	refused := `{replica}`
	if mode == noLock {
		refused = `{stale}`
	}
	_, err := c.find(t, `id, `+column+`, `+refused, refs, mode, func(rows *sql.Rows, id *string) error {
		var value T
		err := rows.Scan(id, &value, primary{})
		values[*id] = value
		return err
	})
	return values, err
}

// remove deletes rows, and counts them.
func (c conn) remove(t table, refs []ref) (removed int, _ error) {
	for refs := range slices.Chunk(refs, statementRows) {
		condition, args := where(t, refs)
		n, err := c.exec(fmt.Sprintf(c.delete, t.name, quote(c.config.Table+t.suffix))+condition, args...)
		if err != nil {
			return 0, err
		}
		removed += n
	}
	return removed, nil
}

// params returns n placeholders in parentheses.
func params(n int) string { return "(" + strings.Repeat(",?", n)[1:] + ")" }

// blob returns b as an argument that is not NULL.
func blob(b []byte) []byte {
	if b == nil {
		return []byte{}
	}
	return b
}
