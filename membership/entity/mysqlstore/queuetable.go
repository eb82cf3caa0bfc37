package mysqlstore

import (
	"context"
	"maps"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/clusterluck/clusterluck/membership/entity/internal/sqlbase"
	"github.com/clusterluck/clusterluck/membership/entity/internal/store"
)

type native = store.Native

// bind reads the schema, and offers the queue to the hosts.
func (s *Store) bind(ctx context.Context) (err error) {
	s.native = new(native)
	store.SetReadOnly(s.native, unwritable)
	store.Bind(s.native, s, shardedQueue{s})
	s.schema, err = sqlbase.WatchSchema(ctx, s.detect)
	return err
}

// A shardedQueue implements [store.QueueTable] and [store.Finder]. Scheduled, Ready, Held and Change omit the rows
// of a shard that is down, unless all are. The other reads fail then.
type shardedQueue struct{ *Store }

// The columns of [sqlbase.ScanRow].
const (
	stateColumns  = `method, size, created, due, attempts, pos, status, status_due, crashes`
	headerColumns = `id, kind, {key}, ` + stateColumns + `, NULL AS last_error, NULL AS body`
	errorColumns  = `id, kind, {key}, ` + stateColumns + `, last_error, NULL AS body`
	tallyColumns  = `0 AS no_id, NULL AS no_kind, NULL AS no_key, ` + stateColumns + `, NULL AS last_error, NULL AS body`
)

func (t shardedQueue) Check(ctx context.Context) (lacks string, err error) {
	// The usual case must not wait for a lock on the table of requests.
	has := t.schema.Current()
	indexed, err := t.has(ctx, sqlbase.IndexFile)
	if err == nil && indexed != has.Index {
		has, err = t.schema.Refresh(ctx)
	}
	if err != nil && len(t.shards.all()) == 1 {
		return "", wrap("read the schema", err)
	}
	if err != nil { // one shard must not stop the queues of the others
		has = t.schema.Current()
	}
	return has.Lacks("call mysqlstore.Migrate with the privileges ALTER and CREATE"), nil
}

func (t shardedQueue) Scheduled(ctx context.Context, q store.ScheduledQuery) ([]store.Row, time.Time, error) {
	pages, err := t.shards.askLive(ctx, rowsByDue(headerColumns, "by_pos", `kind = ? AND pos = -1`, q))
	rows, now := merge(pages, sqlbase.ScheduledOrder(q), q.Limit)
	return rows, now, wrap("list scheduled rows", err)
}

// rowsByDue returns an operation that reads the range of q from an index whose last column is due. The prefix
// is the condition on the other columns, with the kind as its argument.
func rowsByDue(columns, index, prefix string, q store.ScheduledQuery) operation[rowPage] {
	order := ` ORDER BY due`
	if q.Newest {
		order += ` DESC`
	}
	return paging(func(c conn, now int64) ([]store.Row, error) {
		from := c.fromQueue(index, prefix+` AND due >= ? AND due <= ?`)
		return c.query(sqlbase.ScanRow, `SELECT `+columns+from+order+` LIMIT ?`,
			[]byte(q.Kind), q.From.UnixMicro(), now+q.Within.Microseconds(), max(q.Limit, 0))
	})
}

func (t shardedQueue) Ready(ctx context.Context, q store.ReadyQuery) ([]store.Row, time.Time, error) {
	q.Arcs = slices.Clone(q.Arcs) // a statement may outlive the call
	pages, err := t.shards.askLive(ctx, paging(func(c conn, _ int64) ([]store.Row, error) {
		statement, args := c.readyStatement(q)
		return c.query(sqlbase.ScanRow, statement, args...)
	}))
	rows, now := merge(pages, sqlbase.ReadyOrder, math.MaxInt)
	return q.Select(rows), now, wrap("list ready rows", err)
}

// readyStatement returns one SELECT for all arcs, or a union if each has its own limit.
func (c conn) readyStatement(q store.ReadyQuery) (statement string, args []any) {
	selectArcs := func(arcs ...store.Arc) string {
		args = append(args, []byte(q.Kind), q.From.UnixMicro())
		var conditions []string
		for _, arc := range arcs {
			conditions = append(conditions, `pos BETWEEN ? AND ?`)
			args = append(args, arc.First, arc.Last)
		}
		args = append(args, q.ArcLimit())
		from := c.fromQueue("by_pos", `kind = ? AND due >= ? AND (`+strings.Join(conditions, ` OR `)+`)`)
		return `SELECT ` + headerColumns + from + ` ORDER BY pos, due LIMIT ?`
	}
	if q.PerArc == 0 {
		statement = selectArcs(q.Arcs...)
		return statement, args
	}
	var parts []string
	for _, arc := range q.Arcs {
		parts = append(parts, `(`+selectArcs(arc)+`)`)
	}
	return strings.Join(parts, ` UNION ALL `), args
}

