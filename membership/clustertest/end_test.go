package clustertest_test

import (
	"bytes"
	"context"
	"fmt"
	"log/slog"
	"testing"
	"testing/synctest"
	"time"

	"github.com/clusterluck/clusterluck/membership"
	"github.com/clusterluck/clusterluck/membership/clustertest"
	"github.com/clusterluck/clusterluck/transport/genserver"
)

type none = struct{}

// A worker is a server whose handlers work for an hour, unless their context ends.
type worker struct {
	started chan none
	tune    func(*genserver.Server)
}

func (w *worker) work(ctx context.Context) (none, error) {
	select {
	case w.started <- none{}:
	default:
	}
	select {
	case <-time.After(time.Hour):
	case <-ctx.Done():
	}
	return none{}, ctx.Err()
}

func (w *worker) init(_ context.Context, s *genserver.Server) error {
	genserver.Handle(s, "work", func(ctx context.Context, _ genserver.From, _ none) (none, error) {
		return w.work(ctx)
	})
	genserver.Handle(s, "async", func(ctx context.Context, from genserver.From, _ none) (none, error) {
		return genserver.Async(ctx, from, w.work)
	})
	genserver.Handle(s, "forward", func(ctx context.Context, _ genserver.From, _ none) (none, error) {
		return genserver.Call[none](ctx, s.Kernel(), "worker@n2", "work", none{})
	})
	genserver.Handle(s, "timer", func(context.Context, genserver.From, none) (none, error) {
		s.Every(time.Second, "async", none{})
		return none{}, nil
	})
	if w.tune != nil {
		w.tune(s)
	}
	return nil
}

func (w *worker) start(node *membership.Cluster) (*genserver.Server, error) {
	return genserver.Start(node.Kernel(), "worker", w.init)
}

func (w *worker) supervise(node *membership.Cluster) (*genserver.Server, error) {
	group := genserver.Group{Children: []genserver.Child{{Name: "worker", Init: w.init}}}
	return genserver.Start(node.Kernel(), "supervisor", genserver.Supervise(group))
}

// The clock stops with the test, so the bubble panics unless the cluster's cleanup cancels every
// handler, and leaves no goroutine that waits for a timer.
func TestEndDuringAHandler(t *testing.T) {
	diskless := clustertest.Config{Node: func(c *membership.Config) { c.Dir = "" }}
	setups := map[string]func(*testing.T, *worker) *clustertest.Cluster{
		"plain":      func(t *testing.T, w *worker) *clustertest.Cluster { return diskless.New(t, 2, w.start) },
		"supervised": func(t *testing.T, w *worker) *clustertest.Cluster { return diskless.New(t, 2, w.supervise) },
		"inline": func(t *testing.T, w *worker) *clustertest.Cluster {
			w.tune = func(s *genserver.Server) { s.SetInline(true) }
			return diskless.New(t, 2, w.start)
		},
		"workers": func(t *testing.T, w *worker) *clustertest.Cluster {
			workers := genserver.NewWorkers()
			t.Cleanup(workers.Close)
			w.tune = func(s *genserver.Server) { s.SetWorkers(workers) }
			return diskless.New(t, 2, w.start)
		},
		"started by the test": func(t *testing.T, w *worker) *clustertest.Cluster {
			return startOnEach(t, diskless.New(t, 2), w.start)
		},
		"supervised by the test": func(t *testing.T, w *worker) *clustertest.Cluster {
			return startOnEach(t, diskless.New(t, 2), w.supervise)
		},
	}
	for name, setup := range setups {
		for _, event := range []string{"work", "async", "forward", "timer"} {
			for _, from := range []string{"n1", "n2"} {
				for _, how := range []string{"call", "cast"} {
					t.Run(fmt.Sprintf("%s/%s/%s from %s", name, event, how, from), func(t *testing.T) {
						synctest.Test(t, func(t *testing.T) {
							w := &worker{started: make(chan none, 1)}
							k := setup(t, w).Node(from).Kernel()

							// The requests do not use the test's context, whose end would cancel the handler.
							if how == "call" {
								go genserver.Call[none](context.Background(), k, "worker@n1", event, none{})
							} else {
								go genserver.Cast(context.Background(), k, "worker@n1", event, none{})
							}
							<-w.started
						})
					})
				}
			}
		}
	}
}

// startOnEach starts servers that the cluster does not know, and that the test must therefore stop.
func startOnEach(t *testing.T, c *clustertest.Cluster, start clustertest.StartFunc) *clustertest.Cluster {
	t.Helper()
	for _, node := range c.Nodes() {
		s, err := start(node)
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(s.Kill)
	}
	return c
}

// A killed node's listener fails a moment before the node is aborted. A real process would be gone by then.
func TestKilledNodesLogNoError(t *testing.T) {
	var output bytes.Buffer
	logger := slog.New(slog.NewTextHandler(&output, &slog.HandlerOptions{Level: slog.LevelError}))
	config := clustertest.Config{Node: func(c *membership.Config) { c.Logger = logger }}

	synctest.Test(t, func(t *testing.T) {
		c := config.New(t, 6)
		c.Kill("n1", "n2", "n3") // the end of the test kills the others
	})

	if output.Len() > 0 {
		t.Errorf("the nodes logged errors:\n%s", &output)
	}
}
