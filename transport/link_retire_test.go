package transport_test

import (
	"errors"
	"io"
	"sync"
	"testing"
	"time"

	"github.com/clusterluck/clusterluck/transport"
	"github.com/clusterluck/clusterluck/transport/transporttest"
)

func wantRelaying(w *world, want int) {
	w.t.Helper()
	if got := w.nodes["c"].Stats().Relaying; got != want {
		w.t.Errorf("c relays %d connections, want %d", got, want)
	}
}

// The link is never unused: long polls overlap in both directions, and a stream and a monitor
// are open. The calls and the stream finish on the relay, while the monitor moves to the direct path,
// and new requests take it in order.
func TestOpenWorkStaysOnARetiredLink(t *testing.T) {
	for target, changeB := range map[string]func(*transport.Config){"with Relay": relayVia("c"), "without Relay": nil} {
		t.Run("target "+target, func(t *testing.T) {
			triangle(t, changeB, func(w *world, a, b *transport.Kernel) {
				detour(w, a)
				w.net.Set(transporttest.Any, transporttest.Any, transporttest.Faults{DelayMin: 5 * time.Millisecond, Buffer: 1 << 20})
				if err := b.Register("sink", new(sink)); err != nil {
					w.t.Fatal(err)
				}
				got, err := a.Call(w.t.Context(), "b", "sink", transport.Message{}) // a long stream
				if err != nil {
					w.t.Fatal(err)
				}
				stop := b.Monitor("a", "echo", func(err error) { w.t.Errorf("the monitor fired: %v", err) })
				var load sync.WaitGroup
				for from, to := range map[*transport.Kernel]*transport.Kernel{a: b, b: a} {
					if err := to.Register("poll", slowEcho{delay: 30 * time.Second}); err != nil {
						w.t.Fatal(err)
					}
					load.Go(func() {
						ctx, cancel := contextFor(w, time.Hour)
						defer cancel()
						for range 2 {
							if _, err := from.Call(ctx, to.ID(), "poll", body("")); err != nil {
								w.t.Error(err)
							}
						}
					})
					box := record(w, to, "box", -1)
					load.Go(func() {
						elapse(9 * time.Second)
						castsUntil(w, time.Now().Add(2*time.Second), from, to.ID(), box)
					})
				}
				elapse(11 * time.Second)
				wantVia(w, a, "b", "")
				wantVia(w, b, "a", "")
				load.Wait()
				if _, err := io.CopyN(io.Discard, got.Stream, 4<<20); err != nil {
					w.t.Errorf("reading the stream: %v", err)
				}
				wantRelaying(w, 1)
				if s := a.Stats(); s.Links != 4 || s.Relayed != 1 {
					w.t.Errorf("got %d links, %d relayed; want one to each relay and two to b", s.Links, s.Relayed)
				}
				got.Stream.Close()
				elapse(2 * time.Second)
				wantRelaying(w, 0)
				stop()
				for _, id := range []string{"a", "b"} {
					if lost := append(w.seen(id, transport.Unconfirmed), w.seen(id, transport.Dropped)...); len(lost) > 0 {
						w.t.Errorf("%s reported %+v", id, lost[0])
					}
				}
			})
		})
	}
}

func TestEndOfARetiredLinkAffectsOnlyItsWork(t *testing.T) {
	for name, tt := range map[string]struct {
		end       func(w *world)
		connected bool
	}{
		"relay closes":      {func(w *world) { w.nodes["c"].Close() }, true},
		"relay is killed":   {func(w *world) { w.net.Kill("c"); w.nodes["c"].Abort() }, true},
		"relay goes silent": {func(w *world) { w.net.Cut("c", transporttest.Any) }, true},
		"peer is dropped":   {func(w *world) { w.nodes["a"].Drop("b", false) }, false},
		"peer is aborted":   {func(w *world) { w.nodes["a"].Drop("b", true) }, false},
		"peer closes":       {func(w *world) { w.nodes["b"].Close() }, false},
	} {
		t.Run(name, func(t *testing.T) {
			triangle(t, relayVia("c"), func(w *world, a, b *transport.Kernel) {
				detour(w, a)
				down := make(chan error, 1)
				record(w, b, "box", 0) // accepts nothing, so the call stays open
				ctx, cancel := contextFor(w, time.Hour)
				defer cancel()
				go func() {
					_, err := a.Call(ctx, "b", "box", body(""))
					down <- err
				}()
				w.net.Heal("a", "b")
				elapse(11 * time.Second)
				wantVia(w, a, "b", "")
				ups := a.Stats().LinksUp
				tt.end(w)
				select {
				case err := <-down:
					if !errors.Is(err, transport.ErrNodeDown) {
						w.t.Errorf("the call got %v, want ErrNodeDown", err)
					}
				case <-time.After(time.Minute):
					w.t.Error("the call did not fail")
				}
				if tt.connected {
					recovers(w, a, "b", time.Millisecond)
					if a.Stats().LinksUp != ups {
						w.t.Error("the direct link was replaced")
					}
				}
			})
		})
	}
}

// The direct dial arrives long before the end of the requests that are queued on the relay.
func TestRetiredLinkDeliversItsBacklogFirst(t *testing.T) {
	triangle(t, relayVia("c"), func(w *world, a, b *transport.Kernel) {
		detour(w, a)
		w.net.Heal("a", "b")
		w.route("c", "b", 2*time.Millisecond, 200_000)
		box := record(w, b, "box", -1)
		elapse(9500 * time.Millisecond)
		const n = 80
		for i := range n {
			if i == n-10 {
				elapse(time.Second)
			}
			if err := a.Cast(w.t.Context(), "b", "box", transport.Message{Body: append(make([]byte, 10_000), byte(i))}); err != nil {
				w.t.Fatal(err)
			}
		}
		elapse(6 * time.Second)
		wantVia(w, a, "b", "")
		got := box.bodies()
		for i := range n {
			if i >= len(got) || got[i][10_000] != byte(i) {
				w.t.Fatalf("%d of %d casts arrived, and cast %d is missing or out of order", len(got), n, i)
			}
		}
	})
}
