package compat

import (
	"context"
	"slices"

	"github.com/clusterluck/clusterluck/membership/entity/internal/store"
)

// A ListingEditor is the queue of a store that is no entity.QueueEditor. It implements the methods of that interface on
// the oldest rows that Pending lists.
type ListingEditor struct {
	store.Queue
	Limit int // of those rows
}

// Has implements store.Queue.
func (e ListingEditor) Has(ctx context.Context, kind, id string) (bool, error) {
	rows, err := e.Pending(ctx, kind, e.Limit)
	return err == nil && slices.ContainsFunc(rows, func(m store.Message) bool { return m.ID == id }), err
}

// RetryFailed implements store.Queue.
func (e ListingEditor) RetryFailed(ctx context.Context, kind string) (int, error) {
	return e.apply(ctx, kind, e.Retry, func(m store.Message) bool { return m.Attempts > 0 })
}

// DropMessages implements store.Queue.
func (e ListingEditor) DropMessages(ctx context.Context, kind, key string) (int, error) {
	return e.apply(ctx, kind, e.Drop, func(m store.Message) bool { return m.Key == key && m.Method != "" })
}

// apply changes the listed rows that match, and counts them.
func (e ListingEditor) apply(ctx context.Context, kind string, change func(context.Context, string) (bool, error), match func(store.Message) bool) (n int, err error) {
	rows, err := e.Pending(ctx, kind, e.Limit)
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
