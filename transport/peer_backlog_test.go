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
func (e *evil) reset() {
	e.conn.(*net.TCPConn).SetLinger(0)
	e.conn.Close()
}

// The answer to a call that the kernel kept may be what finds the connection
// broken. That ends the connection, and nothing else.
func TestRefusalFindsTheLinkBroken(t *testing.T) {
	for i := range 20 {
		victim := node(t, fmt.Sprint("victim", i), nil)
		full, g := newWall(), newGate()
		victim.Register("full", full)
		victim.Register("gate", g)
		e := newEvil(t, victim)
		e.say(messages(named(wire.KindCall, "full", wire.Msg{Corr: 1, TTL: 60_000}), named(wire.KindCast, "gate", wire.Msg{})))
		<-g.reached // so that the reader does not see the reset first
		e.reset()
		within(t, 5*time.Second, "Unregister", func() { victim.Unregister("full", full, nil) })
		close(g.open)
		within(t, 5*time.Second, "Close", func() { victim.Close() })
	}
}

// Long bodies are held back like other requests: what a busy service is kept is
// bounded by bytes that arrived, not by frames that announced them.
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
			pass(time.Second)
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

// A sender whose connection breaks again and again gets a window with each. What
// is kept of it for a busy service is bounded all the same, and each cast arrives
// or is reported.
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
		pass(time.Minute)
		got := len(slow.bodies())
		if told := int(reported(w, "a", "slow")); got+told < sent || told == 0 {
			w.t.Errorf("of %d casts %d arrived and %d were reported", sent, got, told)
		}
		if kept := got * size; kept > 6*window {
			w.t.Errorf("%d bytes were kept, with a window of %d", kept, window)
		}
	})
}

// Casts that the kernel keeps when the connection is gone are counted when
// nothing becomes of them.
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

// A service that forgets a connection when it is gone still gets what came over
// it.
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

// What waits for a service keeps no more memory than it has bytes, however small
// a part of the input it is.
func TestKeptMessagesPinNothing(t *testing.T) {
	victim := node(t, "victim", nil)
	victim.Register("hole", &hole{})
	victim.Register("wall", newWall())
	e := newEvil(t, victim)
	before := heap()
	for range 200 {
		e.say(messages(named(wire.KindCast, "hole", wire.Msg{Body: make([]byte, 64_000)}), named(wire.KindCast, "wall", wire.Msg{Body: make([]byte, 30)})))
	}
	e.say(wire.AppendPing(nil, 1, 0))
	awaitBytes(t, victim, 200*64_000)
	if grew := heap() - before; grew > 3<<20 {
		t.Errorf("200 messages of 30 bytes keep %d bytes", grew)
	}
}

// An urgent request does not wait for a body that is still on its way.
func TestUrgentRequestsPassLongBodies(t *testing.T) {
	pair(t, func(w *world, a, b *transport.Kernel) {
		box := record(w, b, "box", -1)
		w.net.Set("a", "b", transporttest.Faults{Rate: 1 << 20, MSS: 1400})
		go a.Cast(w.t.Context(), "b", "box", transport.Message{Body: make([]byte, 2<<20)})
		pass(100 * time.Millisecond)
		a.Cast(w.t.Context(), "b", "box", body("behind"))
		a.Cast(w.t.Context(), "b", "box", transport.Message{Body: []byte("urgent"), Urgent: true})
		pass(time.Second)
		if got := box.bodies(); len(got) != 1 || got[0] != "urgent" {
			w.t.Errorf("after a second %d messages arrived", len(got))
		}
		pass(5 * time.Second)
		if got := box.bodies(); len(got) != 3 || got[2] != "behind" {
			w.t.Errorf("in the end %d messages arrived, or not in order", len(got))
		}
	})
}

