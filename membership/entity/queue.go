package entity

import (
	"context"

	"github.com/clusterluck/clusterluck/membership/entity/internal/compat"
	"github.com/clusterluck/clusterluck/membership/entity/internal/store"
)

// A txQueue implements store.Queue.
type txQueue struct{ *capabilities }

// newQueue returns the queue of a store. It hides the methods of txQueue that need a QueueEditor, if there is none.
func newQueue(s *capabilities) store.Queue {
	if s.editor.err != nil {
		return compat.ListingEditor{Queue: txQueue{s}, Limit: MaxAdminRows}
	}
	return txQueue{s}
}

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
	return internalMessages(rows), store.ReadError(err)
}

func (q txQueue) Retry(ctx context.Context, id string) (bool, error) {
	if q.admin.err != nil {
		return false, q.admin.err
	}
	found, err := q.admin.impl.Retry(ctx, id)
	return found, store.WriteError(err)
}

func (q txQueue) Drop(ctx context.Context, id string) (bool, error) {
	if q.admin.err != nil {
		return false, q.admin.err
	}
	found, err := q.admin.impl.Drop(ctx, id)
	return found, store.WriteError(err)
}

func (q txQueue) Has(ctx context.Context, kind, id string) (bool, error) {
	has, err := q.editor.impl.Has(ctx, kind, id)
	return has && err == nil, store.ReadError(err)
}

func (q txQueue) RetryFailed(ctx context.Context, kind string) (int, error) {
	n, err := q.editor.impl.RetryFailed(ctx, kind)
	return n, store.WriteError(err)
}

func (q txQueue) DropMessages(ctx context.Context, kind, key string) (int, error) {
	n, err := q.editor.impl.DropMessages(ctx, kind, key)
	return n, store.WriteError(err)
}
