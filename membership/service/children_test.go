package service_test

import (
	"context"
	"sync/atomic"
	"testing"
	"time"

	"github.com/clusterluck/clusterluck/internal/testenv"
	"github.com/clusterluck/clusterluck/transport/genserver"
)

// The next child of a key has no name until the OnStop function of the previous one has returned. Its cast to another
// key would fail if the parent had begun to stop by then.
func TestStopFinishesTheWorkOfAChildThatWaitsForItsPredecessor(t *testing.T) {
	testenv.Bubble(t, func(t *testing.T) {
		visit := genserver.Method[string, int64]{Server: "rooms", Name: "visit"}
		var visits atomic.Int64
		room := func(_ context.Context, s *genserver.Server, key string) error {
			visit.On(s.Name()).Handle(s, func(ctx context.Context, _ genserver.From, _ string) (int64, error) {
				if key == "hall" {
					return visits.Add(1), visit.Cast(ctx, s.Kernel(), s.Node(), "kitchen")
				}
				return visits.Add(1), nil
			})
			s.OnStop(func(error) { <-time.After(time.Second) })
			return nil
		}

		s := newSite(t)
		var rooms *genserver.Children
		node, stop := s.run("a", visit.Server, func(_ context.Context, parent *genserver.Server) error {
			rooms = genserver.NewChildren(parent, 0, room)
			rooms.Route(visit, func(key string) string { return key })
			return nil
		})
		for range 2 {
			rooms.Stop("hall")
			s.must(visit.Cast(t.Context(), node.Kernel(), "a", "hall"))
			<-time.After(100 * time.Millisecond)
		}

		s.must(stop())
		if visits.Load() != 4 {
			t.Errorf("got %d visits, want 4", visits.Load())
		}
	})
}
