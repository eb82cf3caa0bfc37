package scenario_test

import (
	"context"
	"testing"
	"time"

	"github.com/clusterluck/clusterluck/membership"
	"github.com/clusterluck/clusterluck/membership/clustertest"
	"github.com/clusterluck/clusterluck/transport/genserver"
	"github.com/clusterluck/clusterluck/transport/transporttest"
)

// A call is routed to n1, and reaches its link at some point of that node's departure. Its handler needs the ring.
func TestCallRoutedBeforeALeaveFinishes(t *testing.T) {
	serve := func(c *membership.Cluster) (*genserver.Server, error) {
		server, err := genserver.Start(c.Kernel(), worker, func(_ context.Context, s *genserver.Server) error {
			genserver.Handle(s, "late", func(context.Context, genserver.From, slowToEncode) (bool, error) {
				elapse(time.Second)
				return true, c.CheckRouting()
			})
			return nil
		})
		if err != nil {
			return nil, err
		}
		return server, c.Pool(worker).Register(context.Background())
	}

	for delay := time.Duration(0); delay < 24*time.Millisecond; delay += 2 * time.Millisecond {
		bubble(t, clustertest.Config{Node: noDisk}, 2, func(w *world) {
			w.Network().Set(transporttest.Any, transporttest.Any, transporttest.Faults{DelayMin: time.Millisecond, DelayMax: time.Millisecond})
			elapse(time.Second)
			pool := w.Node("n2").Pool(worker)
			request := membership.KeyCall{Key: keyOf(pool, "n1"), Server: worker, Event: "late", Value: slowToEncode{}}
			_, err := membership.CallPool[bool](w.Context(), pool, request)
			w.ok("obtain a permit", err)

			result := make(chan error, 1)
			request.Value = slowToEncode{delay}
			go func() {
				_, err := membership.CallPool[bool](context.Background(), pool, request)
				result <- err
			}()
			elapse(time.Microsecond)
			_, err = membership.Operator{Kernel: w.Node("n1").Kernel(), Node: "n1"}.Leave(w.Context())
			w.ok("leave", err)
			if err := <-result; err != nil {
				w.Errorf("a call that was delayed by %v has failed: %v", delay, err)
			}
			elapse(time.Second)
		}, serve)
	}
}
