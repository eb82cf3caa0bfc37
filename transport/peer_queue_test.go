package transport_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/clusterluck/clusterluck/transport"
	"github.com/clusterluck/clusterluck/transport/transporttest"
)

// A full queue drops its oldest non-urgent casts, by count or by bytes, and reports each. The rest arrive in order, urgent ones
// first.
func TestQueueDropsAndReportsTheOldest(t *testing.T) {
	tests := []struct {
		name       string
		len, bytes int
		size       int
		want       int // normal casts that arrive
	}{
		{"by count", 100, 1 << 20, 10, 90},
		{"by bytes", 1000, 10_000, 197, 40}, // 200 bytes with the name; 10 urgent casts stay
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			bubble(t, func(w *world) {
				a := w.start("a", func(c *transport.Config) { c.QueueLen, c.QueueBytes = tt.len, tt.bytes })
				a.Know("b", "b:1")
				fill := func(s string) string { return s + strings.Repeat(".", tt.size-len(s)) }
				var want []string
				for i := range 10 {
					m := body(fill(fmt.Sprint("urgent ", i)))
					m.Urgent = true
					want = append(want, string(m.Body))
					if err := a.Cast(w.t.Context(), "b", "box", m); err != nil {
						w.t.Fatal(err)
					}
				}
				const sent = 500
				for i := range sent {
					if err := a.Cast(w.t.Context(), "b", "box", body(fill(fmt.Sprint(i)))); err != nil {
						w.t.Fatal(err)
					}
				}
				for i := sent - tt.want; i < sent; i++ {
					want = append(want, fill(fmt.Sprint(i)))
				}
				if p, _ := a.Peer("b"); p.Queued != 10+tt.want || p.QueuedBytes != (10+tt.want)*(tt.size+3) {
					w.t.Errorf("%d casts of %d bytes wait", p.Queued, p.QueuedBytes)
				}
				b := w.start("b", nil)
				box := record(w, b, "box", -1)
				elapse(6 * time.Second)
				if got := box.bodies(); !slices.Equal(got, want) {
					w.t.Errorf("%d casts arrived, want %d, or out of order", len(got), len(want))
				}
				var count, bytes uint64
				for _, e := range w.seen("a", transport.Dropped) {
					if e.Reason != "queue" || e.Server != "box" || e.Node != "b" {
						w.t.Errorf("reported as %+v", e)
					}
					count, bytes = count+e.Count, bytes+e.Bytes
				}
				dropped := uint64(sent - tt.want)
				if count != dropped || bytes != dropped*uint64(tt.size+3) || a.Stats().Dropped["queue"] != count {
					w.t.Errorf("%d drops of %d bytes reported, want %d", count, bytes, dropped)
				}
			})
		})
	}
}

// If the connection breaks while the queue is being flushed, the flush continues on the next connection.
func TestQueueSurvivesBreaks(t *testing.T) {
	bubble(t, func(w *world) {
		a := w.start("a", func(c *transport.Config) { c.QueueLen = 100_000 })
		a.Know("b", "b:1")
		const n, size = 2000, 4000
		for i := range n {
			a.Cast(w.t.Context(), "b", "box", body(fmt.Sprintf("%0*d", size, i)))
		}
		b := w.start("b", nil)
		w.net.Change("a", "b", func(f *transporttest.Faults) { f.Rate = 1 << 20 })
		box := record(w, b, "box", -1)
		for range 4 {
			elapse(1500 * time.Millisecond)
			w.net.Reset("a", "b")
		}
		elapse(20 * time.Second)
		got := box.bodies()
		if !slices.IsSorted(got) || len(slices.Compact(slices.Clone(got))) != len(got) {
			w.t.Error("casts arrived twice or out of order")
		}
		var lost uint64
		for _, e := range w.seen("a", transport.Unconfirmed) {
			lost += e.Count
		}
		if ups := len(w.seen("a", transport.LinkUp)); ups < 3 {
			w.t.Errorf("only %d connections: the breaks came too late", ups)
		}
		if len(got) == n || uint64(len(got))+lost < n {
			w.t.Errorf("%d of %d casts arrived and %d were reported", len(got), n, lost)
		}
	})
}

