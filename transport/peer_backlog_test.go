package transport_test

import (
	"errors"
	"fmt"
	"net"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/clusterluck/clusterluck/transport"
	"github.com/clusterluck/clusterluck/transport/transporttest"
	"github.com/clusterluck/clusterluck/transport/wire"
)

// reset ends the connection so that the node's next write fails.
func (e *fakePeer) reset() {
	e.conn.(*net.TCPConn).SetLinger(0)
	e.conn.Close()
}

// Rejecting a backlogged call may be the write that discovers a broken connection. That must not deadlock.
func TestRefusalFindsTheLinkBroken(t *testing.T) {
	for i := range 20 {
		victim := node(t, fmt.Sprint("victim", i), nil)
		full, g := newWall(), newGate()
		victim.Register("full", full)
		victim.Register("gate", g)
		e := newFakePeer(t, victim)
		e.send(messages(named(wire.KindCall, "full", wire.Msg{Corr: 1, TTL: 60_000}), named(wire.KindCast, "gate", wire.Msg{})))
		<-g.reached // so that the reader does not see the reset first
		e.reset()
		within(t, 5*time.Second, "Unregister", func() { victim.Unregister("full", full, nil) })
		close(g.open)
		within(t, 5*time.Second, "Close", func() { victim.Close() })
	}
}

// Large bodies are subject to flow control too. A busy service's backlog is limited by body bytes, not only by the frames that
// announce the bodies.
func TestSendersOfLongBodiesWaitForBusyService(t *testing.T) {
	for _, size := range []int{100 << 10, 1 << 20} {
		bubble(t, func(w *world) {
			const window, total = 1 << 20, 20 << 20
			a := w.start("a", nil)
			b := w.start("b", func(c *transport.Config) { c.Window = window })
			w.connect(a, "b")
			back, slow := record(w, a, "box", -1), record(w, b, "slow", 0)
			var sent atomic.Int64
			done := make(chan struct{})
			n := total / size
			go func() {
				defer close(done)
				for i := range n {
					if err := a.Cast(w.t.Context(), "b", "slow", transport.Message{Body: append(make([]byte, size), fmt.Sprint(i)...)}); err != nil {
						w.t.Error(err)
					}
					sent.Add(1)
				}
			}()
			elapse(time.Second)
			if held := int(sent.Load()) * size; held > 2*window+2*size || held < window/2 {
				w.t.Errorf("bodies of %d: %d bytes were sent to a service that takes none, with a window of %d", size, held, window)
			}
			if b.Cast(w.t.Context(), "a", "box", body(strings.Repeat("x", 100<<10))); len(back.bodies()) != 1 {
				w.t.Error("nothing goes in the other direction")
			}
			slow.take(-1)
			<-done
			got := slow.bodies()
			for i := range n {
				if i >= len(got) || got[i][size:] != fmt.Sprint(i) {
					w.t.Fatalf("bodies of %d: %d of %d arrived; the %d. is out of order or missing", size, len(got), n, i)
				}
			}
		})
	}
}

// A sender gets a new window with each connection. Repeated reconnects must not grow a busy service's backlog without limit, and
// each cast must arrive or be reported.
func TestBreaksDoNotAddUpWindows(t *testing.T) {
	bubble(t, func(w *world) {
		const window, size = 256 << 10, 20_000
		a := w.start("a", nil)
		b := w.start("b", func(c *transport.Config) { c.Window = window })
		slow := record(w, b, "slow", 0)
		a.Know("b", "b:1")
		sent := 0
		for range 40 {
			ctx, cancel := contextFor(w, 500*time.Millisecond)
			for range 100 {
				if a.Cast(ctx, "b", "slow", transport.Message{Body: make([]byte, size)}) != nil {
					break
				}
				sent++
			}
			cancel()
			w.net.Reset("a", "b")
			settle()
		}
		slow.take(-1)
		elapse(time.Minute)
		got := len(slow.bodies())
		if told := int(reported(w, "a", "slow")); got+told < sent || told == 0 {
			w.t.Errorf("of %d casts %d arrived and %d were reported", sent, got, told)
		}
		if kept := got * size; kept > 6*window {
			w.t.Errorf("%d bytes were kept, with a window of %d", kept, window)
		}
	})
}

