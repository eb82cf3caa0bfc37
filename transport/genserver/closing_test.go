package genserver_test

import (
	"context"
	"strconv"
	"testing"
	"testing/synctest"
	"time"

	"github.com/clusterluck/clusterluck/transport/genserver"
)

// announceStop does for one server what a service does before it waits for the node's Async functions.
func announceStop(s *genserver.Server) {
	type closable interface {
		Closing(stops func(name string) bool, stopAt time.Time, limit time.Duration) (busy func() bool)
	}
	service, _ := s.Kernel().Lookup(s.Name())
	service.(closable).Closing(func(string) bool { return true }, time.Now(), 10*time.Second)
}

// A router can have thousands of workers, so a cast to it must not visit each of them.
func TestCastToClosingRouterDoesNotVisitItsWorkers(t *testing.T) {
	bubble(t, func(w *world) {
		k := w.nodes["a"]
		router := start(w, k, "router", func(_ context.Context, s *genserver.Server) error {
			genserver.Handle(s, "pass", func(ctx context.Context, _ genserver.From, worker string) (bool, error) {
				return true, genserver.Cast(ctx, k, worker, "put", 1)
			})
			return nil
		})
		announceStop(router)

		for i := range 100 {
			worker := start(w, k, "worker"+strconv.Itoa(i), func(context.Context, *genserver.Server) error { return nil })
			worker.Pause()
			announceStop(worker)
			want(t, genserver.Cast(context.Background(), k, "router", "pass", worker.Name()), nil)
		}
		synctest.Wait()
		router.Pause()

		// A visit of a graph that can have cycles needs a set.
		allocs := testing.AllocsPerRun(100, func() {
			want(t, genserver.Cast(context.Background(), k, "router", "put", 1), nil)
		})
		if allocs > 0 {
			t.Errorf("got %v allocations, want 0", allocs)
		}
	})
}
