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

// A goroutine keeps casting four times as fast as one child works. The child of the other key has no queue.
func TestStopRefusesTheCastsThatAChildWouldNotFinish(t *testing.T) {
	testenv.Bubble(t, func(t *testing.T) {
		const work = 100 * time.Millisecond
		visit := genserver.Method[string, int64]{Server: "rooms", Name: "visit"}
		var visits atomic.Int64
		room := func(_ context.Context, s *genserver.Server, key string) error {
			visit.On(s.Name()).Handle(s, func(context.Context, genserver.From, string) (int64, error) {
				if key == "busy" {
					<-time.After(work)
				}
				return visits.Add(1), nil
			})
			return nil
		}

		node, stop := newSite(t).start("a", visit.Server, func(_ context.Context, parent *genserver.Server) error {
			genserver.NewChildren(parent, 0, room).Route(visit, func(key string) string { return key })
			return nil
		})
		stopped := make(chan error, 1)
		time.AfterFunc(time.Second, func() { stopped <- stop() })

		var accepted int64
		refusals := make(map[string]int)
		for len(stopped) == 0 {
			for _, key := range []string{"busy", "quiet"} {
				if visit.Cast(t.Context(), node.Kernel(), "a", key) == nil {
					accepted++
				} else {
					refusals[key]++
				}
			}
			<-time.After(work / 4)
		}

		if err := <-stopped; err != nil || visits.Load() != accepted || refusals["quiet"] >= refusals["busy"] {
			t.Errorf("Run returned %v after %d of %d visits, with the refusals %v", err, visits.Load(), accepted, refusals)
		}
	})
}