// Backlogged casts of a closed connection are counted and reported as Lost if they are never delivered.
func TestLostCastsAreCounted(t *testing.T) {
	pair(t, func(w *world, a, b *transport.Kernel) {
		full := record(w, b, "full", 0)
		record(w, b, "other", 0)
		for range 3 {
			a.Cast(w.t.Context(), "b", "full", body("x"))
			a.Cast(w.t.Context(), "b", "other", body("x"))
		}
		settle()
		w.net.Reset("a", "b")
		settle()
		b.Unregister("full", full, nil)
		settle()
		b.Close()
		if lost := b.Stats().Lost; lost["no-server"] != 3 || lost["closed"] != 3 {
			w.t.Errorf("counted as %v", lost)
		}
		var n uint64
		for _, e := range w.seen("b", transport.Lost) {
			if n += e.Count; e.Node != "a" || e.Server == "" {
				w.t.Errorf("reported as %+v", e)
			}
		}
		if n != 6 {
			w.t.Errorf("%d of 6 were reported", n)
		}
	})
}

// Backlogged casts are still delivered after their connection has ended, even if the service has discarded its earlier LinkID.
func TestCastsOutliveTheirConnection(t *testing.T) {
	pair(t, func(w *world, a, b *transport.Kernel) {
		box := record(w, b, "box", 0)
		for range 3 {
			a.Cast(w.t.Context(), "b", "box", body("x"))
		}
		settle()
		box.mu.Lock()
		box.full = nil
		box.mu.Unlock()
		w.net.Reset("a", "b")
		settle()
		box.take(-1)
		if n := len(box.bodies()); n != 3 {
			w.t.Errorf("%d of 3 casts arrived", n)
		}
	})
}

// A small backlogged message must not pin the large read buffer that it arrived in.
func TestBackloggedMessagesDoNotPinReadBuffers(t *testing.T) {
	victim := node(t, "victim", nil)
	victim.Register("hole", &hole{})
	victim.Register("wall", newWall())
	e := newFakePeer(t, victim)
	before := heap()
	for range 200 {
		e.send(messages(named(wire.KindCast, "hole", wire.Msg{Body: make([]byte, 64_000)}), named(wire.KindCast, "wall", wire.Msg{Body: make([]byte, 30)})))
	}
	e.send(wire.AppendPing(nil, 1, 0))
	awaitBytes(t, victim, 200*64_000)
	if grew := heap() - before; grew > 3<<20 {
		t.Errorf("200 messages of 30 bytes keep %d bytes", grew)
	}
}

// An urgent request overtakes a large body that is still in flight.
func TestUrgentRequestsPassLongBodies(t *testing.T) {
	pair(t, func(w *world, a, b *transport.Kernel) {
		box := record(w, b, "box", -1)
		w.net.Set("a", "b", transporttest.Faults{Rate: 1 << 20, MSS: 1400})
		go a.Cast(w.t.Context(), "b", "box", transport.Message{Body: make([]byte, 2<<20)})
		elapse(100 * time.Millisecond)
		a.Cast(w.t.Context(), "b", "box", body("behind"))
		a.Cast(w.t.Context(), "b", "box", transport.Message{Body: []byte("urgent"), Urgent: true})
		elapse(time.Second)
		if got := box.bodies(); len(got) != 1 || got[0] != "urgent" {
			w.t.Errorf("after a second %d messages arrived", len(got))
		}
		elapse(5 * time.Second)
		if got := box.bodies(); len(got) != 3 || got[2] != "behind" {
			w.t.Errorf("in the end %d messages arrived, or not in order", len(got))
		}
	})
}

