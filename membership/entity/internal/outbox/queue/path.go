package queue

import (
	"context"
	"time"

	"github.com/clusterluck/clusterluck/membership/entity/internal/store"
)

// A Path is one way to read and change the rows of a store. Its methods are like those of store.QueueTable, but return
// decoded rows, and the errors of List and Complete are for the operator. It is safe for concurrent use.
type Path interface {
	Change(ctx context.Context, changes []store.Change) ([]store.Row, error)
	Held(ctx context.Context, q store.HeldQuery) (headers []store.Row, now time.Time, err error)
	List(ctx context.Context, kind string, limit int) ([]store.Row, error)
	Window(ctx context.Context, q store.WindowQuery) (headers []store.Row, now time.Time, err error)
	Complete(ctx context.Context, headers []store.Row) ([]store.Row, error)
	Measure(ctx context.Context, kind string) (store.Backlog, error)
}

// An Adapter is the [Path] to a store whose table cannot be used. Package compat implements it.
type Adapter interface {
	Path

	// NewFinder returns a Finder that needs no positions, and starts from scratch.
	NewFinder() Finder
}

// An ErrorLog holds the errors of the rows that an [Adapter] or an earlier release has parked. A migration leaves
// them there, so the native path reads and prunes them too. Package compat implements it.
type ErrorLog interface {
	// MaintainErrors saves and prunes errors until ctx ends. It passes the result of each round to report.
	MaintainErrors(ctx context.Context, report func(error))

	// NoteParked takes a measurement of the kind's parked rows. A kind that never has any costs no statement.
	NoteParked(count int)

	// SaveErrors writes the errors that have yet to be saved, and HasUnsavedErrors reports whether there are any.
	SaveErrors(ctx context.Context) error
	HasUnsavedErrors() bool

	// PruneErrors deletes the saved errors of the rows that are no longer parked.
	PruneErrors(ctx context.Context) error

	// SavedErrors returns the errors of the parked ones among some rows, by store.FailureKey. After an error, it
	// still returns those that it has read.
	SavedErrors(ctx context.Context, rows []store.Row) (map[string]store.LastError, error)

	// MarkUndeliverable gives a status and an error to those of a kind's rows that an Adapter has found
	// undeliverable.
	MarkUndeliverable(ctx context.Context, kind string, rows []store.Row) error
}

// nativePath is the [Path] to one of this module's stores with the status columns. A changed row needs
// no decoding.
type nativePath struct {
	store.QueueTable
	client *store.QueueClient
}

func (p nativePath) Held(ctx context.Context, q store.HeldQuery) ([]store.Row, time.Time, error) {
	rows, now, err := p.QueueTable.Held(ctx, q)
	return decode(rows), now, err
}

func (p nativePath) List(ctx context.Context, kind string, limit int) ([]store.Row, error) {
	rows, err := p.QueueTable.List(ctx, kind, limit)
	return decode(rows), store.ReadError(err)
}

func (p nativePath) Window(ctx context.Context, q store.WindowQuery) ([]store.Row, time.Time, error) {
	rows, now, err := p.QueueTable.Window(ctx, q)
	return decode(rows), now, err
}

func (p nativePath) Complete(ctx context.Context, headers []store.Row) ([]store.Row, error) {
	rows, err := p.QueueTable.Complete(ctx, headers)
	return decode(rows), store.ReadError(err)
}

// Measure returns the backlog of a kind. The store counts only the oldest rows, up to store.MaxCount. If it has reached
// that limit, Measure also examines other parts of the queue. Each part yields only lower bounds, so Measure
// returns the greatest value of each count and age.
func (p nativePath) Measure(ctx context.Context, kind string) (store.Backlog, error) {
	b, err := p.QueueTable.Measure(ctx, kind)
	if err != nil {
		return b, err
	}

	// The limit applies to messages and to alarms separately, and includes the parked rows. b.Parked does not tell
	// messages from alarms, so add it to the greater count. If that sum is below the limit, the store has examined all rows.
	if max(b.Messages, b.LateAlarms)+b.Parked < store.MaxCount {
		return b, nil
	}

	// Rows that are parked, or not notably late, may have used up the limit and so hidden late rows. In that case, also
	// measure the rows that run next.
	mayHideLateMessages := b.Messages == store.MaxCount && b.OldestMessage < NotableAge
	mayHideLateAlarms := b.LateAlarms == store.MaxCount && b.OldestAlarm < NotableAge
	if b.Parked > 0 || mayHideLateMessages || mayHideLateAlarms {
		next, err := MeasureNext(ctx, p, kind)
		if err != nil {
			return b, err
		}
		next = p.client.Correct(next) // removes the lateness that only a store with a fast clock sees
		b.Messages = max(b.Messages, next.Messages)
		b.LateAlarms = max(b.LateAlarms, next.LateAlarms)
		b.OldestMessage = max(b.OldestMessage, next.OldestMessage)
		b.OldestAlarm = max(b.OldestAlarm, next.OldestAlarm)
	}

	// The parked rows need not be among the oldest, so count them separately, unless their count is at the limit already.
	if b.Parked == store.MaxCount {
		return b, nil
	}
	last, err := measureWindow(ctx, p, lastParked(kind, store.MaxCount))
	b.Parked = max(b.Parked, last.Parked)
	return b, err
}

func decode(rows []store.Row) []store.Row {
	for i := range rows {
		rows[i] = store.Decode(rows[i])
	}
	return rows
}