func (t shardedQueue) Held(ctx context.Context, q store.HeldQuery) ([]store.Row, time.Time, error) {
	pages, err := t.shards.askLive(ctx, paging(func(c conn, now int64) ([]store.Row, error) {
		statement, args := c.heldStatement(q, now)
		return c.query(sqlbase.ScanRow, statement, args...)
	}))
	rows, now := merge(pages, sqlbase.CreatedOrder, math.MaxInt)
	return rows, now, wrap("list held rows", err)
}

// heldStatement returns a query for the rows that hosts may be running at the time now, in Unix microseconds. It
// selects the leased rows. If q.Unleased is set, it also selects the new messages that have no lease yet.
func (c conn) heldStatement(q store.HeldQuery, now int64) (statement string, args []any) {
	scope, scopeArgs := `kind = ?`, []any{[]byte(q.Kind)}
	if len(q.Keys) > 0 {
		scope += ` AND {key} IN ` + params(len(q.Keys))
		for _, key := range q.Keys {
			scopeArgs = append(scopeArgs, blob([]byte(key)))
		}
	}

	// A leased row has at least one attempt, and is due when its lease ends, at most q.Within from now. Other rows may
	// be due in that period too, and no index tells them apart. But hosts end every lease at nearly the same fraction of
	// a second, in a range of store.LeaseSpread microseconds. LeaseEnds returns the start of that range in each second,
	// and the statement reads only these narrow ranges of the index.
	args = append(args, scopeArgs...)
	args = append(args, now, now+q.Within.Microseconds())
	var ranges []string
	for _, start := range sqlbase.LeaseEnds(q.Within, now) {
		ranges = append(ranges, `due BETWEEN ? AND ?`)
		args = append(args, start, start+store.LeaseSpread)
	}
	leased := `SELECT ` + headerColumns + c.fromQueue("by_due", scope+` AND due > ? AND due <= ? AND attempts > 0 AND (`+strings.Join(ranges, ` OR `)+`)`)
	if !q.Unleased {
		return leased, args
	}

	// A new message starts without a lease, because its sender passes it straight to the key's host. Its row is not due
	// until store.SendDelay after its commit, and it may be running during that time.
	unleased := `SELECT ` + headerColumns + c.fromQueue("by_age", scope+` AND alarm = 0 AND created BETWEEN ? AND ? AND due > ? AND attempts = 0`)
	args = append(args, scopeArgs...)
	args = append(args, now-store.SendDelay.Microseconds(), now, now)
	return `(` + leased + `) UNION ALL (` + unleased + `)`, args
}

// A rowPage is one shard's part of a result.
type rowPage struct {
	now  time.Time
	rows []store.Row
}

// paging returns an operation that calls f with the time of its shard.
func paging(f func(c conn, now int64) ([]store.Row, error)) operation[rowPage] {
	return reading(func(c conn) (rowPage, error) {
		now, err := c.now(c.shard.first)
		if err != nil {
			return rowPage{}, err
		}
		rows, err := f(c, now)
		return rowPage{time.UnixMicro(now), rows}, err
	})
}

// merge returns the first rows of all pages, and the earliest of their times. Beyond the limit, the rows of
// one shard could follow some that another has not returned.
func merge(pages []rowPage, order func(a, b store.Row) int, limit int) (rows []store.Row, now time.Time) {
	for i, p := range pages {
		if i == 0 || p.now.Before(now) {
			now = p.now
		}
		rows = append(rows, p.rows...)
	}
	slices.SortStableFunc(rows, order)
	return rows[:min(len(rows), max(limit, 0))], now
}

func (t shardedQueue) Change(ctx context.Context, changes []store.Change) ([]store.Row, error) {
	byID := make(map[string]*store.Change, len(changes))
	for _, c := range changes {
		byID[sqlbase.Target(&c)] = &c
	}
	ids := slices.Sorted(maps.Keys(byID))
	unmatched := func(r store.Row) bool { return !sqlbase.Matches(byID[r.ID], &r) }
	lists, err := t.shards.askLive(ctx, func(ctx context.Context, sh *shard) ([]store.Row, error) {
		rows, err := sh.read(ctx, func(c conn) ([]store.Row, error) { return c.locateColumns(headerColumns, ids, sqlbase.ScanRow) })
		// Locking a row that another host has leased would delay that host's commit.
		rows = slices.DeleteFunc(rows, unmatched)
		if len(rows) == 0 {
			return nil, err
		}
		return sh.change(ctx, func(c conn) ([]store.Row, error) {
			locked, err := c.find(queueTable, headerColumns, rowRefs(rows), skipLocked, sqlbase.ScanRow)
			if err != nil {
				return nil, err
			}
			return c.applyChanges(slices.DeleteFunc(locked, unmatched), byID)
		})
	})
	return slices.Concat(lists...), wrap("change rows", err)
}

