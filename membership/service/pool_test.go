package service_test

import (
	"context"
	"errors"
	"io"
	"log/slog"
	"regexp"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/clusterluck/clusterluck/internal/testenv"
	"github.com/clusterluck/clusterluck/membership"
	"github.com/clusterluck/clusterluck/membership/entity"
	"github.com/clusterluck/clusterluck/membership/service"
	"github.com/clusterluck/clusterluck/transport"
	"github.com/clusterluck/clusterluck/transport/genserver"
	"github.com/clusterluck/clusterluck/transport/transporttest"
)

// A member leaves with casts in flight and in its mailbox. Their handlers call an entity.
func TestRunDrainsPoolsBeforeEntities(t *testing.T) {
	add := entity.Method[int, int]{Kind: "sum", Name: "add"}
	sums := entity.Kind[int]{Name: "sum", Handlers: []entity.Handler[int]{
		entity.Handle(add, func(_ context.Context, tx *entity.Tx[int], n int) (int, error) {
			*tx.State += n
			return *tx.State, nil
		}),
	}}
	testenv.Bubble(t, func(t *testing.T) {
		network, cookie := transporttest.New(1), transport.NewCookie()
		defer network.Close()
		network.Set(transporttest.Any, transporttest.Any, transporttest.Faults{DelayMin: time.Millisecond, DelayMax: 5 * time.Millisecond})
		run := func(id string) (*membership.Cluster, func() error) {
			var node atomic.Pointer[membership.Cluster]
			config := service.Config{
				Node: membership.Config{
					ID: id, Addr: id + ":7022", Join: []string{"a:7022"}, Cookie: cookie, Network: network.Host(id), Logger: slog.New(slog.DiscardHandler),
				},
				HTTP: "off", Leave: true, Kinds: []service.Kind{service.Host(sums)}, OnReady: node.Store,
			}
			config.Servers = map[string]func(context.Context, *genserver.Server) error{"adder": func(_ context.Context, s *genserver.Server) error {
				genserver.Handle(s, "add", func(ctx context.Context, _ genserver.From, n int) (int, error) {
					time.Sleep(100 * time.Millisecond)
					return add.Call(ctx, node.Load(), "total", n)
				})
				return nil
			}}
			ctx, cancel := context.WithCancel(t.Context())
			result := make(chan error, 1)
			go func() { result <- service.Run(ctx, config) }()
			time.Sleep(20 * time.Second)
			return node.Load(), func() error {
				cancel()
				return <-result
			}
		}
		a, stopA := run("a")
		defer stopA()
		b, stopB := run("b")

		err := b.Pool("adders").Register(t.Context())
		for range 50 {
			err = errors.Join(err, a.Pool("adders").Cast(t.Context(), membership.KeyCall{Server: "adder", Event: "add", Value: 1}))
		}
		if err = errors.Join(err, stopB()); err != nil {
			t.Error(err)
		}
		if total, err := add.Call(t.Context(), a, "total", 0); total != 50 {
			t.Errorf("the total is %d, %v, want 50", total, err)
		}
	})
}

// asyncWorker configures the server "p", whose casts work for the requested time under Async, and no kinds.
// The event "block" keeps the server itself busy. It registers a pool of that name if pooled is set.
func asyncWorker(pooled bool, finished *atomic.Int32, log io.Writer) func(*service.Config) {
	serve := func(_ context.Context, s *genserver.Server) error {
		genserver.Handle(s, "work", func(ctx context.Context, from genserver.From, d time.Duration) (bool, error) {
			return genserver.Async(ctx, from, func(ctx context.Context) (bool, error) {
				select {
				case <-time.After(d):
					finished.Add(1)
				case <-ctx.Done():
				}
				return true, ctx.Err()
			})
		})
		genserver.Handle(s, "block", func(_ context.Context, _ genserver.From, d time.Duration) (bool, error) {
			<-time.After(d)
			return true, nil
		})
		return nil
	}
	return func(c *service.Config) {
		c.Kinds, c.ShutdownDelay = nil, -1
		c.Node.Logger = slog.New(slog.NewTextHandler(log, nil))
		c.Servers = map[string]func(context.Context, *genserver.Server) error{"p": serve}
		if pooled {
			c.OnReady = func(node *membership.Cluster) { _ = node.Pool("p").Register(context.Background()) }
		}
	}
}

