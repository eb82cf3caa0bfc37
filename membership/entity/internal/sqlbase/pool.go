package sqlbase

import (
	"cmp"
	"context"
	"database/sql"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"
)

const (
	// DefaultConnectTimeout is the default of [PoolConfig.ConnectTimeout].
	DefaultConnectTimeout = time.Minute

	// trustPeriod is the time after a reply during which a write needs no ping before it.
	trustPeriod = 100 * time.Millisecond

	// slowHandover is the time to get a connection above which the server itself may be slow.
	slowHandover = minSilence / 2

	// sweepInterval limits the rate of sweeps while a server stays unusable.
	sweepInterval = time.Second

	// gatherLimit limits the time for which a sweep collects the idle connections. Some drivers ping
	// a connection before they hand it over.
	gatherLimit = 100 * time.Millisecond
)

// A PoolConfig describes a database and its driver.
type PoolConfig struct {
	DB *sql.DB

	// MaxConns is the number of connections that the store uses at the same time.
	MaxConns int

	// ConnectTimeout limits one attempt to open a connection. Errors call it Config.ConnectTimeout.
	ConnectTimeout time.Duration

	// Prompt reports that the driver is known to return as soon as a context ends.
	Prompt bool

	// Nested reports that DB borrows its connections from a pool of the driver. That pool keeps the
	// idle ones, and continues to open a connection after its caller has left.
	Nested bool

	// Unusable reports whether an error is a fault of the connection, which another may not have.
	Unusable func(error) bool

	// Check returns an error unless a connection leads to a server that takes writes.
	Check func(context.Context, *sql.Conn) error

	// Discard closes a connection for good.
	Discard func(*sql.Conn)
}

// A Pool supplies a store with working connections of a sql.DB. It is safe for concurrent use.
//
// Package database/sql keeps a connection that is silent, or leads to a server that takes no writes,
// indefinitely. After such a fault, a Pool tests the idle connections, and discards those that fail.
// It keeps those that work, and lets each new one finish opening, because a replacement may be slow.
type Pool struct {
	config   PoolConfig
	opener   opener
	patience patience

	replied atomic.Pointer[time.Time] // the latest reply
	doubted atomic.Bool               // a connection has failed since
	failure atomic.Pointer[error]     // the latest fault of a connection, or nil after a reply

	sweeping sync.Mutex
	swept    time.Time
	sweeps   atomic.Uint64
}

// NewPool returns a pool for c.DB. It runs goroutines only while it opens or tests connections.
func NewPool(c PoolConfig) *Pool {
	c.ConnectTimeout = cmp.Or(c.ConnectTimeout, DefaultConnectTimeout)
	p := &Pool{config: c}
	p.opener = opener{db: c.DB, limit: c.MaxConns, open: p.open}
	return p
}

// Use calls f with a connection, which f must release or pass on. If that connection is silent or
// unusable, Use calls f once more with another, so f must be safe to repeat.
//
// If there is no connection, the error matches [entity.ErrStore].
func Use[T any](ctx context.Context, p *Pool, f func(context.Context, *sql.Conn) (T, error)) (result T, err error) {
	conn, err := p.connect(ctx)
	if err != nil {
		return result, err
	}

	// A connection is silent if it has not replied within SilenceLimit. That limit starts only now, because the time to
	// open a connection says nothing about its health.
	firstAttempt, cancel := context.WithTimeout(ctx, p.SilenceLimit())
	defer cancel()
	result, err = f(firstAttempt, conn)
	switch {
	case err == nil:
		return result, nil
	case ctx.Err() != nil:
		p.callerLeft(ctx) // starts a sweep if the server may be silent
		return result, err
	case firstAttempt.Err() == nil && !p.config.Unusable(err): // the connection works, and the statement has failed
		return result, err
	}

	// The sweep takes the other idle connections out of use until they pass a test. The second
	// attempt has no silence limit, because the server may only be slow.
	p.Sweep(err)
	conn, err = p.connect(ctx)
	if err != nil {
		return result, err
	}
	return f(ctx, conn)
}

