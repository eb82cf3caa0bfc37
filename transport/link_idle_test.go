package transport_test

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"runtime"
	"testing"
	"testing/synctest"
	"time"

	"github.com/clusterluck/clusterluck/transport"
)

// A slowReader returns one byte per second.
type slowReader struct{ left int }

func (r *slowReader) Read(p []byte) (int, error) {
	if r.left == 0 {
		return 0, io.EOF
	}
	elapse(time.Second)
	r.left--
	p[0] = 'x'
	return 1, nil
}

// A link is idle only when it has no open call, stream or monitor, however long ago the last request was sent.
func TestLinkWithOpenWorkIsNotIdle(t *testing.T) {
	tests := []struct {
		name  string
		begin func(w *world, a, b *transport.Kernel) (end func())
	}{
		{"a stream to the other node", func(w *world, a, b *transport.Kernel) func() {
			box := record(w, b, "box", -1)
			go a.Call(w.t.Context(), "b", "box", transport.Message{Stream: &slowReader{20}})
			box.calls()[0].Reply(nil)
			go io.Copy(io.Discard, box.got[0].Stream)
			return nil
		}},
		{"a stream from it", func(w *world, a, b *transport.Kernel) func() {
			box := record(w, b, "box", -1)
			go func() {
				got, err := a.Call(w.t.Context(), "b", "box", body("x"))
				if err != nil {
					w.t.Error(err)
					return
				}
				if all, err := io.ReadAll(got.Stream); len(all) != 20 || err != nil {
					w.t.Errorf("the stream ended after %d bytes of 20: %v", len(all), err)
				}
			}()
			box.calls()[0].ReplyStream(nil, &slowReader{20})
			return nil
		}},
		{"a monitor", func(w *world, a, b *transport.Kernel) func() {
			record(w, b, "box", -1)
			return a.Monitor("b", "box", func(err error) { w.t.Errorf("the monitor got %v", err) })
		}},
		{"a monitor of the other node", func(w *world, a, b *transport.Kernel) func() {
			record(w, a, "box", -1)
			return b.Monitor("a", "box", func(err error) { w.t.Errorf("the monitor got %v", err) })
		}},
		{"a call of the other node", func(w *world, a, b *transport.Kernel) func() {
			box := record(w, a, "box", -1)
			ctx, cancel := contextFor(w, time.Minute)
			go func() {
				defer cancel()
				if _, err := b.Call(ctx, "a", "box", body("x")); err != nil {
					w.t.Errorf("the call ended with %v", err)
				}
			}()
			return func() { box.calls()[0].Reply(nil) }
		}},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			bubble(t, func(w *world) {
				a, b := w.start("a", func(c *transport.Config) { c.IdleTimeout = 3 * time.Second }), w.start("b", nil)
				w.connect(a, "b")
				end := tt.begin(w, a, b)
				elapse(19 * time.Second)
				if len(w.seen("a", transport.LinkDown)) > 0 {
					w.t.Error("closed while in use")
				}
				if end != nil {
					end()
				}
				elapse(10 * time.Second)
				if len(w.seen("a", transport.LinkDown)) == 0 {
					w.t.Error("still open although it is idle")
				}
			})
		})
	}
	bubble(t, func(w *world) {
		a, b := w.start("a", func(c *transport.Config) { c.IdleTimeout = 3 * time.Second }), w.start("b", nil)
		w.connect(b, "a")
		elapse(time.Minute)
		if p, _ := a.Peer("b"); !p.Connected {
			w.t.Error("a link that the other node dialed was closed")
		}
	})
}

