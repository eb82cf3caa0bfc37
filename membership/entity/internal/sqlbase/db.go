package sqlbase

import (
	"cmp"
	"context"
	"database/sql"
	"fmt"
	"time"
)

// A DBConfig describes a database server, and classifies its errors. The classifiers accept a nil error.
type DBConfig struct {
	PoolConfig

	// Transient reports that a concurrent transaction has rolled a statement back, so that it may
	// succeed if repeated.
	Transient func(error) bool

	// Misdirected reports that a statement had no effect, and may succeed on another connection.
	Misdirected func(error) bool

	// Around is the default of [Session.Around]. It reports a lock timeout as a [LockError].
	Around AroundFunc

	// Lingers reports that the server continues to wait for a lock after the driver has canceled a
	// statement. Each statement must then limit that wait to [LockWait].
	Lingers bool
}

// An AroundFunc calls f, which sends statements on s, and returns its error with any explanation.
type AroundFunc func(ctx context.Context, s *Session, f func() error) error

// A DB runs every statement of a store on a database server. It limits their number, and repeats those for
// which that is safe. It is safe for concurrent use.
type DB struct {
	*Pool

	// SQL is the application's database.
	SQL *sql.DB

	classes DBConfig
	writers int   // the connections that are reserved for batches of writes
	slots   slots // for the other statements

	locks  sightings // by their scope
	groups sightings // by the name of [InGroup]
}

// CheckConnections validates the fields MaxConns and ConnectTimeout of a store's Config.
func CheckConnections(maxConns int, connectTimeout time.Duration) error {
	switch {
	case maxConns < 0 || maxConns == 1:
		return fmt.Errorf("invalid Config.MaxConns: got %d, want at least 2", maxConns)
	case connectTimeout < 0:
		return fmt.Errorf("invalid Config.ConnectTimeout: got %v, want a positive duration", connectTimeout)
	}
	return nil
}

// NewDB returns a DB that uses c.MaxConns connections, or 16. A quarter of them are for its [Batcher].
func NewDB(c DBConfig) *DB {
	c.MaxConns = cmp.Or(c.MaxConns, 16)
	writers := max(1, c.MaxConns/4)
	return &DB{Pool: NewPool(c.PoolConfig), SQL: c.DB, classes: c, writers: writers, slots: newSlots(c.MaxConns - writers)}
}

// NewBatcher returns a Batcher that calls send for each batch, which is not empty. Stalled reports that an
// earlier batch is overdue, or has met a lock.
func (db *DB) NewBatcher(send func(s *Session, batch []*Write, stalled bool)) *Batcher {
	b := NewBatcher(db.writers, func(ctx context.Context, stalled bool) (SendFunc, error) {
		conn, err := db.ConnectForWrite(ctx, stalled)
		if err != nil {
			return nil, err
		}
		return func(batch []*Write) {
			s := db.session(conn)
			defer s.release()
			if len(batch) > 0 {
				send(s, batch, stalled)
			}
		}, nil
	})
	b.locks = &db.locks
	if db.writers == 1 { // a statement that has no lock timeout would delay all other writes
		b.hangAfter = LockWait
	}
	return b
}

// These are the values for the argument noEffect of [DB.Fail].
const (
	WithoutEffect    = true
	MayHaveCommitted = false
)

// Fail decides whether each write of a batch that has failed with err is repeated or gets an error. The argument
// noEffect reports that the batch was certainly rolled back.
func (db *DB) Fail(batch []*Write, err error, noEffect bool) {
	// If the batch has timed out on a lock, Block repeats its writes. The batcher sends the writes that may need the lock
	// separately, so that they do not hold up other keys.
	if lock := AsLock(err); lock != nil && noEffect {
		Block(batch, lock)
		return
	}

	// If the connection is at fault, the idle connections probably are too. Sweep tests them.
	unusable := db.classes.Unusable(err)
	if unusable {
		db.Sweep(err)
	}

	const alone, together = true, false // whether a repetition gets a batch of its own
	for _, w := range batch {
		w.Version = 0 // a version would mark the write as committed
		switch {
		case !noEffect: // it may have committed, and a repetition would then look like a conflict
			w.Err = err
		case unusable && w.Attempts == 0: // another connection may work, or reach the primary after a failover
			w.Repeat(err, together)
		case unusable: // the write has already been repeated, so its caller learns of the fault
			w.Err = NoEffect(err)
		case db.classes.Transient(err):
			// A concurrent transaction has rolled the batch back. After repeated failures the write goes alone, because a
			// smaller transaction is less likely to collide.
			goesAlone := w.Attempts >= 2
			w.Repeat(err, goesAlone)
		case len(batch) > 1: // one row must not fail the others
			w.Repeat(err, alone)
		default:
			w.Err = NoEffect(err)
		}
	}
}

