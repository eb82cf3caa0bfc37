package transport_test

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/clusterluck/clusterluck/transport"
	"github.com/clusterluck/clusterluck/transport/transporttest"
)

// A monitor fires exactly once, with the reason, however the server ends.
func TestMonitorsTellWhyAServerEnded(t *testing.T) {
	tests := []struct {
		name string
		end  func(w *world, b *transport.Kernel, s transport.Service)
		want error
	}{
		{"stop", func(_ *world, b *transport.Kernel, s transport.Service) { b.Unregister("box", s, nil) }, transport.ErrStopped},
		{"crash", func(_ *world, b *transport.Kernel, s transport.Service) { b.Unregister("box", s, transport.ErrCrashed) }, transport.ErrCrashed},
		{"crash and go on", func(_ *world, b *transport.Kernel, s transport.Service) { b.Down("box", s, transport.ErrCrashed) }, transport.ErrCrashed},
		{"node closes", func(_ *world, b *transport.Kernel, _ transport.Service) { b.Close() }, transport.ErrNodeDown},
		{"node dies", func(w *world, _ *transport.Kernel, _ transport.Service) { w.net.Kill("b") }, transport.ErrNodeDown},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			pair(t, func(w *world, a, b *transport.Kernel) {
				box := record(w, b, "box", -1)
				var got, other []error
				a.Monitor("b", "box", func(err error) { got = append(got, err) })
				stop := a.Monitor("b", "box", func(err error) { other = append(other, err) })
				settle()
				stop()
				stop()
				if len(got) > 0 {
					w.t.Fatalf("fired before the end: %v", got)
				}
				tt.end(w, b, box)
				settle()
				if len(got) != 1 || !errors.Is(got[0], tt.want) {
					w.t.Errorf("the monitor got %v, want %v", got, tt.want)
				}
				if len(other) > 0 {
					w.t.Errorf("a stopped monitor got %v", other)
				}
			})
		})
	}
	pair(t, func(w *world, a, _ *transport.Kernel) {
		var got []error
		for _, at := range [][2]string{{"b", "nobody"}, {"zed", "box"}} {
			a.Monitor(at[0], at[1], func(err error) { got = append(got, err) })
			settle()
		}
		if len(got) != 2 || !errors.Is(got[0], transport.ErrNoServer) || !errors.Is(got[1], transport.ErrUnknownNode) {
			w.t.Errorf("monitors of a missing server and of an unknown node got %v", got)
		}
	})
}

// After MaxRetries failed dials, the kernel emits GaveUp and reports the queued casts as dropped.
func TestGivesUpAfterMaxRetries(t *testing.T) {
	bubble(t, func(w *world) {
		a := w.start("a", func(c *transport.Config) { c.MaxRetries = 3 })
		a.Keep("b", "b:1")
		for i := range 5 {
			if err := a.Cast(w.t.Context(), "b", "box", body(fmt.Sprint(i))); err != nil {
				w.t.Fatal(err)
			}
		}
		elapse(time.Minute)
		if n := len(w.seen("a", transport.DialFailed)); n != 3 {
			w.t.Errorf("%d attempts, want 3", n)
		}
		if n := len(w.seen("a", transport.GaveUp)); n != 1 {
			w.t.Errorf("%d GaveUp events, want 1", n)
		}
		if drops := w.drops("a"); len(drops) != 1 || drops["box gave-up"] != 5 {
			w.t.Errorf("the queue was reported as %v", drops)
		}
		b := w.start("b", nil) // a later request tries again
		box := record(w, b, "box", -1)
		if err := a.Cast(w.t.Context(), "b", "box", body("later")); err != nil {
			w.t.Fatal(err)
		}
		if got := box.bodies(); len(got) != 1 || got[0] != "later" {
			w.t.Errorf("after it came back the node got %q", got)
		}
	})
}

