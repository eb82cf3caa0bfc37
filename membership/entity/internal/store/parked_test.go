package store

import (
	"context"
	"fmt"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/clusterluck/clusterluck/membership/entity/internal/protocol"
)

// A fakeQueue lists fixed rows, the oldest first.
type fakeQueue struct {
	Queue
	Leases
	rows []Message
}

func (q fakeQueue) Pending(_ context.Context, _ string, limit int) ([]Message, error) {
	return q.rows[:min(limit, len(q.rows))], nil
}

func (q fakeQueue) Upcoming(_ context.Context, query QueueQuery) (entries []QueueEntry, _ time.Time, _ error) {
	for _, m := range q.rows {
		if !m.Due.Before(query.From) && time.Until(m.Due) <= query.Within {
			entries = append(entries, QueueEntry{ID: protocol.NewMessageIDAt(m.Created), Due: m.Due, Attempts: m.Attempts})
		}
	}
	return entries, time.Now(), nil
}

func TestBacklogOmitsRowsThatWaitOnPurpose(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		now := time.Now()
		hourAgo := now.Add(-time.Hour)
		failing := Message{Method: "m", Created: now.Add(-time.Minute), Due: now, Attempts: 3}
		parked := Message{Method: "m", Created: hourAgo, Due: now.Add(ParkDelay), Attempts: 3}
		postponed := Message{Method: "m", Created: hourAgo, Due: PostponedUntil(now.Add(time.Minute))}
		overdue := Message{Method: "m", Created: hourAgo, Due: PostponedUntil(now.Add(-time.Minute))}
		behind := func(n int) []Message { return append(slices.Repeat([]Message{postponed}, n), failing) }
		for _, tt := range []struct {
			name string
			rows []Message
			want Backlog
		}{
			{"parked", []Message{parked}, Backlog{Parked: 1}},
			{"postponed", []Message{postponed}, Backlog{Messages: 1}},
			{"postponement is over", []Message{overdue}, Backlog{Messages: 1, OldestMessage: time.Hour}},
			{"behind a parked row", []Message{parked, failing}, Backlog{Messages: 1, Parked: 1, OldestMessage: time.Minute}},
			{"behind a page of postponed rows", behind(50), Backlog{Messages: 51, OldestMessage: time.Minute}},
			{"behind too many to list", behind(2000), Backlog{Messages: 2001, OldestMessage: time.Minute}},
		} {
			q := fakeQueue{rows: tt.rows}
			got, err := CountParked(t.Context(), q, q, "kind", Backlog{Messages: len(tt.rows), OldestMessage: time.Hour})
			if err != nil || got != tt.want {
				t.Errorf("%s: got %+v, %v, want %+v", tt.name, got, err, tt.want)
			}
		}
		if Parked(parked.Due, 0) {
			t.Error("a distant alarm without attempts counts as parked")
		}
	})
}

func TestErrorLogIsBoundedAndKeepsItsFirstRows(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const capacity = errorRecords * errorsPerRecord
		b := new(fakeBackend)
		log := ErrorLog{Records: b, Client: NewClient(b)}
		ids := []string{"first"}
		for i := range 2 * capacity {
			ids = append(ids, fmt.Sprint(i))
		}
		add := func(at int64, text string, ids ...string) {
			byID := make(map[string]LastError)
			for _, id := range ids {
				byID[id] = LastError{At: time.Unix(at, 0), Text: text}
			}
			must(t, log.Add(t.Context(), "kind", byID))
		}
		want := func(count int, first string) {
			t.Helper()
			got, err := log.Read(t.Context(), "kind", ids)
			must(t, err)
			if len(got) != count || got["first"].Text != first {
				t.Errorf("got %d errors, the first %q, want %d and %q", len(got), got["first"].Text, count, first)
			}
		}
		add(1, "oldest", "first")
		add(2, "flood", ids[1:]...)
		want(capacity, "oldest")
		add(4, "newest", "first")
		add(3, "delayed", "first")
		want(capacity, "newest")
		must(t, log.Prune(t.Context(), "kind", func() (map[string]bool, error) { return map[string]bool{"first": true}, nil }))
		want(1, "newest")
	})
}
