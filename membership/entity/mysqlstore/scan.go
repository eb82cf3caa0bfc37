package mysqlstore

import (
	"context"
	"database/sql"
	"encoding/hex"
	"slices"
	"time"

	"github.com/clusterluck/clusterluck/membership/entity"
	"github.com/clusterluck/clusterluck/membership/entity/internal/sqlbase"
)

// Scan implements [entity.Scanner]. One page examines at most 2,000 keys of one shard, and ends at 4 MiB.
func (s *Store) Scan(ctx context.Context, kind, cursor string, limit int) (page []entity.Entry, next string, err error) {
	w := walk{table: statesTable, kindID: kindID(kind), cursor: cursor, limit: limit, size: `size`}
	page, next, err = s.readPage(ctx, w, func(c conn, refs []ref) ([]entity.Entry, error) {
		return c.find(statesTable, `{key}, state`, refs, noLock, func(rows *sql.Rows, e *entity.Entry) error {
			return rows.Scan(&e.Key, &e.State)
		})
	})
	page = slices.DeleteFunc(page, func(e entity.Entry) bool { return len(e.State) == 0 })
	return page, next, wrap("scan", err)
}

// Purge implements [entity.Purger]. One page examines 2,000 keys of one shard.
func (s *Store) Purge(ctx context.Context, kind, cursor string, age time.Duration) (purged int, next string, err error) {
	w := walk{table: statesTable, kindID: kindID(kind), cursor: cursor, limit: sqlbase.BulkRows, size: `IF(deleted IS NULL, NULL, 0)`}
	sh, deleted, next, err := s.advance(ctx, w)
	if len(deleted) == 0 {
		return 0, next, wrap("purge", err)
	}
	withDocuments, err := s.hasDocuments(ctx)
	if err == nil {
		purged, err = sh.change(ctx, func(c conn) (int, error) { return c.purge(deleted, age, withDocuments) })
	}
	return purged, next, wrap("purge", err)
}

// purge takes the rows of deleted keys. It removes each row whose key was deleted more than age ago and has no alarm,
// and returns the number of removed rows. It skips the rows that another transaction has locked.
func (c conn) purge(deleted []ref, age time.Duration, withDocuments bool) (int, error) {
	// Lock the rows, and read their ages in microseconds, by ID.
	//
	// A key that is created again gets the current time as its version, and that must exceed the purged version. So the
	// query also reads the version as a time, and counts the age from the version if that is later than the deletion.
	ages, err := c.findMap[sql.NullInt64](statesTable, `{now} - GREATEST(deleted, version)`, deleted, skipLocked)
	if err != nil {
		return 0, err
	}

	// The age is NULL if the key has been written again since the caller found it.
	var alarms []ref // for each key that is old enough, the row that its alarm would have
	for id, a := range ages {
		if a.Valid && a.Int64 > age.Microseconds() {
			alarms = append(alarms, alarmRef(id))
		}
	}

	// A key that still has an alarm in the queue is not purged.
	hasAlarm, err := c.findMap[bool](queueTable, `alarm`, alarms, noLock)
	if err != nil {
		return 0, err
	}
	var purged []ref
	for _, alarm := range alarms {
		if !hasAlarm[alarm.id] {
			purged = append(purged, stateRef([]byte(alarm.home))) // home is the ID of the key's state
		}
	}

	// Writing an empty document deletes the key's document.
	if withDocuments {
		var empty []document
		for _, r := range purged {
			empty = append(empty, document{ref: r})
		}
		if err := c.replaceDocuments(empty); err != nil {
			return 0, err
		}
	}
	return c.remove(statesTable, purged)
}

// A walk selects a page of states or documents. It follows their IDs, and so visits one shard after the
// other. Its cursors survive a resharding.
type walk struct {
	table  table
	kindID []byte // nil for all kinds
	cursor string
	limit  int

	// size is the expression for the size of a row, or NULL for an unwanted one.
	size     string
	sizeArgs []any
}

// readPage returns the result of load for the rows of the next page.
func (s *Store) readPage[T any](ctx context.Context, w walk, load func(conn, []ref) ([]T, error)) (page []T, next string, err error) {
	sh, refs, next, err := s.advance(ctx, w)
	if err == nil && len(refs) > 0 {
		page, err = sh.read(ctx, current(func(c conn) ([]T, error) { return load(c, refs) }))
	}
	if err != nil {
		return nil, "", err
	}
	return page, next, nil
}

// advance reads the IDs and sizes of the page that follows w.cursor. It returns the page's shard, and the rows for which
// w.size is not NULL. The result next is the cursor of the following page, or empty after the last page.
func (s *Store) advance(ctx context.Context, w walk) (sh *shard, wanted []ref, next string, err error) {
	after, err := sqlbase.ParseCursor(w.cursor, w.limit)
	if err != nil {
		return nil, nil, "", err
	}

	// A page lies within one shard. The appended byte gives the least string above the cursor, so a cursor at the last
	// ID of a shard selects the next shard.
	sh = s.shards.of(string(after) + "\x00")
	limit := min(w.limit, sqlbase.BulkRows)
	statement, args := w.pageQuery(sh, after, limit)

	type row struct {
		id   string
		size sql.Null[int]
	}
	scan := func(rows *sql.Rows, r *row) error { return rows.Scan(&r.id, &r.size) }

	// The function current makes the read fail on a replica, unless Config.AllowReadOnly is set.
	rows, err := sh.read(ctx, current(func(c conn) ([]row, error) { return c.query(scan, statement, args...) }))
	if err != nil {
		return nil, nil, "", sh.blame(err) // adds the name of the shard
	}

	// Cut the page at its limit of bytes. A row that is not wanted has a NULL size, and only advances the cursor.
	page := sqlbase.Prefix(rows, limit, sqlbase.PageBytes, func(r row) int { return r.size.V })
	for _, r := range page {
		if r.size.Valid {
			wanted = append(wanted, ref{id: r.id, home: r.id, size: r.size.V})
		}
	}

	switch {
	case len(page) == limit || len(page) < len(rows):
		// The page has reached its limit of rows or of bytes, so this shard may have more rows.
		next = page[len(page)-1].id
	case sh.last != allIDs().last:
		// This shard has no more rows, and another shard follows.
		next = sh.last
	}
	return sh, wanted, hex.EncodeToString([]byte(next)), nil
}

// pageQuery returns the query for the ID and the size of up to limit rows of sh, whose IDs follow after.
func (w walk) pageQuery(sh *shard, after []byte, limit int) (statement string, args []any) {
	args = slices.Clone(w.sizeArgs)
	source := `FORCE INDEX (PRIMARY) WHERE`
	if w.kindID != nil {
		source = `FORCE INDEX (by_kind) WHERE kind_id = ? AND`
		args = append(args, w.kindID)
	}
	statement = `SELECT id, ` + w.size + ` FROM ` + w.table.name + ` ` + source + ` id > ?` + sh.within(w.table) + ` ORDER BY id LIMIT ?`
	return statement, append(args, blob(after), limit)
}
