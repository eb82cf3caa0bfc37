package queue

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/clusterluck/clusterluck/membership/entity/internal/outbox/policy"
	"github.com/clusterluck/clusterluck/membership/entity/internal/protocol"
	"github.com/clusterluck/clusterluck/membership/entity/internal/store"
)

// This file finds the rows that need an operator, at a cost that does not grow with the queue. No index has the
// status, but the status decides the Due: a parked row is centuries ahead, and a failing one at most a backoff.

// List returns the limit oldest messages and late alarms of any kind, and also those that policy.Shortlist
// prefers. The rows are decoded. Its error is for the operator.
func (q *Queue) List(ctx context.Context, kind string, limit int) ([]store.Row, error) {
	path := q.path()
	rows, err := path.List(ctx, kind, limit)
	if err != nil {
		return nil, err
	}
	if len(rows) == limit {
		if rows, err = q.addShortlisted(ctx, path, kind, rows); err != nil {
			return nil, err
		}
	}
	_ = q.MarkUndeliverable(ctx, kind, rows) // the rows are worth listing without their errors
	return rows, nil
}

// addShortlisted extends a full listing by the rows that deserve a place in it.
func (q *Queue) addShortlisted(ctx context.Context, path Path, kind string, oldest []store.Row) ([]store.Row, error) {
	limit := len(oldest)
	parked, now, err := path.Window(ctx, store.WindowQuery{ScheduledQuery: lastParked(kind, limit), Errors: true})
	if err != nil {
		return nil, store.ReadError(err)
	}
	active, err := q.activeRows(ctx, path, kind)
	if err != nil {
		return nil, store.ReadError(err)
	}

	candidates := slices.Concat(oldest, pendingAt(now, parked), active)
	var headers []store.Row
	for _, i := range policy.Shortlist(candidates, limit) {
		if i >= len(oldest) {
			headers = append(headers, candidates[i])
		}
	}
	if len(headers) == 0 {
		return oldest, nil
	}
	more, err := path.Complete(ctx, headers)
	return append(oldest, more...), err
}

// CountUndeliverable counts the messages of any kind for which policy.UndeliverableRow holds.
func (q *Queue) CountUndeliverable(ctx context.Context, kind string) (int, error) {
	path := q.path()
	rows, err := q.activeRows(ctx, path, kind)
	if err == nil && len(rows) >= store.MaxCount {
		rows, err = q.appendOldest(ctx, path, kind, rows)
	}

	ids := make(map[string]bool)
	for _, r := range rows {
		if policy.UndeliverableRow(r) {
			ids[r.ID] = true
		}
	}
	return min(len(ids), store.MaxCount), err
}

// appendOldest appends the oldest rows of a kind. After its backoff, an undeliverable message waits in the middle
// of a backlog, where activeRows misses it. But it has had a turn, so it is older than the rest.
func (q *Queue) appendOldest(ctx context.Context, path Path, kind string, rows []store.Row) ([]store.Row, error) {
	const limit = 100 // these rows have their bodies
	oldest, err := path.List(ctx, kind, limit)
	switch {
	case errors.Is(err, protocol.ErrConfig): // the store cannot list its rows
		return rows, nil
	case err != nil:
		return nil, err
	}
	err = q.MarkUndeliverable(ctx, kind, oldest)
	return append(rows, oldest...), err
}

// activeRows returns the headers and errors of the rows that are overdue, or due within a backoff. If either
// range is too long, it reads store.MaxCount rows from each of its ends. A row may occur more than once.
func (q *Queue) activeRows(ctx context.Context, path Path, kind string) (rows []store.Row, _ error) {
	var now time.Time
	read := func(query store.ScheduledQuery) (full bool, err error) {
		query.Kind = kind
		query.Limit = store.MaxCount
		var window []store.Row
		window, now, err = path.Window(ctx, store.WindowQuery{ScheduledQuery: query, Errors: true})
		rows = append(rows, pendingAt(now, window)...)
		return len(window) == query.Limit, err
	}

	// The first read starts at the oldest overdue row. If it is not full, it has covered both ranges.
	full, err := read(store.ScheduledQuery{Within: policy.MaxBackoff})
	if err != nil {
		return nil, err
	}
	if full {
		// These are the newest overdue rows, and the first and the last of the rows that are due within a backoff.
		otherEnds := []store.ScheduledQuery{
			{Newest: true},
			{From: now, Within: policy.MaxBackoff},
			{From: now, Within: policy.MaxBackoff, Newest: true},
		}
		for _, query := range otherEnds {
			if _, err := read(query); err != nil {
				return nil, err
			}
		}
	}

	// A store without the status columns does not show which rows are undeliverable. MarkUndeliverable adds that from
	// the records that the hosts keep for such a store.
	return rows, q.MarkUndeliverable(ctx, kind, rows)
}

// MeasureNext measures the store.MaxCount rows of a kind that run next, which are not parked.
func MeasureNext(ctx context.Context, path Path, kind string) (store.Backlog, error) {
	return measureWindow(ctx, path, store.ScheduledQuery{Kind: kind, Within: store.ParkedBeyond, Limit: store.MaxCount})
}

func measureWindow(ctx context.Context, path Path, query store.ScheduledQuery) (b store.Backlog, _ error) {
	rows, now, err := path.Window(ctx, store.WindowQuery{ScheduledQuery: query})
	for _, r := range pendingAt(now, rows) {
		b.Add(r, 1, now)
	}
	return b, err
}

// lastParked returns the query for the rows that were parked last. It ends soon after the Due of a row that is
// parked now, so that distant alarms cannot fill it.
func lastParked(kind string, limit int) store.ScheduledQuery {
	const clockStep = 24 * time.Hour
	return store.ScheduledQuery{Kind: kind, From: store.ParkedQuery(kind).From, Within: store.ParkDelay + clockStep, Newest: true, Limit: limit}
}

// pendingAt removes the alarms and delayed messages whose time has not come.
func pendingAt(now time.Time, rows []store.Row) []store.Row {
	return slices.DeleteFunc(rows, func(r store.Row) bool { return r.Created.After(now) })
}
