package store

import (
	"context"
	"fmt"
)

// A Finder is a [Table] that finds rows by their IDs.
type Finder interface {
	// Find returns the headers of the rows that exist, each with its Error. It returns none if the database
	// has no such columns.
	Find(ctx context.Context, ids []string) ([]Row, error)
}

// CopyStatuses adds the statuses, crashes and last errors, which an entity.BulkStore omits, to the rows with
// the given IDs that have been copied between two stores. If the destination has no such columns, it returns
// the rows that have errors. The marks still tell the status of those rows.
func CopyStatuses(ctx context.Context, from, to any, ids []string) (left []Row, _ error) {
	source, ok := innerTable(from).(Finder)
	if !ok || len(ids) == 0 {
		return nil, nil
	}
	rows, err := source.Find(ctx, ids)
	if err != nil {
		return nil, err
	}
	var changes []Change
	for _, r := range rows {
		r = Decode(r)
		if r.Error != "" {
			left = append(left, r)
		}
		// Most rows are described by their marks alone.
		status, crashes := decodeMark(r.Due, r.Attempts)
		if r.Status == StatusWaiting && status == r.Status && crashes == r.Crashes && r.Error == "" {
			continue
		}
		changes = append(changes, Change{
			QueueChange: QueueChange{ID: r.ID, OldDue: r.Due, OldAttempts: r.Attempts, Attempts: r.Attempts},
			Due:         r.Due, Pos: NoPosition, Status: r.Status, Crashes: r.Crashes, SetError: true, Error: r.Error,
		})
	}
	destination := innerTable(to)
	if destination == nil || len(changes) == 0 {
		return left, nil
	}
	if lacks, err := destination.Check(ctx); err != nil || lacks != "" {
		return left, err
	}
	changed, err := destination.Change(ctx, changes)
	if err == nil && len(changed) < len(changes) {
		err = fmt.Errorf("the queue has changed during the copy, in %d rows; stop all hosts, and copy again", len(changes)-len(changed))
	}
	return nil, err
}

// innerTable is like [TableOf], but also passes through a wrapper that embeds the store, as the methods of
// entity.BulkStore do.
func innerTable(s any) Table {
	if e, ok := s.(embedder); ok {
		return e.nativePart().table
	}
	return nil
}
