package genserver_test

import (
	"context"
	"math"
	"runtime"
	"runtime/metrics"
	"strconv"
	"sync"
	"testing"
	"time"

	"github.com/clusterluck/clusterluck/transport"
	"github.com/clusterluck/clusterluck/transport/genserver"
)

func serveEcho(_ context.Context, s *genserver.Server) error {
	genserver.Handle(s, "echo", func(_ context.Context, _ genserver.From, n int) (int, error) { return n, nil })
	genserver.Handle(s, "hang", func(ctx context.Context, _ genserver.From, _ int) (int, error) {
		<-ctx.Done()
		return 0, ctx.Err()
	})
	return nil
}

// cycleChildren starts a supervisor of n children, makes them all restart, and stops it. It passes each
// of these steps to measure, which must run it.
func cycleChildren(tb testing.TB, k genserver.Kernel, strategy genserver.Strategy, n int, measure func(step string, do func())) {
	var inits sync.WaitGroup
	servers := make([]*genserver.Server, n)
	g := genserver.Group{Strategy: strategy, Intensity: n, Period: time.Hour}
	for i := range n {
		g.Children = append(g.Children, genserver.Child{Name: strconv.Itoa(i), Init: func(_ context.Context, s *genserver.Server) error {
			servers[i] = s
			inits.Done()
			return nil
		}})
	}

	var supervisor *genserver.Server
	measure("start", func() {
		var err error
		inits.Add(n)
		if supervisor, err = genserver.Start(k, "supervisor", genserver.Supervise(g)); err != nil {
			tb.Fatal(err)
		}
	})
	measure("restart", func() {
		victims := servers[:1] // the strategy restarts the others
		if strategy == genserver.OneForOne {
			victims = servers
		}
		inits.Add(n)
		for _, s := range victims {
			s.Kill()
		}
		inits.Wait()
	})
	measure("stop", func() {
		if err := supervisor.Stop(context.Background()); err != nil {
			tb.Fatal(err)
		}
	})
}

// Allocated bytes stand in for time, because they do not depend on the machine. BenchmarkSupervisor has the times.
func TestCostOfAChildDoesNotGrowWithItsSiblings(t *testing.T) {
	for _, strategy := range []genserver.Strategy{genserver.OneForOne, genserver.OneForAll, genserver.RestForOne} {
		perChild := func(n int) map[string]uint64 {
			bytes := make(map[string]uint64)
			bubble(t, func(w *world) {
				cycleChildren(w.t, w.nodes["a"], strategy, n, func(step string, do func()) {
					var before, after runtime.MemStats
					runtime.ReadMemStats(&before)
					do()
					runtime.ReadMemStats(&after)
					bytes[step] = (after.TotalAlloc - before.TotalAlloc) / uint64(n)
				})
			})
			return bytes
		}
		few, many := perChild(100), perChild(1000)
		for step := range few {
			if many[step] > few[step]*3/2+200 {
				t.Errorf("strategy %d, %s: a child takes %d bytes among 100, but %d among 1,000", strategy, step, few[step], many[step])
			}
		}
	}
}

// goroutinesCreated includes one for each firing of a time.AfterFunc.
func goroutinesCreated() uint64 {
	sample := []metrics.Sample{{Name: "/sched/goroutines-created:goroutines"}}
	metrics.Read(sample)
	return sample[0].Value.Uint64()
}

// A server caches the time from 128 calls per tick. Bursts of each size must neither keep its timer
// firing for nothing, nor move the timeout of a later call out of its documented range.
func TestDefaultDeadlinesOfQuietAndBusyServers(t *testing.T) {
	const (
		timeout = 5 * time.Second
		tick    = timeout / 64
		bursts  = 20
	)
	for _, tt := range []struct {
		calls   int
		firings uint64
	}{{1, 3}, {127, 3}, {128, bursts + 3}, {300, 2*bursts + 3}} {
		bubble(t, func(w *world) {
			k := w.nodes["a"]
			start(w, k, "echo", serveEcho)
			burst := func() {
				for range tt.calls {
					_, err := genserver.Call[int](context.Background(), k, "echo", "echo", 1)
					want(w.t, err, nil)
				}
			}

			// The count includes the goroutines of the whole process, which can only add to it.
			least := uint64(math.MaxUint64)
			for range 3 {
				before := goroutinesCreated()
				for range bursts {
					burst()
					elapse(200 * time.Millisecond)
				}
				least = min(least, goroutinesCreated()-before)
			}
			if least > tt.firings+slackGoroutines {
				w.t.Errorf("%d bursts of %d calls fired %d timers, want at most %d", bursts, tt.calls, least, tt.firings)
			}

			for _, pause := range []time.Duration{0, tick - 1, tick, 2*tick - 1, 2 * tick} {
				burst()
				elapse(pause)
				began := time.Now()
				_, err := genserver.Call[int](context.Background(), k, "echo", "hang", 1)
				want(w.t, err, transport.ErrTimeout)
				if took := time.Since(began); took < timeout || took > timeout+tick {
					w.t.Errorf("%v after %d calls, a call timed out in %v, want %v to %v", pause, tt.calls, took, timeout, timeout+tick)
				}
			}
		})
	}
}

// slackGoroutines allows for the goroutines that the runtime starts meanwhile, such as those of its collector.
var slackGoroutines = uint64(runtime.GOMAXPROCS(0))
