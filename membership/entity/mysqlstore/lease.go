package mysqlstore

import (
	"context"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/clusterluck/clusterluck/membership/entity"
	"github.com/clusterluck/clusterluck/membership/entity/internal/sqlbase"
)

// Claim implements [entity.TxStore].
func (s *Store) Claim(ctx context.Context, kind string, limit int) ([]entity.Message, error) {
	return sqlbase.Claim(ctx, s, kind, limit)
}

// A poll is one shard's part of the result of Upcoming.
type poll struct {
	now  int64
	rows []queued
}

// Upcoming implements [entity.LeaseStore]. It omits the rows of a shard that is down, unless all are, and
// returns the earliest of the shards' times.
func (s *Store) Upcoming(ctx context.Context, q entity.QueueQuery) (list []entity.QueueEntry, now time.Time, err error) {
	q.Kinds, q.Skip = slices.Clone(q.Kinds), slices.Clone(q.Skip) // a statement may outlive the call
	polls, err := s.shards.askLive(ctx, reading(func(c conn) (poll, error) { return c.poll(q) }))
	if err != nil {
		return nil, time.Time{}, wrap("list upcoming rows", err)
	}
	earliest := polls[0].now
	var rows []queued
	for _, p := range polls {
		earliest = min(earliest, p.now)
		rows = append(rows, p.rows...)
	}
	slices.SortStableFunc(rows, func(a, b queued) int { return a.Due.Compare(b.Due) })
	counts := make(map[string]int)
	for _, r := range rows {
		counts[r.Kind]++
		if counts[r.Kind] <= q.Limit {
			list = append(list, entity.QueueEntry{ID: r.ID, Kind: r.Kind, Key: r.Key, Alarm: r.Method == "", Size: r.ref.size, Due: r.Due, Attempts: r.Attempts})
		}
	}
	return list, time.UnixMicro(earliest), nil
}

func (c conn) poll(q entity.QueueQuery) (p poll, err error) {
	p.now, err = c.now(c.shard.first)
	if err != nil || len(q.Kinds) == 0 || q.Limit <= 0 {
		return p, err
	}
	condition := `kind = ? AND due >= ? AND due <= ?`
	if len(q.Skip) > 0 {
		condition += ` AND (alarm = 1 OR home NOT IN ` + params(len(q.Skip)) + `)`
	}
	var args []any
	for _, kind := range q.Kinds {
		args = append(args, []byte(kind), q.From.UnixMicro(), p.now+q.Within.Microseconds())
		for _, key := range q.Skip {
			args = append(args, sqlbase.RowID(kind, key))
		}
		args = append(args, q.Limit)
	}
	ofKind := `(SELECT ` + queuedColumns + c.fromQueue("by_due", condition) + ` ORDER BY due LIMIT ?)`
	p.rows, err = c.query(scanQueued, ofKind+strings.Repeat(` UNION ALL `+ofKind, len(q.Kinds)-1), args...)
	return p, err
}

// Reschedule implements [entity.LeaseStore]. It skips the rows that another transaction has locked, and
// those of a shard that is down.
func (s *Store) Reschedule(ctx context.Context, changes []entity.QueueChange) ([]entity.Message, error) {
	byID := make(map[string]entity.QueueChange, len(changes))
	for _, c := range changes {
		byID[sqlbase.ChangedID(c)] = c
	}
	if len(byID) == 0 {
		return nil, nil
	}
	lists, err := s.shards.askLive(ctx, func(ctx context.Context, sh *shard) ([]entity.Message, error) {
		return sh.reschedule(ctx, byID)
	})
	return slices.Concat(lists...), wrap("reschedule", err)
}

// reschedule applies the changes, which are keyed by row ID, to the rows of this shard, and returns the changed rows. It
// skips a row that another transaction has locked, or that differs from what its change expects.
func (sh *shard) reschedule(ctx context.Context, changes map[string]entity.QueueChange) ([]entity.Message, error) {
	// First read which of the rows this shard holds, without locking them.
	ids := slices.Sorted(maps.Keys(changes))
	rows, err := sh.read(ctx, func(c conn) ([]queued, error) { return c.locate(ids...) })

	// Omit the rows whose attempts or due time differ from what their change expects. Another host may have leased such
	// a row, and locking it would delay that host's commit.
	rows = slices.DeleteFunc(rows, func(q queued) bool { return !sqlbase.Applies(changes[q.ID], &q.Message) })
	if len(rows) == 0 { // no row matches, or the read has failed
		return nil, err
	}

	// The function apply gives a locked row its new values, or reports false to leave the row unchanged. It checks the
	// row again, because the row may have changed since the read above.
	apply := func(q *queued, now int64) bool {
		change := changes[q.ID]
		if !sqlbase.Applies(change, &q.Message) {
			return false
		}
		q.Due, q.Attempts = time.UnixMicro(sqlbase.ChangedDue(change, now)), change.Attempts

		// A size of zero makes loadBodies skip the body.
		if !change.WithBody {
			q.ref.size = 0
		}
		return true
	}

	// sh.change runs a transaction. In it, moveRows locks the rows, calls apply for each, and stores the new values.
	return sh.change(ctx, func(c conn) ([]entity.Message, error) {
		moved, err := c.moveRows(rows, skipLocked, apply)
		if err != nil {
			return nil, err
		}
		return c.loadBodies(moved)
	})
}

// Kinds implements [entity.LeaseStore].
func (s *Store) Kinds(ctx context.Context) ([]string, error) {
	lists, err := s.shards.askAll(ctx, reading(current(conn.kinds)))
	if err != nil {
		return nil, wrap("list kinds", err)
	}
	kinds := slices.Concat(lists...)
	slices.Sort(kinds)
	return slices.Compact(kinds), nil
}

// kinds seeks each kind in an index, whereas DISTINCT may read all of it.
func (c conn) kinds() (kinds []string, _ error) {
	condition, last := `kind >= ?`, ""
	for {
		next, err := c.query(sqlbase.ScanValue[string], `SELECT kind`+c.fromQueue("by_due", condition)+` ORDER BY kind LIMIT 1`, []byte(last))
		if len(next) == 0 {
			return kinds, err
		}
		condition, last = `kind > ?`, next[0]
		kinds = append(kinds, last)
	}
}
