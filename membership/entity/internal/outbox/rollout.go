package outbox

import (
	"context"
	"maps"

	"github.com/clusterluck/clusterluck/membership/entity/internal/outbox/delivery"
	"github.com/clusterluck/clusterluck/membership/entity/internal/outbox/memory"
	"github.com/clusterluck/clusterluck/membership/entity/internal/store"
)

// An Adopting is the outbox of a host in store mode, together with one for the messages that it has
// adopted from hosts in memory mode. Those stay in memory, because their receivers may have no store.
type Adopting struct {
	Outbox
	Adopted *memory.Dispatcher
}

// NewAdopting adds an empty outbox for adopted messages to own.
func NewAdopting(own Outbox, c delivery.Config) Adopting {
	c.Schedule = delivery.NewSchedule() // the alarms belong to own
	return Adopting{Outbox: own, Adopted: memory.New(c)}
}

// Run implements [Outbox].
func (a Adopting) Run() {
	go a.Adopted.Run()
	a.Outbox.Run()
}

// Backlog implements [Outbox].
func (a Adopting) Backlog() store.Backlog {
	b, adopted := a.Outbox.Backlog(), a.Adopted.Backlog()
	b.Messages += adopted.Messages
	b.Undeliverable += adopted.Undeliverable
	b.Parked += adopted.Parked
	b.OldestMessage = max(b.OldestMessage, adopted.OldestMessage)
	return b
}

// Pending implements [Outbox].
func (a Adopting) Pending(ctx context.Context, limit int, reader bool) ([]store.Row, error) {
	rows, err := a.Outbox.Pending(ctx, limit, reader)
	if err != nil {
		return nil, err
	}
	adopted, err := a.Adopted.Pending(ctx, limit, reader)
	return append(rows, adopted...), err
}

// Failures implements [Outbox].
func (a Adopting) Failures() map[string]store.LastError {
	failures := a.Outbox.Failures()
	maps.Copy(failures, a.Adopted.Failures())
	return failures
}

// Obstacle implements [Outbox].
func (a Adopting) Obstacle(m store.Message) error {
	if a.Adopted.Holds(m.ID) {
		return nil
	}
	return a.Outbox.Obstacle(m)
}

// Retry implements [Outbox].
func (a Adopting) Retry(ctx context.Context, id string, reader bool) (bool, error) {
	if a.Adopted.Holds(id) {
		return a.Adopted.Retry(ctx, id, reader)
	}
	return a.Outbox.Retry(ctx, id, reader)
}

// Drop implements [Outbox].
func (a Adopting) Drop(ctx context.Context, id string, reader bool) (bool, error) {
	if a.Adopted.Holds(id) {
		return a.Adopted.Drop(ctx, id, reader)
	}
	return a.Outbox.Drop(ctx, id, reader)
}

// RetryFailed implements [Outbox].
func (a Adopting) RetryFailed(ctx context.Context, reader bool) (int, error) {
	adopted, _ := a.Adopted.RetryFailed(ctx, reader) // it cannot fail
	n, err := a.Outbox.RetryFailed(ctx, reader)
	return adopted + n, err
}

// DropMessages implements [Outbox].
func (a Adopting) DropMessages(ctx context.Context, kind, key string, owner bool) (int, error) {
	adopted, _ := a.Adopted.DropMessages(ctx, kind, key, owner) // it cannot fail
	n, err := a.Outbox.DropMessages(ctx, kind, key, owner)
	return adopted + n, err
}

// ForgetErrors implements [Outbox].
func (a Adopting) ForgetErrors(ctx context.Context, key string) error {
	a.Adopted.ForgetFailures(key)
	return a.Outbox.ForgetErrors(ctx, key)
}
