package genserver_test

import (
	"context"
	"testing"
	"time"

	"github.com/clusterluck/clusterluck/transport/genserver"
)

// Only earlier releases of package membership call these methods, so no other test reaches them.
func TestEarlierReleasesWaitForAcceptedWork(t *testing.T) {
	type drainable interface {
		Idle() bool
		Progress(asyncLimit time.Duration) (busy func() bool)
	}
	const asyncLimit = 5 * time.Second
	methods := map[string]func(drainable) (busy func() bool){
		"Idle":     func(d drainable) func() bool { return func() bool { return !d.Idle() } },
		"Progress": func(d drainable) func() bool { return d.Progress(asyncLimit) },
	}

	cast := func(event string, times ...time.Duration) func(*genserver.Server) {
		return func(s *genserver.Server) {
			for _, d := range times {
				_ = genserver.Cast(context.Background(), s.Kernel(), s.Name(), event, d)
			}
		}
	}
	tests := []struct {
		name           string
		begin          func(*genserver.Server)
		idle, progress time.Duration
	}{
		{"no work", cast("do"), 0, 0},
		{"queued casts", cast("do", time.Second, 2*time.Second), 3 * time.Second, 3 * time.Second},
		{"the function of a cast", cast("async", 2*time.Second), 2 * time.Second, 2 * time.Second},
		{"a function that outlasts the limit", cast("async", 9*time.Second), 9 * time.Second, asyncLimit},
		{"casts at the bound", cast("async", time.Second, time.Second, time.Second), 2 * time.Second, 2 * time.Second},
		{"the function of a call", func(s *genserver.Server) {
			go genserver.Call[bool](context.Background(), s.Kernel(), s.Name(), "async", 2*time.Second)
		}, 2 * time.Second, 2 * time.Second},
		{"the function of a timer", func(s *genserver.Server) { s.SendAfter(0, "async", time.Hour) }, 0, 0},
	}

	for _, tt := range tests {
		for method, want := range map[string]time.Duration{"Idle": tt.idle, "Progress": tt.progress} {
			bubble(t, func(w *world) {
				tt.begin(start(w, w.nodes["a"], "jobs", serveTimedJobs))
				elapse(time.Millisecond)

				service, _ := w.nodes["a"].Lookup("jobs")
				began, busy := time.Now(), methods[method](service.(drainable))
				for busy() {
					elapse(10 * time.Millisecond)
				}
				if got := time.Since(began).Round(100 * time.Millisecond); got != want {
					t.Errorf("%s: %s has waited for %v, want %v", tt.name, method, got, want)
				}
			})
		}
	}
}

// serveTimedJobs serves events whose request is the time that they take: "do" in its handler, and "async" in one of two
// Async functions.
func serveTimedJobs(_ context.Context, s *genserver.Server) error {
	wait := func(ctx context.Context, d time.Duration) (bool, error) {
		select {
		case <-time.After(d):
		case <-ctx.Done():
		}
		return true, nil
	}
	s.SetMaxAsync(2)
	genserver.Handle(s, "do", func(ctx context.Context, _ genserver.From, d time.Duration) (bool, error) { return wait(ctx, d) })
	genserver.Handle(s, "async", func(ctx context.Context, from genserver.From, d time.Duration) (bool, error) {
		return genserver.Async(ctx, from, func(ctx context.Context) (bool, error) { return wait(ctx, d) })
	})
	return nil
}