// A large request to a missing server fails before its body has been sent.
func TestLargeRequestToMissingServerFailsEarly(t *testing.T) {
	pair(t, func(w *world, a, b *transport.Kernel) {
		w.net.Set("a", "b", transporttest.Faults{Rate: 1 << 20, MSS: 1400})
		m := transport.Message{Body: make([]byte, 4<<20)}
		start := time.Now()
		if _, err := a.Call(w.t.Context(), "b", "nobody", m); !errors.Is(err, transport.ErrNoServer) || time.Since(start) > 500*time.Millisecond {
			w.t.Errorf("Call = %v after %v", err, time.Since(start))
		}
		start = time.Now()
		if err := a.Cast(w.t.Context(), "b", "nobody", m); err != nil || time.Since(start) > 500*time.Millisecond {
			w.t.Errorf("Cast = %v after %v", err, time.Since(start))
		}
		if drops := w.drops("a"); drops["nobody no-server"] != 1 {
			w.t.Errorf("the cast was reported as %v", drops)
		}
	})
}

// The unread chunks of a stream must not pin the read buffers that they arrived in.
func TestUnreadChunksPinNothing(t *testing.T) {
	victim := node(t, "victim", nil)
	victim.Register("hole", &hole{})
	e := newFakePeer(t, victim)
	awaitLinks(t, victim, 1)
	e.send(messages(named(wire.KindOpen, "hole", wire.Msg{Mode: wire.ModeCallStream, Sid: 1, Corr: 1, TTL: 60_000, Body: []byte{}})))
	before := heap()
	for range 200 {
		e.send(append(messages(named(wire.KindCast, "hole", wire.Msg{Body: make([]byte, 64_000)})), wire.AppendData(nil, 1, make([]byte, 30))...))
	}
	awaitBytes(t, victim, 200*64_000)
	if grew := heap() - before; grew > 3<<20 {
		t.Errorf("200 chunks of 30 bytes keep %d bytes", grew)
	}
}

// A call that times out in a busy service's backlog must never reach the service.
func TestCanceledBackloggedCallsAreDiscarded(t *testing.T) {
	for _, urgent := range []bool{false, true} {
		bubble(t, func(w *world) {
			a, b := w.start("a", nil), w.start("b", nil)
			w.connect(a, "b")
			box := record(w, b, "box", 1)
			cast := func(text string) {
				if err := a.Cast(w.t.Context(), "b", "box", transport.Message{Body: []byte(text), Urgent: urgent}); err != nil {
					w.t.Fatal(err)
				}
			}
			cast("taken")
			for i := range 20 {
				if i%4 == 0 {
					cast(fmt.Sprint("cast ", i))
				}
				ctx, cancel := contextFor(w, time.Second)
				defer cancel()
				size := []int{5, 100_000}[i%2] // a single-frame body, or a chunked one
				go a.Call(ctx, "b", "box", transport.Message{Body: make([]byte, size), Urgent: urgent})
				settle()
			}
			elapse(10 * time.Second)
			box.take(-1)
			got := box.bodies()
			if want := []string{"taken", "cast 0", "cast 4", "cast 8", "cast 12", "cast 16"}; !slices.Equal(got, want) {
				w.t.Fatalf("the service got %d messages, %.40q, want %q", len(got), got, want)
			}
		})
	}
}

// Complete large bodies that are queued behind an incomplete one must not use up the credit that it needs.
func TestLongBodiesDoNotWaitForEachOther(t *testing.T) {
	bubble(t, func(w *world) {
		a := w.start("a", nil)
		b := w.start("b", func(c *transport.Config) { c.Window = 1 << 20 })
		w.connect(a, "b")
		w.net.Set("a", "b", transporttest.Faults{Rate: 5 << 20})
		box := record(w, b, "box", -1)
		for _, size := range []int{4 << 20, 600 << 10, 600 << 10} {
			go a.Cast(w.t.Context(), "b", "box", transport.Message{Body: make([]byte, size)})
			elapse(10 * time.Millisecond)
		}
		elapse(5 * time.Second)
		if n := len(box.bodies()); n != 3 {
			w.t.Errorf("%d of 3 long casts arrived", n)
		}
	})
}

