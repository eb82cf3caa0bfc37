package queue

import (
	"context"
	"slices"

	"github.com/clusterluck/clusterluck/membership/entity/internal/flow"
	"github.com/clusterluck/clusterluck/membership/entity/internal/outbox/policy"
	"github.com/clusterluck/clusterluck/membership/entity/internal/store"
)

// Retry makes a row due now, without attempts, and reports whether it exists. It leaves a running row of the
// queue's kind alone: without its lease, another host could start it beside that run. The error is for the operator.
func (q *Queue) Retry(ctx context.Context, id string) (found bool, _ error) {
	switch {
	case q.leases == nil: // a claim looks like a failure
		return q.config.Client.Retry(ctx, id)
	case q.native.Load() && q.config.Finder != nil:
		return q.retryConditionally(ctx, id)
	}

	// The adapter cannot read a row by its ID, so it misses a lease that begins between these two statements.
	held, _, err := q.Held(ctx, store.HeldQuery{Within: policy.LeaseTerm(q.config.Timeout)})
	if err != nil {
		return false, store.ReadError(err)
	}
	if slices.ContainsFunc(held, func(r store.Row) bool { return r.ID == id }) {
		return true, nil
	}
	return q.config.Client.Retry(ctx, id)
}

// retryConditionally changes a row only if no host has leased it since it was read.
func (q *Queue) retryConditionally(ctx context.Context, id string) (found bool, _ error) {
	ctx, cancel := context.WithTimeout(ctx, 2*q.config.Timeout) // for a read and a write
	defer cancel()
	var backoff flow.Backoff
	for {
		rows, err := q.config.Finder.Find(ctx, []string{id})
		if err != nil || len(rows) == 0 {
			return found, store.ReadError(err)
		}
		found = true

		row := store.Decode(rows[0])
		switch {
		case row.Status == store.StatusRunning:
			return true, nil
		case row.Attempts == 0 && row.Created.After(q.config.Client.Now()):
			// No host takes a row before its time, and the store decides whether a retry advances that.
			return q.config.Client.Retry(ctx, id)
		}

		changed, err := q.leases.Reschedule(ctx, []store.QueueChange{{ID: id, OldDue: row.Due, OldAttempts: row.Attempts}})
		if err != nil || len(changed) > 0 {
			return err == nil, store.WriteError(err)
		}
		if !backoff.Wait(ctx, flow.PollMax, nil) { // the row has changed, or is locked
			return false, store.ReadError(ctx.Err())
		}
	}
}
