package transport_test

import (
	"sync/atomic"
	"testing"
	"time"

	"github.com/clusterluck/clusterluck/transport"
	"github.com/clusterluck/clusterluck/transport/transporttest"
)

// lostRace runs a test in which the first dial from a to b has lost its SYN, so that a reaches b
// through c. The direct path is still cut. If narrow is set, it drops the large packets of a.
func lostRace(t *testing.T, narrow bool, test func(w *world, a *transport.Kernel)) {
	t.Helper()
	bubble(t, func(w *world) {
		w.start("c", relayVia())
		a := w.start("a", func(c *transport.Config) {
			relayVia("c")(c)
			findByID(c)
			if narrow {
				c.Network = blackHole{c.Network, "b", new(atomic.Bool)}
			}
		})
		b := w.start("b", relayVia("c"))
		if err := b.Register("echo", &echo{}); err != nil {
			w.t.Fatal(err)
		}
		w.connect(a, "c")
		w.connect(b, "c")

		w.net.Cut("a", "b")
		recovers(w, a, "b", time.Second)
		wantVia(w, a, "b", "c")
		test(w, a)
	})
}

// Under packet loss, many dials lose such a race. Only a path that stays broken deserves a full echo.
func TestOnlyTheFirstTestAfterALostRaceIsShort(t *testing.T) {
	const fullEcho = 16 << 10
	tests := []struct {
		name      string
		healAfter time.Duration
		wantFull  bool
	}{
		{"one SYN was lost", 0, false},
		{"the path failed a test", 16 * time.Second, true},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			lostRace(t, false, func(w *world, a *transport.Kernel) {
				elapse(tt.healAfter)
				w.net.Heal("a", "b")
				elapse(11 * time.Second)

				wantVia(w, a, "b", "")
				if sent := w.net.Stats("a", "b").Bytes; (sent > fullEcho) != tt.wantFull {
					w.t.Errorf("a sent %d bytes on the direct path; want a full echo: %v", sent, tt.wantFull)
				}
			})
		})
	}
}

func TestShortTestFindsAPathThatDropsLargePackets(t *testing.T) {
	lostRace(t, true, func(w *world, a *transport.Kernel) {
		w.net.Heal("a", "b")
		if failed := largeCalls(w, "a", "b", time.Minute); failed > 0 {
			w.t.Errorf("%d calls failed", failed)
		}
		wantVia(w, a, "b", "c")
	})
}

// The search continues with the next relay, so a stall of the first one is not worth a test.
func TestRequestForARelayDoesNotTestItsLink(t *testing.T) {
	triangle(t, nil, func(w *world, a, _ *transport.Kernel) {
		e := w.start("e", relayVia())
		w.connect(e, "c")
		w.connect(e, "d")
		w.net.Cut("a", "e")
		w.net.Set("c", "a", transporttest.Faults{Hold: true})
		before := w.net.Stats("a", "c").Dials

		if err := a.Know("e", "e:1"); err != nil {
			w.t.Fatal(err)
		}
		if _, err := a.Ping(w.t.Context(), "e"); err != nil {
			w.t.Fatal(err)
		}
		elapse(time.Second)

		wantVia(w, a, "e", "d")
		if dials := w.net.Stats("a", "c").Dials - before; dials > 0 {
			w.t.Errorf("a dialed the stalled relay %d times, want 0", dials)
		}
	})
}

// A search has no alternative to its last relay, so it must not wait for keepalives to find that link dead.
func TestForgottenLinkToTheOnlyRelayIsReplaced(t *testing.T) {
	bubble(t, func(w *world) {
		var firewall tracker
		a := w.start("a", func(c *transport.Config) {
			relayVia("c")(c)
			findByID(c)
			firewall.install(c)
		})
		b := w.start("b", nil)
		if err := b.Register("echo", &echo{}); err != nil {
			w.t.Fatal(err)
		}
		w.start("c", relayVia())
		w.connect(a, "c")
		w.connect(b, "c")
		w.net.Cut("a", "b")
		firewall.flushes.Add(1)

		go a.Ping(w.t.Context(), "b")
		elapse(4 * time.Second)
		if downs := w.seen("a", transport.LinkDown); len(downs) != 1 {
			w.t.Errorf("got the LinkDown events %+v, want that of the relay", downs)
		}
		recovers(w, a, "b", 4*time.Second)
		wantVia(w, a, "b", "c")
	})
}