// A graceful Drop lets open streams finish, in both directions, whichever side calls it.
func TestDropWaitsForStreams(t *testing.T) {
	for _, dropper := range []string{"a", "b"} {
		pair(t, func(w *world, a, b *transport.Kernel) {
			box := record(w, b, "box", -1)
			const size = 2 << 20 // more than a stream's window
			data := make([]byte, size)
			var answer []byte
			go func() {
				got, err := a.Call(w.t.Context(), "b", "box", transport.Message{Stream: io.MultiReader(&slowReader{2}, bytes.NewReader(data))})
				if err != nil {
					w.t.Error(err)
					return
				}
				answer, _ = io.ReadAll(got.Stream)
			}()
			box.calls()[0].ReplyStream(nil, io.MultiReader(&slowReader{2}, bytes.NewReader(data)))
			var request []byte
			go func() { request, _ = io.ReadAll(box.got[0].Stream) }()
			settle()
			w.nodes[dropper].Drop(map[string]string{"a": "b", "b": "a"}[dropper], false)
			elapse(10 * time.Second)
			settle()
			if len(request) != size+2 || len(answer) != size+2 {
				w.t.Errorf("%s drops: %d and %d bytes of %d arrived", dropper, len(request), len(answer), size+2)
			}
			if p, _ := a.Peer("b"); p.Connected {
				w.t.Error("still connected")
			}
		})
	}
}

// A cancellation that races with its reply must not corrupt the count of open calls. The link would otherwise never become idle,
// or close during a call.
func TestCanceledCallsKeepTheOpenCallCount(t *testing.T) {
	bubble(t, func(w *world) {
		a, b := w.start("a", func(c *transport.Config) { c.IdleTimeout = 3 * time.Second }), w.start("b", nil)
		w.connect(a, "b")
		box := record(w, a, "box", -1)
		for range 5 { // the caller cancels while the reply is in flight
			ctx, cancel := contextFor(w, time.Minute)
			done := make(chan struct{})
			go func() { defer close(done); b.Call(ctx, "a", "box", body("x")) }()
			call := box.calls()[len(box.got)-1]
			call.Reply(nil)
			cancel()
			<-done
		}
		ctx, cancel := contextFor(w, time.Minute)
		defer cancel()
		end := make(chan error, 1)
		go func() { _, err := b.Call(ctx, "a", "box", body("x")); end <- err }()
		settle()
		elapse(15 * time.Second)
		box.calls()[5].Reply(nil)
		if err := <-end; err != nil {
			w.t.Errorf("a call in flight ended with %v", err)
		}
		elapse(10 * time.Second)
		if len(w.seen("a", transport.LinkDown)) == 0 {
			w.t.Error("the link is still open although it is idle")
		}
	})
}

// With QuietIdle, an idle connection carries no pings. It is still pinged while a request or a monitor depends on the peer.
func TestQuietLinksArePingedWhileInUse(t *testing.T) {
	tests := []struct {
		name string
		use  func(w *world, a *transport.Kernel)
		down bool // whether the connection times out once the peer is silent
	}{
		{"a call", func(w *world, a *transport.Kernel) {
			ctx, cancel := contextFor(w, time.Hour)
			defer cancel()
			if _, err := a.Call(ctx, "b", "box", body("x")); !errors.Is(err, transport.ErrNodeDown) {
				w.t.Errorf("the call ended with %v", err)
			}
		}, true},
		{"a cast", func(w *world, a *transport.Kernel) { a.Cast(w.t.Context(), "b", "box", body("x")) }, true},
		{"a cast that is not queued", func(w *world, a *transport.Kernel) {
			a.Cast(w.t.Context(), "b", "box", transport.Message{Body: []byte("x"), NoQueue: true})
		}, true},
		{"news", func(w *world, a *transport.Kernel) {
			a.Cast(w.t.Context(), "b", "news", transport.Message{Body: []byte("x"), NoQueue: true})
		}, false},
		{"a monitor", func(_ *world, a *transport.Kernel) { a.Monitor("b", "box", func(error) {}) }, true},
		{"nothing", func(*world, *transport.Kernel) {}, false},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			bubble(t, func(w *world) {
				quiet := func(c *transport.Config) { c.QuietIdle, c.BestEffort = true, []string{"news"} }
				a, b := w.start("a", quiet), w.start("b", quiet)
				w.connect(a, "b")
				record(w, b, "box", -1)
				a.Cast(w.t.Context(), "b", "box", body("x"))
				elapse(time.Minute)
				before, _ := a.Peer("b")
				elapse(time.Hour)
				if after, _ := a.Peer("b"); after.BytesIn != before.BytesIn || after.BytesOut != before.BytesOut {
					w.t.Errorf("%d bytes were exchanged in an idle hour", after.BytesIn+after.BytesOut-before.BytesIn-before.BytesOut)
				}
				w.net.Cut("a", "b")
				tt.use(w, a)
				elapse(20 * time.Second)
				if downs := len(w.seen("a", transport.LinkDown)); downs > 0 != tt.down {
					w.t.Errorf("the link to the silent node went down %d times", downs)
				}
			})
		})
	}
}

