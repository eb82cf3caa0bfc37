package pgstore

import (
	"cmp"
	"context"
	"database/sql"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/clusterluck/clusterluck/membership/entity/internal/storage"
)

const (
	// silenceLimit is the time after which a first attempt is repeated on a new connection.
	silenceLimit = 2 * time.Second

	// connectLimit limits the wait for one connection.
	connectLimit = 5 * time.Second

	// trustPeriod is the time after a reply during which a write needs no ping before it.
	trustPeriod = 100 * time.Millisecond

	// renewInterval limits the rate of reconnections to a server that stays unusable.
	renewInterval = time.Second

	// drainLimit limits the wait for an idle connection that is to be discarded. Some drivers
	// ping the connection first, and discard it themselves if that times out.
	drainLimit = 100 * time.Millisecond
)

// A pool runs every statement of a store. It replaces the connections of its database when one
// of them is broken or silent, or leads to a server that takes no writes. Package database/sql
// would keep the last two kinds indefinitely. A pool is safe for concurrent use.
type pool struct {
	db    *sql.DB
	slots chan struct{} // for the statements other than batches of writes

	// pinned runs each statement in a transaction; see [pool.splitsStatements].
	pinned atomic.Bool

	// prompt reports that the driver is known to return as soon as a context ends.
	prompt bool

	replied atomic.Pointer[time.Time] // the latest reply, or nil after a failure
	failure atomic.Pointer[error]     // the latest fault of a connection, or nil after a reply
	epoch   atomic.Uint64             // a session of an earlier epoch discards its connection

	renewing sync.Mutex
	renewed  time.Time
}

func newPool(db *sql.DB, slots int) *pool {
	isPgx := fmt.Sprintf("%T", db.Driver()) == "*stdlib.Driver"
	return &pool{db: db, slots: make(chan struct{}, slots), prompt: isPgx}
}

// queryAll runs a query, and returns the result of scan for each of its rows. The query may
// run more than once. Scan may still be running after an error, so it must change only its row.
func queryAll[T any](ctx context.Context, p *pool, scan func(*sql.Rows, *T) error, query string, args ...any) ([]T, error) {
	return withSlot(ctx, p, func() ([]T, error) { return queryInSlot(ctx, p, scan, query, args...) })
}

// queryInSlot is like queryAll for a caller that holds a slot.
func queryInSlot[T any](ctx context.Context, p *pool, scan func(*sql.Rows, *T) error, query string, args ...any) ([]T, error) {
	attempt := func(ctx context.Context) ([]T, error) {
		s, err := p.connect(ctx, false)
		if err != nil {
			return nil, err
		}
		return finish(ctx, s, func() ([]T, error) {
			rows, err := s.conn.QueryContext(ctx, query, args...)
			if err != nil {
				return nil, err
			}
			return storage.Collect(rows, scan)
		})
	}
	return withRenewal(ctx, p, attempt)
}

// queryOne is like queryAll for the first row. It returns [sql.ErrNoRows] if there is none.
func queryOne[T any](ctx context.Context, p *pool, scan func(*sql.Rows, *T) error, query string, args ...any) (row T, err error) {
	list, err := queryAll(ctx, p, scan, query, args...)
	if len(list) == 0 {
		return row, cmp.Or(err, sql.ErrNoRows)
	}
	return list[0], nil
}

// scanValue scans a row of one column.
func scanValue[T any](rows *sql.Rows, value *T) error { return rows.Scan(value) }

// exec runs a statement, and reports whether it changed a row. The statement takes effect at
// most once.
func (p *pool) exec(ctx context.Context, statement string, args ...any) (changed bool, err error) {
	n, err := p.execCount(ctx, statement, args...)
	return n > 0, err
}

// execCount is like exec, and returns the number of rows that the statement changed.
func (p *pool) execCount(ctx context.Context, statement string, args ...any) (changed int64, err error) {
	attempt := func() (int64, error) {
		s, err := p.connectForWrite(ctx, false)
		if err != nil {
			return 0, err
		}
		return finish(ctx, s, func() (int64, error) {
			result, err := s.conn.ExecContext(ctx, statement, args...)
			if err != nil {
				return 0, err
			}
			return result.RowsAffected()
		})
	}
	return withSlot(ctx, p, func() (int64, error) {
		changed, err := attempt()
		if readOnly(err) {
			p.renew()
			return attempt()
		}
		return changed, err
	})
}

// withSlot waits for a free slot, and calls f until it has not lost a race.
func withSlot[T any](ctx context.Context, p *pool, f func() (T, error)) (result T, err error) {
	if err := p.takeSlot(ctx); err != nil {
		return result, err
	}
	defer p.releaseSlot()
	err = storage.Repeat(ctx, lostRace, func() (err error) {
		result, err = f()
		return err
	})
	return result, err
}

