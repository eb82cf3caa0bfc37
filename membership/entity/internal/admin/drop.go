package admin

import (
	"context"
	"slices"
	"time"

	"github.com/clusterluck/clusterluck/membership/entity/internal/outbox/policy"
	"github.com/clusterluck/clusterluck/membership/entity/internal/store"
)

// This file drops one row, and finds out whether any host can have taken it.

// firstRows is the size of the first listing in which a drop looks for its row. A script that drops rows in the
// order of their listing needs no other.
const firstRows = 16

func (h *Host) handleDrop(ctx context.Context, q Request) (Reply, error) {
	if q.Confirms {
		h.Outbox.Dropped(q.Name)
		return Reply{}, nil
	}
	reader := h.isReader(q)
	lists := listings{pending: func(ctx context.Context, limit int) ([]store.Row, error) {
		return h.Outbox.Pending(ctx, limit, reader)
	}}
	if reader {
		lists.delayed = h.Delayed
	}
	_, idleUntil := lists.find(ctx, q.Name)
	found, err := h.Outbox.Drop(ctx, q.Name, reader)
	if found && err == nil {
		h.Log.Warn("an operator dropped an entity message or alarm", "id", q.Name)
	}
	return Reply{Found: found, Idle: time.Now().Before(idleUntil)}, err
}

// listings are the sources from which an operator gets the ID of a row. A store cannot read a row by its ID.
type listings struct {
	pending func(ctx context.Context, limit int) ([]store.Row, error)
	delayed func(ctx context.Context, limit int) ([]store.Message, error) // may be nil
}

// find looks for the row with the given ID. It returns the row if l.pending lists it, and nil if only l.delayed does.
// If the row is parked, postponed or delayed, no host takes it before the time idleUntil.
//
// For any other row, and for a row that is not found, idleUntil is zero. A zero time is the safe answer, because the
// caller then assumes that a host may have taken the row. So find can ignore the errors of the listings.
func (l listings) find(ctx context.Context, id string) (_ *store.Row, idleUntil time.Time) {
	if deadline, ok := ctx.Deadline(); ok { // a slow listing must leave time for the deletion
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, time.Until(deadline)/2)
		defer cancel()
	}

	// A short listing comes first, because it is cheap and may suffice; see firstRows.
	for _, limit := range []int{firstRows, MaxRows} {
		rows, _ := l.pending(ctx, limit)
		if i := slices.IndexFunc(rows, func(r store.Row) bool { return listedID(r) == id }); i >= 0 {
			return &rows[i], pendingIdleUntil(rows[i])
		}
		var messages []store.Message
		if l.delayed != nil {
			messages, _ = l.delayed(ctx, limit)
		}

		// A host takes a delayed message no earlier than policy.Lookahead before it is due. That does not hold for a
		// message with attempts, which an operator's retry has started ahead of its time.
		for _, m := range messages {
			if m.ID == id && m.Attempts == 0 {
				return nil, m.Due.Add(-policy.Lookahead)
			}
		}
		if len(rows) < limit && len(messages) < limit { // a longer listing would have no more rows
			break
		}
	}
	return nil, time.Time{}
}

func pendingIdleUntil(r store.Row) time.Time {
	switch r.Status {
	case store.StatusParked:
		return time.Now().Add(store.ParkDelay) // in memory mode, its Due is not that time
	case store.StatusPostponed:
		return r.Due.Add(-policy.Lookahead)
	}
	return time.Time{}
}
