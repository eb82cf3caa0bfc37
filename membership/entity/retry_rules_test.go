package entity_test

import (
	"sync/atomic"
	"testing"
	"time"

	"github.com/clusterluck/clusterluck/membership/entity"
)

// One row gets a scripted series of runs. Its status, and whether RetryAll runs it again, must be
// the same for a message and an alarm, in either mode.
func TestBothModesParkAndRetryAlike(t *testing.T) {
	type run = func() error
	fail := func() error { return errOverdrawn }
	linger := func() error {
		elapse(time.Minute)
		return nil
	}
	postpone := func(d time.Duration) run {
		return func() error { return entity.RetryAfter(d) }
	}

	scenarios := []struct {
		name        string
		maxAttempts int
		runs        []run  // the last one repeats
		status      string // after 20 seconds
		retried     int    // by RetryAll
	}{
		{"in its backoff", 0, []run{fail}, "failed", 1},
		{"at the limit", 2, []run{fail}, "parked", 1},
		{"first attempt is running", 1, []run{linger}, "running", 0},
		{"second attempt is running", 2, []run{fail, linger}, "running", 0},
		{"postponed without a failure", 1, []run{postpone(time.Minute)}, "postponed", 0},
		{"postponed after a failure", 2, []run{fail, postpone(time.Minute)}, "postponed", 1},
		{"postponed beyond any backoff", 2, []run{fail, postpone(24 * time.Hour)}, "postponed", 0},
		{"at the limit after a postponement", 2, []run{fail, postpone(time.Second), fail}, "parked", 1},
	}
	sources := map[string]func(*bank){
		"message": func(b *bank) { b.flood("src", "dst", 1) },
		"alarm":   func(b *bank) { b.remind("dst", time.Millisecond) },
	}

	for _, tt := range scenarios {
		for source, send := range sources {
			t.Run(tt.name+","+source, func(t *testing.T) {
				withBanks(t, 1, entity.Kind[account]{MaxAttempts: tt.maxAttempts, Timeout: time.Hour}, func(t *testing.T, b *bank) {
					var runs atomic.Int32
					hook := new(func(*accountTx) error {
						n := min(int(runs.Add(1)), len(tt.runs))
						return tt.runs[n-1]()
					})
					b.onDeposit.Store(hook)
					b.onAlarm.Store(hook)
					send(b)
					elapse(20 * time.Second)
					if row := onlyPending(b); row.Status != tt.status {
						t.Errorf("got the row %+v, want the status %q", row, tt.status)
					}

					before := runs.Load()
					if n, err := b.operator("n1").RetryAll(t.Context(), "account"); n != tt.retried || err != nil {
						t.Errorf("RetryAll = %d, %v, want %d", n, err, tt.retried)
					}
					elapse(time.Second)
					if ran, want := runs.Load() > before, tt.retried > 0; ran != want {
						t.Errorf("the handler ran again: %t, want %t", ran, want)
					}
					elapse(time.Minute) // for a handler that lingers
				})
			})
		}
	}
}