// ConnectForWrite returns a connection for a statement that cannot be repeated. Its error matches
// [entity.ErrStore].
//
// It pings first if suspect is set, or unless the server has just replied. On a connection that died
// while idle, a write would have an unknown outcome, and on a silent one it could not be canceled.
func (p *Pool) ConnectForWrite(ctx context.Context, suspect bool) (*sql.Conn, error) {
	if !suspect && !p.doubted.Load() && p.repliedWithin(trustPeriod) {
		return p.connect(ctx)
	}
	return Use(ctx, p, func(ctx context.Context, conn *sql.Conn) (*sql.Conn, error) {
		if err := p.pingOrDiscard(ctx, conn); err != nil {
			return nil, noConnection(err)
		}
		return conn, nil
	})
}

// pingOrDiscard pings a connection. After an error, the caller no longer holds it.
func (p *Pool) pingOrDiscard(ctx context.Context, conn *sql.Conn) error {
	_, err := Await(ctx, p, p.Release, func() (*sql.Conn, error) {
		if err := p.Ping(ctx, conn); err != nil {
			p.config.Discard(conn)
			return nil, err
		}
		return conn, nil
	})
	return err
}

// Ping sends an empty query. PingContext would hide the cause of a failure.
func (p *Pool) Ping(ctx context.Context, conn *sql.Conn) error {
	began := time.Now()
	_, err := conn.ExecContext(ctx, `SELECT 1`)
	if err == nil {
		p.patience.observe(time.Since(began))
	}
	return err
}

// Release ends the use of a connection whose last statement has succeeded.
func (p *Pool) Release(conn *sql.Conn) { p.opener.release(conn) }

// Replied records the success of a statement that was sent at the time began.
func (p *Pool) Replied(began time.Time) {
	now := time.Now()
	p.patience.observe(now.Sub(began))
	p.replied.Store(&now)
	p.doubted.Store(false)
	p.failure.Store(nil)
}

// SilenceLimit returns the time without a reply after which a connection counts as silent.
func (p *Pool) SilenceLimit() time.Duration { return p.patience.limit() }

// WithLastFailure adds the latest fault of a connection, if there has been no reply since, to the
// error of a wait.
func (p *Pool) WithLastFailure(err error) error {
	if last := p.failure.Load(); last != nil {
		return fmt.Errorf("%w; last failure: %v", err, *last)
	}
	return err
}

func (p *Pool) repliedWithin(d time.Duration) bool {
	last := p.replied.Load()
	return last != nil && time.Since(*last) < d
}

// callerLeft starts a sweep if the server may be silent. Callers with short deadlines never reach the
// silence limit, and would otherwise try each silent connection in turn.
func (p *Pool) callerLeft(ctx context.Context) {
	if errors.Is(ctx.Err(), context.DeadlineExceeded) && !p.repliedWithin(p.SilenceLimit()) {
		go p.Sweep(nil)
	}
}

// connect returns an idle connection, or waits for a new connection. If a connection is silent or fails a ping, connect
// tries another, until ConnectTimeout has passed. Its error matches [entity.ErrStore].
func (p *Pool) connect(ctx context.Context) (*sql.Conn, error) {
	limit := p.SilenceLimit()

	// Once a ping has failed with an error other than a timeout, the next connection is returned without a ping. The
	// caller's own statement then reports the error if it recurs.
	pingRejected := false
	for began := time.Now(); time.Since(began) < p.config.ConnectTimeout; {
		conn, err := p.takeOrWait(ctx, limit)

		// If a long wait for the connection suggests a slow server, a ping measures its speed.
		if err == nil && !pingRejected && p.mayBeSlow(time.Since(began)) {
			failure := p.measure(ctx, conn, 2*limit)
			if failure != nil {
				pingRejected = failure != errSilent
				err = errSilent // measure has discarded the connection, so try another, whatever the failure was
			}
		}

		switch {
		case err == nil:
			return conn, nil
		case ctx.Err() != nil:
			p.callerLeft(ctx) // starts a sweep if the server may be silent
			return nil, noConnection(p.WithLastFailure(fmt.Errorf("%s: %w", p.obstacle(), ctx.Err())))
		case err == errSilent:
			limit = p.afterSilence(limit)
		case err == errIdle: // a connection has become idle during the wait, and the next iteration can take it
		default:
			p.doubted.Store(true) // the next write pings its connection first
			return nil, noConnection(err)
		}
	}
	return nil, noConnection(p.timedOut())
}