func TestRunWaitsForAsyncCastsWithinStopTimeout(t *testing.T) {
	tests := []struct {
		name           string
		pooled         bool
		length, age    time.Duration // of the function; its age is that at the signal, and negative while the cast is queued
		wantFinished   bool
		wantStopWithin time.Duration
	}{
		{"longer than a call timeout", false, 9 * time.Second, 0, true, 9 * time.Second},
		{"endless", false, time.Hour, 0, false, 10 * time.Second},
		{"endless and old", false, time.Hour, time.Minute, false, 0},
		{"queued and within a call timeout", false, 4900 * time.Millisecond, -time.Second, true, 5900 * time.Millisecond},
		{"queued and longer than a call timeout", false, 5100 * time.Millisecond, -time.Second, true, 6100 * time.Millisecond},
		{"in a pool", true, 9 * time.Second, 0, true, 9 * time.Second},
		{"queued in a pool", true, 8 * time.Second, -time.Second, true, 9 * time.Second},
		{"old in a pool", true, 69 * time.Second, time.Minute, true, 9 * time.Second},
		{"endless in a pool", true, time.Hour, 0, false, 10 * time.Second},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			inWorld(t, func(w *world) {
				var finished atomic.Int32
				var log strings.Builder
				a := w.start("a", asyncWorker(tt.pooled, &finished, &log))
				if tt.age < 0 {
					if err := genserver.Cast(w.Context(), a.node.Kernel(), "p", "block", -tt.age); err != nil {
						w.Fatal(err)
					}
				}
				if err := genserver.Cast(w.Context(), a.node.Kernel(), "p", "work", tt.length); err != nil {
					w.Fatal(err)
				}
				synctest.Wait() // otherwise a function of age 0 may not have begun
				w.pass(tt.age)

				began := time.Now()
				a.signal()
				if err, took := a.wait(), time.Since(began); err != nil || took > tt.wantStopWithin+100*time.Millisecond {
					w.Errorf("Run = %v after %v, want nil after %v", err, took, tt.wantStopWithin)
				}
				logged := strings.Contains(log.String(), "server=p count=1")
				if (finished.Load() == 1) != tt.wantFinished || logged == tt.wantFinished {
					w.Errorf("%d casts have finished, and the log is:\n%s", finished.Load(), &log)
				}
			})
		})
	}
}

// Casts arrive twice as fast as the server handles them. If it kept accepting them throughout the stop, its
// backlog would outgrow the stop's time.
func TestBusyServerStopsOnceItsBacklogIsDone(t *testing.T) {
	inWorld(t, func(w *world) {
		var handled atomic.Int32
		a := w.start("a", forwarder(func(context.Context, int) error {
			handled.Add(1)
			return nil
		}))
		queueCasts(w.T, a.node, 60)

		var accepted int32 = 60
		var producer sync.WaitGroup
		producer.Go(func() {
			for genserver.Cast(w.Context(), a.node.Kernel(), "q", "forward", 0) == nil {
				accepted++
				w.pass(50 * time.Millisecond)
			}
		})
		w.pass(10 * time.Millisecond)

		began := time.Now()
		a.signal()
		if err, took := a.wait(), time.Since(began); err != nil || took > 13*time.Second {
			w.Errorf("Run = %v after %v, want nil within 13s", err, took)
		}
		producer.Wait()
		if handled.Load() != accepted {
			w.Errorf("the server handled %d of %d casts", handled.Load(), accepted)
		}
	})
}

