package mysqlstore

import (
	"context"
	"slices"
	"time"

	"github.com/clusterluck/clusterluck/membership/entity"
	"github.com/clusterluck/clusterluck/membership/entity/internal/sqlbase"
	"github.com/clusterluck/clusterluck/membership/entity/internal/store"
)

// Backlog implements [entity.TxStore]. It fails while a shard is down.
func (s *Store) Backlog(ctx context.Context, kind string) (total entity.Backlog, err error) {
	parts, err := s.shards.askAll(ctx, reading(func(c conn) (b entity.Backlog, err error) {
		now, err := c.now(c.shard.first)
		if err != nil {
			return b, err
		}
		if b.Messages, b.OldestMessage, err = c.count(kind, false, now); err != nil {
			return b, err
		}
		b.LateAlarms, b.OldestAlarm, err = c.count(kind, true, now)
		return b, err
	}))
	if err != nil {
		return total, wrap("backlog", err)
	}
	for _, b := range parts {
		total.Messages = min(total.Messages+b.Messages, sqlbase.MaxCount)
		total.LateAlarms = min(total.LateAlarms+b.LateAlarms, sqlbase.MaxCount)
		total.OldestMessage = max(total.OldestMessage, b.OldestMessage)
		total.OldestAlarm = max(total.OldestAlarm, b.OldestAlarm)
	}
	return total, nil
}

// oldest returns a query for the first messages or alarms of a kind whose time has come.
func (c conn) oldest(columns string) string {
	return `SELECT ` + columns + c.fromQueue("by_age", `kind = ? AND alarm = ? AND created <= ?`) + ` ORDER BY created LIMIT ?`
}

func (c conn) count(kind string, alarms bool, now int64) (n int, oldest time.Duration, err error) {
	created, err := c.query(sqlbase.ScanValue[int64], c.oldest(`created`), []byte(kind), alarms, now, sqlbase.MaxCount)
	if len(created) == 0 {
		return 0, 0, err
	}
	return len(created), time.Duration(now-created[0]) * time.Microsecond, nil
}

// Pending implements [entity.QueueAdmin]. It fails while a shard is down.
func (s *Store) Pending(ctx context.Context, kind string, limit int) ([]entity.Message, error) {
	store.NoteRead(ctx, s, kind, "")
	limit = max(limit, 0)
	lists, err := s.shards.askAll(ctx, reading(func(c conn) ([]queued, error) {
		now, err := c.now(c.shard.first)
		if err != nil {
			return nil, err
		}
		messages, err := c.query(scanQueued, c.oldest(queuedColumns), []byte(kind), false, now, limit)
		if err != nil {
			return nil, err
		}
		alarms, err := c.query(scanQueued, c.oldest(queuedColumns), []byte(kind), true, now, limit)
		return append(messages, alarms...), err
	}))
	if err != nil {
		return nil, wrap("pending", err)
	}
	list, err := s.loadEarliest(ctx, lists, limit)
	return list, wrap("pending", err)
}

// Delayed implements [entity.DelayedLister]. It fails while a shard is down.
func (s *Store) Delayed(ctx context.Context, kind string, limit int) ([]entity.Message, error) {
	limit = max(limit, 0)
	lists, err := s.shards.askAll(ctx, reading(func(c conn) ([]queued, error) {
		now, err := c.now(c.shard.first)
		if err != nil {
			return nil, err
		}
		from := c.fromQueue("by_age", `kind = ? AND alarm = ? AND created > ?`)
		return c.query(scanQueued, `SELECT `+queuedColumns+from+` ORDER BY created LIMIT ?`, []byte(kind), false, now, limit)
	}))
	if err != nil {
		return nil, wrap("delayed", err)
	}
	list, err := s.loadEarliest(ctx, lists, limit)
	return list, wrap("delayed", err)
}

// loadEarliest merges the lists of all shards by Created, and returns up to limit rows with their bodies.
func (s *Store) loadEarliest(ctx context.Context, lists [][]queued, limit int) ([]entity.Message, error) {
	rows := slices.Concat(lists...)
	slices.SortStableFunc(rows, func(a, b queued) int { return a.Created.Compare(b.Created) })
	rows = rows[:min(len(rows), limit)]
	return s.shards.all()[0].read(ctx, func(c conn) ([]entity.Message, error) { return c.loadBodies(rows) })
}