// The reconnect backoff grows within its limits, and never becomes a busy loop, even if the peer rejects each dial immediately.
func TestReconnectsWithBackoff(t *testing.T) {
	bubble(t, func(w *world) {
		a := w.start("a", nil)
		b := w.start("b", func(c *transport.Config) {
			c.Admit = func(transport.Peer) error { return &transport.StatusError{Code: "later", Text: "not now"} }
		})
		a.Keep("b", "b:1")
		elapse(time.Minute)
		failed := w.seen("a", transport.DialFailed)
		if n := len(failed); n < 12 || n > 35 {
			w.t.Errorf("%d attempts in a minute", n)
		}
		for i := range failed[1:] {
			if pause := failed[i+1].Time.Sub(failed[i].Time); pause < 50*time.Millisecond || pause > 5*time.Second+time.Second/10 {
				w.t.Errorf("pause %d is %v", i, pause)
			}
		}
		if e := failed[0]; e.Reason != "status" || !strings.Contains(e.Err.Error(), "not now") {
			w.t.Errorf("the refusal arrived as %q: %v", e.Reason, e.Err)
		}
		b.Close()
	})
}

// DialNow skips the rest of the backoff, but is rate-limited so that it cannot cause a busy loop.
func TestDialNowSkipsTheBackoff(t *testing.T) {
	bubble(t, func(w *world) {
		a := w.start("a", nil)
		b := w.start("b", func(c *transport.Config) {
			c.Admit = func(transport.Peer) error { return &transport.StatusError{Code: "later", Text: "not now"} }
		})
		a.Keep("b", "b:1")
		for range 1000 {
			elapse(time.Millisecond)
			a.DialNow("b")
		}
		p, _ := a.Peer("b") // the last DialNow may cause one more attempt, after the second
		if n := p.Attempts; n < 150 || n > 201 {
			w.t.Errorf("%d attempts in a second, want one in 5 ms: a twentieth of the least pause", n)
		}
		b.Close()
	})
}

func TestDialNowRightAfterAFailedAttempt(t *testing.T) {
	bubble(t, func(w *world) {
		a := w.start("a", nil)
		w.start("b", func(c *transport.Config) {
			c.Admit = func(transport.Peer) error { return &transport.StatusError{Code: "later", Text: "not now"} }
		})
		a.Keep("b", "b:1")
		elapse(time.Millisecond)
		a.DialNow("b")
		elapse(10 * time.Millisecond)
		if p, _ := a.Peer("b"); p.Attempts != 2 {
			w.t.Errorf("got %d attempts, want a second one after Backoff.Min/20", p.Attempts)
		}
	})
}

// A link that was dialed on demand closes when idle, and opens again.
func TestIdleLinksClose(t *testing.T) {
	bubble(t, func(w *world) {
		a := w.start("a", func(c *transport.Config) { c.IdleTimeout = 3 * time.Second })
		b := w.start("b", nil)
		b.Register("echo", &echo{})
		a.Know("b", "b:1")
		for range 3 {
			if _, err := a.Call(w.t.Context(), "b", "echo", body("x")); err != nil {
				w.t.Fatal(err)
			}
			elapse(2 * time.Second)
			if p, _ := a.Peer("b"); !p.Connected {
				w.t.Error("closed before it was idle for long enough")
			}
			elapse(5 * time.Second)
			if p, _ := a.Peer("b"); p.Connected {
				w.t.Error("an idle link is open")
			}
		}
		box := record(w, b, "box", -1)
		go a.Call(w.t.Context(), "b", "box", body("waits"))
		elapse(4500 * time.Millisecond)
		if p, _ := a.Peer("b"); !p.Connected {
			w.t.Error("closed while a call waits")
		}
		box.calls()[0].Reply(nil)
		elapse(5 * time.Second)
		downs := w.seen("b", transport.LinkDown)
		if len(downs) != 4 || downs[0].Reason != "closed" {
			w.t.Errorf("the other side saw %+v", downs)
		}
		a.Keep("b", "")
		elapse(time.Minute)
		if p, _ := a.Peer("b"); !p.Connected || len(w.seen("b", transport.LinkDown)) != 4 {
			w.t.Error("a kept link was closed")
		}
	})
}

