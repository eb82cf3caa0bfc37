package pgstore

import (
	"context"
	"errors"
	"fmt"
	"reflect"
	"regexp"
	"strings"
	"sync/atomic"
	"time"

	"github.com/clusterluck/clusterluck/membership/entity/internal/sqlbase"
)

const (
	// overdueAfter is the duration of a statement that prompts a search for locks. It is shorter than the
	// lock timeout, so that the result is there in time.
	overdueAfter = 400 * time.Millisecond

	// watchInterval is the time between two searches.
	watchInterval = time.Second
)

// A lockWatch finds locks on whole tables. It is safe for concurrent use.
//
// A statement locks its tables before it can set a lock timeout, and a transaction that sets one first
// costs two more round trips. So the store uses such transactions only while it knows of a lock.
type lockWatch struct {
	pool     *sqlbase.DB
	table    atomic.Pointer[table] // nil until the constructor has found it
	open     atomic.Bool           // the constructor has succeeded
	watching atomic.Bool
	found    atomic.Pointer[sqlbase.LockError]
}

// endStart takes the result of a constructor, and adds the locked table to a timeout.
func (w *lockWatch) endStart(err error) error {
	w.open.Store(err == nil)
	lock := w.found.Swap(nil)
	t := w.table.Load()
	if t == nil || !busy(err) && !errors.Is(err, context.DeadlineExceeded) {
		return err
	}
	if suffix, ok := t.namedIn(errorContext(err)); ok && sqlState(err) == lockNotAvailable {
		lock = t.lockError(suffix, nil)
	}
	if lock == nil {
		return err
	}
	return fmt.Errorf("%w; %v", err, lock)
}

// run calls f, which sends statements, and explains its error.
func (w *lockWatch) run(f func() error) error {
	overdue := time.AfterFunc(overdueAfter, w.watch)
	err := f()
	// Callers with short deadlines leave before their statements are overdue.
	if !errors.Is(err, context.DeadlineExceeded) && sqlState(err) != queryCanceled {
		overdue.Stop()
	}
	return w.blame(explain(err))
}

// withLockTimeout is a [sqlbase.AroundFunc] that limits a statement's wait for its tables.
func (w *lockWatch) withLockTimeout(ctx context.Context, s *sqlbase.Session, f func() error) error {
	return w.run(func() error { return inTransaction(ctx, s, beginBounded, f) })
}

// watch searches until no table is locked, unless another call is doing so.
func (w *lockWatch) watch() {
	t := w.table.Load()
	if t == nil || !w.watching.CompareAndSwap(false, true) {
		return
	}
	lock := w.search(*t)
	w.found.Store(lock)
	if lock != nil && w.open.Load() {
		w.pool.ReportLock(lock)
	}
	time.AfterFunc(watchInterval, func() {
		w.watching.Store(false)
		if lock != nil && w.open.Load() { // the store of a failed constructor must not keep searching
			w.watch()
		}
	})
}

// search returns a lock that blocks the writers of a table, or nil. A lock that is only requested
// counts too, because later writers queue behind it.
func (w *lockWatch) search(t table) *sqlbase.LockError {
	query := `SELECT suffix FROM unnest(ARRAY['', '_queue', '_docs', '_requests']) AS suffix
		JOIN pg_locks ON relation = to_regclass(format('%I.%I', $1::text, $2::text || suffix))
		WHERE locktype = 'relation' AND database = (SELECT oid FROM pg_database WHERE datname = current_database())
		AND mode IN ('ShareLock', 'ShareRowExclusiveLock', 'ExclusiveLock', 'AccessExclusiveLock') ORDER BY suffix`
	suffix, err := sqlbase.First(sqlbase.Inspect(w.pool, func(ctx context.Context, s *sqlbase.Session) ([]string, error) {
		return sqlbase.Query(ctx, s.Conn, sqlbase.ScanValue[string], query, t.schema, t.name)
	}))
	if err != nil { // the overdue statement reports a fault of the server
		return nil
	}
	return t.lockError(suffix, nil)
}

// blame turns a lock timeout into a [sqlbase.LockError].
//
// It does not while the store's constructor runs. Package sqlbase repeats a statement that fails with a
// LockError, so the constructor would keep waiting for the lock. endStart names the table instead.
func (w *lockWatch) blame(err error) error {
	t := w.table.Load()
	if !w.open.Load() || sqlState(err) != lockNotAvailable || sqlbase.AsLock(err) != nil {
		return err
	}
	if suffix, ok := t.namedIn(errorContext(err)); ok {
		return t.lockError(suffix, err)
	}
	// The statement may have waited for a second table, so the suffix is not certain.
	lock := &sqlbase.LockError{Err: err}
	if found := w.found.Load(); found != nil {
		lock.Table = found.Table
	}
	return lock
}

func (t table) lockError(suffix string, err error) *sqlbase.LockError {
	return &sqlbase.LockError{Table: t.String() + suffix, Suffix: suffix, Err: err}
}

// namedIn returns the suffix of the first of t's tables that the context of an error quotes.
func (t table) namedIn(text string) (suffix string, ok bool) {
	match := regexp.MustCompile(`"` + t.name + `(|_queue|_docs|_requests)"`).FindStringSubmatch(text)
	if match == nil {
		return "", false
	}
	return match[1], true
}

// errorContext returns the row or the statement of a function at which an error from the server has
// occurred. Both drivers have these fields.
func errorContext(err error) string {
	var text strings.Builder
	server, _ := errors.AsType[serverError](err)
	for _, name := range []string{"InternalQuery", "Where"} {
		if value := field(reflect.ValueOf(server), name); value.Kind() == reflect.String {
			text.WriteString(value.String())
		}
	}
	return text.String()
}
