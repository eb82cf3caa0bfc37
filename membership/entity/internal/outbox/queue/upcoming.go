package queue

import (
	"context"
	"maps"
	"slices"
	"time"

	"github.com/clusterluck/clusterluck/membership/entity/internal/outbox/policy"
	"github.com/clusterluck/clusterluck/membership/entity/internal/store"
)

// This file reads rows in the order of Due, through store.Leases.Upcoming, which works on every schema.

const (
	// The pages of a scan grow between these bounds.
	MinPage = 256
	maxPage = 4096

	// NotableAge is the age below which a backlog is not worth a closer look.
	NotableAge = 10 * time.Second

	// unknownMethod stands in the header of a message, because a store.QueueEntry lacks the name.
	unknownMethod = "?"
)

// A Pager reads the results of a query page by page. Successive pages overlap in the rows of one Due.
type Pager struct{ Query store.QueueQuery }

// Page returns the next headers, the store's time, and whether more may follow.
func (p *Pager) Page(ctx context.Context, l store.Leases) (rows []store.Row, now time.Time, full bool, err error) {
	q := &p.Query
	q.Limit = max(q.Limit, MinPage)
	entries, now, err := l.Upcoming(ctx, *q)
	if err != nil || len(entries) < q.Limit {
		return HeadersOf(entries), now, false, err
	}
	q.From = entries[len(entries)-1].Due
	q.Limit *= 2
	// Only a larger page gets past rows that all have the same Due.
	if !entries[0].Due.Equal(q.From) {
		q.Limit = min(q.Limit, maxPage)
	}
	return HeadersOf(entries), now, true, nil
}

// HeadersOf returns the decoded headers of some entries.
func HeadersOf(entries []store.QueueEntry) []store.Row {
	rows := make([]store.Row, len(entries))
	for i, e := range entries {
		m := store.Message{ID: e.ID, Kind: e.Kind, Key: e.Key, Due: e.Due, Attempts: e.Attempts}
		if !e.Alarm {
			m.Method = unknownMethod
		}
		rows[i] = store.Decode(store.Row{Message: m, Size: e.Size, Pos: store.NoPosition})
	}
	return rows
}

// RetryFailed makes the rows of the kind for which policy.InRetryAll holds due now, without attempts,
// and counts them. Its error is for the operator.
//
// It lists all rows before it changes any. Otherwise a retried row could fail again, reappear on a later
// page, and be retried and counted twice. Each change is conditional, so a row that a host has leased since
// the listing keeps its lease.
func (q *Queue) RetryFailed(ctx context.Context) (n int, _ error) {
	kind := q.config.Kind
	if q.leases == nil { // a claim looks like a failure
		return q.config.Client.RetryFailed(ctx, kind)
	}
	retries := make(map[string]store.QueueChange)
	for _, query := range []store.QueueQuery{{Kinds: []string{kind}, Within: policy.MaxBackoff}, store.ParkedQuery(kind)} {
		if err := q.addRetries(ctx, query, retries); err != nil {
			return 0, store.ReadError(err)
		}
	}
	for batch := range slices.Chunk(slices.Collect(maps.Values(retries)), MaxChanges) {
		rows, err := q.leases.Reschedule(ctx, batch)
		n += len(rows)
		if err != nil {
			return n, store.WriteError(err)
		}
	}
	return n, nil
}

// addRetries adds a change for each failed row that a query finds, by ID.
func (q *Queue) addRetries(ctx context.Context, query store.QueueQuery, retries map[string]store.QueueChange) error {
	pages := Pager{Query: query}
	for {
		rows, now, full, err := pages.Page(ctx, q.leases)
		for _, r := range rows {
			if policy.InRetryAll(r, now) {
				retries[r.ID] = store.QueueChange{ID: r.ID, OldDue: r.Due, OldAttempts: r.Attempts}
			}
		}
		if !full {
			return err
		}
	}
}