// Pings detect a silent partition, so calls fail at the ping timeout instead of their deadlines.
func TestSilentNodesAreNoticed(t *testing.T) {
	pair(t, func(w *world, a, b *transport.Kernel) {
		record(w, b, "box", -1)
		elapse(time.Hour)
		if n := len(w.seen("a", transport.LinkDown)); n > 0 {
			w.t.Fatalf("%d links broke in an idle hour", n)
		}
		w.net.Cut("a", "b")
		start := time.Now()
		ctx, cancel := contextFor(w, time.Hour)
		defer cancel()
		_, err := a.Call(ctx, "b", "box", body("x"))
		if took := time.Since(start); !errors.Is(err, transport.ErrNodeDown) || took > 17*time.Second || took < 9*time.Second {
			w.t.Errorf("Call = %v after %v", err, took)
		}
		if downs := w.seen("a", transport.LinkDown); len(downs) != 1 || downs[0].Reason != "timeout" {
			w.t.Errorf("reported as %+v", downs)
		}
	})
}

// A node that dials another node with its own ID is rejected with the code "same-id".
func TestSameIDIsRefused(t *testing.T) {
	bubble(t, func(w *world) {
		a := w.start("a", nil)
		host := w.net.Host("elsewhere")
		twin := w.start("a", func(c *transport.Config) { c.Network, c.Addr = host, "elsewhere:1" })
		defer a.Close()
		_, err := twin.Connect(w.t.Context(), "a:1")
		var status *transport.StatusError
		if !errors.As(err, &status) || status.Code != "same-id" {
			w.t.Errorf("Connect to a node of the same id: %v", err)
		}
		if _, err := a.Connect(w.t.Context(), "a:1"); err == nil {
			w.t.Error("a node connects to itself")
		}
	})
}

// A node that restarts on another port is reachable there as soon as it has connected.
func TestRestartOnAnotherPort(t *testing.T) {
	pair(t, func(w *world, a, b *transport.Kernel) {
		a.Keep("b", "")
		b.Abort()
		b = w.start("b", func(c *transport.Config) { c.Addr = "b:2" })
		box := record(w, b, "box", -1)
		w.connect(b, "a")
		if err := a.Cast(w.t.Context(), "b", "box", body("x")); err != nil {
			w.t.Fatal(err)
		}
		if got := box.bodies(); len(got) != 1 {
			w.t.Errorf("the restarted node got %q", got)
		}
		if p, _ := a.Peer("b"); p.Addr != "b:2" {
			w.t.Errorf("its address is known as %s", p.Addr)
		}
	})
}

// A kept node is dialed at the address given to Keep, such as a service name, even after it has connected from another address.
func TestKeptNodesAreDialedAtTheGivenAddress(t *testing.T) {
	bubble(t, func(w *world) {
		a := w.start("a", nil)
		a.Keep("b", "service:1")
		b := w.start("b", nil)
		w.connect(b, "a")
		if p, _ := a.Peer("b"); !p.Connected || p.Addr != "service:1" {
			w.t.Errorf("the node that was kept at service:1 is known as %+v", p)
		}
		b.Abort()
		w.start("b", func(c *transport.Config) { c.Network, c.Addr = w.net.Host("service"), "service:1" })
		elapse(10 * time.Second)
		if p, _ := a.Peer("b"); !p.Connected {
			w.t.Errorf("the node moved, and is not found: %+v", p)
		}
	})
}

// If a kept node's address has no host, the node is dialed at the host that it last connected from.
func TestKeptNodesWithoutAHostAreFollowed(t *testing.T) {
	for name, keep := range map[string]func(a *transport.Kernel){
		"kept": func(a *transport.Kernel) { a.Keep("b", ":1") },
		"kept and known": func(a *transport.Kernel) {
			a.Keep("b", "service:1")
			a.Know("b", ":1")
		},
	} {
		bubble(t, func(w *world) {
			a := w.start("a", nil)
			keep(a)
			for _, host := range []string{"here", "there"} {
				b := w.start("b", func(c *transport.Config) { c.Network, c.Addr = w.net.Host(host), host+":1" })
				w.connect(b, "a")
				if p, _ := a.Peer("b"); p.Addr != host+":1" {
					w.t.Errorf("%s: the node is %s, and known as %+v", name, host, p)
				}
				b.Abort()
				settle()
			}
		})
	}
}

