package transport_test

import (
	"context"
	"errors"
	"io"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/clusterluck/clusterluck/transport"
)

// A start is a call of a StartFunc that the test has yet to complete by calling done.
type start struct {
	name string
	done func()
}

// holdStarts registers the label "$cart" with a StartFunc that leaves its work to the test.
func holdStarts(w *world, k *transport.Kernel) (starts <-chan start, unregister func()) {
	c := make(chan start, 4096)
	unregister, err := k.RegisterKeyed("$cart", func(name string, done func()) { c <- start{name, done} })
	if err != nil {
		w.t.Fatal(err)
	}
	return c, unregister
}

// callAsync starts a call to node b, and returns once it has arrived.
func callAsync(ctx context.Context, k *transport.Kernel, name, text string) <-chan error {
	result := make(chan error, 1)
	go func() {
		_, err := k.Call(ctx, "b", name, body(text))
		result <- err
	}()
	elapse(time.Microsecond)
	return result
}

func TestRequestsWaitInOrderForTheirServiceToStart(t *testing.T) {
	pair(t, func(w *world, a, b *transport.Kernel) {
		ctx := w.t.Context()
		starts, _ := holdStarts(w, b)
		first := callAsync(ctx, a, "$cart/ada", "first")
		if err := a.Cast(ctx, "b", "$cart/ada", body("second")); err != nil {
			w.t.Fatal(err)
		}
		canceled, cancel := context.WithCancel(ctx)
		callAsync(canceled, a, "$cart/ada", "canceled")
		cancel()

		b.Register("echo", &echo{})
		if _, err := a.Call(ctx, "b", "echo", body("")); err != nil {
			w.t.Errorf("a call to another service during the start: %v", err)
		}

		cart := record(w, b, "$cart/ada", -1)
		if err := a.Cast(ctx, "b", "$cart/ada", body("third")); err != nil {
			w.t.Fatal(err)
		}
		if got := cart.bodies(); len(got) > 0 {
			w.t.Errorf("%q arrived before the start was done", got)
		}
		s := <-starts
		s.done()
		s.done()
		if got, want := cart.bodies(), []string{"first", "second", "third"}; !slices.Equal(got, want) {
			w.t.Fatalf("got %q, want %q", got, want)
		}
		cart.calls()[0].Reply(nil)
		if err := <-first; err != nil || s.name != "$cart/ada" || len(starts) > 0 {
			w.t.Errorf("got error %v after a start of %q and %d more, want one start of $cart/ada", err, s.name, len(starts))
		}
	})
}

func TestCallFailsIfItsServiceDoesNotStart(t *testing.T) {
	pair(t, func(w *world, a, b *transport.Kernel) {
		starts, _ := holdStarts(w, b)
		result := callAsync(w.t.Context(), a, "$cart/ada", "")
		(<-starts).done()
		if err := <-result; !errors.Is(err, transport.ErrNoServer) || !transport.NotDelivered(err) {
			w.t.Errorf("got error %v, want an undelivered ErrNoServer", err)
		}
	})
}

// The end of a start whose connection has failed must not release the calls of the next one.
func TestStartOutlivesItsConnection(t *testing.T) {
	pair(t, func(w *world, a, b *transport.Kernel) {
		starts, _ := holdStarts(w, b)
		lost := callAsync(w.t.Context(), a, "$cart/ada", "lost")
		w.net.Reset("a", "b")
		<-lost
		settle()
		w.connect(a, "b")
		old := <-starts
		result := callAsync(w.t.Context(), a, "$cart/ada", "next")
		old.done()
		b.Register("$cart/ada", &echo{})
		(<-starts).done()
		if err := <-result; err != nil {
			w.t.Error(err)
		}
	})
}

func TestOnlyPlainCallsToKeyedNamesStartServices(t *testing.T) {
	pair(t, func(w *world, a, b *transport.Kernel) {
		starts, unregister := holdStarts(w, b)
		wantNoServer := func(name string, m transport.Message) {
			w.t.Helper()
			if _, err := a.Call(w.t.Context(), "b", name, m); !errors.Is(err, transport.ErrNoServer) {
				w.t.Errorf("call of %q: got error %v, want ErrNoServer", name, err)
			}
		}
		wantNoServer("$cart", body(""))
		wantNoServer("$carts/ada", body(""))
		wantNoServer("$cart/ada", body(strings.Repeat("x", 1<<20)))
		wantNoServer("$cart/ada", transport.Message{Stream: io.LimitReader(nil, 0)})
		a.Cast(w.t.Context(), "b", "$cart/ada", body(""))
		settle()
		unregister()
		wantNoServer("$cart/ada", body(""))
		if len(starts) > 0 {
			w.t.Errorf("%d services were started", len(starts))
		}
		if _, err := b.RegisterKeyed("a/b", nil); !errors.Is(err, transport.ErrName) {
			w.t.Errorf("a label with a slash: got error %v, want ErrName", err)
		}
	})
}

// Starts that hang must use up neither the connection's window nor the node's memory.
func TestWaitingStartsAreBounded(t *testing.T) {
	for _, tt := range []struct{ size, calls, most int }{{1, 1100, 1024}, {30 << 10, 200, 36}} {
		pair(t, func(w *world, a, b *transport.Kernel) {
			starts, _ := holdStarts(w, b)
			for i := range tt.calls {
				callAsync(w.t.Context(), a, "$cart/"+strconv.Itoa(i), strings.Repeat("x", tt.size))
			}
			settle()
			err := <-callAsync(w.t.Context(), a, "$cart/last", "")
			if !errors.Is(err, transport.ErrNoServer) || len(starts) > tt.most {
				w.t.Errorf("got error %v after %d starts, want ErrNoServer after at most %d", err, len(starts), tt.most)
			}
			for len(starts) > 0 {
				(<-starts).done()
			}
			callAsync(w.t.Context(), a, "$cart/again", "")
			if settle(); len(starts) != 1 {
				w.t.Errorf("size %d: got %d starts after the others were done, want 1", tt.size, len(starts))
			}
		})
	}
}

func TestOnlyNodesStartServices(t *testing.T) {
	bubble(t, func(w *world) {
		starts, _ := holdStarts(w, w.start("b", nil))
		for role, want := range map[transport.Role]error{transport.RoleAdmin: transport.ErrNoServer, transport.RoleObserver: transport.ErrDenied} {
			k := w.start(role.String(), func(c *transport.Config) { c.Role, c.Addr = role, "" })
			w.connect(k, "b")
			if err := <-callAsync(w.t.Context(), k, "$cart/ada", ""); !errors.Is(err, want) || len(starts) > 0 {
				w.t.Errorf("role %v: got error %v after %d starts, want %v and none", role, err, len(starts), want)
			}
		}
	})
}
