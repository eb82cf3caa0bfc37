package compat

import (
	"context"
	"slices"
	"time"

	"github.com/clusterluck/clusterluck/membership/entity/internal/outbox/policy"
	"github.com/clusterluck/clusterluck/membership/entity/internal/outbox/queue"
	"github.com/clusterluck/clusterluck/membership/entity/internal/protocol"
	"github.com/clusterluck/clusterluck/membership/entity/internal/store"
)

// Window returns headers without methods and errors, and estimates their Created.
func (a leaseAdapter) Window(ctx context.Context, q store.WindowQuery) ([]store.Row, time.Time, error) {
	query := store.QueueQuery{Kinds: []string{q.Kind}, From: q.From, Within: q.Within, Limit: q.Limit}
	entries, now, err := a.leases.Upcoming(ctx, query)
	if err == nil && q.Newest {
		entries, err = a.seekEnd(ctx, query, entries, now.Add(q.Within))
		slices.Reverse(entries)
	}
	return datedHeaders(entries, now), now, err
}

// seekEnd returns a page that ends with the last entries of a query, given its first page and the end of its range.
// A store reads only forward, so seekEnd bisects the range. The page may have a gap.
func (a leaseAdapter) seekEnd(ctx context.Context, query store.QueueQuery, page []store.QueueEntry, end time.Time) ([]store.QueueEntry, error) {
	for len(page) == query.Limit {
		last := page[len(page)-1].Due
		if end.Sub(last) < time.Millisecond {
			break
		}
		query.From = last.Add(end.Sub(last) / 2)
		later, _, err := a.leases.Upcoming(ctx, query)
		switch {
		case err != nil:
			return nil, err
		case len(later) == 0:
			end = query.From
		case len(later) < query.Limit:
			return append(page[len(later):], later...), nil
		default:
			page = later
		}
	}
	return page, nil
}

// datedHeaders returns the decoded headers of some entries at the store's time now, with an estimate of Created.
func datedHeaders(entries []store.QueueEntry, now time.Time) []store.Row {
	rows := queue.HeadersOf(entries)
	for i := range rows {
		r := &rows[i]
		latest := r.Due
		if r.Status != store.StatusWaiting { // it has run, so its time has come
			latest = policy.Earliest(now, r.Due)
		}
		switch {
		case !r.IsAlarm():
			r.Created = policy.Earliest(latest, protocol.MessageTime(r.ID))
		case r.Attempts > 0:
			r.Created = latest.Add(-2 * policy.StoreDelay(r.Attempts)) // the sum of its backoffs
		default:
			r.Created = latest
		}
	}
	return rows
}

// Complete finds the rows among the oldest of their kind, because a store cannot read a row by its ID. The
// others stay headers.
func (a adapter) Complete(ctx context.Context, headers []store.Row) ([]store.Row, error) {
	oldest, err := a.List(ctx, headers[0].Kind, listableRows(headers))
	rows := slices.Clone(headers)
	for _, whole := range oldest {
		if i := slices.IndexFunc(rows, func(r store.Row) bool { return r.ID == whole.ID }); i >= 0 {
			rows[i] = whole
		}
	}
	return rows, err
}