// applyChanges gives each row the values of the change that has its ID, and returns the changed rows. The transaction
// must have locked the rows, and checked the conditions of their changes.
func (c conn) applyChanges(rows []store.Row, changes map[string]*store.Change) ([]store.Row, error) {
	if len(rows) == 0 {
		return nil, nil
	}
	refs := rowRefs(rows)

	// Delays count from the server's clock. All rows are on one shard, so the home of any row selects that server.
	now, err := c.now(refs[0].home)
	if err != nil {
		return nil, err
	}

	updates := make([]rowUpdate, len(rows))
	for i := range rows {
		r := &rows[i]
		change := changes[r.ID]
		sqlbase.Apply(change, r, now)

		// A status is valid only while status_due equals due, so both get the new time. A later writer that changes
		// only due thereby invalidates the status; see [store.Decode].
		values := map[string]any{
			"due": r.Due.UnixMicro(), "attempts": r.Attempts, "pos": r.Pos,
			"status": sqlbase.NullIfEmpty(r.Status), "status_due": r.Due.UnixMicro(), "crashes": r.Crashes,
		}
		if change.SetError {
			values["last_error"] = sqlbase.NullIfEmpty(change.Error)
		}
		updates[i] = rowUpdate{refs[i], values}
	}
	if err := c.updateQueue(updates); err != nil {
		return nil, err
	}
	return c.withBodies(rows, func(id string) bool { return changes[id].WithBody })
}

func rowRefs(rows []store.Row) (refs []ref) {
	for _, r := range rows {
		refs = append(refs, ref{id: r.ID, home: string(sqlbase.RowID(r.Kind, r.Key)), size: r.Size})
	}
	return refs
}

// withBodies returns the rows with the wanted bodies. It omits a row that has been deleted meanwhile.
func (c conn) withBodies(rows []store.Row, wanted func(id string) bool) (found []store.Row, _ error) {
	refs := slices.DeleteFunc(rowRefs(rows), func(r ref) bool { return r.size == 0 || !wanted(r.id) })
	bodies, err := c.findMap[[]byte](queueTable, `body`, refs, noLock)
	if err != nil {
		return nil, err
	}
	for _, r := range rows {
		r.Body = bodies[r.ID]
		if r.Body != nil || r.Size == 0 || !wanted(r.ID) {
			found = append(found, r)
		}
	}
	return found, nil
}

// oldestRows returns an operation that reads the first messages, and as many late alarms.
func oldestRows(columns, kind string, limit int) operation[rowPage] {
	return paging(func(c conn, now int64) ([]store.Row, error) {
		messages, err := c.query(sqlbase.ScanRow, c.oldest(columns), []byte(kind), false, now, limit)
		if err != nil {
			return nil, err
		}
		alarms, err := c.query(sqlbase.ScanRow, c.oldest(columns), []byte(kind), true, now, limit)
		return append(messages, alarms...), err
	})
}

func (t shardedQueue) List(ctx context.Context, kind string, limit int) ([]store.Row, error) {
	pages, err := t.shards.askAll(ctx, oldestRows(errorColumns, kind, max(limit, 0)))
	if err != nil {
		return nil, wrap("pending", err)
	}
	headers, _ := merge(pages, sqlbase.CreatedOrder, limit)
	return t.Complete(ctx, headers)
}

func (t shardedQueue) Window(ctx context.Context, q store.WindowQuery) ([]store.Row, time.Time, error) {
	columns := headerColumns
	if q.Errors {
		columns = errorColumns
	}
	pages, err := t.shards.askAll(ctx, rowsByDue(columns, "by_due", `kind = ?`, q.ScheduledQuery))
	rows, now := merge(pages, sqlbase.ScheduledOrder(q.ScheduledQuery), q.Limit)
	return rows, now, wrap("list rows", err)
}

// Complete keeps the order of the headers.
func (t shardedQueue) Complete(ctx context.Context, headers []store.Row) ([]store.Row, error) {
	rows, err := t.shards.all()[0].read(ctx, func(c conn) ([]store.Row, error) {
		return c.withBodies(headers, func(string) bool { return true })
	})
	return rows, wrap("read rows", err)
}

func (t shardedQueue) Measure(ctx context.Context, kind string) (b store.Backlog, _ error) {
	pages, err := t.shards.askAll(ctx, oldestRows(tallyColumns, kind, sqlbase.MaxCount))
	for _, p := range pages {
		for _, r := range p.rows {
			b.Add(store.Decode(r), 1, p.now)
		}
	}
	return b, wrap("backlog", err)
}

func (t shardedQueue) Find(ctx context.Context, ids []string) ([]store.Row, error) {
	if has, err := t.has(ctx, sqlbase.StatusFile); !has {
		return nil, wrap("find rows", err)
	}
	ids = slices.Clone(ids) // a statement may outlive the call
	lists, err := t.shards.askAll(ctx, reading(func(c conn) ([]store.Row, error) { return c.locateColumns(errorColumns, ids, sqlbase.ScanRow) }))
	return slices.Concat(lists...), wrap("find rows", err)
}