// afterSilence follows a connection that has not answered within limit, and returns the limit for the next one.
func (p *Pool) afterSilence(limit time.Duration) time.Duration {
	// Test the other idle connections. But a nested pool that has replied recently may just be busy, and a
	// sweep would keep it busy.
	if !p.config.Nested || !p.repliedWithin(limit) {
		p.Sweep(nil)
	}

	// The driver's ping may only be slow. The same limit would then destroy each connection in turn.
	return min(max(2*limit, p.SilenceLimit()), maxSilence)
}

// errSilent reports that the driver has not handed over an idle connection in time, or that a ping has timed out.
var errSilent = errors.New("an idle connection is silent")

// takeOrWait takes an idle connection within limit, or waits for the opener if there is none.
func (p *Pool) takeOrWait(ctx context.Context, limit time.Duration) (*sql.Conn, error) {
	if p.idle() == 0 {
		return p.opener.wait(ctx)
	}
	return p.takeIdle(ctx, limit)
}

// takeIdle takes an idle connection within limit.
func (p *Pool) takeIdle(ctx context.Context, limit time.Duration) (*sql.Conn, error) {
	// A pgxpool pings a connection for its oldest waiter, which has the least time left. A deadline
	// would destroy that connection, whereas a cancellation lets the ping continue until the deadline.
	limited, cancel := context.WithTimeout(ctx, 2*limit)
	defer cancel()
	giveUp := time.AfterFunc(limit, cancel)
	defer giveUp.Stop()
	conn, err := p.take(limited)
	if err != nil && limited.Err() != nil {
		return nil, errSilent
	}
	return conn, err
}

// mayBeSlow reports whether a caller's wait for a connection may be the first sign of a slow server.
// The driver may have pinged that connection, or a nested pool may have opened it.
func (p *Pool) mayBeSlow(waited time.Duration) bool {
	return waited > slowHandover && !p.repliedWithin(waited) && p.SilenceLimit() == minSilence
}

// idle returns the number of connections that may be idle.
func (p *Pool) idle() int {
	if p.config.Nested {
		return p.config.MaxConns
	}
	return p.config.DB.Stats().Idle
}

func (p *Pool) take(ctx context.Context) (*sql.Conn, error) {
	return Await(ctx, p, p.Release, func() (*sql.Conn, error) { return p.config.DB.Conn(ctx) })
}

// open makes one attempt of the opener.
func (p *Pool) open() (*sql.Conn, error) {
	ctx, cancel := context.WithTimeout(context.Background(), p.config.ConnectTimeout)
	defer cancel()
	began := time.Now()
	conn, err := p.take(ctx)
	switch {
	case err != nil && ctx.Err() != nil:
		err = p.timedOut()
	case err == nil && time.Since(began) > slowHandover:
		err = p.measure(context.Background(), conn, max(p.config.ConnectTimeout, maxSilence))
		if err == errSilent {
			err = p.timedOut()
		}
	}
	if err != nil {
		p.failure.Store(&err)
		return nil, err
	}
	return conn, nil
}

// measure times a round trip on a connection, which raises the silence limit if the server is slow. It
// discards the connection after an error.
//
// Only a statement that succeeds can raise the limit. Suppose that a round trip takes 3 seconds, and the
// limit is 2. [Use] would cancel its first attempt and lose the connection, and the caller's deadline
// could pass before another has opened. No statement would succeed, so the limit would never rise.
func (p *Pool) measure(ctx context.Context, conn *sql.Conn, limit time.Duration) error {
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	began := time.Now()
	err := p.pingOrDiscard(ctx, conn)
	switch {
	case err == nil:
		p.patience.observe(2 * time.Since(began)) // a statement that is not yet prepared takes two round trips
	case ctx.Err() != nil:
		return errSilent
	}
	return err
}

