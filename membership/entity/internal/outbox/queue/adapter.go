package queue

import (
	"context"
	"slices"
	"time"

	"github.com/clusterluck/clusterluck/membership/entity/internal/store"
)

// This file translates between rows and the types of an entity.LeaseStore.

const (
	// The pages of a scan grow between these bounds.
	minPage = 256
	maxPage = 4096

	// unknownMethod stands in the header of a message, because a store.QueueEntry lacks the name.
	unknownMethod = "?"
)

// A pager reads the results of a query page by page. Successive pages overlap in the rows of one Due.
type pager struct{ query store.QueueQuery }

// page returns the next headers, the store's time, and whether more may follow.
func (p *pager) page(ctx context.Context, l store.Leases) (rows []store.Row, now time.Time, full bool, err error) {
	q := &p.query
	q.Limit = max(q.Limit, minPage)
	entries, now, err := l.Upcoming(ctx, *q)
	if err != nil || len(entries) < q.Limit {
		return headersOf(entries), now, false, err
	}
	q.From = entries[len(entries)-1].Due
	q.Limit *= 2
	// Only a larger page gets past rows that all have the same Due.
	if !entries[0].Due.Equal(q.From) {
		q.Limit = min(q.Limit, maxPage)
	}
	return headersOf(entries), now, true, nil
}

func headersOf(entries []store.QueueEntry) []store.Row {
	rows := make([]store.Row, len(entries))
	for i, e := range entries {
		m := store.Message{ID: e.ID, Kind: e.Kind, Key: e.Key, Due: e.Due, Attempts: e.Attempts}
		if !e.Alarm {
			m.Method = unknownMethod
		}
		rows[i] = store.Decode(store.Row{Message: m, Size: e.Size, Pos: store.NoPosition})
	}
	return rows
}

func rowsOf(messages []store.Message) []store.Row {
	rows := make([]store.Row, len(messages))
	for i, m := range messages {
		rows[i] = store.Decode(store.Row{Message: m, Size: len(m.Body), Pos: store.NoPosition})
	}
	return rows
}

// reschedule applies changes without the columns of schema 2. An exact Due, which is never in the future,
// becomes the present.
func (q *Queue) reschedule(ctx context.Context, changes []store.Change) ([]store.Row, error) {
	plain := make([]store.QueueChange, len(changes))
	for i, c := range changes {
		plain[i] = c.QueueChange
	}
	messages, err := q.leases.Reschedule(ctx, plain)
	rows := rowsOf(messages)
	if !slices.ContainsFunc(changes, func(c store.Change) bool { return c.Status != store.StatusRunning }) {
		return rows, err
	}

	byID := make(map[string]store.Change, len(changes))
	for _, c := range changes {
		byID[c.ID] = c
	}
	for _, row := range rows {
		c, named := byID[row.ID]
		switch {
		case c.Status == store.StatusParked && c.Error != "":
			q.recorder.note(row.Message, c.Error)
		case named && c.Mark == 0 && (row.Status == store.StatusRunning || row.Status == store.StatusCrashed):
			// One Due in a million looks like such a mark by coincidence.
			c.OldDue, c.OldAttempts = row.Due, row.Attempts
			c.Delay += time.Millisecond
			_, _ = q.leases.Reschedule(ctx, []store.QueueChange{c.QueueChange}) // at worst, it counts as a crash
		}
	}
	return rows, err
}
