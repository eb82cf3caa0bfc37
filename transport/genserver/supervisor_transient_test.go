package genserver_test

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"
	"time"

	"github.com/clusterluck/clusterluck/transport"
	"github.com/clusterluck/clusterluck/transport/genserver"
)

// The restarts begin after 10 s, and each attempt takes 3 s, so the stops meet every phase.
func TestTransientChildStaysDownAfterAStopInItsBackoff(t *testing.T) {
	for _, strategy := range []genserver.Strategy{genserver.OneForOne, genserver.OneForAll} {
		for after := time.Second; after < 30*time.Second; after += time.Second {
			withJournal(t, func(p *place, _ *journal) {
				var first atomic.Pointer[genserver.Server]
				var outage atomic.Bool
				init := func(_ context.Context, s *genserver.Server) error {
					if !first.CompareAndSwap(nil, s) && outage.Load() {
						elapse(3 * time.Second)
						return errors.New("the database is down")
					}
					genserver.Handle(s, "crash", func(context.Context, genserver.From, int) (int, error) { panic("as planned") })
					return nil
				}
				p.start("top", genserver.Supervise(genserver.Group{
					Strategy: strategy,
					Backoff:  transport.Backoff{Min: 10 * time.Second, Max: 10 * time.Second},
					Children: []genserver.Child{{Name: "worker", Restart: genserver.Transient, Init: init}},
				}))
				worker := first.Load()

				outage.Store(true)
				_, err := genserver.Call[int](p.t.Context(), worker.Kernel(), "worker", "crash", 0)
				want(p.t, err, transport.ErrCrashed)
				elapse(after)
				want(p.t, worker.Stop(p.t.Context()), nil)

				outage.Store(false)
				elapse(time.Minute)
				if _, exists := genserver.StatsOf(worker.Kernel(), "worker"); exists {
					p.t.Errorf("the child runs again, although it was stopped %v after its crash", after)
				}
			})
		}
	}
}
