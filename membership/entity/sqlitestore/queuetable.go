package sqlitestore

import (
	"context"
	"database/sql"
	"encoding/json"
	"fmt"
	"slices"
	"time"

	"github.com/clusterluck/clusterluck/membership/entity/internal/sqlbase"
	"github.com/clusterluck/clusterluck/membership/entity/internal/store"
	"github.com/clusterluck/clusterluck/membership/internal/roster"
)

type native = store.Native

// local tells package service that no other machine can open the store.
type local = roster.LocalStore

// bind reads the schema, and offers the queue to the hosts.
func (s *Store) bind(ctx context.Context) (err error) {
	s.native = new(native)
	s.local = roster.NewLocalStore(s)
	store.SetReadOnly(s.native, readOnly)
	store.Bind(s.native, s, queueTable{s})
	s.schema, err = sqlbase.WatchSchema(ctx, s.detect)
	return err
}

// A queueTable implements [store.QueueTable] and [store.Finder]. Only Change takes the write lock.
type queueTable struct{ *Store }

// tableStatements holds the SQL of a [queueTable]. Times are in Unix microseconds, and [filler] explains the
// placeholders in braces.
//
// A ready row's pos derives from the position of its key on the hash ring. It is -1 while the row is scheduled. An arc
// is a range of positions.
type tableStatements struct {
	searchStatements
	listingStatements
	held, change string
}

const (
	// rowColumns lists the columns of [sqlbase.ScanRow], except for the last two: the last error and the body.
	rowColumns = `id, kind, key, method, length(body), created, due, attempts, pos, status, status_due, crashes`

	// headerColumns selects a row without its last error and its body.
	headerColumns = rowColumns + `, NULL, NULL`
)

func newTableStatements(fill func(string) string) tableStatements {
	return tableStatements{
		searchStatements:  newSearchStatements(fill),
		listingStatements: newListingStatements(fill),
		held:              fill(heldSQL),
		change:            fill(changeSQL),
	}
}

// heldSQL selects the rows that hosts may be running.
//
// The first part finds the leased rows, in the narrow ranges of time at which a lease can end. The unary plus
// keeps SQLite from reading the whole range up to ?5 instead. The second part finds the new messages that are
// left to their senders.
//
//	?1  kind
//	?2  JSON array with the start of each range in which a lease can end
//	?3  length of such a range
//	?4  current time
//	?5  latest end of a lease
//	?6  whether to include the new messages
//	?7  earliest creation of a new message
//	?8  JSON array of hexadecimal keys, which is empty for all keys
const heldSQL = `SELECT ` + headerColumns + ` FROM (SELECT value AS low FROM json_each(?2)) CROSS JOIN {queue} INDEXED BY {due}
			WHERE kind = {kind} AND due BETWEEN low AND low + ?3 AND +due > ?4 AND +due <= ?5 AND attempts > 0 AND ` + ofHeldKeys + `
			UNION ALL SELECT ` + headerColumns + ` FROM {queue} INDEXED BY {age}
			WHERE ?6 AND kind = {kind} AND (method = x'') = 0 AND created BETWEEN ?7 AND ?4 AND due > ?4 AND attempts = 0 AND ` + ofHeldKeys

// changeSQL applies one [store.Change], and returns the row if the conditions ?1 to ?4 hold.
//
//	?1        row ID
//	?2        expected due time, or NULL for any
//	?3        expected attempts
//	?4        whether the row must be scheduled
//	?5 to ?9  new due time, attempts, position, status and crashes
//	?10, ?11  whether to set the last error, and its text
//	?12       whether to return the body
const changeSQL = `UPDATE {queue} SET due = ?5, status_due = ?5, attempts = ?6, pos = ?7, status = ?8, crashes = ?9,
				last_error = CASE WHEN ?10 THEN ?11 ELSE last_error END
			WHERE id = ?1 AND due = ifnull(?2, due) AND attempts = ?3 AND (pos = -1 OR NOT ?4)
			RETURNING ` + rowColumns + `, NULL, CASE WHEN ?12 THEN body END`

// searchStatements holds the SQL by which a host finds the rows to run.
type searchStatements struct{ oldestScheduled, newestScheduled, ready, readyPerArc string }

