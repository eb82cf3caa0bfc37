package policy_test

import (
	"slices"
	"testing"
	"time"

	"github.com/clusterluck/clusterluck/membership/entity/internal/outbox/policy"
	"github.com/clusterluck/clusterluck/membership/entity/internal/store"
)

func TestUndeliverableRow(t *testing.T) {
	const noHandler = `transport: "$cart/k@a": no handler for the event`
	for _, tt := range []struct {
		name, method string
		status       store.Status
		attempts     int
		lastError    string
		want         bool
	}{
		{"unknown method", "m", store.StatusBlocked, 0, noHandler, true},
		{"bad request", "m", store.StatusBlocked, 2, "request could not be decoded: cbor", true},
		{"bad state", "m", store.StatusBlocked, 0, "cannot encode or decode the state: cbor", true},
		{"leased again", "m", store.StatusRunning, 1, noHandler, true},
		{"busy receiver", "m", store.StatusBlocked, 0, "timed out", false},
		{"the handler's own call", "m", store.StatusFailed, 1, noHandler, false},
		{"that handler's next run", "m", store.StatusRunning, 2, noHandler, false},
		{"alarm", "", store.StatusBlocked, 0, noHandler, false},
	} {
		r := store.Row{Method: tt.method, Attempts: tt.attempts, Status: tt.status, Error: tt.lastError}
		if got := policy.UndeliverableRow(r); got != tt.want {
			t.Errorf("%s: got %t, want %t", tt.name, got, tt.want)
		}
	}
}

func TestShortlist(t *testing.T) {
	statuses := map[rune]store.Status{'P': store.StatusParked, 'F': store.StatusFailed, 'w': store.StatusWaiting, 'z': store.StatusPostponed}
	for _, tt := range []struct {
		name, queue string // the oldest first
		limit       int
		want        []int
	}{
		{"all fit", "zwFP", 9, []int{0, 1, 2, 3}},
		{"no trouble", "wwww", 2, []int{0, 1}},
		{"waiting behind postponed", "zzzw", 2, []int{0, 3}},
		{"trouble behind waiting", "wwPwF", 3, []int{0, 2, 4}},
		{"both ends", "PPPPP", 3, []int{0, 1, 4}},
		{"parked among failing", "FFPFF", 2, []int{0, 2}},
		{"failing among parked", "PPFPP", 2, []int{0, 2}},
	} {
		var rows []store.Row
		for i, c := range tt.queue {
			m := store.Message{ID: string(rune('a' + i)), Created: time.Unix(int64(i), 0)}
			rows = append(rows, store.Row{Message: m, Status: statuses[c]})
		}
		if got := policy.Shortlist(append(rows, rows...), tt.limit); !slices.Equal(got, tt.want) {
			t.Errorf("%s: got %v, want %v", tt.name, got, tt.want)
		}
	}
}
