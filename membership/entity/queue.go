package entity

import (
	"context"
	"fmt"
	"slices"

	"github.com/clusterluck/clusterluck/membership/entity/internal/store"
)

// A txQueue implements store.Queue.
type txQueue struct {
	store TxStore

	// translates reports a wrapper whose inherited methods would bypass its translation of rows.
	translates bool
}

// newQueue returns the queue of a store, given the result of leasesOf.
func newQueue(s TxStore, leases store.Leases) txQueue {
	_, offersLeases := s.(LeaseStore)
	return txQueue{store: s, translates: offersLeases && leases == nil}
}

func (q txQueue) Claim(ctx context.Context, kind string, limit int) ([]store.Message, error) {
	rows, err := q.store.Claim(ctx, kind, limit)
	return internalMessages(rows), err
}

func (q txQueue) Backlog(ctx context.Context, kind string) (store.Backlog, error) {
	b, err := q.store.Backlog(ctx, kind)
	return store.Backlog{Messages: b.Messages, LateAlarms: b.LateAlarms, OldestMessage: b.OldestMessage, OldestAlarm: b.OldestAlarm}, err
}

func (q txQueue) Pending(ctx context.Context, kind string, limit int) ([]store.Message, error) {
	a, err := q.admin()
	if err != nil {
		return nil, err
	}
	rows, err := a.Pending(ctx, kind, limit)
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
	a, err := q.admin()
	if err != nil {
		return false, err
	}
	found, err := change(a, ctx, id)
	if err != nil {
		return found, fmt.Errorf("%w: %v", ErrUnknownOutcome, err)
	}
	return found, nil
}

func (q txQueue) admin() (QueueAdmin, error) {
	a, ok := q.store.(QueueAdmin)
	if !ok {
		return nil, fmt.Errorf("%w: Store of type %T is not a QueueAdmin", ErrConfig, q.store)
	}
	return a, nil
}

func (q txQueue) Has(ctx context.Context, kind, id string) (bool, error) {
	e, err := q.editor()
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
	e, err := q.editor()
	if err != nil {
		return 0, err
	}
	n, err := change(e)
	if err != nil {
		return n, fmt.Errorf("%w: %v", ErrUnknownOutcome, err)
	}
	return n, nil
}

func (q txQueue) editor() (QueueEditor, error) {
	if e, ok := q.store.(QueueEditor); ok && !q.translates {
		return e, nil
	}
	a, err := q.admin()
	return listingEditor{a}, err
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