func newSearchStatements(fill func(string) string) searchStatements {
	const scheduled = `SELECT ` + headerColumns + ` FROM {queue} INDEXED BY {pos} WHERE kind = {kind} AND pos = -1 AND due BETWEEN ?2 AND ?3 ORDER BY due`
	return searchStatements{
		// ?1 kind, ?2 earliest due time, ?3 latest due time, ?4 limit on rows.
		oldestScheduled: fill(scheduled + ` LIMIT ?4`),
		newestScheduled: fill(scheduled + ` DESC LIMIT ?4`),

		// ?1 kind, ?2 JSON array of arcs, ?3 earliest due time, ?4 limit on rows.
		//
		// CROSS JOIN and INDEXED BY fix the order of the rows. With ORDER BY, SQLite would sort all of them.
		ready: fill(`SELECT ` + headerColumns + ` FROM (SELECT value AS arc FROM json_each(?2)) CROSS JOIN {queue} INDEXED BY {pos}
			WHERE kind = {kind} AND pos BETWEEN json_extract(arc, '$.First') AND json_extract(arc, '$.Last') AND due >= ?3 LIMIT ?4`),

		// The arguments are the same, but ?4 limits the rows of each arc.
		readyPerArc: fill(`SELECT ` + headerColumns + ` FROM (SELECT value AS arc FROM json_each(?2)) CROSS JOIN {queue} AS q WHERE q.rowid IN (
			SELECT rowid FROM {queue} INDEXED BY {pos}
			WHERE kind = {kind} AND pos BETWEEN json_extract(arc, '$.First') AND json_extract(arc, '$.Last') AND due >= ?3 LIMIT ?4)`),
	}
}

// listingStatements holds the SQL that lists and measures rows, and reads them by ID.
type listingStatements struct{ list, measure, oldestWindow, newestWindow, complete, find string }

func newListingStatements(fill func(string) string) listingStatements {
	const window = `SELECT ` + rowColumns + `, CASE WHEN ?5 THEN last_error END, NULL FROM {queue} INDEXED BY {due}
			WHERE kind = {kind} AND due BETWEEN ?2 AND ?3 ORDER BY due`
	const byID = ` FROM {queue} WHERE id IN (SELECT value FROM json_each(?1))`

	// oldest returns a query for the ?3 oldest messages and the ?3 oldest alarms whose time has come by the time ?2. For
	// an alarm or a delayed message, the column created has the scheduled time.
	oldest := func(columns string) string {
		const part = `SELECT * FROM (SELECT %s FROM {queue} INDEXED BY {age}
			WHERE kind = {kind} AND (method = x'') = %d AND created <= ?2 ORDER BY created LIMIT ?3)`
		const messages, alarms = 0, 1 // the values of (method = x''), because an alarm has an empty method
		return fmt.Sprintf(part+` UNION ALL `+part, columns, messages, columns, alarms)
	}
	return listingStatements{
		// ?1 kind, ?2 current time, ?3 limit on rows.
		list:    fill(oldest(rowColumns+`, last_error, body`) + ` ORDER BY created LIMIT ?3`),
		measure: fill(oldest(headerColumns)),

		// ?1 kind, ?2 earliest due time, ?3 latest due time, ?4 limit on rows, ?5 whether to return the last errors.
		oldestWindow: fill(window + ` LIMIT ?4`),
		newestWindow: fill(window + ` DESC LIMIT ?4`),

		// ?1 JSON array of row IDs.
		complete: fill(`SELECT ` + rowColumns + `, last_error, body` + byID),
		find:     fill(`SELECT ` + rowColumns + `, last_error, NULL` + byID),
	}
}

func (t queueTable) Check(ctx context.Context) (lacks string, err error) {
	has, err := t.schema.Refresh(ctx)
	if err != nil {
		return "", wrap("read the schema", err)
	}
	return has.Lacks("call sqlitestore.New with write access"), nil
}

func (t queueTable) Scheduled(ctx context.Context, q store.ScheduledQuery) ([]store.Row, time.Time, error) {
	statement := t.sql.oldestScheduled
	if q.Newest {
		statement = t.sql.newestScheduled
	}
	now := now()
	args := []any{[]byte(q.Kind), q.From.UnixMicro(), now + q.Within.Microseconds(), max(q.Limit, 0)}
	rows, err := t.Store.query(ctx, statement, args, smallResults, sqlbase.ScanRow)
	return rows, time.UnixMicro(now), wrap("list scheduled rows", err)
}

func (t queueTable) Ready(ctx context.Context, q store.ReadyQuery) ([]store.Row, time.Time, error) {
	statement := t.sql.ready
	if q.PerArc > 0 {
		statement = t.sql.readyPerArc
	}
	arcs, _ := json.Marshal(q.Arcs) // integers cannot fail
	args := []any{[]byte(q.Kind), string(arcs), q.From.UnixMicro(), q.ArcLimit()}
	rows, err := t.Store.query(ctx, statement, args, smallResults, sqlbase.ScanRow)
	slices.SortStableFunc(rows, sqlbase.ReadyOrder)
	return q.Select(rows), time.UnixMicro(now()), wrap("list ready rows", err)
}

