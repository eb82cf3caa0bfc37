package sqlitestore

import (
	"context"
	"database/sql"
	"math"
	"strconv"

	"github.com/clusterluck/clusterluck/membership/entity/internal/sqlbase"
)

// editorStatements holds the SQL of the methods of [entity.QueueEditor].
type editorStatements struct {
	has                                      string
	retryMessages, retryAlarms, dropMessages rangeEdit
}

// A rangeEdit changes the messages or the alarms of the kind ?1 that meet a condition on ?2. It works in
// batches, and searches without the write lock, so that it does not block the hosts' commits.
type rangeEdit struct {
	find   string // returns the position of the first ?5 rows after the position (?3, ?4)
	change string // changes the rows whose rowids are in the JSON array ?3
}

// A position is the place of a row in the index on age.
type position struct{ created, rowid int64 }

func newEditorStatements(fill func(string) string) editorStatements {
	edit := func(change, alarms, condition string) rangeEdit {
		condition = `kind = {kind} AND (method = x'') = ` + alarms + ` AND ` + condition
		return rangeEdit{
			find: fill(`SELECT created, rowid FROM {queue} INDEXED BY {age}
				WHERE ` + condition + ` AND created >= ?3 AND (created > ?3 OR rowid > ?4) ORDER BY created, rowid LIMIT ?5`),
			// The row may have changed since the search, or another one may have its rowid.
			change: fill(change + ` WHERE rowid IN (SELECT value FROM json_each(?3)) AND ` + condition),
		}
	}
	const retry, failed = `UPDATE {queue} NOT INDEXED SET due = ?2, attempts = 0`, `attempts > 0 AND created <= ?2`
	return editorStatements{
		has:           fill(`SELECT EXISTS (SELECT 1 FROM {queue} WHERE id = ?2 AND kind = {kind})`),
		retryMessages: edit(retry, "0", failed),
		retryAlarms:   edit(retry, "1", failed),
		dropMessages:  edit(`DELETE FROM {queue} NOT INDEXED`, "0", `key = {key}`),
	}
}

// Has implements [entity.QueueEditor].
func (s *Store) Has(ctx context.Context, kind, id string) (has bool, err error) {
	err = s.row(ctx, s.sql.has, []any{[]byte(kind), id}, &has)
	return has, wrap("find row", err)
}

// RetryFailed implements [entity.QueueEditor]. It reads the messages and the late alarms of the kind.
func (s *Store) RetryFailed(ctx context.Context, kind string) (int, error) {
	now := now()
	messages, err := s.editRows(ctx, s.sql.retryMessages, kind, now)
	if err != nil {
		return messages, wrap("retry failed rows", err)
	}
	alarms, err := s.editRows(ctx, s.sql.retryAlarms, kind, now)
	return messages + alarms, wrap("retry failed rows", err)
}

// DropMessages implements [entity.QueueEditor]. It reads all messages to the kind.
func (s *Store) DropMessages(ctx context.Context, kind, key string) (int, error) {
	n, err := s.editRows(ctx, s.sql.dropMessages, kind, []byte(key))
	return n, wrap("drop messages", err)
}

// editRows finds a kind's rows with the query e.find, changes them with the statement e.change, and returns how many it
// has changed. The argument arg is the ?2 of both statements, such as a key or the current time. After an error, the
// earlier pages stay changed.
func (s *Store) editRows(ctx context.Context, e rangeEdit, kind string, arg any) (changed int, err error) {
	scan := func(rows *sql.Rows, p *position) error { return rows.Scan(&p.created, &p.rowid) }
	last := position{math.MinInt64, math.MinInt64}

	// Each round finds the page that follows the position last, without the write lock. It then changes that page in one
	// short transaction.
	for {
		found, err := s.query(ctx, e.find, []any{[]byte(kind), arg, last.created, last.rowid, sqlbase.BulkRows}, smallResults, scan)
		if err != nil || len(found) == 0 {
			return changed, err
		}

		var rowids []string
		for _, p := range found {
			rowids = append(rowids, strconv.FormatInt(p.rowid, 10))
		}
		var n int64
		err = s.update(ctx, func(tx *transaction) (err error) {
			n, err = tx.change(e.change, []byte(kind), arg, jsonArray(rowids))
			return err
		})
		if err != nil {
			return changed, err
		}

		changed += int(n)
		if len(found) < sqlbase.BulkRows {
			return changed, nil
		}
		last = found[len(found)-1]
	}
}
