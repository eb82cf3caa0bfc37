package delivery

import (
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/clusterluck/clusterluck/membership/entity/internal/store"
	"github.com/clusterluck/clusterluck/transport/genserver"
)

func TestScheduleOrder(t *testing.T) {
	fail := func(s *Schedule) {
		a, _ := s.Take(time.Now())
		s.Postpone(a, &genserver.RequestError{Err: errors.New("declined"), Verbatim: true}) // as from a handler
	}
	drop := func(s *Schedule) { s.Drop(store.FailureKey("", "a", "")) }
	move := func(s *Schedule, at store.AlarmTime) { s.Restore("a", at, s.Backoff("a")) }

	// Each case begins with overdue alarms for a and then b, and receives the time of the first.
	tests := []struct {
		name   string
		change func(s *Schedule, at store.AlarmTime)
		want   string // the keys that are due afterward, in order
	}{
		{"the earliest is first", func(*Schedule, store.AlarmTime) {}, "ab"},
		{"zero removes an alarm", func(s *Schedule, _ store.AlarmTime) { s.Set("a", 0) }, "b"},
		{"a continuation goes last", func(s *Schedule, at store.AlarmTime) { s.Reset("a", at) }, "ba"},
		{"the same time keeps the backoff", func(s *Schedule, at store.AlarmTime) { fail(s); s.Set("a", at) }, "b"},
		{"a move keeps the backoff", func(s *Schedule, at store.AlarmTime) { fail(s); move(s, at) }, "b"},
		{"another time ends the backoff", func(s *Schedule, at store.AlarmTime) { fail(s); s.Set("a", at+1) }, "ab"},
		{"a retry ends the backoff", func(s *Schedule, _ store.AlarmTime) { fail(s); s.RetryFailed() }, "ab"},
		{"a drop outlasts the run", func(s *Schedule, at store.AlarmTime) { drop(s); s.Reset("a", at) }, "b"},
		{"a drop outlasts a move", func(s *Schedule, at store.AlarmTime) { drop(s); move(s, at) }, "b"},
		{"another time ends a drop", func(s *Schedule, at store.AlarmTime) { drop(s); s.Set("a", at+1) }, "ab"},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			// The fake clock stands still, so no backoff expires.
			synctest.Test(t, func(t *testing.T) {
				now := time.Now()
				at := store.AlarmTimeOf(now.Add(-time.Hour))
				s := NewSchedule()
				s.Set("b", store.AlarmTimeOf(now.Add(-time.Minute)))
				s.Set("a", at)
				tt.change(s, at)

				got := ""
				for a, _ := s.Take(now); a != nil; a, _ = s.Take(now) {
					got += a.Key
				}
				if got != tt.want {
					t.Errorf("got the due keys %q, want %q", got, tt.want)
				}
			})
		})
	}
}