// A multicast's copies in the backlog of one busy server use memory but no window, so they need a limit of their own.
func TestBackloggedMulticastCopiesAreBounded(t *testing.T) {
	bubble(t, func(w *world) {
		const window, size, n = 256 << 10, 20_000, 200
		a := w.start("a", nil)
		b := w.start("b", func(c *transport.Config) { c.Window = window })
		w.connect(a, "b")
		fast, slow := record(w, b, "fast", -1), record(w, b, "slow", 0)
		for range n {
			if err := a.CastMulti(w.t.Context(), "b", []string{"fast", "slow"}, transport.Message{Body: make([]byte, size)}); err != nil {
				w.t.Fatal(err)
			}
		}
		drops := int(w.drops("a")["slow overload"])
		slow.take(-1)
		got := len(slow.bodies())
		if got*size > 5*window || got*size < 3*window || got+drops != n || len(fast.bodies()) != n {
			w.t.Errorf("of %d casts %d were kept, and %d reported as dropped", n, got, drops)
		}
	})
}

// A tap is a longStream that records whether it was closed.
type tap struct {
	longStream
	closed atomic.Bool
}

func (t *tap) Close() error { t.closed.Store(true); return nil }

// A request stream is closed when its call times out, even if the call is still in a busy service's backlog.
func TestStreamsOfCanceledCallsAreClosed(t *testing.T) {
	pair(t, func(w *world, a, b *transport.Kernel) {
		record(w, b, "full", 0)
		streams := []*tap{{}, {}, {}}
		ctx, cancel := contextFor(w, time.Second)
		defer cancel()
		for _, s := range streams {
			go a.Call(ctx, "b", "full", transport.Message{Stream: s})
			settle()
		}
		elapse(5 * time.Second)
		for i, s := range streams {
			if !s.closed.Load() {
				w.t.Errorf("stream %d is still open", i)
			}
		}
	})
}

// An unread stream of one byte must not hold a full-size buffer.
func TestSmallUnreadStreamsUseLittleMemory(t *testing.T) {
	const n, most = 4000, 12 << 20
	victim := node(t, "victim", nil)
	victim.Register("wall", newWall())
	e := newFakePeer(t, victim)
	awaitLinks(t, victim, 1)
	before := heap()
	for i := range n {
		sid := uint64(i + 1)
		b := messages(named(wire.KindOpen, "wall", wire.Msg{Mode: wire.ModeCallStream, Sid: sid, Corr: sid, TTL: 60_000, Body: []byte{}}))
		e.send(append(wire.AppendData(b, sid, []byte{1}), messages(wire.Msg{Kind: wire.KindEnd, Sid: sid})...))
	}
	e.send(wire.AppendPing(nil, 1, 0))
	if e.isCutOff(50 * time.Millisecond) {
		t.Fatal("the member was cut off")
	}
	if grew := heap() - before; grew > most {
		t.Errorf("%d streams of a byte keep %d bytes", n, grew)
	}
}

// A latch is a service that rejects its first two deliveries, and blocks later ones until open is closed.
type latch struct {
	baseService
	link    chan transport.LinkID
	open    chan struct{}
	asked   atomic.Int32
	cancels atomic.Int32
}

func (l *latch) Deliver(d *transport.Delivery) bool {
	switch l.asked.Add(1) {
	case 1: // the reader's first attempt
		return false
	case 2: // the retry as the message enters the backlog
		l.link <- d.Link
		return false
	}
	<-l.open
	return true
}

func (l *latch) Cancel(transport.CallRef) { l.cancels.Add(1) }

