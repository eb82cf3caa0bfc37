package queue

import (
	"context"
	"slices"
	"time"

	"github.com/clusterluck/clusterluck/membership/entity/internal/outbox/policy"
	"github.com/clusterluck/clusterluck/membership/entity/internal/store"
)

// restoreAlarms corrects one page of the host's alarms after the store's clock has been set back. It reports whether it
// has attempted a read. After an error, the next call reads the same page.
//
// A store whose clock is an hour ahead offers the alarms of the next hour too early, and the hosts postpone them by
// that clock. Once the clock is corrected, those alarms would be up to an hour late. Each postponement is at most
// policy.MaxEarlyDelay, so their rows lie close to the last time that the fast clock has shown.
func (q *Queue) restoreAlarms(life context.Context, share *Share) (read bool, _ error) {
	s := &q.search

	// s.delayed is the paged read of a correction in progress. If there is none, begin one if the store's clock has
	// been set back since the last call.
	if s.delayed == nil {
		setback := q.config.Client.TakeSetback()
		if setback == (store.Setback{}) {
			return false, nil
		}
		q.config.Log.Warn("the clock of the entity store was set back; pending messages and retries can be late by that time",
			"step", setback.Size.Round(time.Second))
		if !q.HasLeases() { // such a store has no methods to list and reschedule the rows
			return false, nil
		}

		// Read the rows that are due within MaxEarlyDelay of setback.From, the last time that this host has read from the
		// fast clock. The query's From is an absolute time, but Within counts from the corrected present, so it includes
		// the size of the setback. Overlap adds a small margin.
		s.delayed = &Pager{Query: store.QueueQuery{
			Kinds:  []string{q.config.Kind},
			From:   setback.From.Add(-policy.MaxEarlyDelay), // the hosts may have been behind
			Within: setback.Size + policy.MaxEarlyDelay + Overlap,
		}}
	}

	ctx, cancel := context.WithTimeout(life, q.config.Timeout)
	defer cancel()
	pages := *s.delayed // a copy, so that an error leaves the position unchanged
	rows, now, full, err := pages.Page(ctx, q.leases)
	if err != nil {
		return true, err
	}

	// Keep only this host's waiting alarms that are due in the future.
	rows = slices.DeleteFunc(rows, func(r store.Row) bool {
		return !r.IsAlarm() || r.Status != store.StatusWaiting || !r.Due.After(now) || !share.Has(r.Key)
	})
	for batch := range slices.Chunk(rows, MaxChanges) {
		if err := q.restoreTimes(life, batch); err != nil {
			return true, err
		}
	}

	// The correction ends here, unless the page was full. After a full page, the next call reads the following one.
	s.delayed = nil
	if full {
		s.delayed = &pages
	}
	return true, nil
}

// restoreTimes makes alarms due at their own times. A header lacks that time, so a first change makes the rows due
// now, and returns it. If the second change fails, an alarm is merely offered early.
func (q *Queue) restoreTimes(ctx context.Context, headers []store.Row) error {
	delay := func(r store.Row, d time.Duration) store.Change {
		return store.Change{ID: r.ID, OldDue: r.Due, Delay: d, Pos: store.NoPosition}
	}

	var present, future []store.Change
	for _, r := range headers {
		present = append(present, delay(r, 0))
	}
	rows, err := q.Change(ctx, present)
	if err != nil {
		return err
	}

	for _, r := range rows {
		if r.Created.After(r.Due) {
			future = append(future, delay(r, r.Created.Sub(r.Due)))
		}
	}
	if len(future) > 0 {
		_, err = q.Change(ctx, future)
	}
	return err
}