// When a connection breaks, its unacknowledged casts are reported as Unconfirmed, by server.
func TestBreakReportsUnconfirmedCasts(t *testing.T) {
	pair(t, func(w *world, a, b *transport.Kernel) {
		box := record(w, b, "box", -1)
		for range 200 {
			a.Cast(w.t.Context(), "b", "box", body("x"))
		}
		arrived := len(box.bodies())
		w.net.Cut("a", "b")
		for range 30 {
			a.Cast(w.t.Context(), "b", "box", body("lost"))
			a.Cast(w.t.Context(), "b", "other", body("lost"))
		}
		elapse(time.Minute)
		lost := map[string]uint64{}
		for _, e := range w.seen("a", transport.Unconfirmed) {
			lost[e.Server] += e.Count
		}
		if arrived != 200 || lost["other"] != 30 || lost["box"] < 30 || lost["box"] > 30+64 || len(lost) != 2 {
			w.t.Errorf("%d casts of 200 arrived before, and %v were reported", arrived, lost)
		}
		if s := a.Stats(); s.Unconfirmed != lost["box"]+lost["other"] {
			w.t.Errorf("Stats count %d", s.Unconfirmed)
		}
	})
}

// A broken connection immediately fails its calls, pings and streams, and services on both sides get LinkDown.
func TestBreakFailsWorkInFlight(t *testing.T) {
	pair(t, func(w *world, a, b *transport.Kernel) {
		box := record(w, b, "box", -1)
		back := record(w, a, "back", -1)
		long := body(strings.Repeat("x", 5<<20))
		source := &countingReader{r: new(longStream), closed: make(chan struct{})}
		results := make(chan error, 4)
		w.net.Change("a", "b", func(f *transporttest.Faults) { f.Rate = 1 << 20 })
		go func() { _, err := a.Call(w.t.Context(), "b", "box", transport.Message{Stream: source}); results <- err }()
		go func() { _, err := a.Call(w.t.Context(), "b", "box", long); results <- err }()
		elapse(time.Second)
		w.net.Cut("a", "b")
		go func() { _, err := a.Ping(w.t.Context(), "b"); results <- err }()
		elapse(100 * time.Millisecond)
		w.net.Heal("a", "b")
		w.net.Reset("a", "b")
		start := time.Now()
		for range 3 {
			if err := <-results; !errors.Is(err, transport.ErrNodeDown) || time.Since(start) > 100*time.Millisecond {
				w.t.Errorf("%v after %v", err, time.Since(start))
			}
		}
		settle()
		select {
		case <-source.closed:
		default:
			w.t.Error("the source of a stream is still open")
		}
		if n := len(box.got); n != 1 {
			w.t.Errorf("%d requests arrived, want the stream alone and no torn body", n)
		}
		buf := make([]byte, 1<<20)
		for {
			n, err := box.got[0].Stream.Read(buf)
			if err != nil {
				if !errors.Is(err, transport.ErrNodeDown) {
					w.t.Errorf("the reader of a broken stream got %v", err)
				}
				break
			}
			clear(buf[:n])
		}
		if box.downs != 1 || back.downs != 1 {
			w.t.Errorf("the services got %d and %d calls of LinkDown, want 1 each", box.downs, back.downs)
		}
	})
}

// A broken connection also ends a stream whose reader is stalled, and discards calls that are backlogged for a full service.
func TestBreakEndsStalledWork(t *testing.T) {
	pair(t, func(w *world, a, b *transport.Kernel) {
		box, full := record(w, b, "box", -1), record(w, b, "full", 0)
		source := &countingReader{r: new(longStream), closed: make(chan struct{})}
		go a.Call(w.t.Context(), "b", "box", transport.Message{Stream: source})
		go a.Call(w.t.Context(), "b", "full", body("call"))
		settle()
		a.Cast(w.t.Context(), "b", "full", body("cast"))
		settle()
		w.net.Reset("a", "b")
		settle()
		select {
		case <-source.closed:
		default:
			w.t.Error("the source of a stream is still open")
		}
		full.take(-1)
		if got := full.bodies(); len(got) != 1 || got[0] != "cast" {
			w.t.Errorf("after the break %q was delivered, want the cast alone", got)
		}
		if len(box.got) != 1 {
			w.t.Error("the stream never began")
		}
	})
}