// timedOut returns an error that does not match context.DeadlineExceeded, since the deadline is not the caller's.
func (p *Pool) timedOut() error {
	return fmt.Errorf("%s within %v (Config.ConnectTimeout)", p.obstacle(), p.config.ConnectTimeout)
}

// obstacle describes why a caller has got no connection.
func (p *Pool) obstacle() string {
	switch stats := p.config.DB.Stats(); {
	case exhausted(stats):
		return fmt.Sprintf("no free connection among the %d that the sql.DB's SetMaxOpenConns allows", stats.MaxOpenConnections)
	case p.config.Nested:
		return "no reply from the server, or no free connection in the driver's pool"
	}
	return "no reply from the server"
}

func noConnection(err error) error { return Unavailable(fmt.Errorf("connect: %w", err)) }

// Sweep tests the idle connections, because a fault of one connection usually affects them all. It returns once it has
// taken them out of use, or after gatherLimit. Each connection returns to the pool when it has passed its test. The
// argument is the error that has prompted the sweep, or nil.
func (p *Pool) Sweep(cause error) {
	p.doubted.Store(true) // the next write pings its connection first
	if cause != nil {
		p.failure.Store(&cause)
	}
	p.sweeping.Lock()
	defer p.sweeping.Unlock()

	// A recent sweep has already tested the connections.
	if time.Since(p.swept) < sweepInterval {
		return
	}
	p.sweeps.Add(1) // tells the users of the pool that later connections may lead to another server

	// Closing gathered lets the tests begin. If a test released its connection before all connections were taken, another
	// test could take the same connection, and some other connection would stay untested.
	gathered := make(chan struct{})
	defer close(gathered)
	n := p.idle()
	taken := make(chan struct{}, n)
	for range n {
		go p.testIdle(taken, gathered)
	}
	limit, cancel := context.WithTimeout(context.Background(), gatherLimit)
	defer cancel()
	for range n {
		select {
		case <-taken:
		case <-limit.Done():
		}
	}
	p.swept = time.Now()
}

// Sweeps returns the number of sweeps so far. The connections after one may lead to another server.
func (p *Pool) Sweeps() uint64 { return p.sweeps.Load() }

// testIdle takes one idle connection for a sweep, and reports that on taken. Once gathered is
// closed, it tests the connection, and releases or discards it.
func (p *Pool) testIdle(taken chan<- struct{}, gathered <-chan struct{}) {
	// No caller waits for the test, so it can allow more time than the statement that has failed.
	conn, err := p.takeIdle(context.Background(), 2*p.SilenceLimit())
	taken <- struct{}{}
	if err != nil {
		return
	}
	<-gathered

	// A driver that is not Prompt ignores contexts, so its test of a silent connection would never end. Under
	// SetMaxOpenConns, such tests would use up the connections.
	if !p.config.Prompt && p.config.DB.Stats().MaxOpenConnections > 0 {
		p.config.Discard(conn)
		return
	}

	// Check may take two round trips, which could exceed its time limit on a slow server. So first measure a ping, which
	// raises SilenceLimit in that case. After an error, measure has discarded the connection.
	if err := p.measure(context.Background(), conn, 2*p.SilenceLimit()); err != nil {
		return
	}
	ctx, cancel := context.WithTimeout(context.Background(), 2*p.SilenceLimit())
	defer cancel()
	began := time.Now()
	if err := p.config.Check(ctx, conn); err != nil {
		p.config.Discard(conn)
		return
	}
	p.patience.observe(time.Since(began)) // adapts SilenceLimit to the server's speed
	p.Release(conn)
}

// Await returns the result of f, or an error as soon as ctx ends. Some drivers, such as lib/pq,
// keep waiting for a silent server after that. If f succeeds too late, drop receives its result.
func Await[T any](ctx context.Context, p *Pool, drop func(T), f func() (T, error)) (T, error) {
	// A prompt driver returns by itself when ctx ends. It needs no goroutine, which would triple the client's cost of a
	// read.
	if p.config.Prompt {
		value, err := f()
		if err != nil && ctx.Err() != nil {
			err = noReply(ctx)
		}
		return value, err
	}

	// The channel has no buffer, so a result goes either to the caller or to drop. In a buffer, a
	// connection that arrives as the caller leaves would leak.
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
