package scheduler

import (
	"strconv"
	"testing"
	"time"

	"github.com/clusterluck/clusterluck/membership/entity/internal/store"
)

func leaseBatch(rows ...store.Row) *batch {
	b := &batch{places: make(map[string]place)}
	for _, row := range rows {
		b.places[placeName(&row.Message)] = place{header: row}
	}
	return b
}

func TestUnconfirmedUndoesOnlyItsOwnLease(t *testing.T) {
	now := time.Unix(1e9, 0)
	origin := store.Row{ID: "id", Key: "k", Method: "m", Attempts: 2}
	leased := origin
	leased.Attempts, leased.Status = 3, store.StatusRunning
	tests := []struct {
		name   string
		change func(header *store.Row)
		after  time.Duration
		want   bool
	}{
		{"the lease has applied", func(*store.Row) {}, 0, true},
		{"the task is too old", func(*store.Row) {}, unconfirmedMemory + time.Second, false},
		{"another row", func(h *store.Row) { h.ID = "other" }, 0, false},
		{"a later attempt", func(h *store.Row) { h.Attempts++ }, 0, false},
		{"the row has crashed a host since", func(h *store.Row) { h.Crashes++ }, 0, false},
	}
	for _, tt := range tests {
		u := make(unconfirmed)
		u.add(leaseBatch(origin), now)
		if u.take(origin, now) != nil { // the statement is still in flight
			t.Errorf("%s: a row without a lease is returned", tt.name)
		}
		header := leased
		tt.change(&header)
		undo := u.take(header, now.Add(tt.after))
		if got := undo != nil; got != tt.want || got && undo.failures != origin.Attempts {
			t.Errorf("%s: got the ending %+v, want one with %d failures: %t", tt.name, undo, origin.Attempts, tt.want)
		}
		if u.take(header, now.Add(tt.after)) != nil {
			t.Errorf("%s: one lease is undone twice", tt.name)
		}
	}
}

func TestUnconfirmedIsBounded(t *testing.T) {
	u := make(unconfirmed)
	rows := make([]store.Row, 2*maxUnconfirmed)
	for i := range rows {
		rows[i].Key = strconv.Itoa(i)
	}
	u.add(leaseBatch(rows...), time.Unix(1e9, 0))
	if len(u) != maxUnconfirmed {
		t.Errorf("got %d tasks, want %d", len(u), maxUnconfirmed)
	}
}
