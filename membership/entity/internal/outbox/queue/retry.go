package queue

import (
	"context"
	"slices"
	"time"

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
	held, now, err := q.Held(ctx, store.HeldQuery{Within: policy.LeaseTerm(q.config.Timeout), Unleased: true})
	if err != nil {
		return false, store.ReadError(err)
	}
	if slices.ContainsFunc(held, func(r store.Row) bool { return r.ID == id && mayBeRunning(&r, now) }) {
		return true, nil
	}
	return q.config.Client.Retry(ctx, id)
}

// mayBeRunning reports whether a decoded row is leased, or is a new message, which runs without a lease at first.
// Such a message has no backoff to end, and holds its key after a move only until it is due.
func mayBeRunning(r *store.Row, now time.Time) bool {
	delayed := r.Created.After(now)
	return r.Status == store.StatusRunning || !delayed && policy.HoldsKey(r, now, now)
}

// retryConditionally makes a row due now, but only if no host has leased it since it was read. It reports whether the
// row exists.
func (q *Queue) retryConditionally(ctx context.Context, id string) (found bool, _ error) {
	ctx, cancel := context.WithTimeout(ctx, 3*q.config.Timeout) // for two reads and a write
	defer cancel()
	var backoff flow.Backoff
	for {
		rows, err := q.config.Finder.Find(ctx, []string{id})
		if err != nil || len(rows) == 0 {
			return found, store.ReadError(err) // a row that an earlier iteration has read still counts as found
		}
		found = true

		row := store.Decode(rows[0])

		// Call q.Held only for its second result, the store's time. mayBeRunning needs that time, because this process's
		// clock may differ from the store's clock by more than the age of a new message.
		_, now, err := q.Held(ctx, store.HeldQuery{Keys: []string{row.Key}})
		if err != nil {
			return false, store.ReadError(err)
		}

		switch {
		case mayBeRunning(&row, now): // making the row due would let another host start it a second time
			return true, nil
		case row.Attempts == 0 && row.Created.After(now):
			// The Created of an alarm or a delayed message is its scheduled time. That time has not come, so no host has
			// leased the row. Use the store's own Retry, which makes a message due now, but keeps an alarm at its
			// scheduled time. The change below would make both due now.
			return q.config.Client.Retry(ctx, id)
		}

		// The change has no delay and no attempts, so it makes the row due now. It applies only if the row still has
		// the Due and the attempts that were read.
		changed, err := q.leases.Reschedule(ctx, []store.QueueChange{{ID: id, OldDue: row.Due, OldAttempts: row.Attempts}})
		if err != nil || len(changed) > 0 {
			return err == nil, store.WriteError(err)
		}
		if !backoff.Wait(ctx, flow.PollMax, nil) { // the row has changed, or is locked
			return false, store.ReadError(ctx.Err())
		}
	}
}
