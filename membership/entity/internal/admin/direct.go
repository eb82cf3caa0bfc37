package admin

import (
	"context"
	"fmt"

	"github.com/clusterluck/clusterluck/membership/entity/internal/outbox/queue"
	"github.com/clusterluck/clusterluck/membership/entity/internal/protocol"
	"github.com/clusterluck/clusterluck/membership/entity/internal/store"
	"github.com/clusterluck/clusterluck/transport"
)

// A Direct answers the requests about one kind from the store alone, through the parts that a [Host] in
// store mode uses.
type Direct struct {
	States   *store.Client
	Requests *store.Requests
	Pages    Pages

	// These are nil if the store has no queue.
	Queue   *queue.Queue
	Client  *store.QueueClient
	Records store.Backend // of store.OwnKind

	Delayed func(ctx context.Context, limit int) ([]store.Message, error)

	// CheckKind returns an error unless a kind exists.
	CheckKind func(ctx context.Context, kind string) error

	// HasReplicas reports whether any instance is registered.
	HasReplicas func(ctx context.Context) (bool, error)
}

// Do is like [Client.Do], but answers the request from the store, without a host.
func (d Direct) Do(ctx context.Context, event string, q Request) (r Reply, err error) {
	if err := q.validate(event); err != nil {
		return r, err
	}
	switch event {
	case GetEvent:
		return d.get(ctx, q)
	case EraseEvent:
		return d.erase(ctx, q)
	}

	// The remaining events concern the queue. For a mistyped kind they would find nothing, or pause nothing, and appear
	// to succeed. So check that the kind exists.
	if d.Queue == nil {
		return r, fmt.Errorf("%w: the Store has no queue", protocol.ErrConfig)
	}
	if err := d.CheckKind(ctx, q.Kind); err != nil {
		return r, err
	}
	switch event {
	case PendingEvent:
		r.Pending, err = d.pending(ctx, q)
	case DelayedEvent:
		r.Pending, err = d.delayed(ctx, q)
	case RetryEvent:
		r.Found, err = d.repair(ctx, q, d.Queue.Retry)
	case DropEvent:
		r, err = d.drop(ctx, q)
	case DropMessagesEvent:
		r.Count, err = d.dropMessages(ctx, q)
	case RetryAllEvent:
		r.Count, err = d.Queue.RetryFailed(ctx)
	case PauseEvent, ResumeEvent:
		paused := event == PauseEvent
		owner := q.Name // of a temporary pause, as for an import; otherwise empty
		_, err = store.WritePause(ctx, d.Records, q.Kind, paused, owner)
	default:
		err = transport.ErrNoHandler
	}
	return r, err
}

func (d Direct) get(ctx context.Context, q Request) (r Reply, _ error) {
	record, err := d.read(ctx, q)
	if len(record.State) > 0 {
		r.Snapshot.State = record.State
	}
	return r, err
}

// read returns the record of a key. Unless that exists, it checks the kind.
func (d Direct) read(ctx context.Context, q Request) (store.Record, error) {
	record, err := d.States.Read(ctx, string(q.Key))
	if err == nil && record.Version == 0 {
		err = d.CheckKind(ctx, q.Kind)
	}
	return record, err
}

func (d Direct) pending(ctx context.Context, q Request) (list []Pending, _ error) {
	rows, err := d.Queue.List(ctx, q.Kind, q.Limit)
	if err != nil {
		return nil, err
	}
	for _, row := range rows {
		list = append(list, describeRow(row))
	}
	saved, _ := d.Queue.SavedErrors(ctx, rows) // the rows are worth listing without their errors
	attachErrors(list, saved)
	return shortlist(list, q.Limit), nil
}

func (d Direct) delayed(ctx context.Context, q Request) (list []Pending, _ error) {
	messages, err := d.Delayed(ctx, q.Limit)
	for _, m := range messages {
		list = append(list, describeRow(store.Row{Message: m}))
	}
	return shortlist(list, q.Limit), err
}

// repair changes a row only if it belongs to the kind.
func (d Direct) repair(ctx context.Context, q Request, change func(context.Context, string) (bool, error)) (bool, error) {
	if has, err := d.Client.Has(ctx, q.Kind, q.Name); !has {
		return false, err
	}
	return change(ctx, q.Name)
}