// Has implements [entity.QueueEditor].
func (s *Store) Has(ctx context.Context, kind, id string) (bool, error) {
	rows, err := s.locate(ctx, id)
	return len(rows) > 0 && rows[0].Kind == kind, wrap("find row", err)
}

// locate returns the row with an ID, or none. Only the latter result needs every shard.
func (s *Store) locate(ctx context.Context, id string) ([]queued, error) {
	lists, err := s.shards.askAll(ctx, reading(current(func(c conn) ([]queued, error) { return c.locate(id) })))
	if rows := slices.Concat(lists...); len(rows) > 0 {
		return rows, nil
	}
	return nil, err
}

// An edit changes rows in a transaction, and counts them.
type edit func(conn, []queued) (int, error)

func drop(c conn, rows []queued) (int, error) { return c.remove(queueTable, refsOf(rows)) }

// retry returns an edit that makes rows due, if they have had at least the given attempts.
func retry(attempts int, mode lockMode) edit {
	return func(c conn, rows []queued) (int, error) {
		moved, err := c.moveRows(rows, mode, func(q *queued, now int64) bool {
			if q.Attempts < attempts {
				return false
			}
			if q.Method == "" {
				now = max(now, q.Created.UnixMicro())
			}
			q.Due, q.Attempts = time.UnixMicro(now), 0
			return true
		})
		return len(moved), err
	}
}

// Retry implements [entity.QueueAdmin].
func (s *Store) Retry(ctx context.Context, id string) (found bool, err error) {
	found, err = s.editRow(ctx, id, retry(0, awaitLocks))
	return found, wrap("retry", err)
}

// Drop implements [entity.QueueAdmin].
func (s *Store) Drop(ctx context.Context, id string) (found bool, err error) {
	found, err = s.editRow(ctx, id, drop)
	return found, wrap("drop", err)
}

func (s *Store) editRow(ctx context.Context, id string, e edit) (found bool, err error) {
	rows, err := s.locate(ctx, id)
	if len(rows) == 0 {
		return false, err
	}
	n, err := s.shards.of(rows[0].ref.home).change(ctx, func(c conn) (int, error) { return e(c, rows) })
	return n > 0, err
}

// RetryFailed implements [entity.QueueEditor]. It reads the messages and the late alarms of the kind.
func (s *Store) RetryFailed(ctx context.Context, kind string) (retried int, _ error) {
	for _, alarms := range []bool{false, true} {
		counts, err := s.shards.askAll(ctx, func(ctx context.Context, sh *shard) (int, error) {
			return sh.editRows(ctx, retry(1, skipLocked), `kind = ? AND alarm = ? AND attempts > 0 AND created <= {now}`, []byte(kind), alarms)
		})
		for _, n := range counts {
			retried += n
		}
		if err != nil {
			return retried, wrap("retry failed rows", err)
		}
	}
	return retried, nil
}

// DropMessages implements [entity.QueueEditor]. It reads all messages to the kind on the key's shard.
func (s *Store) DropMessages(ctx context.Context, kind, key string) (int, error) {
	home := sqlbase.RowID(kind, key)
	n, err := s.shards.of(string(home)).editRows(ctx, drop, `kind = ? AND alarm = 0 AND home = ?`, []byte(kind), home)
	return n, wrap("drop messages", err)
}

// editRows applies e to the messages or the alarms of a kind that meet a condition. It works in batches,
// and searches without locks, so that it does not block the hosts' commits.
func (sh *shard) editRows(ctx context.Context, e edit, condition string, args ...any) (changed int, _ error) {
	condition += ` AND (created > ? OR created = ? AND id > ?)`
	var last queued
	for {
		created := last.Created.UnixMicro()
		args := slices.Concat(args, []any{created, created, []byte(last.ID), statementRows})
		rows, err := sh.read(ctx, current(func(c conn) ([]queued, error) {
			return c.query(scanQueued, `SELECT `+queuedColumns+c.fromQueue("by_age", condition)+` ORDER BY created, id LIMIT ?`, args...)
		}))
		if len(rows) == 0 {
			return changed, err
		}
		n, err := sh.change(ctx, func(c conn) (int, error) { return e(c, rows) })
		changed += n
		if err != nil || len(rows) < statementRows {
			return changed, err
		}
		last = rows[len(rows)-1]
	}
}
