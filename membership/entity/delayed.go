package entity

import (
	"context"

	"github.com/clusterluck/clusterluck/membership/entity/internal/admin"
	"github.com/clusterluck/clusterluck/membership/entity/internal/store"
)

// A DelayedLister is a [TxStore] that can list its delayed messages, for [Admin.Delayed]. The stores of
// this module implement it.
type DelayedLister interface {
	// Delayed returns up to limit messages to a kind whose scheduled time has not come, in the
	// order of Created, which is that time. It lists no alarms, and changes nothing.
	Delayed(ctx context.Context, kind string, limit int) ([]Message, error)
}

// Delayed is like [Admin.Pending] for the next messages to a kind whose scheduled time has not come. Their
// Created is that time, and [Admin.Drop] cancels one. A Store that can delay messages must be a [DelayedLister].
func (a Admin) Delayed(ctx context.Context, kind string, limit int) ([]Pending, error) {
	return a.listQueue(ctx, admin.DelayedEvent, kind, limit)
}

// listDelayed returns the next delayed messages to the kind.
func (o options) listDelayed(ctx context.Context, limit int) ([]store.Message, error) {
	if !o.hasHandlers || o.store.enqueuer.err != nil { // no message can be delayed
		return nil, nil
	}
	if err := o.store.delayed.err; err != nil {
		return nil, err
	}
	rows, err := o.store.delayed.impl.Delayed(ctx, o.name, limit)
	return internalMessages(rows), store.ReadError(err)
}
