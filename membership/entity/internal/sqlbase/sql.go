package sqlbase

import (
	"cmp"
	"context"
	"database/sql"
	"database/sql/driver"
	"errors"
	"fmt"
	"io"
	"net"
	"time"

	"github.com/clusterluck/clusterluck/membership/internal/random"
)

// MaxPause is the longest pause of [Repeat] between two attempts.
const MaxPause = 2 * time.Millisecond

// Query runs a query, and returns the result of scan for each of its rows.
func Query[T any](ctx context.Context, conn *sql.Conn, scan func(*sql.Rows, *T) error, query string, args ...any) ([]T, error) {
	rows, err := conn.QueryContext(ctx, query, args...)
	if err != nil {
		return nil, err
	}
	return Collect(rows, scan)
}

// First returns the first row of a query's result, or [sql.ErrNoRows] if there is none.
func First[T any](rows []T, err error) (row T, _ error) {
	if len(rows) == 0 {
		return row, cmp.Or(err, sql.ErrNoRows)
	}
	return rows[0], nil
}

// ScanValue scans a row of one column.
func ScanValue[T any](rows *sql.Rows, value *T) error { return rows.Scan(value) }

// Disconnected reports the errors by which all drivers report a broken connection.
func Disconnected(err error) bool {
	_, network := errors.AsType[*net.OpError](err)
	return network || errors.Is(err, driver.ErrBadConn) || errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF)
}

// Collect returns the result of scan for each of the rows, and closes them.
func Collect[T any](rows *sql.Rows, scan func(*sql.Rows, *T) error) ([]T, error) {
	defer rows.Close()
	var list []T
	for rows.Next() {
		var row T
		if err := scan(rows, &row); err != nil {
			return nil, err
		}
		list = append(list, row)
	}
	if err := cmp.Or(rows.Err(), rows.Close()); err != nil {
		return nil, err
	}
	return list, nil
}

// Discard closes the connection of conn, instead of returning it to the pool.
func Discard(conn *sql.Conn) {
	conn.Raw(func(any) error { return driver.ErrBadConn })
}

// EndsWithin reports whether ctx has a deadline within d, so that a timeout of d needs no timer.
func EndsWithin(ctx context.Context, d time.Duration) bool {
	deadline, ok := ctx.Deadline()
	return ok && time.Until(deadline) <= d
}

// Repeat calls f again after each transient error, until ctx ends or for 30 seconds. A transient
// error is that of a statement which had no effect, and may succeed if repeated.
//
// Once ctx has ended, the error wraps both the context's and the database's latest.
func Repeat(ctx context.Context, transient func(error) bool, f func() error) error {
	var last error // the latest transient error
	for start := time.Now(); ; {
		err := f()
		switch done := ctx.Err(); {
		case err == nil:
			return nil
		case done != nil && !errors.Is(err, done): // some drivers return only the response to the cancellation
			return fmt.Errorf("%w: %w", done, err)
		case done != nil && last != nil:
			return fmt.Errorf("%w: %w", done, last)
		case !transient(err) || time.Since(start) > writeTimeout:
			return err
		}
		last = err
		// The pause does not grow, or a process that has waited would lose to those that have not.
		time.Sleep(random.N(MaxPause))
	}
}
