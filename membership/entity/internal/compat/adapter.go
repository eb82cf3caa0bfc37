package compat

import (
	"context"
	"slices"
	"time"

	"github.com/clusterluck/clusterluck/membership/entity/internal/outbox/queue"
	"github.com/clusterluck/clusterluck/membership/entity/internal/store"
)

// OpenQueue opens the queue of a kind, with the adapter that suits its store. The queue uses that only while it cannot
// use the store's table.
func OpenQueue(ctx context.Context, c queue.Config, log ErrorLog) (*queue.Queue, error) {
	leases := c.Client.Leases(c.Leases)
	r := &recorder{
		kind: c.Kind, log: log, leases: leases, timeout: c.Timeout,
		work: make(chan struct{}, 1), unsaved: make(map[string]store.LastError), undeliverable: make(map[string]store.LastError),
	}
	if leases == nil {
		return queue.Open(ctx, c, &claims{adapter: adapter{c}, roundTrip: maxRoundTrip}, r)
	}
	return queue.Open(ctx, c, leaseAdapter{adapter{c}, leases, r}, r)
}

// adapter is the part of a queue.Adapter that needs no leases.
type adapter struct{ config queue.Config }

func (a adapter) List(ctx context.Context, kind string, limit int) ([]store.Row, error) {
	return WithErrors(ctx, func(ctx context.Context) ([]store.Row, error) {
		messages, err := a.config.Client.Pending(ctx, kind, limit)
		return rowsOf(messages), err
	})
}

func rowsOf(messages []store.Message) []store.Row {
	rows := make([]store.Row, len(messages))
	for i, m := range messages {
		rows[i] = store.Decode(store.Row{Message: m, Size: len(m.Body), Pos: store.NoPosition})
	}
	return rows
}

// A leaseAdapter is the queue.Adapter of an entity.LeaseStore.
type leaseAdapter struct {
	adapter
	leases   store.Leases
	recorder *recorder
}

func (a leaseAdapter) Measure(ctx context.Context, kind string) (store.Backlog, error) {
	b, err := a.config.Client.Backlog(ctx, kind)
	if err != nil {
		return b, err
	}
	capped := max(b.Messages, b.LateAlarms) >= store.MaxCount
	b, err = applyMarks(ctx, a.config.Client, a.leases, kind, b)
	if err != nil || b.Parked == 0 || !capped && b.Parked < store.MaxCount {
		return b, err
	}
	return a.recount(ctx, kind, b)
}

// Change applies changes through a store that has no status columns. A row's status is then encoded as a mark: a special
// value of the microseconds of the row's Due.
//
// Such a store can set a Due only as a delay from its present time. So Change ignores store.Change.Due, which asks for an
// exact time, and the row becomes due at once. No row runs early as a result, because that time is never in the future.
func (a leaseAdapter) Change(ctx context.Context, changes []store.Change) ([]store.Row, error) {
	plain := make([]store.QueueChange, len(changes))
	for i, c := range changes {
		plain[i] = c.QueueChange
	}
	messages, err := a.leases.Reschedule(ctx, plain)
	rows := rowsOf(messages)

	// A change to StatusRunning leases its row, and needs neither of the steps below.
	onlyLeases := !slices.ContainsFunc(changes, func(c store.Change) bool { return c.Status != store.StatusRunning })
	if onlyLeases {
		return rows, err
	}

	// Two steps remain for each changed row. First, the store has no column for errors, so give the recorder the errors
	// of blocked messages and parked rows. Second, a change without a mark may have produced a Due that looks like a
	// mark by coincidence, so shift that Due.
	byID := make(map[string]store.Change, len(changes))
	for _, c := range changes {
		byID[c.ID] = c
	}
	for _, row := range rows {
		c, foundByID := byID[row.ID] // a change may instead identify an alarm by its kind and key
		if c.Status == store.StatusBlocked && !row.IsAlarm() {
			a.recorder.noteBlocked(row.Message, c.Error)
		}
		looksMarked := row.Status == store.StatusRunning || row.Status == store.StatusCrashed
		switch {
		case c.Status == store.StatusParked && c.Error != "":
			a.recorder.note(row.Message, c.Error)
		case foundByID && c.Mark == 0 && looksMarked:
			a.shiftOffMark(ctx, c.QueueChange, row)
		}
	}
	return rows, err
}

// shiftOffMark repeats c, which has produced row, with a delay that is longer by a millisecond. About one Due in 150,000
// has the microseconds of a running or crashed row by coincidence. The row would count as crashed once it is due.
func (a leaseAdapter) shiftOffMark(ctx context.Context, c store.QueueChange, row store.Row) {
	c.OldDue, c.OldAttempts = row.Due, row.Attempts
	c.Delay += time.Millisecond
	_, _ = a.leases.Reschedule(ctx, []store.QueueChange{c}) // at worst, it counts as a crash
}

// Held filters the rows itself, because the store cannot. It starts at an estimate of the store's
// time. After a full page it skips to the next time at which a lease can end, so the rows that wait for their
// time cost at most one page for each second.
func (a leaseAdapter) Held(ctx context.Context, query store.HeldQuery) (held []store.Row, _ time.Time, _ error) {
	pages := queue.Pager{Query: store.QueueQuery{Kinds: []string{query.Kind}, From: a.config.Client.Now(), Within: query.Within}}
	for {
		rows, now, full, err := pages.Page(ctx, a.leases)
		if err != nil {
			return nil, time.Time{}, err
		}
		held = append(held, slices.DeleteFunc(rows, func(r store.Row) bool {
			r.Created = r.Due.Add(-store.SendDelay) // a header of the adapter lacks it
			return !query.Matches(&r, now)
		})...)
		if !full {
			return held, now, nil
		}
		last := pages.Query.From
		unleasedMayFollow := query.Unleased && last.Sub(now) <= store.SendDelay
		if next := store.NextLeaseEnd(last); next.After(last) && !unleasedMayFollow {
			pages.Query.From = next
			pages.Query.Limit = queue.MinPage
		}
	}
}