// StatementLimit limits a statement that has no caller's deadline. It allows for a silent connection
// and a second attempt, and grows while the server is slow.
func (db *DB) StatementLimit() time.Duration { return db.SilenceLimit() * 5 / 2 }

// A Work sends statements in a session. It may still be running after its caller has received an error,
// so it must change only its result.
type Work[T any] func(context.Context, *Session) (T, error)

// Read runs work, which must be safe to repeat.
func Read[T any](ctx context.Context, db *DB, work Work[T]) (T, error) {
	needed := []semaphore{db.slots.general, db.slots.all}
	return db.withSlot(ctx, needed, func(p *permit) (T, error) { return db.readInSlot(ctx, p, work) })
}

// Inspect is like Read for a query about the statements that occupy the slots, so it needs none. A store
// must run only one at a time.
func Inspect[T any](db *DB, work Work[T]) (T, error) {
	ctx, cancel := context.WithTimeout(context.Background(), db.StatementLimit())
	defer cancel()
	return db.readInSlot(ctx, new(permit), work)
}

// readInSlot is like Read for a caller that holds a permit.
func (db *DB) readInSlot[T any](ctx context.Context, p *permit, work Work[T]) (T, error) {
	return Use(ctx, db.Pool, func(ctx context.Context, conn *sql.Conn) (T, error) {
		return db.session(conn).runAndRelease(ctx, p, work)
	})
}

// Change runs work so that it takes effect at most once.
func Change[T any](ctx context.Context, db *DB, work Work[T]) (T, error) {
	attempt := func(p *permit) (result T, err error) {
		conn, err := db.ConnectForWrite(ctx, false)
		if err != nil {
			return result, err
		}
		return db.session(conn).runAndRelease(ctx, p, work)
	}
	needed := []semaphore{db.slots.changes, db.slots.general, db.slots.all}
	return db.withSlot(ctx, needed, func(p *permit) (T, error) {
		result, err := attempt(p)
		if db.classes.Misdirected(err) {
			db.Sweep(err)
			return attempt(p)
		}
		return result, err
	})
}

// QueryAll is like [Query] on any connection. The query may run more than once, and scan must change
// only its row.
func QueryAll[T any](ctx context.Context, db *DB, scan func(*sql.Rows, *T) error, query string, args ...any) ([]T, error) {
	return Read(ctx, db, func(ctx context.Context, s *Session) ([]T, error) {
		return Query(ctx, s.Conn, scan, query, args...)
	})
}

// QueryOne is like QueryAll for the first row. It returns [sql.ErrNoRows] if there is none.
func QueryOne[T any](ctx context.Context, db *DB, scan func(*sql.Rows, *T) error, query string, args ...any) (T, error) {
	return First(QueryAll(ctx, db, scan, query, args...))
}

// Exec runs a statement, and reports whether it changed a row. The statement takes effect at most once.
func (db *DB) Exec(ctx context.Context, statement string, args ...any) (changed bool, err error) {
	n, err := db.ExecCount(ctx, statement, args...)
	return n > 0, err
}

// ExecCount is like Exec, and returns the number of rows that the statement changed.
func (db *DB) ExecCount(ctx context.Context, statement string, args ...any) (changed int64, err error) {
	return Change(ctx, db, func(ctx context.Context, s *Session) (int64, error) {
		result, err := s.Conn.ExecContext(ctx, statement, args...)
		if err != nil {
			return 0, err
		}
		return result.RowsAffected()
	})
}

func (db *DB) session(conn *sql.Conn) *Session {
	return &Session{DB: db, Conn: conn, Around: db.classes.Around, caller: context.Background()}
}