// A long request to nobody is answered before its body is sent.
func TestLongRequestToNobodyEndsAtOnce(t *testing.T) {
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

// Nor do the chunks of a stream that nobody reads.
func TestUnreadChunksPinNothing(t *testing.T) {
	victim := node(t, "victim", nil)
	victim.Register("hole", &hole{})
	e := newEvil(t, victim)
	awaitLinks(t, victim, 1)
	e.say(messages(named(wire.KindOpen, "hole", wire.Msg{Mode: wire.ModeCallStream, Sid: 1, Corr: 1, TTL: 60_000, Body: []byte{}})))
	before := heap()
	for range 200 {
		e.say(append(messages(named(wire.KindCast, "hole", wire.Msg{Body: make([]byte, 64_000)})), wire.AppendData(nil, 1, make([]byte, 30))...))
	}
	awaitBytes(t, victim, 200*64_000)
	if grew := heap() - before; grew > 3<<20 {
		t.Errorf("200 chunks of 30 bytes keep %d bytes", grew)
	}
}

// A call that its caller gives up while it waits for a busy service must never
// reach the service.
func TestCallsGivenUpWhileTheyWaitAreForgotten(t *testing.T) {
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
				size := []int{5, 100_000}[i%2] // one that is whole at once, and one that comes in chunks
				go a.Call(ctx, "b", "box", transport.Message{Body: make([]byte, size), Urgent: urgent})
				settle()
			}
			pass(10 * time.Second)
			box.take(-1)
			got := box.bodies()
			if want := []string{"taken", "cast 0", "cast 4", "cast 8", "cast 12", "cast 16"}; !slices.Equal(got, want) {
				w.t.Fatalf("the service got %d messages, %.40q, want %q", len(got), got, want)
			}
		})
	}
}

// Long bodies that are whole, and must stay behind one that is not, must not keep
// that one from going on.
func TestLongBodiesDoNotWaitForEachOther(t *testing.T) {
	bubble(t, func(w *world) {
		a := w.start("a", nil)
		b := w.start("b", func(c *transport.Config) { c.Window = 1 << 20 })
		w.connect(a, "b")
		w.net.Set("a", "b", transporttest.Faults{Rate: 5 << 20})
		box := record(w, b, "box", -1)
		for _, size := range []int{4 << 20, 600 << 10, 600 << 10} {
			go a.Cast(w.t.Context(), "b", "box", transport.Message{Body: make([]byte, size)})
			pass(10 * time.Millisecond)
		}
		pass(5 * time.Second)
		if n := len(box.bodies()); n != 3 {
			w.t.Errorf("%d of 3 long casts arrived", n)
		}
	})
}