// A dequeued cast that could not be sent returns to the front of the queue. A full service's backlog is still delivered after the
// break.
func TestQueueResumesInOrder(t *testing.T) {
	bubble(t, func(w *world) {
		a := w.start("a", nil)
		a.Know("b", "b:1")
		const n = 40
		for i := range n {
			a.Cast(w.t.Context(), "b", "box", body(fmt.Sprintf("%050000d", i)))
		}
		b := w.start("b", func(c *transport.Config) { c.Window = 512 << 10 })
		box := record(w, b, "box", 0)
		elapse(6 * time.Second)
		w.net.Reset("a", "b")
		settle()
		box.take(-1)
		elapse(time.Second)
		got := box.bodies()
		for i := range n {
			if i >= len(got) || got[i] != fmt.Sprintf("%050000d", i) {
				w.t.Fatalf("%d casts of %d arrived; the %d. is missing or out of order", len(got), n, i)
			}
		}
	})
}

// Close reports the casts that are queued for an unreachable node as dropped.
func TestCloseReportsTheQueue(t *testing.T) {
	bubble(t, func(w *world) {
		a := w.start("a", nil)
		a.Know("b", "b:1")
		for range 3 {
			a.Cast(w.t.Context(), "b", "box", body("x"))
		}
		a.Close()
		if s := a.Stats(); s.Dropped["closed"] != 3 {
			w.t.Errorf("dropped: %v", s.Dropped)
		}
		if err := a.Cast(w.t.Context(), "b", "box", body("x")); !errors.Is(err, transport.ErrClosed) {
			w.t.Errorf("a cast on a closed node: %v", err)
		}
		if _, err := a.Call(w.t.Context(), "b", "box", body("x")); !errors.Is(err, transport.ErrClosed) {
			w.t.Errorf("a call on a closed node: %v", err)
		}
	})
}

// A NoQueue cast to a disconnected node is dropped instead of queued.
func TestNoQueueCastsAreDropped(t *testing.T) {
	bubble(t, func(w *world) {
		a := w.start("a", nil)
		a.Know("b", "b:1")
		m := body("x")
		m.NoQueue = true
		for range 3 {
			if err := a.Cast(w.t.Context(), "b", "box", m); !errors.Is(err, transport.ErrNotConnected) || !transport.NotDelivered(err) {
				w.t.Errorf("Cast = %v", err)
			}
		}
		if s := a.Stats(); s.Dropped["not-connected"] != 3 || s.QueuedCasts != 0 {
			w.t.Errorf("Stats = %+v", s)
		}
	})
}

// A call with Message.Wait is sent when the node appears. One without it fails as soon as a dial does.
func TestCallsToAnAbsentNode(t *testing.T) {
	bubble(t, func(w *world) {
		a := w.start("a", nil)
		a.Know("b", "b:1")
		start := time.Now()
		_, err := a.Call(w.t.Context(), "b", "echo", body("x"))
		if took := time.Since(start); !errors.Is(err, transport.ErrNotConnected) || !transport.NotDelivered(err) || took > 100*time.Millisecond {
			w.t.Errorf("Call = %v after %v", err, took)
		}
		result := make(chan error, 1)
		go func() {
			m := body("x")
			m.Wait = true
			_, err := a.Call(w.t.Context(), "b", "echo", m)
			result <- err
		}()
		elapse(time.Second) // much later, the backoff can outlast the call
		b := w.start("b", nil)
		b.Register("echo", &echo{})
		if err := <-result; err != nil {
			w.t.Errorf("a call that waits: %v", err)
		}
		w.net.Kill("b")
		settle()
		m := body("x")
		m.Wait = true
		if _, err := a.Call(w.t.Context(), "b", "echo", m); !errors.Is(err, transport.ErrTimeout) || !transport.NotDelivered(err) {
			w.t.Errorf("a waiting call to a dead node: %v", err)
		}
	})
}

