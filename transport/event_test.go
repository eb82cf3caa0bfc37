package transport_test

import (
	"context"
	"fmt"
	"log/slog"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/clusterluck/clusterluck/transport"
	"github.com/clusterluck/clusterluck/transport/internal/testenv"
)

// told returns the link events for node that id has received, in order: + for LinkUp and - for LinkDown.
func (w *world) told(id, node string) (signs string) {
	settle()
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, e := range w.events[id] {
		switch {
		case e.Node != node:
		case e.Kind == transport.LinkUp:
			signs += "+"
		case e.Kind == transport.LinkDown:
			signs += "-"
		}
	}
	return signs
}

// A new connection may open while the old one is still draining. The old one's LinkDown must come before the new one's LinkUp, or
// it would appear to refer to the new one.
func TestLinkEventsAlternate(t *testing.T) {
	pair(t, func(w *world, a, b *transport.Kernel) {
		box := record(w, a, "box", -1)
		end := make(chan error, 1)
		go func() { _, err := b.Call(w.t.Context(), "a", "box", body("slow")); end <- err }()
		call := box.calls()[0]
		a.Drop("b", false) // the connection stays open until b has its reply
		settle()
		w.connect(a, "b")
		for _, at := range [][2]string{{"a", "b"}, {"b", "a"}} {
			if got := w.told(at[0], at[1]); got != "+-+" {
				w.t.Errorf("%s was told %s while the first connection ends, want +-+", at[0], got)
			}
		}
		call.Reply(nil)
		if err := <-end; err != nil {
			w.t.Errorf("the call that the old connection was kept for: %v", err)
		}
		elapse(20 * time.Second)
		for _, at := range [][2]string{{"a", "b"}, {"b", "a"}} {
			if got := w.told(at[0], at[1]); got != "+-+" {
				w.t.Errorf("%s was told %s in the end, want +-+", at[0], got)
			}
		}
	})
}

// A flapping peer must not exhaust memory while OnEvent is slow. OnEvent still learns the final link state, and the number of
// connections that were coalesced.
func TestLinksThatFlapDoNotFillTheMemory(t *testing.T) {
	if testing.Short() {
		t.Skip("too slow for -short")
	}
	testenv.SkipUnderRace(t, "needs 1,200 connections to reach the limit; smaller tests cover reconnection")
	bubble(t, func(w *world) {
		const flaps, most = 1200, 1100
		open := make(chan struct{})
		var got []transport.Event
		a := w.start("a", func(c *transport.Config) {
			c.OnEvent = func(e transport.Event) { <-open; got = append(got, e) }
		})
		a.Keep("away", "away:1")
		b := w.start("b", func(c *transport.Config) { c.OnEvent = nil })
		for range flaps {
			w.connect(b, "a")
			b.Drop("a", true)
			elapse(10 * time.Second)
		}
		w.connect(b, "a")
		close(open)
		settle()
		ups, flapped, failed, last := uint64(0), uint64(0), uint64(0), transport.EventKind(0)
		for _, e := range got {
			switch e.Kind {
			case transport.LinkUp, transport.LinkDown:
				if e.Kind == last {
					w.t.Fatalf("%v twice in a row", e.Kind)
				}
				if last = e.Kind; last == transport.LinkUp {
					ups++
				}
			case transport.Flapped:
				flapped += e.Count
			case transport.DialFailed:
				failed += 1 + e.Count
			}
		}
		if len(got) > most || last != transport.LinkUp || ups+flapped != flaps+1 {
			w.t.Errorf("%d events, the last of %d connections is %v, and %d were not told; there were %d", len(got), ups, last, flapped, flaps+1)
		}
		want := uint64(0)
		for _, n := range a.Stats().DialsFailed {
			want += n
		}
		if failed != want || want < most {
			w.t.Errorf("%d failed attempts were told of %d", failed, want)
		}
	})
}

// An OnEvent or a logger that never returns must not block Close or Abort indefinitely.
func TestCloseDoesNotHangOnBlockedOnEvent(t *testing.T) {
	for name, end := range map[string]func(*transport.Kernel){"Close": func(k *transport.Kernel) { k.Close() }, "Abort": (*transport.Kernel).Abort} {
		bubble(t, func(w *world) {
			read := make(chan struct{})
			var told atomic.Int64
			a := w.start("a", func(c *transport.Config) {
				c.OnEvent = func(transport.Event) { told.Add(1); <-read }
				c.Logger = slog.New(slog.NewTextHandler(blockedWriter(read), nil))
			})
			w.connect(w.start("b", nil), "a")
			settle()
			ended := make(chan struct{})
			go func() { end(a); close(ended) }()
			select {
			case <-ended:
			case <-time.After(16 * time.Second): // just over three drain timeouts
				w.t.Errorf("%s waits for OnEvent and the log", name)
			}
			close(read)
			settle()
			if n := told.Load(); n != 1 {
				w.t.Errorf("OnEvent is called %d times, also after %s has returned", n, name)
			}
		})
	}
}

// A blockedWriter is a log writer that blocks until the channel is closed.
type blockedWriter chan struct{}

func (r blockedWriter) Write(p []byte) (int, error) { <-r; return len(p), nil }

// Peers can also invent node IDs, so pending loss events must stay bounded when each names a new node.
func TestLossEventsForManyNodesAreBounded(t *testing.T) {
	bubble(t, func(w *world) {
		const n, most = 10_000, 4200 // one batch being delivered, and one pending
		open := make(chan struct{})
		events, sum := 0, uint64(0)
		a := w.start("a", func(c *transport.Config) {
			c.OnEvent = func(e transport.Event) { <-open; events, sum = events+1, sum+e.Count }
		})
		for i := range n {
			a.Report(transport.Event{Kind: transport.Lost, Node: fmt.Sprint("node", i), Server: "box", Count: 1, Reason: "closed"})
		}
		close(open)
		settle()
		if events > most || sum != n {
			w.t.Errorf("%d casts of %d were told of, in %d events", sum, n, events)
		}
	})
}

// A castingWriter is a log writer that casts each line to node b.
type castingWriter struct {
	k atomic.Pointer[transport.Kernel]
}

func (c *castingWriter) Write(p []byte) (int, error) {
	if k := c.k.Load(); k != nil {
		k.Cast(context.Background(), "b", "log", transport.Message{Body: p})
	}
	return len(p), nil
}

// A node's logger may send through that node without deadlock.
func TestLoggerMayUseItsOwnNode(t *testing.T) {
	var log castingWriter
	a := node(t, "a", func(c *transport.Config) { c.Logger = slog.New(slog.NewTextHandler(&log, nil)) })
	b := node(t, "b", nil)
	e := &echo{casts: make(chan string, 100)}
	b.Register("log", e)
	log.k.Store(a)
	within(t, 5*time.Second, "connecting", func() { a.Connect(t.Context(), b.Addr()) })
	select {
	case got := <-e.casts:
		if !strings.Contains(got, "link-up") {
			t.Errorf("logged %q", got)
		}
	case <-time.After(5 * time.Second):
		t.Error("nothing was logged")
	}
}
