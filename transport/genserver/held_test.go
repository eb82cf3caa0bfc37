package genserver_test

import (
	"context"
	"errors"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/clusterluck/clusterluck/transport"
	"github.com/clusterluck/clusterluck/transport/genserver"
)

// relay calls the first server of a route, which calls the next, and so on. Each waits for 10 ms first.
func relay(ctx context.Context, k genserver.Kernel, route string) error {
	if route == "" {
		return nil
	}
	next, rest, _ := strings.Cut(route, " ")
	_, err := genserver.Call[bool](ctx, k, next, "relay", rest)
	return err
}

// relaying returns a child that relays calls, and crashes on request. again runs in each Init but the first.
func relaying(name string, again func(ctx context.Context, s *genserver.Server)) genserver.Child {
	var starts atomic.Int32
	return genserver.Child{Name: name, Init: func(ctx context.Context, s *genserver.Server) error {
		pass := func(ctx context.Context, route string) (bool, error) {
			elapse(10 * time.Millisecond)
			return true, relay(ctx, s.Kernel(), route)
		}
		genserver.Handle(s, "relay", func(ctx context.Context, _ genserver.From, route string) (bool, error) { return pass(ctx, route) })
		genserver.Handle(s, "async", func(ctx context.Context, from genserver.From, route string) (bool, error) {
			return genserver.Async(ctx, from, func(ctx context.Context) (bool, error) { return pass(ctx, route) })
		})
		genserver.Handle(s, "crash", func(context.Context, genserver.From, any) (bool, error) { panic("as planned") })
		if starts.Add(1) > 1 && again != nil {
			again(ctx, s)
		}
		return nil
	}}
}

func subtree(name string, children ...genserver.Child) genserver.Child {
	return genserver.Child{Name: name, Init: genserver.Supervise(genserver.Group{Children: children})}
}

func TestRestartDoesNotWaitForACallThatItHoldsBack(t *testing.T) {
	x, y := func() genserver.Child { return relaying("x", nil) }, func() genserver.Child { return relaying("y", nil) }
	calling := func(name, route string) genserver.Child {
		return relaying(name, func(ctx context.Context, s *genserver.Server) {
			elapse(20 * time.Millisecond)
			_ = relay(ctx, s.Kernel(), route)
		})
	}
	cleaning := func(route string, withContext bool) genserver.Child {
		child := y()
		return genserver.Child{Name: "y", Init: func(ctx context.Context, s *genserver.Server) error {
			flush := context.Background()
			if withContext {
				flush = context.WithoutCancel(ctx)
			}
			s.OnStop(func(error) { _ = relay(flush, s.Kernel(), route) })
			return child.Init(ctx, s)
		}}
	}
	temporary := y()
	temporary.Restart = genserver.Temporary

	type children = []genserver.Child
	all, rest, one := genserver.OneForAll, genserver.RestForOne, genserver.OneForOne
	tests := []struct {
		name     string
		strategy genserver.Strategy
		children children
		casts    []string // sent just before x crashes: the server, the event and the route
	}{
		{"a later sibling", rest, children{x(), y()}, []string{"y relay x"}},
		{"an earlier sibling", all, children{y(), x()}, []string{"y relay x"}},
		{"through a local server", rest, children{x(), y()}, []string{"y relay local x"}},
		{"through another node", rest, children{x(), y()}, []string{"y relay remote@a x@b"}},
		{"behind another call", rest, children{x(), y()}, []string{"local relay x", "y relay local"}},
		{"behind another call on another node", rest, children{x(), y()}, []string{"remote@a relay x@b", "y relay remote@a"}},
		{"from a subtree", rest, children{x(), subtree("t", subtree("u", y()))}, []string{"y relay x"}},
		{"into a subtree", all, children{y(), subtree("t", relaying("z", nil)), x()}, []string{"y relay z"}},
		{"within a subtree", rest, children{x(), subtree("t", y(), relaying("z", nil))}, []string{"y relay z"}},
		{"the Async function of a temporary child", rest, children{x(), temporary}, []string{"y async x"}},
		{"Init calls a later sibling", rest, children{calling("x", "y"), y()}, nil},
		{"Init calls into a later subtree", rest, children{calling("x", "y"), subtree("t", y())}, nil},
		{"Init calls within its subtree", rest, children{x(), subtree("t", calling("z", "y"), y())}, nil},
		{"Init calls a sibling that waits for it", one, children{calling("x", "y"), y()}, []string{"y relay x"}},
		{"OnStop", rest, children{x(), cleaning("x", false)}, nil},
		{"OnStop in a subtree", rest, children{x(), subtree("t", cleaning("x", false))}, nil},
		{"OnStop through another node", rest, children{x(), cleaning("remote@a x@b", true)}, nil},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			bubble(t, func(w *world) {
				p := &place{w, w.nodes["b"], w.nodes["b"]}
				p.start("local", relaying("local", nil).Init)
				start(w, w.nodes["a"], "remote", relaying("remote", nil).Init)
				root := p.start("root", genserver.Supervise(genserver.Group{Strategy: tt.strategy, Children: tt.children}))
				for _, c := range tt.casts {
					parts := strings.SplitN(c, " ", 3)
					want(w.t, cast(p, parts[0], parts[1], parts[2]), nil)
					settle()
				}
				want(w.t, cast(p, "x", "crash", nil), nil)
				settle()

				// This call is from no server, so it waits for the restart.
				began := time.Now()
				want(w.t, relay(w.t.Context(), p.here, "x"), nil)
				if tt.children[1].Restart != genserver.Temporary {
					want(w.t, relay(w.t.Context(), p.here, "y"), nil)
				}
				if took := time.Since(began); took > 100*time.Millisecond {
					w.t.Errorf("the restart took %v", took)
				}
				want(w.t, root.Stop(w.t.Context()), nil)
				elapse(time.Second)
			})
		})
	}
}

// Both calls come from handlers, but the restart waits only for y.
func TestRestartFailsOnlyTheCallsThatItWaitsFor(t *testing.T) {
	bubble(t, func(w *world) {
		p := &place{w, w.nodes["b"], w.nodes["b"]}
		slow := relaying("x", func(context.Context, *genserver.Server) { elapse(time.Second) })
		children := []genserver.Child{relaying("earlier", nil), slow, relaying("y", nil)}
		p.start("root", genserver.Supervise(genserver.Group{Strategy: genserver.RestForOne, Children: children}))
		results := map[string]chan error{"earlier": make(chan error, 1), "y": make(chan error, 1)}
		for name, result := range results {
			go func() { result <- relay(w.t.Context(), p.here, name+" x") }()
		}
		settle()
		want(w.t, cast(p, "x", "crash", nil), nil)

		err := <-results["y"]
		if !errors.Is(err, genserver.ErrNested) || !strings.Contains(err.Error(), transport.ErrCallCycle.Error()+`: the restart of "x" waits for "y"`) {
			w.t.Errorf("the call of y has ended with %v, want an error that explains the cycle", err)
		}
		want(w.t, <-results["earlier"], nil)
	})
}