func (p *pool) takeSlot(ctx context.Context) error {
	select {
	case p.slots <- struct{}{}:
		return nil
	case <-ctx.Done():
	}
	err := fmt.Errorf("waiting for one of the store's connections: %w", ctx.Err())
	if last := p.failure.Load(); last != nil {
		err = fmt.Errorf("%w; last failure: %v", err, *last)
	}
	return err
}

func (p *pool) releaseSlot() { <-p.slots }

// withRenewal calls attempt. If its connection turns out to be unusable, it replaces the
// connections and calls attempt once more.
func withRenewal[T any](ctx context.Context, p *pool, attempt func(context.Context) (T, error)) (T, error) {
	first, cancel := context.WithTimeout(ctx, silenceLimit)
	defer cancel()
	result, err := attempt(first)
	switch {
	case err == nil:
		return result, nil
	case ctx.Err() != nil:
		// Callers with short deadlines never reach the limit, and would try each silent connection in turn.
		if errors.Is(ctx.Err(), context.DeadlineExceeded) && !p.repliedWithin(silenceLimit) {
			go p.renew()
		}
		return result, err
	case first.Err() == nil && !unusable(err):
		return result, err
	}
	p.failure.Store(&err)
	p.renew()
	return attempt(ctx)
}

// connectForWrite returns a session for a statement that cannot be repeated. Unless the server has
// just replied, it pings first: a write on a dead connection would have an unknown outcome.
func (p *pool) connectForWrite(ctx context.Context, suspect bool) (*session, error) {
	return withRenewal(ctx, p, func(ctx context.Context) (*session, error) {
		return p.connect(ctx, suspect || !p.repliedWithin(trustPeriod))
	})
}

// connect takes a connection from the database. Its error matches [entity.ErrStore].
func (p *pool) connect(ctx context.Context, ping bool) (*session, error) {
	limited, cancel := withTimeout(ctx, connectLimit)
	defer cancel()
	s, err := await(limited, p, (*session).release, func() (s *session, err error) {
		s = &session{pool: p, epoch: p.epoch.Load()}
		if s.conn, err = p.db.Conn(limited); err != nil {
			return nil, err
		}
		if !ping {
			return s, nil
		}
		// PingContext would hide the cause of a failure.
		if _, err := s.conn.ExecContext(limited, pingStatement); err != nil {
			s.discard()
			return nil, err
		}
		return s, nil
	})
	if err == nil {
		return s, nil
	}
	if ctx.Err() == nil {
		p.replied.Store(nil)
		if limited.Err() != nil {
			err = errNoConnection // the deadline is not the caller's
		}
	}
	return nil, unavailable{fmt.Errorf("connect: %w", err)}
}

// withTimeout is like context.WithTimeout, but creates no context if ctx ends first.
func withTimeout(ctx context.Context, d time.Duration) (context.Context, context.CancelFunc) {
	if storage.EndsWithin(ctx, d) {
		return ctx, func() {}
	}
	return context.WithTimeout(ctx, d)
}

func (p *pool) repliedWithin(d time.Duration) bool {
	last := p.replied.Load()
	return last != nil && time.Since(*last) < d
}

// renew discards the idle connections, and those in use once they are released, because the
// fault of one connection is usually that of all.
func (p *pool) renew() {
	p.replied.Store(nil)
	p.renewing.Lock()
	defer p.renewing.Unlock()
	if time.Since(p.renewed) < renewInterval {
		return
	}
	// The second increment covers the idle connections that statements take during the drain.
	p.epoch.Add(1)
	defer p.epoch.Add(1)

	ctx, cancel := context.WithTimeout(context.Background(), drainLimit)
	defer cancel()
	var all sync.WaitGroup
	for range p.db.Stats().Idle {
		all.Go(func() {
			conn, err := await(ctx, p, storage.Discard, func() (*sql.Conn, error) { return p.db.Conn(ctx) })
			if err == nil {
				storage.Discard(conn)
			}
		})
	}
	all.Wait()
	p.renewed = time.Now()
}

// await returns the result of f, or an error as soon as ctx ends. Some drivers, such as lib/pq,
// keep waiting for a silent server after that. If f succeeds too late, drop receives its result.
func await[T any](ctx context.Context, p *pool, drop func(T), f func() (T, error)) (T, error) {
	if p.prompt { // a goroutine would triple the client's cost of a read
		value, err := f()
		if err != nil && ctx.Err() != nil {
			err = noReply(ctx)
		}
		return value, err
	}
	type outcome struct {
		value T
		err   error
	}
	done := make(chan outcome)
	go func() {
		value, err := f()
		select {
		case done <- outcome{value, err}:
		case <-ctx.Done():
			if err == nil {
				drop(value)
			}
		}
	}()
	select {
	case o := <-done:
		return o.value, o.err
	case <-ctx.Done():
		var zero T
		return zero, noReply(ctx)
	}
}

func noReply(ctx context.Context) error { return fmt.Errorf("no reply from the server: %w", ctx.Err()) }
