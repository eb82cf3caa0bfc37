package outbox

import (
	"context"
	"slices"

	"github.com/clusterluck/clusterluck/membership/entity/internal/store"
)

// This file holds an operator's requests to the outbox of a host in store mode.

// listedKinds returns the kinds whose rows this host shows to an operator: its own, and those whose hosts
// cannot, because they lack this store.
func (o *InStore) listedKinds(reader bool) []string {
	kinds := slices.DeleteFunc(o.unhosted.list(), func(kind string) bool { return o.Obstacle(store.Message{Kind: kind}) == nil })
	if reader {
		kinds = append(kinds, o.Kind)
	}
	return kinds
}

// lists reports whether this host may change a row for an operator. That includes the rows of kinds without
// a host, because a script may address those through the sender's kind.
func (o *InStore) lists(ctx context.Context, id string, reader bool) (bool, error) {
	// The set is revised only every few seconds.
	kinds := slices.DeleteFunc(o.unhosted.list(), func(kind string) bool { return o.checkHost(kind) == nil })
	if reader {
		kinds = append(kinds, o.Kind)
	}
	for _, kind := range kinds {
		if has, err := o.client.Has(ctx, kind, id); has || err != nil {
			return has, err
		}
	}
	return false, nil
}

// Pending implements [Outbox].
func (o *InStore) Pending(ctx context.Context, limit int, reader bool) (rows []store.Row, err error) {
	for _, kind := range o.listedKinds(reader) {
		stored, err := o.queue.List(ctx, kind, limit)
		if err != nil {
			return nil, err
		}
		rows = append(rows, stored...)
	}
	return rows, nil
}

// SavedErrors implements [Outbox].
func (o *InStore) SavedErrors(ctx context.Context, rows []store.Row) map[string]store.LastError {
	saved, err := o.queue.SavedErrors(ctx, rows)
	o.LogQueueFailure(err) // the rows are worth listing without their errors
	return saved
}

// ForgetErrors implements [Outbox].
func (o *InStore) ForgetErrors(ctx context.Context, key string) error {
	o.ForgetFailures(key)
	return o.queue.PruneErrors(ctx)
}

// Retry implements [Outbox].
func (o *InStore) Retry(ctx context.Context, id string, reader bool) (bool, error) {
	if listed, err := o.lists(ctx, id, reader); !listed {
		return false, err
	}
	return o.queue.Retry(ctx, id)
}

// Drop implements [Outbox].
func (o *InStore) Drop(ctx context.Context, id string, reader bool) (bool, error) {
	o.Forget(id, false)
	if listed, err := o.lists(ctx, id, reader); !listed {
		return false, err
	}
	return o.client.Drop(ctx, id)
}

// Dropped implements [Outbox].
func (o *InStore) Dropped(id string) { o.Forget(id, true) }

// RetryFailed implements [Outbox].
func (o *InStore) RetryFailed(ctx context.Context, reader bool) (int, error) {
	if !reader {
		return 0, nil
	}
	defer o.Wake("")
	return o.queue.RetryFailed(ctx)
}

// DropMessages implements [Outbox].
func (o *InStore) DropMessages(ctx context.Context, kind, key string, owner bool) (int, error) {
	if kind != o.Kind { // only the hosts of that kind hold its rows
		return 0, nil
	}
	defer o.ForgetMessages(key) // after the deletion, or the host could take the rows again
	if !owner {
		return 0, nil
	}
	return o.client.DropMessages(ctx, o.Kind, key)
}
