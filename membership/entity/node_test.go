package entity_test

import (
	"context"
	"fmt"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/clusterluck/clusterluck/internal/testenv"
	"github.com/clusterluck/clusterluck/membership"
	"github.com/clusterluck/clusterluck/membership/clustertest"
	"github.com/clusterluck/clusterluck/membership/entity"
	"github.com/clusterluck/clusterluck/transport"
)

// startKinds starts n kinds of counters on a node, concurrently.
func startKinds(t *testing.T, c *membership.Cluster, n int) []*entity.Host {
	hosts := make([]*entity.Host, n)
	var wg sync.WaitGroup
	for i := range hosts {
		wg.Go(func() {
			var err error
			hosts[i], err = entity.Start(t.Context(), c, entity.Kind[int]{Name: fmt.Sprint("a-rather-long-name-", i), Init: func(_ context.Context, e *entity.Entity[int]) error {
				entity.Update(e, "inc", func(_ context.Context, n *int, _ int) (int, error) { *n++; return *n, nil })
				return nil
			}})
			if err != nil {
				t.Error(err)
			}
		})
	}
	wg.Wait()
	if t.Failed() {
		t.FailNow()
	}
	return hosts
}

func drainKinds(t *testing.T, hosts []*entity.Host) {
	var wg sync.WaitGroup
	for _, h := range hosts {
		wg.Go(func() {
			if err := h.Drain(t.Context()); err != nil {
				t.Error(err)
			}
		})
	}
	wg.Wait()
}

func incKinds(t *testing.T, hosts []*entity.Host, keys, want int) {
	t.Helper()
	for _, h := range hosts {
		for i := range keys {
			if got, err := entity.Call[int](t.Context(), h.Client(), strconv.Itoa(i), "inc", 0); got != want || err != nil {
				t.Fatalf("kind %s, key %d: got %d, %v, want %d", h.Stats().Kind, i, got, err, want)
			}
		}
	}
}

// Hosts that ask for themselves need 4n^2 calls per kind.
func TestRestartCostsLinearlyManyCallsForAllKinds(t *testing.T) {
	if testing.Short() {
		t.Skip("too slow for -short")
	}
	n, kinds := testenv.Size(12, 64, 64), testenv.Size(3, 10, 10)
	testenv.Bubble(t, func(t *testing.T) {
		// Count the requests by which hosts find out that a handoff is complete.
		var calls atomic.Int64
		count := func(ctx context.Context, r transport.RequestInfo) (context.Context, func(error), error) {
			if strings.HasPrefix(r.Server, "$") && (r.Event == "status" || r.Event == "survey") {
				calls.Add(1)
			}
			return ctx, nil, nil
		}
		cluster := clustertest.Config{Node: func(c *membership.Config) {
			c.Dir, c.Join, c.Interceptors = "", []string{"n1:7022"}, []transport.Interceptor{{Outgoing: count}}
		}}.New(t, n)

		hosts := make([][]*entity.Host, n)
		var wg sync.WaitGroup
		for i := range hosts {
			wg.Go(func() { hosts[i] = startKinds(t, cluster.Node(fmt.Sprint("n", i+1)), kinds) })
		}
		wg.Wait()
		incKinds(t, hosts[0], 2*n, 1)
		elapse(5 * time.Second)

		// Restart n2. The tallies must continue after the drain, and after the restart.
		calls.Store(0)
		drainKinds(t, hosts[1])
		incKinds(t, hosts[0], 2*n, 2)
		cluster.Node("n2").Close()
		elapse(time.Second)
		startKinds(t, cluster.Restart("n2"), kinds)
		incKinds(t, hosts[0], 2*n, 3)
		elapse(5 * time.Second)

		t.Logf("%d calls among %d hosts with %d kinds", calls.Load(), n, kinds)
		if got := calls.Load(); got == 0 || got > int64(15*n) {
			t.Errorf("got %d calls, want 1 to %d", got, 15*n)
		}
	})
}

func TestNodeHostsManyKinds(t *testing.T) {
	testenv.Bubble(t, func(t *testing.T) {
		cluster := clustertest.Config{Node: func(c *membership.Config) { c.Dir, c.Meta = "", map[string]string{"version": strings.Repeat("v", 100)} }}.New(t, 2)
		first, second := startKinds(t, cluster.Node("n1"), 64), startKinds(t, cluster.Node("n2"), 64)
		incKinds(t, first, 4, 1)
		if _, err := (membership.Operator{Kernel: cluster.Node("n1").Kernel(), Node: "n1"}).Leave(t.Context()); err != nil {
			t.Fatal(err)
		}
		incKinds(t, second, 4, 2)
	})
}