// Copies of a cast to several servers that wait for one of them take memory, though
// they take nothing of the window.
func TestCopiesThatWaitAreBounded(t *testing.T) {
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

// A tap is a stream without end that tells when it is closed.
type tap struct{ closed atomic.Bool }

func (t *tap) Read(p []byte) (int, error) { return len(p), nil }
func (t *tap) Close() error               { t.closed.Store(true); return nil }

// What a caller streams beside a call that it gives up ends with the call, also
// while that waits for a busy service.
func TestStreamsOfCallsGivenUpEnd(t *testing.T) {
	pair(t, func(w *world, a, b *transport.Kernel) {
		record(w, b, "full", 0)
		streams := []*tap{{}, {}, {}}
		ctx, cancel := contextFor(w, time.Second)
		defer cancel()
		for _, s := range streams {
			go a.Call(ctx, "b", "full", transport.Message{Stream: s})
			settle()
		}
		pass(5 * time.Second)
		for i, s := range streams {
			if !s.closed.Load() {
				w.t.Errorf("stream %d is still open", i)
			}
		}
	})
}

// A byte of a stream that nobody reads does not keep the memory of thousands.
func TestShortStreamsThatWaitAreShort(t *testing.T) {
	const n, most = 4000, 12 << 20
	victim := node(t, "victim", nil)
	victim.Register("wall", newWall())
	e := newEvil(t, victim)
	awaitLinks(t, victim, 1)
	before := heap()
	for i := range n {
		sid := uint64(i + 1)
		b := messages(named(wire.KindOpen, "wall", wire.Msg{Mode: wire.ModeCallStream, Sid: sid, Corr: sid, TTL: 60_000, Body: []byte{}}))
		e.say(append(wire.AppendData(b, sid, []byte{1}), messages(wire.Msg{Kind: wire.KindEnd, Sid: sid})...))
	}
	e.say(wire.AppendPing(nil, 1, 0))
	if e.isCutOff(50 * time.Millisecond) {
		t.Fatal("the member was cut off")
	}
	if grew := heap() - before; grew > most {
		t.Errorf("%d streams of a byte keep %d bytes", n, grew)
	}
}

// A latch is full at first, and keeps who delivers after that until it is opened.
type latch struct {
	deaf
	link    chan transport.LinkID
	open    chan struct{}
	asked   atomic.Int32
	cancels atomic.Int32
}

func (l *latch) Deliver(d *transport.Delivery) bool {
	switch l.asked.Add(1) {
	case 1: // by the reader
		return false
	case 2: // to keep the message
		l.link <- d.Link
		return false
	}
	<-l.open
	return true
}

func (l *latch) Cancel(transport.CallRef) { l.cancels.Add(1) }

// A service that is given a call in the moment in which the caller gives it up
// learns so.
func TestCallsGivenUpWhileTheyAreDelivered(t *testing.T) {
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
			pass(2 * time.Second)
			close(s.open)
			if settle(); s.cancels.Load() != 1 {
				w.t.Errorf("broken %v: the service was told %d times that the caller is gone", broken, s.cancels.Load())
			}
		})
	}
}

// Nodes that are gone are forgotten also if their casts waited longer.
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

// A cast that is offered to its service when the node closes, and that the service
// has no room for, is reported like those behind it.
func TestCastsThatWaitWhenTheNodeClosesAreReported(t *testing.T) {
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
		pass(time.Minute)
		close(s.open)
		<-closed
		settle()
		if n := b.Stats().Lost["closed"]; n != 3 {
			w.t.Errorf("%d of 3 casts were reported", n)
		}
	})
}

// A refuser is a latch that takes nothing.
type refuser struct{ latch }

func (r *refuser) Deliver(d *transport.Delivery) bool {
	r.latch.Deliver(d)
	return false
}

// A polite is a latch that forgets the calls that were given up, as services should.
type polite struct{ latch }

func (p *polite) Cancel(call transport.CallRef) {
	p.latch.Cancel(call)
	call.Forget()
}

// A call that is given up while its service takes it is counted off once: a link must
// not seem idle under another call.
func TestCallsGivenUpWhileTheyAreDeliveredCountOnce(t *testing.T) {
	bubble(t, func(w *world) {
		a, b := w.start("a", nil), w.start("b", func(c *transport.Config) { c.IdleTimeout = 3 * time.Second })
		w.connect(b, "a")
		s := &polite{latch{link: make(chan transport.LinkID, 1), open: make(chan struct{})}}
		b.Register("latch", s)
		box := record(w, b, "box", -1)
		ctx, cancel := contextFor(w, time.Second)
		defer cancel()
		go a.Call(ctx, "b", "latch", body("x"))
		link := <-s.link
		settle()
		go link.Resume("latch")
		pass(2 * time.Second) // the caller gives up
		ctx, cancel = contextFor(w, time.Minute)
		defer cancel()
		end := make(chan error, 1)
		go func() { _, err := a.Call(ctx, "b", "box", body("x")); end <- err }()
		settle()
		close(s.open)
		pass(15 * time.Second)
		box.calls()[0].Reply(nil)
		if err := <-end; err != nil || s.cancels.Load() != 1 {
			w.t.Errorf("another call ended with %v; %d calls were given up", err, s.cancels.Load())
		}
	})
}
