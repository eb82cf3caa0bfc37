package service_test

import (
	"context"
	"errors"
	"io"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/clusterluck/clusterluck/membership"
	"github.com/clusterluck/clusterluck/membership/service"
	"github.com/clusterluck/clusterluck/transport/genserver"
)

type initFunc = func(context.Context, *genserver.Server) error

// withCleanup adds an OnStop function of one second to each server, and puts that below the given number of supervisors.
func withCleanup(depth int, cleaned *atomic.Int32) func(*service.Config) {
	return func(c *service.Config) {
		servers := make(map[string]initFunc)
		for name, serve := range c.Servers {
			init := func(ctx context.Context, s *genserver.Server) error {
				s.OnStop(func(error) {
					<-time.After(time.Second)
					cleaned.Add(1)
				})
				return serve(ctx, s)
			}
			for range depth {
				init = genserver.Supervise(genserver.Group{Children: []genserver.Child{{Name: name, Init: init, Shutdown: time.Minute}}})
				name += "+"
			}
			servers[name] = init
		}
		c.Servers = servers
	}
}

func TestOnStopRunsAfterWorkThatDoesNotFit(t *testing.T) {
	for _, tt := range []struct {
		event   string
		length  time.Duration
		count   int
		wantErr error
		within  time.Duration
	}{
		{"block", 100 * time.Millisecond, 300, context.DeadlineExceeded, 24 * time.Second},
		{"work", time.Hour, 1, nil, 22 * time.Second},
	} {
		for depth := range 4 {
			inWorld(t, func(w *world) {
				var cleaned atomic.Int32
				patient := func(c *service.Config) { c.Node.CallTimeout = time.Minute }
				a := w.start("a", asyncWorker(false, new(atomic.Int32), io.Discard), withCleanup(depth, &cleaned), patient)
				for range tt.count {
					if err := genserver.Cast(w.Context(), a.node.Kernel(), "p", tt.event, tt.length); err != nil {
						w.Fatal(err)
					}
				}
				w.pass(time.Millisecond)

				began := time.Now()
				a.signal()
				if err, took := a.wait(), time.Since(began); !errors.Is(err, tt.wantErr) || cleaned.Load() != 1 || took > tt.within {
					w.Errorf("%s at depth %d: Run = %v after %v, with %d OnStop functions", tt.event, depth, err, took, cleaned.Load())
				}
			})
		}
	}
}

// Step 4 waits for the function of p. Meanwhile q receives casts twice as fast as it handles them.
func TestOverloadedServerLosesNothingBesideAnAsyncFunction(t *testing.T) {
	inWorld(t, func(w *world) {
		var finished, handled atomic.Int32
		var other service.Config
		forwarder(func(context.Context, int) error {
			handled.Add(1)
			return nil
		})(&other)
		a := w.start("a", asyncWorker(false, &finished, io.Discard), func(c *service.Config) { c.Servers["q"] = other.Servers["q"] })
		if err := genserver.Cast(w.Context(), a.node.Kernel(), "p", "work", 9*time.Second); err != nil {
			w.Fatal(err)
		}
		queueCasts(w.T, a.node, 60)
		w.pass(time.Millisecond)

		a.signal()
		accepted := int32(60)
		for ; genserver.Cast(w.Context(), a.node.Kernel(), "q", "forward", 0) == nil; accepted++ {
			w.pass(50 * time.Millisecond)
		}
		if err := a.wait(); err != nil || handled.Load() != accepted || finished.Load() != 1 {
			w.Errorf("Run = %v, with %d of %d casts, and %d of 1 functions", err, handled.Load(), accepted, finished.Load())
		}
	})
}

// A tick starts a pipeline of three stages just before the signal.
func TestStopFinishesThePipelineOfATimer(t *testing.T) {
	inWorld(t, func(w *world) {
		var finished atomic.Int32
		stage := func(next string) initFunc {
			return func(_ context.Context, s *genserver.Server) error {
				genserver.Handle(s, "work", func(ctx context.Context, _ genserver.From, _ time.Duration) (bool, error) {
					w.pass(2 * time.Second)
					return true, genserver.Cast(ctx, s.Kernel(), next, "work", time.Second)
				})
				if next == "second" {
					s.Every(time.Minute, "work", time.Duration(0))
				}
				return nil
			}
		}
		a := w.start("a", asyncWorker(true, &finished, io.Discard), func(c *service.Config) {
			c.Servers["first"], c.Servers["second"] = stage("second"), stage("p")
		})
		w.pass(time.Minute + time.Second)

		a.signal()
		if err := a.wait(); err != nil || finished.Load() != 1 {
			w.Errorf("Run = %v, and %d jobs have passed the pipeline, want 1", err, finished.Load())
		}
	})
}

