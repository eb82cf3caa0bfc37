package entity

import (
	"context"
	"fmt"
	"slices"

	"github.com/clusterluck/clusterluck/membership/entity/internal/store"
)

// A txQueue implements store.Queue.
type txQueue struct{ *capabilities }

func (q txQueue) Claim(ctx context.Context, kind string, limit int) ([]store.Message, error) {
	rows, err := q.tx.impl.Claim(ctx, kind, limit)
	return internalMessages(rows), err
}

func (q txQueue) Backlog(ctx context.Context, kind string) (store.Backlog, error) {
	b, err := q.tx.impl.Backlog(ctx, kind)
	return store.Backlog{Messages: b.Messages, LateAlarms: b.LateAlarms, OldestMessage: b.OldestMessage, OldestAlarm: b.OldestAlarm}, err
}

func (q txQueue) Pending(ctx context.Context, kind string, limit int) ([]store.Message, error) {
	if q.admin.err != nil {
		return nil, q.admin.err
	}
	rows, err := q.admin.impl.Pending(ctx, kind, limit)
	if err != nil {
		return nil, fmt.Errorf("%w: %v", ErrStore, err)
	}
	return internalMessages(rows), nil
}

func (q txQueue) Retry(ctx context.Context, id string) (bool, error) {
	return q.repair(ctx, id, QueueAdmin.Retry)
}

func (q txQueue) Drop(ctx context.Context, id string) (bool, error) {
	return q.repair(ctx, id, QueueAdmin.Drop)
}

func (q txQueue) repair(ctx context.Context, id string, change func(QueueAdmin, context.Context, string) (bool, error)) (bool, error) {
	if q.admin.err != nil {
		return false, q.admin.err
	}
	found, err := change(q.admin.impl, ctx, id)
	if err != nil {
		return found, fmt.Errorf("%w: %v", ErrUnknownOutcome, err)
	}
	return found, nil
}

func (q txQueue) Has(ctx context.Context, kind, id string) (bool, error) {
	e, err := q.anyEditor()
	if err != nil {
		return false, err
	}
	has, err := e.Has(ctx, kind, id)
	if err != nil {
		return false, fmt.Errorf("%w: %v", ErrStore, err)
	}
	return has, nil
}

func (q txQueue) RetryFailed(ctx context.Context, kind string) (int, error) {
	return q.edit(func(e QueueEditor) (int, error) { return e.RetryFailed(ctx, kind) })
}

func (q txQueue) DropMessages(ctx context.Context, kind, key string) (int, error) {
	return q.edit(func(e QueueEditor) (int, error) { return e.DropMessages(ctx, kind, key) })
}

func (q txQueue) edit(change func(QueueEditor) (int, error)) (int, error) {
	e, err := q.anyEditor()
	if err != nil {
		return 0, err
	}
	n, err := change(e)
	if err != nil {
		return n, fmt.Errorf("%w: %v", ErrUnknownOutcome, err)
	}
	return n, nil
}

func (q txQueue) anyEditor() (QueueEditor, error) {
	if q.editor.err == nil {
		return q.editor.impl, nil
	}
	return listingEditor{q.admin.impl}, q.admin.err
}

// A listingEditor implements [QueueEditor] on the oldest rows that a [QueueAdmin] lists.
type listingEditor struct{ QueueAdmin }

func (e listingEditor) Has(ctx context.Context, kind, id string) (bool, error) {
	rows, err := e.Pending(ctx, kind, MaxAdminRows)
	return slices.ContainsFunc(rows, func(m Message) bool { return m.ID == id }), err
}

func (e listingEditor) RetryFailed(ctx context.Context, kind string) (int, error) {
	return e.apply(ctx, kind, e.Retry, func(m Message) bool { return m.Attempts > 0 })
}

func (e listingEditor) DropMessages(ctx context.Context, kind, key string) (int, error) {
	return e.apply(ctx, kind, e.Drop, func(m Message) bool { return m.Key == key && m.Method != "" })
}

// apply changes the listed rows that match, and counts them.
func (e listingEditor) apply(ctx context.Context, kind string, change func(context.Context, string) (bool, error), match func(Message) bool) (n int, err error) {
	rows, err := e.Pending(ctx, kind, MaxAdminRows)
	if err != nil {
		return 0, err
	}
	for _, m := range rows {
		if !match(m) {
			continue
		}
		found, err := change(ctx, m.ID)
		if err != nil {
			return n, err
		}
		if found {
			n++
		}
	}
	return n, nil
}