// ofHeldKeys is the condition for HeldQuery.Keys.
const ofHeldKeys = `(?8 = '[]' OR lower(hex(key)) IN (SELECT value FROM json_each(?8)))`

func (t queueTable) Held(ctx context.Context, q store.HeldQuery) ([]store.Row, time.Time, error) {
	now := now()
	ends, _ := json.Marshal(sqlbase.LeaseEnds(q.Within, now)) // integers cannot fail
	args := []any{
		[]byte(q.Kind), string(ends), store.LeaseSpread, now, now + q.Within.Microseconds(),
		q.Unleased, now - store.SendDelay.Microseconds(), sqlbase.HexList(q.Keys),
	}
	rows, err := t.Store.query(ctx, t.sql.held, args, smallResults, sqlbase.ScanRow)
	return rows, time.UnixMicro(now), wrap("list held rows", err)
}

func (t queueTable) Change(ctx context.Context, changes []store.Change) (changed []store.Row, err error) {
	err = t.update(ctx, func(tx *transaction) error {
		stmt, err := tx.prepare(t.sql.change)
		if err != nil {
			return err
		}
		now := now()
		for _, c := range changes {
			rows, err := changeRow(stmt, &c, now)
			if err != nil {
				return err
			}
			changed = append(changed, rows...)
		}
		return nil
	})
	if err != nil {
		return nil, wrap("change rows", err)
	}
	return changed, nil
}

// changeRow returns the changed row, or none if the conditions do not hold.
func changeRow(stmt *sql.Stmt, c *store.Change, now int64) (changed []store.Row, err error) {
	var oldDue any // NULL matches any
	if !c.OldDue.IsZero() {
		oldDue = c.OldDue.UnixMicro()
	}
	err = awaitReaders(func() error {
		rows, err := stmt.Query(sqlbase.Target(c), oldDue, c.OldAttempts, c.IfScheduled,
			sqlbase.NewDue(c, now), c.Attempts, c.Pos, sqlbase.NullIfEmpty(c.Status), c.Crashes,
			c.SetError, sqlbase.NullIfEmpty(c.Error), c.WithBody)
		if err != nil {
			return err
		}
		changed, err = sqlbase.Collect(rows, sqlbase.ScanRow)
		return err
	})
	return changed, err
}

func (t queueTable) List(ctx context.Context, kind string, limit int) ([]store.Row, error) {
	rows, err := t.Store.query(ctx, t.sql.list, []any{[]byte(kind), now(), max(limit, 0)}, largeResults, sqlbase.ScanRow)
	return rows, wrap("pending", err)
}

func (t queueTable) Window(ctx context.Context, q store.WindowQuery) ([]store.Row, time.Time, error) {
	statement := t.sql.oldestWindow
	if q.Newest {
		statement = t.sql.newestWindow
	}
	now := now()
	args := []any{[]byte(q.Kind), q.From.UnixMicro(), now + q.Within.Microseconds(), max(q.Limit, 0), q.Errors}
	rows, err := t.Store.query(ctx, statement, args, smallResults, sqlbase.ScanRow)
	return rows, time.UnixMicro(now), wrap("list rows", err)
}

func (t queueTable) Complete(ctx context.Context, headers []store.Row) ([]store.Row, error) {
	list, _ := json.Marshal(sqlbase.IDs(headers)) // strings cannot fail
	rows, err := t.Store.query(ctx, t.sql.complete, []any{string(list)}, largeResults, sqlbase.ScanRow)
	return rows, wrap("read rows", err)
}

func (t queueTable) Measure(ctx context.Context, kind string) (b store.Backlog, _ error) {
	now := time.UnixMicro(now())
	rows, err := t.Store.query(ctx, t.sql.measure, []any{[]byte(kind), now.UnixMicro(), sqlbase.MaxCount}, smallResults, sqlbase.ScanRow)
	for _, r := range rows {
		b.Add(store.Decode(r), 1, now)
	}
	return b, wrap("backlog", err)
}

func (t queueTable) Find(ctx context.Context, ids []string) ([]store.Row, error) {
	if has, err := t.schema.Refresh(ctx); !has.Status {
		return nil, wrap("find rows", err)
	}
	list, _ := json.Marshal(ids) // strings cannot fail
	rows, err := t.Store.query(ctx, t.sql.find, []any{string(list)}, largeResults, sqlbase.ScanRow)
	return rows, wrap("find rows", err)
}
