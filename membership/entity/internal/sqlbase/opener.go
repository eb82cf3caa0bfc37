package sqlbase

import (
	"context"
	"database/sql"
	"errors"
	"slices"
	"sync"
	"time"
)

const (
	// spareInterval is the time after which another attempt joins those that have not finished.
	spareInterval = 5 * time.Second

	// idleCheck is the interval at which a waiter looks for a connection that the application has released.
	idleCheck = 250 * time.Millisecond
)

// errIdle ends a wait, because the database has an idle connection.
var errIdle = errors.New("a connection is idle")

// An opener opens connections for the callers that found none idle. It is safe for concurrent use.
//
// An attempt belongs to no caller, so a connection that takes longer than any deadline still opens.
// A waiter takes the first connection that is opened or released, so one connection can serve all
// callers while the others are opening.
type opener struct {
	db    *sql.DB
	limit int // of attempts, apart from the spare ones
	open  func() (*sql.Conn, error)

	mu       sync.Mutex
	waiters  []*waiter // oldest first
	attempts int       // in flight
	started  uint64    // the number of the latest attempt
	latest   time.Time // when that attempt began, or zero if it has ended
}

type waiter struct {
	after  uint64      // the number of the last attempt that began before the wait
	result chan opened // holds one
}

type opened struct {
	conn *sql.Conn
	err  error
}

// wait returns a connection, the error of an attempt, that of ctx, or errIdle.
func (o *opener) wait(ctx context.Context) (*sql.Conn, error) {
	w := o.enqueue()
	tick := time.NewTicker(idleCheck)
	defer tick.Stop()
	for {
		select {
		case r := <-w.result:
			return r.conn, r.err
		case <-ctx.Done():
			o.leave(w)
			return nil, ctx.Err()
		case <-tick.C:
		}
		if o.db.Stats().Idle > 0 {
			o.leave(w)
			return nil, errIdle
		}
		o.mu.Lock()
		o.dispatchLocked()
		o.mu.Unlock()
	}
}

func (o *opener) enqueue() *waiter {
	o.mu.Lock()
	defer o.mu.Unlock()
	w := &waiter{after: o.started, result: make(chan opened, 1)}
	o.waiters = append(o.waiters, w)
	o.dispatchLocked()
	return w
}

// leave removes a waiter, and passes on a connection that it has just received.
func (o *opener) leave(w *waiter) {
	o.mu.Lock()
	o.waiters = slices.DeleteFunc(o.waiters, func(other *waiter) bool { return other == w })
	o.mu.Unlock()
	select {
	case r := <-w.result:
		if r.conn != nil {
			o.release(r.conn)
		}
	default:
	}
}

// release gives a working connection to the oldest waiter, or else returns it to the database.
func (o *opener) release(conn *sql.Conn) {
	o.mu.Lock()
	// At its limit, the database must choose, or the application's own queries would starve.
	passed := len(o.waiters) > 0 && !exhausted(o.db.Stats()) && o.serveLocked(opened{conn: conn})
	o.mu.Unlock()
	if !passed {
		conn.Close()
	}
}

// serveLocked ends the oldest wait, and reports whether there was one.
func (o *opener) serveLocked(r opened) bool {
	if len(o.waiters) == 0 {
		return false
	}
	o.waiters[0].result <- r
	o.waiters = slices.Delete(o.waiters, 0, 1)
	return true
}

// dispatchLocked starts an attempt for each waiter. It also keeps one recent attempt in flight,
// because those that began during an outage may never get a reply.
func (o *opener) dispatchLocked() {
	for len(o.waiters) > 0 {
		recent := !o.latest.IsZero() && time.Since(o.latest) < spareInterval
		if recent && o.attempts >= min(len(o.waiters), o.limit) {
			return
		}
		o.attempts++
		o.started++
		o.latest = time.Now()
		go o.attempt(o.started)
	}
}

func (o *opener) attempt(number uint64) {
	conn, err := o.open()

	o.mu.Lock()
	o.attempts--
	if number == o.started {
		o.latest = time.Time{}
	}
	// A failure may stem from an outage that had ended before the waiter came.
	outdated := err != nil && len(o.waiters) > 0 && number <= o.waiters[0].after
	served := !outdated && o.serveLocked(opened{conn, err})
	o.dispatchLocked()
	o.mu.Unlock()

	if err == nil && !served {
		conn.Close()
	}
}

// exhausted reports whether a database may open no further connection.
func exhausted(s sql.DBStats) bool {
	return s.MaxOpenConnections > 0 && s.OpenConnections >= s.MaxOpenConnections
}
