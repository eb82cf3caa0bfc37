package storetest

import (
	"bytes"
	"cmp"
	"context"
	"math"
	"slices"
	"sort"
	"strings"
	"time"

	"github.com/clusterluck/clusterluck/membership/entity/internal/sqlbase"
	"github.com/clusterluck/clusterluck/membership/entity/internal/store"
)

type native = store.Native

// A memoryTable implements [store.QueueTable] and [store.Finder].
type memoryTable struct{ *Memory }

func (t memoryTable) Check(ctx context.Context) (lacks string, err error) { return "", ctx.Err() }

func (t memoryTable) Scheduled(ctx context.Context, q store.ScheduledQuery) ([]store.Row, time.Time, error) {
	now := now()
	last := now.Add(q.Within)
	rows, err := t.first(ctx, q.Limit, sqlbase.ScheduledOrder(q), header, func(r *store.Row) bool {
		return r.Kind == q.Kind && r.Pos == store.NoPosition && !r.Due.Before(q.From) && !r.Due.After(last)
	})
	return rows, now, err
}

func (t memoryTable) Ready(ctx context.Context, q store.ReadyQuery) ([]store.Row, time.Time, error) {
	inArcs := func(pos int64) bool {
		i := sort.Search(len(q.Arcs), func(i int) bool { return q.Arcs[i].Last >= pos })
		return i < len(q.Arcs) && q.Arcs[i].First <= pos
	}
	limit := q.Limit
	if q.PerArc > 0 {
		limit = math.MaxInt
	}
	rows, err := t.first(ctx, limit, sqlbase.ReadyOrder, header, func(r *store.Row) bool {
		return r.Kind == q.Kind && !r.Due.Before(q.From) && inArcs(r.Pos)
	})
	return q.Select(rows), now(), err
}

func (t memoryTable) Held(ctx context.Context, q store.HeldQuery) (rows []store.Row, _ time.Time, _ error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	now := now()
	for _, r := range t.queue {
		if r.Kind == q.Kind && q.Matches(r, now) {
			rows = append(rows, header(r))
		}
	}
	return rows, now, ctx.Err()
}

func (t memoryTable) List(ctx context.Context, kind string, limit int) ([]store.Row, error) {
	now := now()
	return t.first(ctx, limit, sqlbase.CreatedOrder, whole, func(r *store.Row) bool {
		return r.Kind == kind && !r.Created.After(now)
	})
}

func (t memoryTable) Window(ctx context.Context, q store.WindowQuery) ([]store.Row, time.Time, error) {
	read := header
	if q.Errors {
		read = withError
	}
	now := now()
	last := now.Add(q.Within)
	rows, err := t.first(ctx, q.Limit, sqlbase.ScheduledOrder(q.ScheduledQuery), read, func(r *store.Row) bool {
		return r.Kind == q.Kind && !r.Due.Before(q.From) && !r.Due.After(last)
	})
	return rows, now, err
}

func (t memoryTable) Complete(ctx context.Context, headers []store.Row) ([]store.Row, error) {
	return t.byID(sqlbase.IDs(headers), whole), ctx.Err()
}

// first returns the result of read for up to limit rows that match.
func (t memoryTable) first(ctx context.Context, limit int, order func(a, b store.Row) int,
	read func(*store.Row) store.Row, match func(*store.Row) bool,
) (rows []store.Row, _ error) {
	if err := ctx.Err(); err != nil {
		return nil, err
	}
	compare := func(a, b *store.Row) int { return cmp.Or(order(*a, *b), strings.Compare(a.ID, b.ID)) }
	t.mu.Lock()
	defer t.mu.Unlock()
	// Sorting a whole backlog for each page would dominate the time of a test.
	var best []*store.Row
	for _, r := range t.queue {
		if limit <= 0 || !match(r) || len(best) == limit && compare(r, best[limit-1]) > 0 {
			continue
		}
		i, _ := slices.BinarySearchFunc(best, r, compare)
		best = slices.Insert(best, i, r)
		best = best[:min(len(best), limit)]
	}
	for _, r := range best {
		rows = append(rows, read(r))
	}
	return rows, nil
}

func (t memoryTable) Change(ctx context.Context, changes []store.Change) (rows []store.Row, _ error) {
	if err := ctx.Err(); err != nil {
		return nil, err
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	now := now()
	for _, c := range changes {
		r := t.queue[sqlbase.Target(&c)]
		if r == nil || !sqlbase.Matches(&c, r) {
			continue
		}
		sqlbase.Apply(&c, r, now.UnixMicro())
		if c.SetError {
			r.Error = c.Error
		}
		result := header(r)
		if c.WithBody {
			result.Body = bytes.Clone(r.Body)
		}
		rows = append(rows, result)
	}
	return rows, nil
}

func (t memoryTable) Measure(ctx context.Context, kind string) (b store.Backlog, _ error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	now := now()
	for _, r := range t.queue {
		if r.Kind == kind && !r.Created.After(now) {
			b.Add(store.Decode(*r), 1, now)
		}
	}
	return b, ctx.Err()
}

func (t memoryTable) Find(ctx context.Context, ids []string) ([]store.Row, error) {
	return t.byID(ids, withError), ctx.Err()
}

// byID returns the result of read for the rows that exist.
func (t memoryTable) byID(ids []string, read func(*store.Row) store.Row) (rows []store.Row) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, id := range ids {
		if r := t.queue[id]; r != nil {
			rows = append(rows, read(r))
		}
	}
	return rows
}

func withError(r *store.Row) store.Row {
	h := *r
	h.Body = nil
	return h
}

func header(r *store.Row) store.Row {
	h := *r
	h.Body, h.Error = nil, ""
	return h
}

func whole(r *store.Row) store.Row {
	w := *r
	w.Body = bytes.Clone(r.Body)
	return w
}
