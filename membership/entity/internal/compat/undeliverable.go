package compat

import (
	"context"
	"maps"
	"slices"
	"time"

	"github.com/clusterluck/clusterluck/membership/entity/internal/outbox/policy"
	"github.com/clusterluck/clusterluck/membership/entity/internal/store"
)

// The adapter can store neither the status of a blocked row nor its error. So one more record of the error log names
// the undeliverable messages. The time of an entry is the Due that its row was given. Its text is a fixed phrase,
// which an erasure need not remove.

// undeliverableSpan is the time by which the Due of a row may pass that of its entry. It covers the next lease, and the
// backoff whose entry has yet to be saved.
const undeliverableSpan = time.Minute

func undeliverableKey(kind string) string { return errorKey(kind, errorRecords) }

// noteBlocked records a blocked message if its error shows that it is undeliverable.
func (r *recorder) noteBlocked(m store.Message, lastError string) {
	cause := policy.UndeliverableCause(lastError)
	r.mu.Lock()
	defer r.mu.Unlock()
	if cause != "" && len(r.undeliverable) < errorsPerRecord {
		r.undeliverable[m.ID] = store.LastError{At: m.Due, Text: cause}
		r.wake()
	}
}

// saveUndeliverable adds the noted messages to their record, in which they displace earlier ones. After an error they
// are forgotten, because their next deliveries note them again.
func (r *recorder) saveUndeliverable(ctx context.Context) error {
	r.mu.Lock()
	byID := maps.Clone(r.undeliverable)
	clear(r.undeliverable)
	r.mu.Unlock()
	if len(byID) == 0 {
		return nil
	}

	key := undeliverableKey(r.kind)
	record, err := r.log.fetch(ctx, key)
	if err != nil {
		return err
	}
	maps.Copy(record.byID, byID)
	latestFirst := func(a, b string) int { return record.byID[b].At.Compare(record.byID[a].At) }
	ids := slices.SortedFunc(maps.Keys(record.byID), latestFirst)
	for _, id := range ids[min(len(ids), errorsPerRecord):] {
		delete(record.byID, id)
	}
	return r.log.commit(ctx, key, record)
}

func (r *recorder) MarkUndeliverable(ctx context.Context, kind string, rows []store.Row) error {
	if r.leases == nil || !slices.ContainsFunc(rows, mayBeBlocked) {
		return nil
	}
	record, err := r.log.fetch(ctx, undeliverableKey(kind))
	for i, row := range rows {
		e, named := record.byID[row.ID]
		if !named || !mayBeBlocked(row) || row.Due.Sub(e.At) > undeliverableSpan {
			continue
		}
		switch {
		case row.Status == store.StatusFailed && !row.Due.Equal(e.At): // it may have reached its handler since
		case row.Status == store.StatusRunning:
			rows[i].Error = e.Text
		default:
			rows[i].Error = e.Text
			rows[i].Status = store.StatusBlocked
		}
	}
	return err
}

// mayBeBlocked reports whether neither a column nor a mark tells the last outcome of a decoded message.
func mayBeBlocked(r store.Row) bool {
	marked := r.Status == store.StatusParked || r.Status == store.StatusPostponed
	return !r.IsAlarm() && !marked && r.Error == ""
}
