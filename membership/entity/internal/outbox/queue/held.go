package queue

import (
	"context"
	"slices"
	"time"

	"github.com/clusterluck/clusterluck/membership/entity/internal/store"
)

// Held returns the decoded headers of the kind's rows that hosts may be running, and the store's time; see
// store.HeldQuery. A row may occur twice. The store must have leases.
func (q *Queue) Held(ctx context.Context, query store.HeldQuery) ([]store.Row, time.Time, error) {
	ctx, cancel := context.WithTimeout(ctx, q.config.Timeout)
	defer cancel()
	query.Kind = q.config.Kind
	if !q.native.Load() {
		return scanHeld(ctx, q.leases, query, q.config.Client.Now())
	}
	rows, now, err := q.table.Held(ctx, query)
	return decode(rows), now, err
}

// scanHeld is Held for the adapter, which cannot filter in the store. It starts at an estimate of the store's
// time. After a full page it skips to the next time at which a lease can end, so the rows that wait for their
// time cost at most one page for each second.
func scanHeld(ctx context.Context, l store.Leases, query store.HeldQuery, from time.Time) (held []store.Row, _ time.Time, _ error) {
	pages := pager{store.QueueQuery{Kinds: []string{query.Kind}, From: from, Within: query.Within}}
	for {
		rows, now, full, err := pages.page(ctx, l)
		if err != nil {
			return nil, time.Time{}, err
		}
		held = append(held, slices.DeleteFunc(rows, func(r store.Row) bool {
			r.Created = r.Due.Add(-store.SendDelay) // a header of the adapter lacks it
			return !query.Matches(&r, now)
		})...)
		if !full {
			return held, now, nil
		}
		last := pages.query.From
		unleasedMayFollow := query.Unleased && last.Sub(now) <= store.SendDelay
		if next := store.NextLeaseEnd(last); next.After(last) && !unleasedMayFollow {
			pages.query.From = next
			pages.query.Limit = minPage
		}
	}
}