// If a call is canceled while Deliver is running, the service must still get exactly one Cancel.
func TestCallCanceledDuringDeliver(t *testing.T) {
	for _, broken := range []bool{false, true} {
		pair(t, func(w *world, a, b *transport.Kernel) {
			s := &latch{link: make(chan transport.LinkID, 1), open: make(chan struct{})}
			b.Register("latch", s)
			ctx, cancel := contextFor(w, time.Second)
			defer cancel()
			go a.Call(ctx, "b", "latch", body("x"))
			link := <-s.link
			settle()
			go link.Resume("latch")
			if settle(); broken {
				w.net.Reset("a", "b")
			}
			elapse(2 * time.Second)
			close(s.open)
			if settle(); s.cancels.Load() != 1 {
				w.t.Errorf("broken %v: the service was told %d times that the caller is gone", broken, s.cancels.Load())
			}
		})
	}
}

// A disconnected client is forgotten even if its casts stay in a backlog after the connection has ended.
func TestPeersAreForgottenAfterTheirCasts(t *testing.T) {
	bubble(t, func(w *world) {
		a := w.start("a", nil)
		box := record(w, a, "box", 0)
		for i := range 3 {
			g := w.guest(fmt.Sprint("guest", i), "place")
			w.connect(g, "a")
			g.Cast(w.t.Context(), "a", "box", body("x"))
			settle()
			w.net.Kill("place")
			settle()
		}
		box.take(-1)
		if got := len(box.bodies()); got != 3 || a.Stats().Peers != 0 {
			w.t.Errorf("%d casts of 3 arrived, and %d nodes are remembered", got, a.Stats().Peers)
		}
	})
}

// If the node closes while a backlogged cast is being offered, and the service rejects it, the cast is reported as lost like
// those behind it.
func TestBackloggedCastsAreReportedOnClose(t *testing.T) {
	pair(t, func(w *world, a, b *transport.Kernel) {
		s := &refuser{latch{link: make(chan transport.LinkID, 1), open: make(chan struct{})}}
		b.Register("latch", s)
		for range 3 {
			a.Cast(w.t.Context(), "b", "latch", body("x"))
		}
		link := <-s.link
		settle()
		go link.Resume("latch")
		settle()
		closed := make(chan struct{})
		go func() { b.Close(); close(closed) }()
		elapse(time.Minute)
		close(s.open)
		<-closed
		settle()
		if n := b.Stats().Lost["closed"]; n != 3 {
			w.t.Errorf("%d of 3 casts were reported", n)
		}
	})
}

// A refuser is a latch that rejects every delivery.
type refuser struct{ latch }

func (r *refuser) Deliver(d *transport.Delivery) bool {
	r.latch.Deliver(d)
	return false
}

// A forgettingLatch is a latch that calls Forget on canceled calls, as services should.
type forgettingLatch struct{ latch }

func (p *forgettingLatch) Cancel(call transport.CallRef) {
	p.latch.Cancel(call)
	call.Forget()
}

// A call that is canceled during Deliver is subtracted from the open calls only once. Otherwise the link would look idle during
// another call.
func TestCallCanceledDuringDeliverIsCountedOnce(t *testing.T) {
	bubble(t, func(w *world) {
		a, b := w.start("a", nil), w.start("b", func(c *transport.Config) { c.IdleTimeout = 3 * time.Second })
		w.connect(b, "a")
		s := &forgettingLatch{latch{link: make(chan transport.LinkID, 1), open: make(chan struct{})}}
		b.Register("latch", s)
		box := record(w, b, "box", -1)
		ctx, cancel := contextFor(w, time.Second)
		defer cancel()
		go a.Call(ctx, "b", "latch", body("x"))
		link := <-s.link
		settle()
		go link.Resume("latch")
		elapse(2 * time.Second) // the call times out
		ctx, cancel = contextFor(w, time.Minute)
		defer cancel()
		end := make(chan error, 1)
		go func() { _, err := a.Call(ctx, "b", "box", body("x")); end <- err }()
		settle()
		close(s.open)
		elapse(15 * time.Second)
		box.calls()[0].Reply(nil)
		if err := <-end; err != nil || s.cancels.Load() != 1 {
			w.t.Errorf("another call ended with %v; %d calls were canceled", err, s.cancels.Load())
		}
	})
}
