package transport_test

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"runtime"
	"testing"
	"time"

	"github.com/clusterluck/clusterluck/transport"
)

// A slowReader yields a byte a second.
type slowReader struct{ left int }

func (r *slowReader) Read(p []byte) (int, error) {
	if r.left == 0 {
		return 0, io.EOF
	}
	pass(time.Second)
	r.left--
	p[0] = 'x'
	return 1, nil
}

// A link is idle when nothing at all is under way on it, not when no request was
// sent for a while.
func TestIdleMeansThatNothingIsUnderWay(t *testing.T) {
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
				pass(19 * time.Second)
				if len(w.seen("a", transport.LinkDown)) > 0 {
					w.t.Error("closed in the midst of it")
				}
				if end != nil {
					end()
				}
				pass(10 * time.Second)
				if len(w.seen("a", transport.LinkDown)) == 0 {
					w.t.Error("open though nothing is under way any more")
				}
			})
		})
	}
	bubble(t, func(w *world) {
		a, b := w.start("a", func(c *transport.Config) { c.IdleTimeout = 3 * time.Second }), w.start("b", nil)
		w.connect(b, "a")
		pass(time.Minute)
		if p, _ := a.Peer("b"); !p.Connected {
			w.t.Error("a link that the other node dialed was closed")
		}
	})
}

// Whoever drops a node in order has the streams that are open to their ends, in
// both directions and on whichever side the drop began.
func TestDropWaitsForStreams(t *testing.T) {
	for _, dropper := range []string{"a", "b"} {
		pair(t, func(w *world, a, b *transport.Kernel) {
			box := record(w, b, "box", -1)
			const size = 2 << 20 // more than may be under way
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
			pass(10 * time.Second)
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

// Calls that are given up, answered just then or not, must neither keep a link
// open for ever nor let one close under a call that is under way.
func TestGivenUpCallsDoNotMiscountThoseUnderWay(t *testing.T) {
	bubble(t, func(w *world) {
		a, b := w.start("a", func(c *transport.Config) { c.IdleTimeout = 3 * time.Second }), w.start("b", nil)
		w.connect(a, "b")
		box := record(w, a, "box", -1)
		for range 5 { // the caller gives up while the answer is on its way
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
		pass(15 * time.Second)
		box.calls()[5].Reply(nil)
		if err := <-end; err != nil {
			w.t.Errorf("a call under way ended with %v", err)
		}
		pass(10 * time.Second)
		if len(w.seen("a", transport.LinkDown)) == 0 {
			w.t.Error("the link is open though nothing is under way any more")
		}
	})
}

// With QuietIdle a program that watches over nodes itself pays nothing for connections
// that carry nothing. While it waits for a node, that is watched all the same.
func TestQuietLinksAreWatchedWhileTheyAreUsed(t *testing.T) {
	tests := []struct {
		name string
		use  func(w *world, a *transport.Kernel)
		down bool // the connection is given up when the node is silent
	}{
		{"a call", func(w *world, a *transport.Kernel) {
			ctx, cancel := contextFor(w, time.Hour)
			defer cancel()
			if _, err := a.Call(ctx, "b", "box", body("x")); !errors.Is(err, transport.ErrNodeDown) {
				w.t.Errorf("the call ended with %v", err)
			}
		}, true},
		{"a cast", func(w *world, a *transport.Kernel) { a.Cast(w.t.Context(), "b", "box", body("x")) }, true},
		{"news", func(w *world, a *transport.Kernel) {
			a.Cast(w.t.Context(), "b", "box", transport.Message{Body: []byte("x"), NoQueue: true})
		}, false},
		{"a monitor", func(_ *world, a *transport.Kernel) { a.Monitor("b", "box", func(error) {}) }, true},
		{"nothing", func(*world, *transport.Kernel) {}, false},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			bubble(t, func(w *world) {
				quiet := func(c *transport.Config) { c.QuietIdle = true }
				a, b := w.start("a", quiet), w.start("b", quiet)
				w.connect(a, "b")
				record(w, b, "box", -1)
				a.Cast(w.t.Context(), "b", "box", body("x"))
				pass(time.Minute)
				before, _ := a.Peer("b")
				pass(time.Hour)
				if after, _ := a.Peer("b"); after.BytesIn != before.BytesIn || after.BytesOut != before.BytesOut {
					w.t.Errorf("%d bytes were said in an idle hour", after.BytesIn+after.BytesOut-before.BytesIn-before.BytesOut)
				}
				w.net.Cut("a", "b")
				tt.use(w, a)
				pass(20 * time.Second)
				if downs := len(w.seen("a", transport.LinkDown)); downs > 0 != tt.down {
					w.t.Errorf("the silent node was given up %d times", downs)
				}
			})
		})
	}
}

// An idle link forgets its calls, but not which answers are too late.
func TestLateAnswersFindNoLaterCall(t *testing.T) {
	pair(t, func(w *world, a, b *transport.Kernel) {
		box := record(w, b, "box", -1)
		if _, err := a.Call(w.t.Context(), "b", "box", body("first")); !errors.Is(err, transport.ErrTimeout) {
			w.t.Fatal(err)
		}
		pass(time.Minute)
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

// Links share what they read into: those that are idle keep nothing of it.
func TestIdleLinksKeepNoInput(t *testing.T) {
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
		heap() // twice, and the pools are empty
		heap()
	}
	if grew := heap() - before; grew > most {
		t.Errorf("%d nodes with a link take %d bytes", n, grew)
	}
}

// goroutines returns how many there are. runtime.NumGoroutine also counts one that
// has ended, until its thread puts it away; a list of stacks does not.
func goroutines() int {
	buf := make([]byte, 1<<20)
	return bytes.Count(buf[:runtime.Stack(buf, true)], []byte("\ngoroutine ")) + 1 // the first begins the text
}

// An idle link has one goroutine at each end.
func TestIdleLinksHaveOneGoroutine(t *testing.T) {
	bubble(t, func(w *world) {
		quiet := func(c *transport.Config) { c.QuietIdle = true }
		a, b := w.start("a", quiet), w.start("b", quiet)
		w.connect(a, "b")
		pass(time.Minute)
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
		pass(time.Minute)
		if rests := goroutines(); rests != idle {
			w.t.Errorf("%d goroutines when the link is idle again, and %d before", rests, idle)
		}
	})
}
