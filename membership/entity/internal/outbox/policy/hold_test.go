package policy_test

import (
	"testing"
	"time"

	"github.com/clusterluck/clusterluck/membership/entity/internal/outbox/policy"
	"github.com/clusterluck/clusterluck/membership/entity/internal/store"
)

func TestHoldsKey(t *testing.T) {
	now := time.Unix(1e9, 0)
	var never time.Time
	for _, tt := range []struct {
		name     string
		method   string
		status   store.Status
		attempts int
		due      time.Duration
		moved    time.Time
		want     bool
	}{
		{"a lease before its renewal", "m", store.StatusRunning, 1, 5 * time.Second, never, true},
		{"the lease of an alarm", "", store.StatusRunning, 12, 10 * time.Second, never, true},
		{"the lease of a dead host", "m", store.StatusRunning, 1, 3 * time.Second, never, false},
		{"a backoff", "m", store.StatusFailed, 1, time.Second, now, false},
		{"a blocked row", "m", store.StatusBlocked, 0, time.Second, now, false},
		{"sent before the move", "m", store.StatusWaiting, 0, time.Second, now, true},
		{"sent after the move", "m", store.StatusWaiting, 0, 2 * time.Second, now.Add(-time.Second), false},
		{"sent without a move", "m", store.StatusWaiting, 0, time.Second, never, false},
		{"a due message", "m", store.StatusWaiting, 0, 0, now, false},
		{"an upcoming alarm", "", store.StatusWaiting, 0, time.Second, now, false},
	} {
		r := store.Row{Method: tt.method, Due: now.Add(tt.due), Attempts: tt.attempts, Status: tt.status}
		if got := policy.HoldsKey(&r, now, tt.moved); got != tt.want {
			t.Errorf("%s: HoldsKey = %t, want %t", tt.name, got, tt.want)
		}
	}
}

func TestHoldStopsCalls(t *testing.T) {
	const often, rarely = 100 * time.Millisecond, time.Second
	for _, tt := range []struct {
		name     string
		rows     string // the ID of the row that runs in each second
		interval time.Duration
		want     bool
	}{
		{"no hold", "", often, false},
		{"one long row", "aaaaaaaa", often, true},
		{"one handover without a rest", "aaabbb", often, true},
		{"a holder that never rests", "aaabbbccc", often, false},
		{"short rows without a rest", "abcdefgh", often, false},
		{"the key may have rested between the looks", "aaabbbccc", rarely, true},
	} {
		var h policy.Hold
		for at := time.Duration(0); at < time.Duration(len(tt.rows))*time.Second; at += tt.interval {
			h = h.With([]string{string(tt.rows[at/time.Second])}, time.Unix(1e9, 0).Add(at))
		}
		if got := h.StopsCalls(); got != tt.want {
			t.Errorf("%s: StopsCalls = %t, want %t", tt.name, got, tt.want)
		}
	}
}
