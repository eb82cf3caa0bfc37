package pgstore

import (
	"context"
	"database/sql"
	"encoding/hex"
	"errors"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/clusterluck/clusterluck/membership/entity"
	"github.com/clusterluck/clusterluck/membership/entity/internal/sqlbase"
)

// contentionPeriod is the time after a write has met a lock during which batches look for locks first.
const contentionPeriod = 5 * time.Second

// A writeFunc sends a batch as one statement, and sets the versions of the writes that succeeded.
// Stalled reports that an earlier batch is overdue.
//
// It takes no context, because a sent write must never be canceled. A cancellation ends the
// server's wait for a synchronous standby, and exposes a commit that a failover would lose.
type writeFunc func(s *statements, conn *sql.Conn, batch []*sqlbase.Write, stalled bool) error

// A sender connects a [sqlbase.Batcher] to the server.
type sender struct {
	pool  *sqlbase.DB
	locks *lockWatch
	table table
	sql   *statements
	write writeFunc

	contended atomic.Pointer[time.Time] // when a write last met a lock
}

// send writes a batch in one statement, and records the outcome in each write. The argument stalled reports that an
// earlier batch is overdue or has met a lock.
//
// Suppose that an application's transaction has locked the row of one key. The first batch with that key waits until
// the lock timeout, and none of its writes takes effect. Sending the same batch again would starve the other keys for
// as long as the lock lasts. So for the next contentionPeriod, send first asks which rows are locked, and postpones
// only their writes.
func (s *sender) send(session *sqlbase.Session, batch []*sqlbase.Write, stalled bool) {
	last := s.contended.Load()
	if last != nil && time.Since(*last) < contentionPeriod {
		batch = s.postponeBlocked(session, batch)
	}
	if len(batch) == 0 {
		return
	}

	// Most rows are written by a function in the database, which has a lock timeout. outgrowsFunction reports that a
	// write has delayed messages or request IDs, which the statement inserts outside that function. The statement then
	// locks their table before it can set a timeout. If that wait could delay other writes, make session.Run wrap the
	// statement in a transaction that sets the timeout first.
	mayDelayOthers := len(batch) > 1 || stalled
	if mayDelayOthers && slices.ContainsFunc(batch, outgrowsFunction) {
		session.Around = s.locks.withLockTimeout
	}

	err := session.Run(context.Background(), func() error { return s.write(s.sql, session.Conn, batch, stalled) })
	switch {
	case err == nil:
	case len(batch) == 1 && errors.Is(err, errMissingRow):
		// The write expected a row that does not exist. That is a conflict, which version 0 without an error reports. In
		// a larger batch the error does not tell which write caused it, so the default case repeats each write alone.
		batch[0].Version = 0
	case sqlState(err) == documentRejected:
		rejectDocuments(batch, err)
	case sqlbase.AsLock(err) != nil:
		s.contended.Store(new(time.Now()))        // the next batches look for locked rows first
		sqlbase.Block(batch, sqlbase.AsLock(err)) // queues the writes again
	default:
		s.fail(session, batch, err)
	}
}

// A rowSet describes the existing rows of one table that a write changes.
type rowSet struct {
	suffix string
	id     string // converts the text hex to an ID
	mode   string // the lock that the write takes
	of     func(*sqlbase.Write) []string
}

var rowSets = [...]rowSet{
	{"", `decode(hex, 'hex')`, `NO KEY UPDATE`, stateRows},
	{sqlbase.QueueSuffix, `hex`, `UPDATE`, queueRows},
	{sqlbase.DocumentsSuffix, `decode(hex, 'hex')`, `NO KEY UPDATE`, documentRows},
}

// postponeBlocked postpones the writes that need a row which another session has locked, and
// returns the others. One locked row would otherwise delay its whole batch until the lock timeout.
func (s *sender) postponeBlocked(session *sqlbase.Session, batch []*sqlbase.Write) []*sqlbase.Write {
	for _, set := range rowSets {
		locked, err := s.lockedRows(session, set, batch)
		if err != nil {
			s.failSearch(batch, err)
			return nil
		}
		var free []*sqlbase.Write
		for _, w := range batch {
			if slices.ContainsFunc(set.of(w), func(id string) bool { return locked[id] }) {
				s.contended.Store(new(time.Now()))
				w.Postpone(s.table.lockError(set.suffix, nil))
			} else {
				free = append(free, w)
			}
		}
		batch = free
	}
	return batch
}

// failSearch settles a batch for which lockedRows has returned err.
func (s *sender) failSearch(batch []*sqlbase.Write, err error) {
	if lock := sqlbase.AsLock(err); lock != nil {
		sqlbase.Block(batch, lock)
		return
	}
	if unusable(err) {
		s.pool.Sweep(err)
	}
	s.contended.Store(nil) // the writes themselves will report a lasting fault
	for _, w := range batch {
		w.Postpone(err)
	}
}

// lockedRows returns the hexadecimal IDs of the rows that a batch needs in the table of set, and that another session
// has locked.
func (s *sender) lockedRows(session *sqlbase.Session, set rowSet, batch []*sqlbase.Write) (map[string]bool, error) {
	var ids []string
	for _, w := range batch {
		ids = append(ids, set.of(w)...)
	}
	if len(ids) == 0 {
		return nil, nil
	}

	// eachHex selects each ID of a comma-separated list, as the column hex. The two added conditions keep an ID if its
	// row exists, but an attempt to lock the row skips it.
	row := `SELECT true FROM ` + s.table.quoted(set.suffix) + ` WHERE id = ` + set.id
	query := s.sql.eachHex + ` AND (` + row + `) AND (` + row + ` FOR ` + set.mode + ` SKIP LOCKED) IS NULL`

	// SKIP LOCKED still waits for a lock on the whole table, so the query needs a lock timeout. session.Run passes its
	// statements through session.Around, so replace that wrapper for this query.
	usual := session.Around
	session.Around = s.locks.withLockTimeout
	defer func() { session.Around = usual }()

	ctx, cancel := context.WithTimeout(context.Background(), s.pool.StatementLimit())
	defer cancel()
	locked := make(map[string]bool)
	err := session.Run(ctx, func() error {
		found, err := sqlbase.Query(ctx, session.Conn, sqlbase.ScanValue[string], query, strings.Join(ids, ","))
		if sqlState(err) == lockNotAvailable {
			return s.table.lockError(set.suffix, err)
		}
		for _, id := range found {
			locked[id] = true
		}
		return err
	})
	return locked, err
}

func stateRows(w *sqlbase.Write) []string { return []string{hex.EncodeToString(w.ID[:])} }

func documentRows(w *sqlbase.Write) []string {
	if w.SetDocument {
		return stateRows(w)
	}
	return nil
}

// queueRows returns the IDs of the existing rows of the queue that w may change.
func queueRows(w *sqlbase.Write) []string {
	if w.SetAlarm {
		return append(slices.Clip(w.Consume), hex.EncodeToString(w.ID[:]))
	}
	return w.Consume
}

// fail decides the fate of each write in a statement that failed with err.
func (s *sender) fail(session *sqlbase.Session, batch []*sqlbase.Write, err error) {
	code := sqlState(err)
	noEffect := rolledBack(code) || unsent(err) || errors.Is(err, entity.ErrStore)
	if strings.HasPrefix(code, insufficientResources) {
		// A full disk or a lack of memory during the commit itself would have ended the session.
		noEffect = session.Alive()
	}
	s.pool.Fail(batch, err, noEffect)
}