// Two nodes may each connect to the other's address without knowing its name.
func TestConnectFromBothSides(t *testing.T) {
	for i := range 60 {
		bubble(t, func(w *world) {
			a, b := w.start("a", nil), w.start("b", nil)
			for _, pair := range [][2]string{{"a", "b"}, {"b", "a"}} {
				w.net.Change(pair[0], pair[1], func(f *transporttest.Faults) { f.DelayMin, f.DelayMax = time.Millisecond, 2*time.Millisecond })
			}
			ra, rb := record(w, a, "box", -1), record(w, b, "box", -1)
			var wait sync.WaitGroup
			join := func(k *transport.Kernel, to string, after int) {
				elapse(time.Duration(after) * 100 * time.Microsecond)
				if id, err := k.Connect(w.t.Context(), to+":1"); err != nil || id != to {
					w.t.Errorf("after %d: Connect(%s) = %q, %v", i, to, id, err)
				}
				for range 10 {
					if err := k.Cast(w.t.Context(), to, "box", body("x")); err != nil {
						w.t.Error(err)
					}
				}
			}
			wait.Go(func() { join(a, "b", max(i-30, 0)) })
			wait.Go(func() { join(b, "a", max(30-i, 0)) })
			wait.Wait()
			elapse(10 * time.Second)
			if x, y := len(ra.bodies()), len(rb.bodies()); x != 10 || y != 10 {
				w.t.Errorf("after %d: a got %d casts and b %d, want 10 each", i, x, y)
			}
			pa, _ := a.Peer("b")
			pb, _ := b.Peer("a")
			if !pa.Connected || !pb.Connected {
				w.t.Errorf("after %d: connected: %v and %v", i, pa.Connected, pb.Connected)
			}
		})
	}
}

// Connect finds an existing connection even if the peer advertises another address, such as a host name.
func TestConnectReusesConnectionWithAnotherAddress(t *testing.T) {
	bubble(t, func(w *world) {
		a := w.start("a", nil)
		b := w.start("b", func(c *transport.Config) { c.Advertise = "b.example:1" })
		w.connect(b, "a")
		began := time.Now()
		if id, err := a.Connect(w.t.Context(), "b:1"); id != "b" || err != nil || time.Since(began) > time.Second {
			w.t.Errorf("Connect = %q, %v after %v", id, err, time.Since(began))
		}
	})
}

// Once the node is connected, a NoQueue cast waits behind the queued casts. It is not dropped, and does not overtake them.
func TestNoQueueCastsStayBehindTheQueue(t *testing.T) {
	bubble(t, func(w *world) {
		a := w.start("a", nil)
		a.Know("b", "b:1")
		want := []string{}
		for i := range 20 {
			want = append(want, fmt.Sprintf("%050000d", i))
			a.Cast(w.t.Context(), "b", "box", body(want[i]))
		}
		b := w.start("b", nil)
		w.net.Set("a", "b", transporttest.Faults{Rate: 1 << 20})
		box := record(w, b, "box", -1)
		for p, _ := a.Peer("b"); !p.Connected; p, _ = a.Peer("b") {
			elapse(10 * time.Millisecond)
		}
		m := body("news")
		m.NoQueue = true
		if err := a.Cast(w.t.Context(), "b", "box", m); err != nil {
			w.t.Errorf("the node is connected: %v", err)
		}
		elapse(5 * time.Second)
		if got := box.bodies(); !slices.Equal(got, append(want, "news")) {
			w.t.Errorf("%d casts arrived, want %d in order", len(got), len(want)+1)
		}
	})
}

// Once LinkUp has been reported, a cast must succeed even if its context allows no waiting.
func TestCastsThatDoNotWaitUseANewLink(t *testing.T) {
	a, b := node(t, "a", nil), node(t, "b", nil)
	if _, err := a.Connect(t.Context(), b.Addr()); err != nil {
		t.Fatal(err)
	}
	ended, cancel := context.WithCancel(t.Context())
	cancel()
	for range 20 {
		if err := a.CastAtLinkUp(ended, "b", "box", transport.Message{NoQueue: true}); err != nil {
			t.Errorf("Cast = %v", err)
		}
	}
}

// Know with an empty address must not erase the known address.
func TestKnowWithoutAnAddressKeepsTheKnownOne(t *testing.T) {
	bubble(t, func(w *world) {
		a := w.start("a", nil)
		if err := a.Know("b", ""); !errors.Is(err, transport.ErrUnknownNode) {
			t.Errorf("Know of nothing: %v, want %v", err, transport.ErrUnknownNode)
		}
		w.net.Host("b")
		a.Know("b", "b:1")
		if err := a.Cast(w.t.Context(), "b", "box", body("queued")); err != nil {
			t.Fatal(err)
		}
		if err := a.Know("b", ""); err != nil {
			t.Error(err)
		}
		box := record(w, w.start("b", nil), "box", -1)
		elapse(time.Minute)
		if got := box.bodies(); len(got) != 1 {
			t.Errorf("%q arrived, want the queued cast", got)
		}
	})
}
