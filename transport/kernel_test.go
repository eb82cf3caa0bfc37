package transport_test

import (
	"errors"
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/clusterluck/clusterluck/transport"
)

func TestCallReachesAnotherNode(t *testing.T) {
	a, b := node(t, "a", nil), node(t, "b", nil)
	e := &echo{casts: make(chan string, 10)}
	if err := b.Register("echo", e); err != nil {
		t.Fatal(err)
	}
	if id, err := a.Connect(t.Context(), b.Addr()); err != nil || id != "b" {
		t.Fatalf("Connect = %q, %v", id, err)
	}
	for i := range 100 {
		want := fmt.Sprint("hello ", i)
		got, err := a.Call(t.Context(), "b", "echo", transport.Message{Body: []byte(want)})
		if err != nil || string(got.Body) != want {
			t.Fatalf("Call = %q, %v, want %q", got.Body, err, want)
		}
	}
	_, err := a.Call(t.Context(), "b", "nobody", transport.Message{})
	if !errors.Is(err, transport.ErrNoServer) {
		t.Fatalf("a call to a missing server: %v", err)
	}
	big := make([]byte, 5<<20)
	for i := range big {
		big[i] = byte(i * 7)
	}
	got, err := a.Call(t.Context(), "b", "echo", transport.Message{Body: big})
	if err != nil || string(got.Body) != string(big) {
		t.Fatalf("a long call: %d bytes, %v", len(got.Body), err)
	}
	if err := a.Cast(t.Context(), "b", "echo", transport.Message{Body: []byte("cast")}); err != nil {
		t.Fatal(err)
	}
	if got := <-e.casts; got != "cast" {
		t.Fatalf("cast arrived as %q", got)
	}
	if rtt, err := b.Ping(t.Context(), "a"); err != nil || rtt <= 0 {
		t.Fatalf("Ping = %v, %v", rtt, err)
	}
}

// The rejection must be immediate on a link that has carried calls, and not only on a new one.
func TestCallToMissingServerFailsAtOnceOnAUsedLink(t *testing.T) {
	for _, earlier := range []int{2, 100} {
		pair(t, func(w *world, a, b *transport.Kernel) {
			if err := b.Register("echo", &echo{}); err != nil {
				w.t.Fatal(err)
			}
			for range earlier {
				if _, err := a.Call(w.t.Context(), "b", "echo", body("hello")); err != nil {
					w.t.Fatal(err)
				}
			}

			start := time.Now() // on the fake clock, where only the network's latency takes time
			_, err := a.Call(w.t.Context(), "b", "nobody", transport.Message{})
			if took := time.Since(start); !errors.Is(err, transport.ErrNoServer) || took > 100*time.Microsecond {
				w.t.Errorf("after %d calls, got %v in %v, want ErrNoServer at once", earlier, err, took)
			}
		})
	}
}

// Concurrent calls that exceed the socket buffer must arrive intact.
func TestManyLongCallsOverTCP(t *testing.T) {
	a, b := node(t, "a", func(c *transport.Config) { c.CallTimeout = time.Minute }), node(t, "b", nil)
	b.Register("echo", &echo{})
	if _, err := a.Connect(t.Context(), b.Addr()); err != nil {
		t.Fatal(err)
	}
	var wait sync.WaitGroup
	for i := range 200 {
		wait.Go(func() {
			for j := range 5 {
				want := strings.Repeat(fmt.Sprintf("%d-%d ", i, j), 6000)
				got, err := a.Call(t.Context(), "b", "echo", transport.Message{Body: []byte(want)})
				if err != nil || string(got.Body) != want {
					t.Errorf("call %d of caller %d: %d bytes of %d, %v", j, i, len(got.Body), len(want), err)
				}
			}
		})
	}
	wait.Wait()
}

// If Advertise has port 0, the node advertises that host with the port that it listens on.
func TestAdvertiseUsesTheBoundPort(t *testing.T) {
	a, b := node(t, "a", nil), node(t, "b", func(c *transport.Config) { c.Advertise = "localhost:0" })
	if !strings.HasPrefix(b.Addr(), "localhost:") {
		t.Errorf("others are to dial %s, want localhost", b.Addr())
	}
	if _, err := a.Connect(t.Context(), b.Addr()); err != nil {
		t.Error(err)
	}
}
