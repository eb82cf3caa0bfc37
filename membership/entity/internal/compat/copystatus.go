package compat

import (
	"context"
	"fmt"
	"log/slog"
	"time"

	"github.com/clusterluck/clusterluck/membership/entity/internal/store"
	"github.com/clusterluck/clusterluck/transport/wire"
)

// A StatusCopy completes the copy of a queue with the statuses, crashes and last errors, which an entity.BulkStore
// omits. If the destination has no such columns, the marks still tell the statuses.
type StatusCopy struct {
	from, to any // the stores

	// These fields hold the errors for which the destination has no column.
	errors int
	parked map[string]map[string]store.LastError // by kind and store.FailureKey
}

// NewStatusCopy returns the StatusCopy between two stores.
func NewStatusCopy(from, to any) *StatusCopy {
	return &StatusCopy{from: from, to: to, parked: make(map[string]map[string]store.LastError)}
}

// Add copies the status, the crash count and the last error of each row in page from the source to the destination. The
// destination must already have received the rows.
func (c *StatusCopy) Add(ctx context.Context, page []store.Message) error {
	var ids []string
	for _, m := range page {
		ids = append(ids, m.ID)
	}
	rows, err := findRows(ctx, c.from, ids)
	changes := statusChanges(rows)
	if err != nil || len(changes) == 0 {
		return err
	}

	// A destination without the status columns cannot take the changes. keepErrors then collects the errors of the parked
	// rows, which Finish saves elsewhere. There are two such destinations: a store that this module does not implement,
	// for which InnerTable returns nil, and a table whose schema Check finds incomplete.
	destination := store.InnerTable(c.to)
	if destination == nil {
		c.keepErrors(rows)
		return nil
	}
	if lacks, err := destination.Check(ctx); err != nil || lacks != "" {
		c.keepErrors(rows)
		return err
	}

	changed, err := destination.Change(ctx, changes)
	if err == nil && len(changed) < len(changes) {
		err = fmt.Errorf("the queue has changed during the copy, in %d rows; stop all hosts, and copy again", len(changes)-len(changed))
	}
	return err
}

// statusChanges returns the changes that give copies of rows the same columns. Most rows merely wait, and need none.
func statusChanges(rows []store.Row) (changes []store.Change) {
	for _, r := range rows {
		r = store.Decode(r)
		copied := store.Decode(store.Row{Message: r.Message})
		if r.Status == store.StatusWaiting && copied.Status == r.Status && copied.Crashes == r.Crashes && r.Error == "" {
			continue
		}
		changes = append(changes, store.Change{
			ID: r.ID, OldDue: r.Due, OldAttempts: r.Attempts, Attempts: r.Attempts,
			Due: r.Due, Pos: store.NoPosition, Status: r.Status, Crashes: r.Crashes, SetError: true, Error: r.Error,
		})
	}
	return changes
}

// keepErrors counts the errors of rows, and keeps those of the parked ones for [StatusCopy.Finish].
func (c *StatusCopy) keepErrors(rows []store.Row) {
	for _, r := range rows {
		r = store.Decode(r)
		if r.Error == "" {
			continue
		}
		c.errors++
		if r.Status != store.StatusParked || len(c.parked[r.Kind]) == store.MaxCount {
			continue
		}
		if c.parked[r.Kind] == nil {
			c.parked[r.Kind] = make(map[string]store.LastError)
		}
		e := store.LastError{At: time.Now(), Text: wire.Shorten(r.Error, store.MaxBriefErrorLen)}
		c.parked[r.Kind][store.FailureKey(r.ID, r.Key, r.Method)] = e
	}
}

// Finish saves the errors of parked rows as the adapter does, because no further attempt would show them again. It
// adds to records, the destination's backend of store.OwnKind, so it must follow the verification of the copy.
func (c *StatusCopy) Finish(ctx context.Context, records store.Backend, log *slog.Logger) error {
	if c.errors > 0 {
		log.Warn("the destination of the copy has no column for last errors, and keeps only those of parked rows", "rows", c.errors)
	}
	saved := ErrorLog{Records: records, Client: store.NewClient(records)}
	for kind, byID := range c.parked {
		if err := saved.Add(ctx, kind, byID); err != nil {
			return fmt.Errorf("copy the errors of parked messages and alarms: %w", err)
		}
	}
	return nil
}
