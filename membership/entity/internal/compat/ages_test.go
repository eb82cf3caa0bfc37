package compat

import (
	"context"
	"slices"
	"testing"
	"time"

	"github.com/clusterluck/clusterluck/internal/testenv"
	"github.com/clusterluck/clusterluck/membership/entity/internal/protocol"
	"github.com/clusterluck/clusterluck/membership/entity/internal/store"
)

// A fakeQueue lists fixed rows, the oldest first.
type fakeQueue struct {
	store.Queue
	store.Leases
	rows []store.Message
}

func (q fakeQueue) Pending(_ context.Context, _ string, limit int) ([]store.Message, error) {
	return q.rows[:min(limit, len(q.rows))], nil
}

func (q fakeQueue) Upcoming(_ context.Context, query store.QueueQuery) (entries []store.QueueEntry, _ time.Time, _ error) {
	for _, m := range q.rows {
		if !m.Due.Before(query.From) && time.Until(m.Due) <= query.Within {
			entries = append(entries, store.QueueEntry{ID: protocol.NewMessageIDAt(m.Created), Due: m.Due, Attempts: m.Attempts})
		}
	}
	return entries, time.Now(), nil
}

func TestBacklogOmitsRowsThatWaitOnPurpose(t *testing.T) {
	testenv.Bubble(t, func(t *testing.T) {
		now := time.Now()
		hourAgo := now.Add(-time.Hour)
		failing := store.Message{Method: "m", Created: now.Add(-time.Minute), Due: now, Attempts: 3}
		parked := store.Message{Method: "m", Created: hourAgo, Due: now.Add(store.ParkDelay), Attempts: 3}
		postponed := store.Message{Method: "m", Created: hourAgo, Due: marked(store.StatusPostponed, now.Add(time.Minute))}
		overdue := store.Message{Method: "m", Created: hourAgo, Due: marked(store.StatusPostponed, now.Add(-time.Minute))}
		running := store.Message{Method: "m", Created: hourAgo, Due: marked(store.StatusRunning, now), Attempts: 1}
		behind := func(n int) []store.Message { return append(slices.Repeat([]store.Message{postponed}, n), failing) }
		for _, tt := range []struct {
			name string
			rows []store.Message
			want store.Backlog
		}{
			{"parked", []store.Message{parked}, store.Backlog{Parked: 1}},
			{"postponed", []store.Message{postponed}, store.Backlog{Messages: 1}},
			{"postponement is over", []store.Message{overdue}, store.Backlog{Messages: 1, OldestMessage: now.Sub(overdue.Due)}},
			{"a first attempt", []store.Message{running}, store.Backlog{Messages: 1}},
			{"behind a parked row", []store.Message{parked, failing}, store.Backlog{Messages: 1, Parked: 1, OldestMessage: time.Minute}},
			{"behind a page of postponed rows", behind(50), store.Backlog{Messages: 51, OldestMessage: time.Minute}},
			{"behind too many to list", behind(2000), store.Backlog{Messages: 2001, OldestMessage: time.Minute}},
		} {
			q := fakeQueue{rows: tt.rows}
			got, err := applyMarks(t.Context(), q, q, "kind", store.Backlog{Messages: len(tt.rows), OldestMessage: time.Hour})
			if err != nil || got != tt.want {
				t.Errorf("%s: got %+v, %v, want %+v", tt.name, got, err, tt.want)
			}
		}
		if store.Parked(parked.Due, 0) {
			t.Error("a distant alarm without attempts counts as parked")
		}
	})
}

// marked returns a Due near t that has the mark of a status.
func marked(s store.Status, t time.Time) time.Time {
	return t.Truncate(time.Second).Add(time.Duration(store.MarkFor(s, 0)) * time.Microsecond)
}
