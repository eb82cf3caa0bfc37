package store

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/clusterluck/clusterluck/internal/testenv"
	"github.com/clusterluck/clusterluck/membership/entity/internal/protocol"
)

func TestWriteClassifiesItsOutcome(t *testing.T) {
	classes := []error{nil, protocol.ErrConflict, protocol.ErrDocument, protocol.ErrStore, protocol.ErrUnknownOutcome}
	for _, tt := range []struct {
		name     string
		backend  Backend
		deadline time.Duration
		want     error
		failures uint64
	}{
		{"conflict", &fakeBackend{err: protocol.ErrConflict}, time.Second, protocol.ErrConflict, 0},
		{"invalid document", &fakeBackend{err: protocol.ErrDocument}, time.Second, protocol.ErrDocument, 0},
		{"refused", &fakeBackend{err: protocol.ErrStore}, time.Second, protocol.ErrStore, 1},
		{"any other error", &fakeBackend{err: errBroken}, time.Second, protocol.ErrUnknownOutcome, 1},
		{"silent store", &fakeBackend{delay: time.Hour}, time.Second, protocol.ErrUnknownOutcome, 1},
		{"caller has already given up", &fakeBackend{}, 0, protocol.ErrStore, 0},
		{"outlasts its caller", &fakeBackend{delay: 5 * time.Second}, time.Second, nil, 0},
		{"slow store, patient caller", &fakeBackend{delay: 10 * DefaultTimeout}, time.Hour, nil, 0},
		{"slow store, raised timeout", WithTimeout(&fakeBackend{delay: 10 * DefaultTimeout}, time.Hour), time.Second, nil, 0},
	} {
		testenv.Bubble(t, func(t *testing.T) {
			ctx, cancel := context.WithTimeout(t.Context(), tt.deadline)
			defer cancel()
			c := NewClient(tt.backend)
			_, err := c.Write(ctx, Commit{Key: "k"})
			for _, class := range classes {
				if errors.Is(err, class) != (class == tt.want) {
					t.Errorf("%s: got %v, want only %v", tt.name, err, tt.want)
				}
			}
			if got, _ := c.Outcomes.Failures(); got != tt.failures {
				t.Errorf("%s: got %d failures, want %d", tt.name, got, tt.failures)
			}
		})
	}
}

// Only the store's own timeout counts as its failure: a caller's may be too short for any store.
func TestReadOfASilentStoreEndsBeforeTheDeadline(t *testing.T) {
	for _, tt := range []struct {
		deadline, want time.Duration
		failures       uint64
	}{
		{time.Second, 900 * time.Millisecond, 0},
		{5 * time.Second, 4750 * time.Millisecond, 0},
		{time.Minute, DefaultTimeout, 1},
	} {
		testenv.Bubble(t, func(t *testing.T) {
			ctx, cancel := context.WithTimeout(t.Context(), tt.deadline)
			defer cancel()
			c := NewClient(&fakeBackend{delay: time.Hour})
			began := time.Now()
			_, err := c.Read(ctx, "k")
			if !errors.Is(err, protocol.ErrStore) || errors.Is(err, context.DeadlineExceeded) || time.Since(began) != tt.want {
				t.Errorf("deadline %v: got %v after %v, want only ErrStore after %v", tt.deadline, err, time.Since(began), tt.want)
			}
			if got, _ := c.Outcomes.Failures(); got != tt.failures || !c.Outcomes.Doubted() {
				t.Errorf("deadline %v: %d failures, Doubted = %t, want %d, true", tt.deadline, got, c.Outcomes.Doubted(), tt.failures)
			}
		})
	}
}

func TestRefusalNeedsAnUnbrokenRunOfFailedWrites(t *testing.T) {
	// Each step is a failed write (f), a successful write (w) or read (r), a failed probe (p), or 5 seconds (.).
	// The writes of two keys with a document (d, e) or a message (m, n) fail, and D succeeds. A read (q) and a
	// change (c) of the queue fail, and the read Q succeeds.
	for steps, want := range map[string]bool{
		"f.f":      false,
		"f..f":     true,
		"f.r.f":    true,
		"f.w.f":    false,
		"f.p.f":    false,
		"f....f":   false,
		"f..f...":  true,
		"f..f....": false,
		"d.w.e":    true,
		"d.w.d":    false,
		"d.D.e":    false,
		"m.D.n":    true,
		"q.rw.q":   true,
		"q.Q.q":    false,
		"q.p.q":    false,
		"c.Q.c":    true,
	} {
		testenv.Bubble(t, func(t *testing.T) {
			q := NewQueueClient(nil, NewClient(&fakeBackend{}), "kind")
			o := q.client.Outcomes
			for _, step := range steps {
				switch step {
				case 'f':
					o.writeFailed(&Commit{Key: "k"}, errBroken)
				case 'w':
					o.writeSucceeded(&Commit{})
				case 'd', 'e':
					o.writeFailed(&Commit{Key: string(step), SetDocument: true}, errBroken)
				case 'D':
					o.writeSucceeded(&Commit{SetDocument: true})
				case 'm', 'n':
					o.writeFailed(&Commit{Key: string(step), Send: []Message{{}}}, errBroken)
				case 'q':
					q.record(t.Context(), activityOf("Ready"), errBroken)
				case 'Q':
					q.record(t.Context(), activityOf("Measure"), nil)
				case 'c':
					q.record(t.Context(), activityOf("Change"), errBroken)
				case 'r':
					o.readSucceeded()
				case 'p':
					o.CountProbeFailure(errBroken)
				case '.':
					elapse(5 * time.Second)
				}
			}
			if err := o.Refusal(); (err != nil) != want {
				t.Errorf("%s: Refusal = %v, want an error: %t", steps, err, want)
			}
		})
	}
}

func TestWithoutKey(t *testing.T) {
	for _, tt := range []struct{ text, key, want string }{
		{"row ann: ann is locked", "ann", "row KEY: KEY is locked"},
		{`row "a\nb" is locked`, "a\nb", "row KEY is locked"},
		{"error: cannot write e", "e", "error: cannot write KEY"},
		{"code 53100", "0", "code 53100"},
		{"disk full", "", "disk full"},
	} {
		if got := withoutKey(tt.text, tt.key); got != tt.want {
			t.Errorf("withoutKey(%q, %q) = %q, want %q", tt.text, tt.key, got, tt.want)
		}
	}
}
