package queue

import (
	"context"
	"fmt"
	"maps"
	"slices"

	"github.com/clusterluck/clusterluck/membership/entity/internal/outbox/policy"
	"github.com/clusterluck/clusterluck/membership/entity/internal/protocol"
	"github.com/clusterluck/clusterluck/membership/entity/internal/store"
)

// RetryFailed makes the rows of the kind for which policy.InRetryAll holds due now, without attempts,
// and counts them. Its error is for the operator.
func (q *Queue) RetryFailed(ctx context.Context) (n int, _ error) {
	kind := q.config.Kind
	if q.leases == nil { // a claim looks like a failure
		return q.config.Client.RetryFailed(ctx, kind)
	}
	// List all rows first, because one that is retried may fail again meanwhile.
	retries := make(map[string]store.QueueChange)
	for _, query := range []store.QueueQuery{{Kinds: []string{kind}, Within: policy.MaxBackoff}, store.ParkedQuery(kind)} {
		if err := q.addRetries(ctx, query, retries); err != nil {
			return 0, fmt.Errorf("%w: %v", protocol.ErrStore, err)
		}
	}
	for batch := range slices.Chunk(slices.Collect(maps.Values(retries)), MaxChanges) {
		rows, err := q.leases.Reschedule(ctx, batch)
		n += len(rows)
		if err != nil {
			return n, fmt.Errorf("%w: %v", protocol.ErrUnknownOutcome, err)
		}
	}
	return n, nil
}

// addRetries adds a change for each failed row that a query finds, by ID.
func (q *Queue) addRetries(ctx context.Context, query store.QueueQuery, retries map[string]store.QueueChange) error {
	pages := pager{query}
	for {
		rows, now, full, err := pages.page(ctx, q.leases)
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