// The peer has acknowledged every cast, so only the sender that waits for credit depends on it.
func TestQuietLinkIsPingedWhileASenderIsBlocked(t *testing.T) {
	bubble(t, func(w *world) {
		quiet := func(c *transport.Config) { c.QuietIdle = true }
		a, b := w.start("a", quiet), w.start("b", quiet)
		w.connect(a, "b")
		record(w, b, "box", 0)
		go func() {
			for m := (transport.Message{Body: make([]byte, 60_000), NoQueue: true}); a.Cast(w.t.Context(), "b", "box", m) == nil; {
			}
		}()
		elapse(time.Minute)

		w.net.Cut("a", "b")
		elapse(20 * time.Second)
		if len(w.seen("a", transport.LinkDown)) != 1 {
			w.t.Error("the link to the silent node is still up")
		}
	})
}

// An idle link frees its call table, but must still discard late replies to earlier calls.
func TestLateReplyAfterIdleIsDiscarded(t *testing.T) {
	pair(t, func(w *world, a, b *transport.Kernel) {
		box := record(w, b, "box", -1)
		if _, err := a.Call(w.t.Context(), "b", "box", body("first")); !errors.Is(err, transport.ErrTimeout) {
			w.t.Fatal(err)
		}
		elapse(time.Minute)
		got := make(chan string, 1)
		go func() {
			answer, err := a.Call(w.t.Context(), "b", "box", body("second"))
			got <- fmt.Sprint(string(answer.Body), err)
		}()
		calls := box.calls()
		calls[0].Reply([]byte("late"))
		settle()
		calls[1].Reply([]byte("right"))
		if answer := <-got; answer != "right<nil>" {
			w.t.Errorf("the second call got %q", answer)
		}
	})
}

// Read buffers are pooled, and an idle link must not hold one.
func TestIdleLinksHoldNoReadBuffer(t *testing.T) {
	const n, most = 20, 400 << 10
	victim := node(t, "victim", nil)
	victim.Register("prompt", prompt{})
	before := heap()
	for i := range n {
		k := node(t, fmt.Sprint("n", i), nil)
		if _, err := k.Connect(t.Context(), victim.Addr()); err != nil {
			t.Fatal(err)
		}
		if _, err := k.Call(t.Context(), "victim", "prompt", transport.Message{}); err != nil {
			t.Fatal(err)
		}
		heap() // two collections empty the pools
		heap()
	}
	if grew := heap() - before; grew > most {
		t.Errorf("%d nodes with a link take %d bytes", n, grew)
	}
}

// goroutines returns the number of the bubble's goroutines once all are blocked. It reads a stack dump, because
// runtime.NumGoroutine also counts those of earlier tests, which can end at any time.
func goroutines() int {
	synctest.Wait()
	buf := make([]byte, 1<<20)
	return bytes.Count(buf[:runtime.Stack(buf, true)], []byte(", synctest bubble "))
}

// An idle link has one goroutine at each end.
func TestIdleLinksHaveOneGoroutine(t *testing.T) {
	bubble(t, func(w *world) {
		quiet := func(c *transport.Config) { c.QuietIdle = true }
		a, b := w.start("a", quiet), w.start("b", quiet)
		w.connect(a, "b")
		elapse(time.Minute)
		idle := goroutines()
		record(w, a, "box", -1)
		record(w, b, "box", -1)
		for range 3 {
			a.Cast(w.t.Context(), "b", "box", body("x"))
			b.Cast(w.t.Context(), "a", "box", body("x"))
		}
		settle()
		if used := goroutines(); used != idle+2 {
			w.t.Errorf("%d goroutines while the link is used, and %d before", used, idle)
		}
		elapse(time.Minute)
		if rests := goroutines(); rests != idle {
			w.t.Errorf("%d goroutines when the link is idle again, and %d before", rests, idle)
		}
	})
}
