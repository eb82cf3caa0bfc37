package sqlbase

import (
	"context"
	"database/sql"
	"time"
)

// A Session is one use of a connection of a [DB].
//
// Statements run on a Conn, because an sql.DB repeats a statement after driver.ErrBadConn. If the first
// attempt of a write had committed, the second would match no row and look like a conflict.
type Session struct {
	// DB is the source of the connection.
	DB *DB

	// Conn is the connection.
	Conn *sql.Conn

	// Around encloses each call of Run, as with a transaction.
	Around AroundFunc

	// InTransaction is for an AroundFunc to set, so that work can tell whether it needs its own.
	InTransaction bool

	caller context.Context
	failed bool // a statement has failed or was canceled
	broken bool // the fault is that of the connection
}

// Run calls f, which sends statements, and records the outcome.
func (s *Session) Run(ctx context.Context, f func() error) error {
	began := time.Now()
	err := s.Around(ctx, s, f)
	if err == nil {
		s.DB.Replied(began)
	}
	s.DB.recordLocks(ctx, err)
	s.failed = s.failed || err != nil || ctx.Err() != nil
	s.broken = s.broken || s.DB.classes.Unusable(err)
	return err
}

// Alive reports whether the server still answers on the session's connection.
func (s *Session) Alive() bool {
	ctx, cancel := context.WithTimeout(context.Background(), s.DB.SilenceLimit())
	defer cancel()
	return s.DB.Ping(ctx, s.Conn) == nil
}

// Abandoned returns an error if the caller has left, so that a transaction should not commit.
func (s *Session) Abandoned() error { return s.caller.Err() }

// Spoil keeps the connection from being used again, because its state is unknown.
func (s *Session) Spoil() { s.broken = true }

// runAndRelease runs work on s, and releases s. It returns early if ctx ends, and work may then
// still be running.
func (s *Session) runAndRelease[T any](ctx context.Context, p *permit, work Work[T]) (T, error) {
	s.caller = ctx
	run := func(ctx context.Context) (result T, err error) {
		defer s.release()
		err = s.Run(ctx, func() (err error) {
			result, err = work(ctx, s)
			return err
		})
		if err != nil {
			var zero T
			return zero, err
		}
		return result, nil
	}

	// On MySQL, a canceled statement lingers: the server keeps waiting for its lock. The statement
	// therefore keeps its permit after the caller has left, and still counts toward MaxConns.
	if s.DB.classes.Lingers {
		return p.linger(ctx, run)
	}
	ignoreLateResult := func(T) {} // run releases the connection itself
	return Await(ctx, s.DB.Pool, ignoreLateResult, func() (T, error) { return run(ctx) })
}

// release ends the session.
func (s *Session) release() {
	switch {
	case s.broken:
		s.DB.classes.Discard(s.Conn)
	case s.failed:
		s.Conn.Close() // the driver decides whether the connection can be used again
	default:
		s.DB.Release(s.Conn)
	}
}
