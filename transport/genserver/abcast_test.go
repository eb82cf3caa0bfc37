package genserver_test

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"testing"
	"time"

	"github.com/clusterluck/clusterluck/transport"
	"github.com/clusterluck/clusterluck/transport/genserver"
)

// intercepting returns a configuration change that calls f for each outgoing request.
func intercepting(f func(transport.RequestInfo)) func(*transport.Config) {
	outgoing := func(ctx context.Context, info transport.RequestInfo) (context.Context, func(error), error) {
		f(info)
		return ctx, nil, nil
	}
	return func(c *transport.Config) { c.Interceptors = []transport.Interceptor{{Outgoing: outgoing}} }
}

func TestAbcastDoesNotWaitForHungServers(t *testing.T) {
	senders := map[string]func(*transport.Config){"plain": nil, "intercepted": intercepting(func(transport.RequestInfo) {})}
	for name, configure := range senders {
		for _, size := range []int{60_000, 300_000} {
			t.Run(fmt.Sprint(name, ",size=", size), func(t *testing.T) {
				bubble(t, func(w *world) { testAbcastBesideHungServers(w, w.node("sender", configure), size) })
			})
		}
	}
}

func testAbcastBesideHungServers(w *world, k *transport.Kernel, size int) {
	var handled atomic.Int64
	count := func(_ context.Context, s *genserver.Server) error {
		genserver.Handle(s, "put", func(context.Context, genserver.From, []byte) (int64, error) { return handled.Add(1), nil })
		return s.SetMailbox(genserver.Mailbox{Len: 1})
	}
	start(w, k, "hung", count).Pause()
	start(w, w.node("c", func(c *transport.Config) { c.Window = 256 << 10 }), "hung", count).Pause()
	start(w, k, "healthy", count)
	start(w, w.nodes["b"], "healthy", count)
	w.know("sender", "b")
	w.know("sender", "c")

	var err error
	for round := int64(1); round <= 6; round++ {
		ctx, cancel := context.WithTimeout(w.t.Context(), time.Second)
		done := make(chan error)
		go func() {
			done <- genserver.Abcast(ctx, k, []string{"hung", "hung@c", "healthy", "healthy@b"}, "put", make([]byte, size))
		}()
		elapse(10 * time.Millisecond)
		if got := handled.Load(); got != 2*round {
			w.t.Errorf("the healthy servers have handled %d casts, want %d", got, 2*round)
		}
		err = <-done
		cancel()
	}

	var failed genserver.RefErrors
	if !errors.As(err, &failed) || len(failed) != 2 || failed[0].Ref != "hung" || failed[1].Ref != "hung@c" {
		w.t.Errorf("got %v, want a failure for each hung server", err)
	}
}

func TestAbcastPanicsInItsCaller(t *testing.T) {
	bubble(t, func(w *world) {
		k := w.node("sender", intercepting(func(info transport.RequestInfo) {
			if info.Server != "slow" {
				panic("interceptor")
			}
			elapse(time.Second)
		}))
		defer func() {
			if got := recover(); got != "interceptor" {
				w.t.Errorf("recovered %v, want the interceptor's panic", got)
			}
		}()
		genserver.Abcast(w.t.Context(), k, []string{"slow", "other"}, "put", 1)
	})
}

// A timer would double the cost of a small cast, and a lone destination can delay no other.
func TestAbcastToOneDestinationNeedsNoTimer(t *testing.T) {
	bubble(t, func(w *world) {
		k, refs := w.nodes["a"], []string{"s"}
		start(w, k, "s", func(context.Context, *genserver.Server) error { return nil }).Pause()

		allocs := testing.AllocsPerRun(100, func() {
			if err := genserver.Abcast(context.Background(), k, refs, "put", 1); err != nil {
				w.t.Error(err)
			}
		})
		if allocs > 3 {
			w.t.Errorf("got %v allocations, want at most 3", allocs)
		}
	})
}
