package transport_test

import (
	"testing"
	"time"

	"github.com/clusterluck/clusterluck/transport"
	"github.com/clusterluck/clusterluck/transport/wire"
)

// A serviceFunc passes every request to a function.
type serviceFunc struct {
	baseService
	deliver func(*transport.Delivery)
}

func (s *serviceFunc) Deliver(d *transport.Delivery) bool {
	s.deliver(d)
	return true
}

func TestWakeWaitsForTheEndOfTheRecord(t *testing.T) {
	const casts = 10
	k := node(t, "k", nil)
	wake, delivered := make(chan struct{}, casts), 0
	k.Register("s", &serviceFunc{deliver: func(d *transport.Delivery) {
		if delivered++; delivered == 1 {
			d.Wake(wake)
		}
		if len(wake) > 0 {
			t.Errorf("woken before request %d was delivered", delivered)
		}
		clone, now := *d, make(chan struct{}, 1)
		if clone.Wake(now); len(now) != 1 {
			t.Error("Wake on a copy of the Delivery was deferred")
		}
	}})
	newFakePeer(t, k).send(flood(casts, func(int) wire.Msg { return named(wire.KindCast, "s", wire.Msg{}) }))
	within(t, time.Minute, "waking", func() { <-wake })
	if delivered != casts {
		t.Errorf("woken after %d requests, want %d", delivered, casts)
	}
}

func TestReplyBufferedWaitsForAWrite(t *testing.T) {
	tests := []struct {
		name string
		then func(first, second transport.CallRef)
		want time.Duration
	}{
		{"timer", func(_, _ transport.CallRef) {}, time.Millisecond},
		{"flush", func(first, _ transport.CallRef) { first.Link().Flush() }, 0},
		{"another reply", func(_, second transport.CallRef) { second.Reply(nil) }, 0},
		{"no call remains", func(_, second transport.CallRef) { second.ReplyBuffered(nil) }, 0},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			pair(t, func(w *world, a, b *transport.Kernel) {
				calls := make(chan transport.CallRef, 1)
				b.Register("s", &serviceFunc{deliver: func(d *transport.Delivery) { calls <- d.Call }})
				for range 2 { // the second round reuses the timer
					done := make(chan error)
					go func() {
						_, err := a.Call(w.t.Context(), "b", "s", body("first"))
						done <- err
					}()
					first := <-calls
					go a.Call(w.t.Context(), "b", "s", body("second"))
					second := <-calls
					settle()
					start := time.Now()
					first.ReplyBuffered(nil)
					tt.then(first, second)
					if err, took := <-done, time.Since(start); err != nil || took.Round(100*time.Microsecond) != tt.want {
						w.t.Errorf("the call returned %v after %v, want nil after %v", err, took, tt.want)
					}
					if tt.name == "timer" || tt.name == "flush" {
						second.Reply(nil)
					}
					settle()
				}
			})
		})
	}
}

// An ACK waits for the replies to open calls, but not for longer than a buffered reply.
func TestAckDoesNotWaitForASlowCall(t *testing.T) {
	pair(t, func(w *world, a, b *transport.Kernel) {
		b.Register("hole", &hole{})
		go a.Call(w.t.Context(), "b", "hole", body("never answered"))
		settle()
		for range 63 {
			a.Cast(w.t.Context(), "b", "hole", body("x"))
		}
		<-time.After(2 * time.Millisecond)
		if n := a.Unacknowledged("b"); n != 0 {
			w.t.Errorf("%d of 64 requests are unacknowledged, want 0", n)
		}
	})
}

// The time that a call spends waiting to be sent is deducted from its TTL.
func TestWaitingCallKeepsItsDeadline(t *testing.T) {
	for _, waitFor := range []string{"the connection", "the window"} {
		t.Run(waitFor, func(t *testing.T) {
			bubble(t, func(w *world) {
				a, b := w.start("a", nil), w.start("b", func(c *transport.Config) { c.Window = 256 << 10 })
				var got time.Time
				b.Register("hole", &hole{})
				b.Register("s", &serviceFunc{deliver: func(d *transport.Delivery) {
					got = d.Deadline
					d.Call.Reply(nil)
				}})
				a.Know("b", b.Addr())
				if waitFor == "the window" {
					w.connect(a, "b")
				}
				w.net.Hold("a", "b")
				if waitFor == "the window" {
					for range 5 {
						a.Cast(w.t.Context(), "b", "hole", transport.Message{Body: make([]byte, 60<<10)})
					}
				}
				time.AfterFunc(time.Second, func() { w.net.Heal("a", "b") })
				want := time.Now().Add(a.CallTimeout())
				if _, err := a.Call(w.t.Context(), "b", "s", body("x")); err != nil || got.Sub(want).Abs() > 5*time.Millisecond {
					w.t.Errorf("after waiting for %s: error %v, and the deadline moved by %v", waitFor, err, got.Sub(want))
				}
			})
		})
	}
}