// Calls and casts by key keep the server busy at all times. They must neither delay the stop, nor fail before the node has left.
func TestCallsByKeyContinueWhileAPoolFinishesItsWork(t *testing.T) {
	inWorld(t, func(w *world) {
		var finished atomic.Int32
		a := w.start("a", asyncWorker(true, &finished, io.Discard))
		b := w.start("b", asyncWorker(true, &finished, io.Discard), func(c *service.Config) { c.Leave = true })
		w.pass(10 * time.Second)
		if err := genserver.Cast(w.Context(), a.node.Kernel(), "p@b", "work", 3*time.Second); err != nil {
			w.Fatal(err)
		}

		var calls sync.WaitGroup
		defer calls.Wait()
		for i := range 600 {
			calls.Go(func() {
				w.pass(time.Duration(i) * 10 * time.Millisecond)
				call := membership.KeyCall{Key: strconv.Itoa(i), Server: "p", Event: "work", Value: 200 * time.Millisecond}
				_ = genserver.Cast(w.Context(), a.node.Kernel(), "p@"+a.node.Owner(call.Key), "work", call.Value)
				if _, err := membership.CallKey[bool](w.Context(), a.node, call); err != nil {
					w.Errorf("call %d: %v", i, err)
				}
			})
		}
		w.pass(time.Second + 3*time.Millisecond)

		began := time.Now()
		b.signal()
		if err, took := b.wait(), time.Since(began); err != nil || took > 2800*time.Millisecond {
			w.Errorf("Run = %v after %v, want nil once the cast has finished", err, took)
		}
	})
}

// The first handler outlasts the wait before Leave, so the node leaves before its server has routed anything.
func TestHandlersRouteAfterTheNodeHasLeft(t *testing.T) {
	inWorld(t, func(w *world) {
		var finished atomic.Int32
		var b *instance
		forward := func(ctx context.Context, _ genserver.From, key string) (bool, error) {
			if key == "0" {
				w.pass(10 * time.Second) // the default StopTimeout
			}
			w.pass(time.Second)
			if !b.node.Out() {
				w.Error("the node has not left")
			}
			call := membership.KeyCall{Key: key, Server: "p", Event: "work", Value: time.Millisecond}
			_, byKey := membership.CallKey[bool](ctx, b.node, call)
			_, byPool := membership.CallPool[bool](ctx, b.node.Pool("p"), call)
			_, toEntity := add("x").Call(ctx, b.node, key, 1)
			if err := errors.Join(byKey, byPool, toEntity); err != nil {
				w.Error(err)
			}
			return true, nil
		}
		a := w.start("a", asyncWorker(true, &finished, io.Discard), func(c *service.Config) { c.Kinds = []service.Kind{counter("x")} })
		b = w.start("b", threeServers(func(_ context.Context, s *genserver.Server) error {
			genserver.Handle(s, "forward", forward)
			return nil
		}), func(c *service.Config) { c.Leave, c.ShutdownDelay = true, -1 })
		w.pass(10 * time.Second)
		for i := range 8 {
			if err := genserver.Cast(w.Context(), b.node.Kernel(), "q", "forward", strconv.Itoa(i)); err != nil {
				w.Fatal(err)
			}
		}

		b.signal()
		if err := b.wait(); err != nil || finished.Load() != 16 {
			w.Errorf("Run = %v, after %d of 16 calls", err, finished.Load())
		}
		if len(a.node.Members()) != 1 || !errors.Is(b.node.CheckRouting(), membership.ErrOut) {
			w.Errorf("the members are %v, and CheckRouting = %v", a.node.Members(), b.node.CheckRouting())
		}
	})
}

// forwarder configures the server "q", whose handler passes each cast to forward after 100 ms, and no kinds.
func forwarder(forward func(ctx context.Context, n int) error) func(*service.Config) {
	serve := func(_ context.Context, s *genserver.Server) error {
		genserver.Handle(s, "forward", func(ctx context.Context, _ genserver.From, n int) (bool, error) {
			<-time.After(100 * time.Millisecond)
			return true, forward(ctx, n)
		})
		return nil
	}
	return func(c *service.Config) {
		c.Kinds, c.ShutdownDelay = nil, -1
		c.Servers = map[string]func(context.Context, *genserver.Server) error{"q": serve}
	}
}

func queueCasts(t *testing.T, node *membership.Cluster, n int) {
	for i := range n {
		if err := genserver.Cast(t.Context(), node.Kernel(), "q", "forward", i); err != nil {
			t.Fatal(err)
		}
	}
}

func TestLeavingSenderFollowsTheRolloutOfAPool(t *testing.T) {
	t.Run("after its first request", func(t *testing.T) { leaveDuringARollout(t, time.Second) })
	t.Run("before its first request", func(t *testing.T) { leaveDuringARollout(t, 0) })
}