// A tick starts 30 successive steps, or a batch that outlasts step 3. Each step is also passed on to p.
func TestStopFinishesTheLongWorkOfATimer(t *testing.T) {
	for _, tt := range []struct{ chains, steps int }{{1, 30}, {120, 1}} {
		inWorld(t, func(w *world) {
			var finished atomic.Int32
			serve := func(_ context.Context, s *genserver.Server) error {
				genserver.Handle(s, "tick", func(ctx context.Context, _ genserver.From, _ int) (_ bool, err error) {
					for range tt.chains {
						err = errors.Join(err, genserver.Cast(ctx, s.Kernel(), "q", "step", tt.steps))
					}
					return true, err
				})
				genserver.Handle(s, "step", func(ctx context.Context, _ genserver.From, left int) (_ bool, err error) {
					w.pass(100 * time.Millisecond)
					if left > 1 {
						err = genserver.Cast(ctx, s.Kernel(), "q", "step", left-1)
					}
					return true, errors.Join(err, genserver.Cast(ctx, s.Kernel(), "p", "work", time.Millisecond))
				})
				s.SendAfter(time.Minute, "tick", 0)
				return nil
			}
			a := w.start("a", asyncWorker(true, &finished, io.Discard), func(c *service.Config) { c.Servers["q"], c.Leave = serve, true })
			w.pass(time.Minute + 50*time.Millisecond)

			a.signal()
			if err := a.wait(); err != nil || int(finished.Load()) != tt.chains*tt.steps {
				w.Errorf("Run = %v, with %d of %d steps", err, finished.Load(), tt.chains*tt.steps)
			}
		})
	}
}

func TestHandlersFindTheirNode(t *testing.T) {
	inWorld(t, func(w *world) {
		found := make(chan *membership.Cluster, 3)
		child := genserver.Child{Name: "p", Init: func(ctx context.Context, s *genserver.Server) error {
			found <- service.NodeOf(ctx)
			genserver.Handle(s, "find", func(ctx context.Context, from genserver.From, _ int) (bool, error) {
				found <- service.NodeOf(ctx)
				return genserver.Async(ctx, from, func(ctx context.Context) (bool, error) {
					found <- service.NodeOf(context.WithoutCancel(ctx))
					return true, nil
				})
			})
			return nil
		}}
		a := w.start("a", func(c *service.Config) { c.Kinds = nil })
		b := w.start("b", func(c *service.Config) {
			c.Kinds, c.Servers = nil, map[string]initFunc{"root": genserver.Supervise(genserver.Group{Children: []genserver.Child{child}})}
		})
		w.pass(time.Second)

		if _, err := genserver.Call[bool](w.Context(), a.node.Kernel(), "p@b", "find", 0); err != nil {
			w.Fatal(err)
		}
		for _, where := range []string{"init", "a handler", "an Async function"} {
			if <-found != b.node {
				w.Errorf("%s has not found its node", where)
			}
		}
		if service.NodeOf(w.Context()) != nil {
			w.Error("another context has a node")
		}
	})
}

func TestCloseWarnsOfUnfinishedRequests(t *testing.T) {
	for _, event := range []string{"work", "block", ""} {
		inWorld(t, func(w *world) {
			var log strings.Builder
			c := service.Config{Node: membership.Config{ID: "a", Addr: "a:7022", Insecure: true, Network: w.network.Host("a")}}
			asyncWorker(false, new(atomic.Int32), &log)(&c)
			node, err := membership.Start(context.Background(), c.Node)
			if err != nil {
				w.Fatal(err)
			}
			server, err := genserver.Start(node.Kernel(), "p", c.Servers["p"])
			if err != nil {
				w.Fatal(err)
			}
			server.SendAfter(0, "work", time.Second) // it is no request
			if event != "" {
				go genserver.Call[bool](w.Context(), node.Kernel(), "p", event, time.Second)
			}
			w.pass(time.Millisecond)

			err = errors.Join(node.Close(), server.Stop(w.Context()))
			warned := strings.Contains(log.String(), `has unfinished requests; stop the servers first" node=a server=p count=1`)
			if err != nil || warned != (event != "") {
				w.Errorf("with the call %q: %v, and the log is:\n%s", event, err, &log)
			}
		})
	}
}
