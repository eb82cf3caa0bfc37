package transport_test

import (
	"context"
	"errors"
	"io"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/clusterluck/clusterluck/transport"
	"github.com/clusterluck/clusterluck/transport/transporttest"
	"github.com/clusterluck/clusterluck/transport/wire"
)

// A node that sends GOAWAY and then goes silent must neither block its restarted process from connecting nor delay the peer's
// Close.
func TestSilenceAfterGoAway(t *testing.T) {
	pair(t, func(w *world, a, b *transport.Kernel) {
		a.Register("echo", &echo{})
		for _, way := range [][2]string{{"a", "b"}, {"b", "a"}} {
			w.net.Set(way[0], way[1], transporttest.Faults{DelayMin: 10 * time.Millisecond, DelayMax: 10 * time.Millisecond})
		}
		go b.Close()
		elapse(15 * time.Millisecond)
		w.net.Cut("a", "b") // b's GOAWAY has arrived, and a's answer is lost
		w.net.Kill("b")
		settle()
		if p, _ := a.Peer("b"); p.Connected {
			w.t.Fatal("the GOAWAY did not arrive")
		}
		w.net.Heal("a", "b")
		b = w.start("b", nil)
		b.Know("a", "a:1")
		start := time.Now()
		if _, err := b.Call(w.t.Context(), "a", "echo", body("x")); err != nil || time.Since(start) > 200*time.Millisecond {
			w.t.Errorf("a call of the next start: %v after %v", err, time.Since(start))
		}
		if a.Close(); time.Since(start) > time.Second {
			w.t.Errorf("closing took %v", time.Since(start))
		}
	})
}

// A hung peer delays Close by at most twice the drain timeout, and Abort not at all, even if a shutdown is already in progress.
func TestCloseWithAHungPeer(t *testing.T) {
	const drain = 5 * time.Second
	tests := []struct {
		name  string
		begin func(w *world, a, b *transport.Kernel) // runs before end
		end   func(a *transport.Kernel)
		want  time.Duration
	}{
		{"close", nil, func(a *transport.Kernel) { a.Close() }, 2 * drain},
		{"abort", nil, (*transport.Kernel).Abort, 0},
		{"close with a full socket", func(w *world, a, _ *transport.Kernel) {
			for range 5 { // fills the write queue
				a.Cast(w.t.Context(), "b", "box", transport.Message{Body: make([]byte, 60_000)})
			}
		}, func(a *transport.Kernel) { a.Close() }, 2 * drain},
		{"close while a link ends", func(_ *world, a, _ *transport.Kernel) {
			a.Drop("b", false)
			elapse(time.Second)
		}, func(a *transport.Kernel) { a.Close() }, 2*drain - time.Second},
		{"abort while a link ends", func(_ *world, a, _ *transport.Kernel) {
			a.Drop("b", false)
			elapse(time.Second)
		}, (*transport.Kernel).Abort, 0},
		{"abort while it closes", func(_ *world, a, _ *transport.Kernel) {
			go a.Close()
			elapse(time.Second)
		}, (*transport.Kernel).Abort, 0},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			pair(t, func(w *world, a, b *transport.Kernel) {
				w.net.Change("a", "b", func(f *transporttest.Faults) { f.Buffer = 100_000 })
				w.net.Freeze("b")
				if tt.begin != nil {
					tt.begin(w, a, b)
				}
				start := time.Now()
				tt.end(a)
				if took := time.Since(start); took != tt.want {
					w.t.Errorf("took %v, want %v: %+v", took, tt.want, w.seen("a", transport.LinkDown))
				}
				w.net.Kill("b")
			})
		})
	}
}

// A prompt is a service that replies to each call before Deliver returns.
type prompt struct{ baseService }

func (prompt) Deliver(d *transport.Delivery) bool {
	if !d.Call.IsZero() {
		d.Call.Reply(nil)
	}
	return true
}

// Replies that the reader is still buffering must be written before a graceful close. The closing goroutine must block for them,
// not poll: in a bubble, a busy loop would stop the clock.
func TestDropWaitsForBufferedReplies(t *testing.T) {
	pair(t, func(w *world, a, b *transport.Kernel) {
		g := newGate()
		b.Register("prompt", prompt{})
		b.Register("gate", g)
		b.Register("hole", &hole{})
		w.net.Set("a", "b", transporttest.Faults{Rate: 1 << 20, MSS: 1400})
		for range 2 { // the second write blocks on the full socket
			a.Cast(w.t.Context(), "b", "hole", transport.Message{Body: make([]byte, 60_000)})
			elapse(time.Millisecond)
		}
		ctx, cancel := contextFor(w, time.Minute)
		defer cancel()
		end := make(chan error, 1)
		go func() { _, err := a.Call(ctx, "b", "prompt", body("x")); end <- err }()
		synctest.Wait() // so that the call is batched with the next cast, which blocks b's reader
		a.Cast(ctx, "b", "gate", body("x"))
		elapse(10 * time.Millisecond)
		go b.Drop("a", false) // b sends GOAWAY before it reads the call and the cast
		<-g.reached
		elapse(7 * time.Second)
		close(g.open)
		if err := <-end; err != nil {
			w.t.Errorf("the call that was answered ended with %v", err)
		}
	})
}