// leaveDuringARollout stops a sender that has worked on 8 s of casts for the given time.
func leaveDuringARollout(t *testing.T, worked time.Duration) {
	inWorld(t, func(w *world) {
		var finished atomic.Int32
		var sender *instance
		w.start("a", func(c *service.Config) { c.Kinds = nil })
		old := w.start("old", asyncWorker(true, &finished, io.Discard), func(c *service.Config) { c.Node.Join = []string{"a:7022"} })
		sender = w.start("sender", forwarder(func(ctx context.Context, _ int) error {
			return sender.node.Pool("p").Cast(ctx, membership.KeyCall{Server: "p", Event: "work", Value: time.Millisecond})
		}), func(c *service.Config) { c.Leave = true })
		w.pass(10 * time.Second)
		queueCasts(w.T, sender.node, 80)
		w.pass(worked)

		sender.signal()
		w.pass(time.Second)
		w.start("new", asyncWorker(true, &finished, io.Discard))
		w.pass(time.Second)
		old.signal()
		err := errors.Join(old.wait(), sender.wait())
		if w.pass(time.Second); err != nil || finished.Load() != 80 {
			w.Errorf("Run = %v, with %d of 80 casts", err, finished.Load())
		}
	})
}

func TestRunLogsTheWorkOfAServerThatItDoesNotStop(t *testing.T) {
	inWorld(t, func(w *world) {
		var log strings.Builder
		a := w.start("a", asyncWorker(true, new(atomic.Int32), &log))
		var other service.Config
		forwarder(func(context.Context, int) error { return nil })(&other)
		server, err := genserver.Start(a.node.Kernel(), "q", other.Servers["q"])
		if err != nil {
			w.Fatal(err)
		}
		defer server.Stop(w.Context())
		queueCasts(w.T, a.node, 300)
		w.pass(50 * time.Millisecond)

		a.signal()
		if err := a.wait(); err != nil || !regexp.MustCompile(`server=q count=(99|100)\n`).MatchString(log.String()) {
			w.Errorf("Run = %v, and the log lacks the last third of the casts:\n%s", err, &log)
		}
	})
}

// The node's own server has stopped, so its request waits for the next member.
func TestLastMemberSendsToItsReplacementFromOnStop(t *testing.T) {
	inWorld(t, func(w *world) {
		var finished atomic.Int32
		var a *instance
		var flushErr error
		a = w.start("a", asyncWorker(true, &finished, io.Discard), func(c *service.Config) {
			c.Servers["batch"] = func(_ context.Context, s *genserver.Server) error {
				s.OnStop(func(error) {
					w.pass(time.Millisecond)
					flushErr = a.node.Pool("p").Cast(context.Background(), membership.KeyCall{Server: "p", Event: "work", Value: time.Millisecond})
				})
				return nil
			}
		})
		w.pass(10 * time.Second)

		a.signal()
		w.pass(2 * time.Second)
		w.start("b", asyncWorker(true, &finished, io.Discard))
		err := errors.Join(a.wait(), flushErr)
		if w.pass(time.Second); err != nil || finished.Load() != 1 {
			w.Errorf("%d casts have arrived: %v", finished.Load(), err)
		}
	})
}

// In a sparse mesh, the handlers need new links after the instance has left.
func TestReplicaCallsEntitiesAfterItHasLeft(t *testing.T) {
	inFleet(t, func(f *fleet) {
		var finished atomic.Int32
		var leaving *replica
		sparse := func(c *service.Config) { c.Node.MeshLimit = 2 }
		for range 13 {
			f.launch(sparse)
		}
		leaving = f.launch(func(c *service.Config) {
			kinds := c.Kinds
			forwarder(func(ctx context.Context, n int) error {
				_, err := add("x").Call(ctx, leaving.Node(), strconv.Itoa(n), 1)
				if err == nil {
					finished.Add(1)
				}
				return err
			})(c)
			c.Kinds = kinds
			sparse(c)
		})
		f.pass(90 * time.Second)

		queueCasts(f.T, leaving.Node(), 60)
		f.stop(leaving)
		if finished.Load() != 60 {
			f.Errorf("%d of 60 calls have succeeded", finished.Load())
		}
	})
}
