package transport_test

import (
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/clusterluck/clusterluck/transport"
	"github.com/clusterluck/clusterluck/transport/transporttest"
	"github.com/clusterluck/clusterluck/transport/wire"
)

func TestAbandonedRequestsLeaveTheBacklogAtOnce(t *testing.T) {
	for _, size := range []int{wire.BodyMax, wire.BodyMax + 1, initialCredit + 1, 3 << 20} {
		pair(t, func(w *world, a, b *transport.Kernel) {
			w.net.Set("a", "b", transporttest.Faults{Rate: 20 << 20}) // the longest body stays incomplete
			record(w, b, "hung", 0)
			a.Cast(w.t.Context(), "b", "hung", body("ahead"))

			ctx, cancel := contextFor(w, time.Hour)
			time.AfterFunc(50*time.Millisecond, cancel)
			go a.Cast(ctx, "b", "hung", sized(3<<20, 0))
			a.Call(ctx, "b", "hung", sized(size, 0))

			settle()
			if err := a.CheckAtRest(b, 1); err != nil {
				w.t.Errorf("a call of %d bytes: %v", size, err)
			}
		})
	}
}

func TestBackloggedCallExpiresWithoutACancel(t *testing.T) {
	pair(t, func(w *world, a, b *transport.Kernel) {
		hung := record(w, b, "hung", 0)
		ctx, cancel := contextFor(w, time.Second)
		defer cancel()
		go a.Call(ctx, "b", "hung", body("x"))
		settle()
		w.net.Hold("a", "b")
		defer w.net.Heal("a", "b")

		elapse(3 * time.Second)
		hung.take(-1)
		if len(hung.calls()) > 0 {
			w.t.Error("the backlog kept the call past its deadline")
		}
	})
}

func TestStuckBodiesDoNotDelayThoseOfOtherServices(t *testing.T) {
	tests := []struct {
		name                string
		window, size, casts int
	}{
		{"one exceeds the window", 2 << 20, 2<<20 + 1, 2},
		{"incomplete ones exceed their limit", 12 << 20, 800_000, 31},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			bubble(t, func(w *world) {
				a := w.start("a", nil)
				b := w.start("b", func(c *transport.Config) { c.Window, c.BodyMax = tt.window, tt.size })
				record(w, b, "hung", 0)
				b.Register("idle", new(pausable))
				w.connect(a, "b")
				for i := range tt.casts {
					go a.Cast(w.t.Context(), "b", "hung", transport.Message{Body: zeros()[:tt.size], Urgent: i == 0})
					settle()
				}

				if _, err := a.Call(w.t.Context(), "b", "idle", sized(tt.size, 0)); err != nil {
					w.t.Error(err)
				}
			})
		})
	}
}

func TestLimitsOnStreamsAreLoggedAndSpareBodies(t *testing.T) {
	for kind, limit := range map[string]int{"reply": replyStreamsMax, "request": requestStreamsMax} {
		bubble(t, func(w *world) {
			var log warnings
			a, b := w.start("a", log.configure), w.start("b", log.configure)
			streams := &feed{end: make(chan struct{})}
			defer close(streams.end)
			b.Register("feed", streams)
			b.Register("idle", new(pausable))
			w.connect(a, "b")

			if got := streams.open(w, a, limit+3, kind == "request"); got != limit {
				w.t.Errorf("opened %d %s streams, want %d", got, kind, limit)
			}
			log.want(w.t, 1, fmt.Sprintf("%d %s streams are open", limit, kind))
			if _, err := a.Call(w.t.Context(), "b", "idle", sized(wire.BodyMax+1, wire.BodyMax+1)); err != nil {
				w.t.Errorf("a large call beside the %s streams: %v", kind, err)
			}
		})
	}
}

func TestAbandonedReplyStopsWaitingForASlot(t *testing.T) {
	pair(t, func(w *world, a, b *transport.Kernel) {
		streams := &feed{end: make(chan struct{})}
		defer close(streams.end)
		b.Register("feed", streams)
		late := record(w, b, "late", -1)
		streams.open(w, a, replyStreamsMax, false)

		ctx, cancel := contextFor(w, time.Minute)
		time.AfterFunc(time.Second, cancel)
		go a.Call(ctx, "b", "late", body("x"))
		a.Call(ctx, "b", "feed", body("x"))
		settle()
		if streams.closed.Load() != 1 {
			w.t.Error("the stream was not closed when its call was canceled")
		}

		late.calls()[0].ReplyStream(nil, streams)
		elapse(time.Minute)
		if streams.closed.Load() != 2 {
			w.t.Error("a stream that followed the cancellation was not closed at the deadline")
		}
	})
}

func TestAbandonedReplyIsNotSentToTheEnd(t *testing.T) {
	pair(t, func(w *world, a, b *transport.Kernel) {
		const size = 4 << 20
		w.net.Set("b", "a", transporttest.Faults{Rate: size / 10})
		b.Register("idle", new(pausable))
		ctx, cancel := contextFor(w, time.Second)
		defer cancel()
		_, err := a.Call(ctx, "b", "idle", sized(0, size))

		elapse(time.Minute)
		if p, _ := a.Peer("b"); !errors.Is(err, transport.ErrTimeout) || p.BytesIn > size/2 {
			w.t.Errorf("the call ended with %v, and %d bytes arrived", err, p.BytesIn)
		}
	})
}

// The probes of the failure detector need the reserve.
func TestUrgentCallsToAHungServiceLeaveTheReserve(t *testing.T) {
	pair(t, func(w *world, a, b *transport.Kernel) {
		record(w, b, "hung", 0)
		record(w, b, "detector", -1)
		for range 80 {
			go a.Call(w.t.Context(), "b", "hung", transport.Message{Body: zeros()[:60_000], Urgent: true})
		}
		settle()

		ctx, cancel := contextFor(w, time.Millisecond)
		defer cancel()
		if err := a.Cast(ctx, "b", "detector", transport.Message{Urgent: true}); err != nil {
			w.t.Error(err)
		}
	})
}