// After Abort, a call that was in flight may have been handled, so it is not NotDelivered. A call made afterward is.
func TestCallsOfAnAbortedNodeMayHaveBeenHandled(t *testing.T) {
	pair(t, func(w *world, a, b *transport.Kernel) {
		box := record(w, b, "box", -1)
		end := make(chan error, 1)
		go func() { _, err := a.Call(context.Background(), "b", "box", body("x")); end <- err }()
		if n := len(box.calls()); n != 1 {
			w.t.Fatalf("%d calls arrived", n)
		}
		a.Abort()
		if err := <-end; !errors.Is(err, transport.ErrNodeDown) || transport.NotDelivered(err) {
			w.t.Errorf("the call that arrived ended with %v, NotDelivered %v", err, transport.NotDelivered(err))
		}
		if _, err := a.Call(context.Background(), "b", "box", body("x")); !transport.NotDelivered(err) {
			w.t.Errorf("the call after the end: %v, which may have been handled", err)
		}
	})
}

func TestCastsThatCrossAGoAwayAreConfirmed(t *testing.T) {
	bubble(t, func(w *world) {
		a, b := w.start("a", nil), w.start("b", nil)
		box := record(w, a, "box", -1)
		w.route("a", "b", 20*time.Millisecond, 0)
		w.connect(a, "b")
		a.Drop("b", false)
		if err := b.Cast(w.t.Context(), "a", "box", body("x")); err != nil {
			w.t.Fatal(err)
		}
		if got, lost := box.bodies(), w.seen("b", transport.Unconfirmed); len(got) != 1 || len(lost) > 0 {
			w.t.Errorf("%d casts arrived and %d were unconfirmed, want 1 and 0", len(got), len(lost))
		}
	})
}

// A holder passes each call to the test, which answers it.
type holder struct {
	baseService
	calls chan transport.CallRef
}

func (h holder) Deliver(d *transport.Delivery) bool {
	h.calls <- d.Call
	return true
}

// withOpenCall runs test while b holds a call from a, on a path with the given buffer. result waits for the call.
func withOpenCall(t *testing.T, buffer int, test func(w *world, b *transport.Kernel, call transport.CallRef, result func() error)) {
	pair(t, func(w *world, a, b *transport.Kernel) {
		w.net.Set(transporttest.Any, transporttest.Any, transporttest.Faults{DelayMin: time.Millisecond, DelayMax: time.Millisecond, Buffer: buffer})
		h, errs := holder{calls: make(chan transport.CallRef, 1)}, make(chan error, 1)
		b.Register("holder", h)
		go func() {
			_, err := a.Call(w.t.Context(), "b", "holder", body("x"))
			errs <- err
		}()
		test(w, b, <-h.calls, func() error { return <-errs })
	})
}

func TestCloseSendsTheLastReply(t *testing.T) {
	for _, buffer := range []int{64 << 10, 4 << 20} {
		for _, size := range []int{wire.BodyMax, wire.BodyMax + 1, 2 << 20} {
			withOpenCall(t, buffer, func(w *world, b *transport.Kernel, call transport.CallRef, result func() error) {
				call.Reply(make([]byte, size))
				b.Close()
				if err := result(); err != nil {
					w.t.Errorf("a reply of %d bytes, with a buffer of %d: %v", size, buffer, err)
				}
			})
		}
	}
}

func TestCloseSendsAReplyButDoesNotWaitForItsStream(t *testing.T) {
	withOpenCall(t, 4<<20, func(w *world, b *transport.Kernel, call transport.CallRef, result func() error) {
		endless, writer := io.Pipe()
		defer writer.Close()
		call.ReplyStream([]byte("header"), endless)
		began := time.Now()
		b.Close()
		if err, took := result(), time.Since(began); err != nil || took > 100*time.Millisecond {
			w.t.Errorf("the call ended with %v, and Close took %v", err, took)
		}
	})
}

func TestCloseLogsTheRepliesThatItCutsOff(t *testing.T) {
	bubble(t, func(w *world) {
		var log strings.Builder
		a := w.start("a", nil)
		b := w.start("b", func(c *transport.Config) { c.Logger = slog.New(slog.NewTextHandler(&log, nil)) })
		w.connect(a, "b")
		h := holder{calls: make(chan transport.CallRef, 1)}
		b.Register("holder", h)
		go a.Call(w.t.Context(), "b", "holder", body("x"))
		call := <-h.calls

		w.net.Hold("b", "a")
		call.Reply(make([]byte, 8<<20))
		b.Close()
		if !strings.Contains(log.String(), `did not close in time" node=a count=1`) {
			w.t.Errorf("the log lacks the reply:\n%s", &log)
		}
	})
}
