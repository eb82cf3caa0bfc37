package storage

import (
	"cmp"
	"context"
	"database/sql"
	"errors"
	"fmt"
	"math/rand/v2"
	"time"
)

// A Pool runs a store's statements other than its batches. It limits their
// concurrency, and repeats those that lost a race. It is safe for concurrent use.
type Pool struct {
	db        *sql.DB
	slots     chan struct{}
	transient func(error) bool
}

// NewPool returns a Pool that uses at most limit connections of db. Transient reports
// whether a statement that failed had no effect, and may succeed if repeated.
func NewPool(db *sql.DB, limit int, transient func(error) bool) *Pool {
	return &Pool{db, make(chan struct{}, limit), transient}
}

// Query runs a statement, and returns the result of scan for each of its rows.
func Query[T any](ctx context.Context, p *Pool, scan func(*sql.Rows, *T) error, query string, args ...any) (list []T, err error) {
	err = p.Do(ctx, func() error {
		list = nil
		rows, err := p.db.QueryContext(ctx, query, args...)
		if err != nil {
			return err
		}
		defer rows.Close()
		for rows.Next() {
			list = append(list, *new(T))
			if err := scan(rows, &list[len(list)-1]); err != nil {
				return err
			}
		}
		return cmp.Or(rows.Err(), rows.Close())
	})
	if err != nil {
		return nil, err
	}
	return list, nil
}

// Row runs a query, and scans its first row into dest.
func (p *Pool) Row(ctx context.Context, query string, args []any, dest ...any) error {
	return p.Do(ctx, func() error { return p.db.QueryRowContext(ctx, query, args...).Scan(dest...) })
}

// Exec runs a statement, and reports whether it changed a row.
func (p *Pool) Exec(ctx context.Context, statement string, args ...any) (changed bool, err error) {
	var n int64
	err = p.Do(ctx, func() error {
		result, err := p.db.ExecContext(ctx, statement, args...)
		if err == nil {
			n, err = result.RowsAffected()
		}
		return err
	})
	return n > 0, err
}

// Do waits for a free slot, and calls f as [Repeat] does.
func (p *Pool) Do(ctx context.Context, f func() error) error {
	select {
	case p.slots <- struct{}{}:
		defer func() { <-p.slots }()
		return Repeat(ctx, p.transient, f)
	case <-ctx.Done():
		return ctx.Err()
	}
}

// Repeat calls f again after each transient error, until ctx ends or for 30 seconds.
// Once ctx has ended, an error also wraps the context's: some drivers return only the
// database's response to the cancellation.
func Repeat(ctx context.Context, transient func(error) bool, f func() error) error {
	for start := time.Now(); ; {
		err := f()
		if done := ctx.Err(); err != nil && done != nil && !errors.Is(err, done) {
			return fmt.Errorf("%w: %w", done, err)
		}
		waited := time.Since(start)
		if err == nil || !transient(err) || waited > writeTimeout {
			return err
		}
		// The pause grows slowly, or a process that has waited would lose to those that have not.
		time.Sleep(rand.N(time.Millisecond + min(waited/100, 10*time.Millisecond)))
	}
}