// Unregister rejects the service's backlogged requests, and frees its name.
func TestUnregisterRejectsTheBacklog(t *testing.T) {
	pair(t, func(w *world, a, b *transport.Kernel) {
		full := record(w, b, "box", 0)
		result := make(chan error, 1)
		go func() { _, err := a.Call(w.t.Context(), "b", "box", body("x")); result <- err }()
		for range 2 {
			a.Cast(w.t.Context(), "b", "box", body("x"))
		}
		settle()
		b.Unregister("box", &recorder{}, nil) // no effect: the name belongs to another service
		if _, ok := b.Lookup("box"); !ok {
			w.t.Fatal("a service lost its name to another's Unregister")
		}
		if err := b.Register("box", &recorder{}); !errors.Is(err, transport.ErrNameTaken) {
			w.t.Errorf("a second service of one name: %v", err)
		}
		b.Unregister("box", full, nil)
		if err := <-result; !errors.Is(err, transport.ErrNoServer) {
			w.t.Errorf("the call that waited got %v", err)
		}
		if drops := w.drops("a"); len(drops) != 1 || drops["box no-server"] != 2 {
			w.t.Errorf("the casts that waited were reported as %v", drops)
		}
		if box := record(w, b, "box", -1); a.Cast(w.t.Context(), "b", "box", body("new")) != nil || len(box.bodies()) != 1 {
			w.t.Error("the name cannot be used again")
		}
	})
}

// A restarted node's connection immediately replaces the half-open connection of its previous process.
func TestRestartReplacesHalfOpenLink(t *testing.T) {
	pair(t, func(w *world, a, b *transport.Kernel) {
		w.net.Cut("a", "b") // so that a does not see the close
		b.Abort()
		settle()
		w.net.Heal("a", "b")
		if p, _ := a.Peer("b"); !p.Connected {
			w.t.Fatal("the end was told")
		}
		start := time.Now()
		b = w.start("b", nil)
		b.Register("echo", &echo{})
		w.connect(b, "a")
		if _, err := a.Call(w.t.Context(), "b", "echo", body("x")); err != nil || time.Since(start) > 100*time.Millisecond {
			w.t.Errorf("after a restart: %v after %v", err, time.Since(start))
		}
	})
}

// A node may redial before its peer has noticed that the old connection is broken. The peer pings the old one, and accepts the
// new one if there is no answer.
func TestRedialOverHalfOpenLink(t *testing.T) {
	pair(t, func(w *world, a, b *transport.Kernel) {
		a.Keep("b", "")
		w.net.CutOneWay("a", "b")
		a.Drop("b", true) // b does not see the close
		settle()
		w.net.Heal("a", "b")
		b.Register("echo", &echo{})
		start := time.Now()
		a.Keep("b", "b:1")
		m := body("x")
		m.Wait = true
		if _, err := a.Call(w.t.Context(), "b", "echo", m); err != nil || time.Since(start) > 2*time.Second {
			w.t.Errorf("after %v: %v", time.Since(start), err)
		}
	})
}

// Casts delivered before a graceful close are not reported as Unconfirmed, whichever side closes.
func TestGracefulCloseLosesNothing(t *testing.T) {
	for _, closer := range []string{"a", "b"} {
		pair(t, func(w *world, a, b *transport.Kernel) {
			box := record(w, b, "box", -1)
			for range 150 {
				a.Cast(w.t.Context(), "b", "box", body("x"))
			}
			if closer == "b" {
				settle()
			}
			start := time.Now()
			w.nodes[closer].Close()
			if took := time.Since(start); took > time.Second {
				w.t.Errorf("%s took %v to close", closer, took)
			}
			if n := len(box.bodies()); n != 150 {
				w.t.Errorf("%s closed: %d casts of 150 arrived", closer, n)
			}
			if lost := w.seen("a", transport.Unconfirmed); len(lost) > 0 {
				w.t.Errorf("%s closed: reported %+v", closer, lost)
			}
		})
	}
}
