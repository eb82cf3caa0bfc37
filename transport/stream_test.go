package transport_test

import (
	"bytes"
	"context"
	"errors"
	"io"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/clusterluck/clusterluck/transport"
	"github.com/clusterluck/clusterluck/transport/wire"
)

// reads is a service that reads the request stream, and sends it back as the reply stream.
type reads struct{ baseService }

func (reads) Deliver(d *transport.Delivery) bool {
	call, stream := d.Call, d.Stream
	go func() {
		data, err := io.ReadAll(stream)
		if err != nil {
			call.Fail("unread", err.Error(), nil)
			return
		}
		call.ReplyStream(nil, strings.NewReader(string(data)))
	}()
	return true
}

// Streams beyond the peer's limit wait, because the peer would close the link.
func TestStreamsBeyondTheLimitWait(t *testing.T) {
	patient := func(c *transport.Config) { c.CallTimeout = 2 * time.Minute } // for a busy machine
	a, b := node(t, "a", patient), node(t, "b", nil)
	if err := b.Register("reads", reads{}); err != nil {
		t.Fatal(err)
	}
	if _, err := a.Connect(t.Context(), b.Addr()); err != nil {
		t.Fatal(err)
	}
	var wait sync.WaitGroup
	for range 3000 {
		wait.Go(func() {
			answer, err := a.Call(t.Context(), "b", "reads", transport.Message{Stream: strings.NewReader("text")})
			if err != nil {
				t.Error(err)
				return
			}
			defer answer.Stream.Close()
			if got, err := io.ReadAll(answer.Stream); err != nil || string(got) != "text" {
				t.Errorf("the stream came back as %q, %v", got, err)
			}
		})
	}
	wait.Wait()
}

// frames returns the messages that the node sends, until it is silent for 10 s.
func (e *fakePeer) frames(yield func(*wire.Msg) bool) {
	var b []byte
	for {
		e.conn.SetReadDeadline(time.Now().Add(10 * time.Second))
		var err error
		if b, err = e.s.Read(b); err != nil {
			return
		}
		for {
			body, rest, ok, err := wire.ParseFrame(b, wire.FrameMax)
			if err != nil || !ok {
				break
			}
			var m wire.Msg
			if wire.Parse(body, &m) == nil && !yield(&m) {
				return
			}
			b = rest
		}
	}
}

// Earlier releases leave 208 KiB of a stream's credit unused while there are calls, and
// close the connection if the window for requests exceeds its initial size.
func TestWindowsSuitEarlierWriters(t *testing.T) {
	const reserve, size, window = 208 << 10, 8 << 20, 256 << 10
	k, s := node(t, "node", func(c *transport.Config) { c.Window, c.WindowMax = window, 32<<20 }), new(sink)
	k.Register("sink", s)
	e := newFakePeer(t, k)
	open := messages(named(wire.KindOpen, "sink", wire.Msg{Mode: wire.ModeCallStream, Sid: 1, Corr: 1, TTL: 60_000, Body: []byte{}}))
	cast := messages(named(wire.KindCast, "sink", wire.Msg{Body: make([]byte, wire.ChunkMax)}))
	e.send(open)
	credit, sent := map[uint64]int{0: window - len(open), 1: 256 << 10}, 0
	for m := range e.frames {
		switch m.Kind {
		case wire.KindPing:
			elapse(10 * time.Millisecond) // a long path, so that windows could grow
			e.send(wire.AppendPong(nil, m.Seq, 0))
		case wire.KindCredit:
			credit[m.Sid] += int(m.Count)
		}
		if credit[0] > window {
			t.Fatalf("the window for requests grew to %d bytes", credit[0])
		}
		for ; credit[1] > reserve && sent < size; sent += wire.ChunkMax {
			e.send(wire.AppendData(nil, 1, make([]byte, wire.ChunkMax)))
			credit[1] -= wire.ChunkMax
			if credit[0] > 0 {
				e.send(cast)
				credit[0] -= len(cast)
			}
		}
		if sent == size {
			return
		}
	}
	t.Errorf("the stream stalled after %d bytes, with %d bytes of credit", sent, credit[1])
}

// Large bodies and streams yield to calls, but must still complete, whatever their length.
func TestTransfersCompleteDuringCalls(t *testing.T) {
	a, b := node(t, "a", nil), node(t, "b", nil)
	for name, s := range map[string]transport.Service{"reads": reads{}, "echo": &echo{}} {
		if err := b.Register(name, s); err != nil {
			t.Fatal(err)
		}
	}
	if _, err := a.Connect(t.Context(), b.Addr()); err != nil {
		t.Fatal(err)
	}
	stop := make(chan struct{})
	var calls sync.WaitGroup
	for range 2 {
		calls.Go(func() {
			for {
				select {
				case <-stop:
					return
				default:
				}
				if _, err := a.Call(t.Context(), "b", "echo", transport.Message{Body: []byte("small")}); err != nil {
					t.Error(err)
					return
				}
			}
		})
	}
	for _, n := range []int{66 << 10, 112 << 10, 113<<10 + 1, 256 << 10, 304<<10 + 7, 1 << 20, 5 << 20} {
		body := make([]byte, n)
		if got, err := a.Call(t.Context(), "b", "echo", transport.Message{Body: body}); err != nil || len(got.Body) != n {
			t.Errorf("a body of %d bytes comes back with %d, %v", n, len(got.Body), err)
		}
		answer, err := a.Call(t.Context(), "b", "reads", transport.Message{Stream: bytes.NewReader(body)})
		if err != nil {
			t.Fatal(err)
		}
		if got, err := io.ReadAll(answer.Stream); err != nil || len(got) != n {
			t.Errorf("a stream of %d bytes comes back with %d, %v", n, len(got), err)
		}
	}
	close(stop)
	calls.Wait()
}

// answerPings replies to every PING until the connection ends.
func (e *fakePeer) answerPings() {
	for m := range e.frames {
		if m.Kind == wire.KindPing {
			e.send(messages(wire.Msg{Kind: wire.KindPong, Seq: m.Seq}))
		}
	}
}

// Requests on a connection that was rejected as a duplicate must not be served.
func TestRejectedConnectionsServeNothing(t *testing.T) {
	victim := node(t, "victim", nil)
	victim.Register("hole", &hole{})
	first := newFakePeerAs(t, victim, [16]byte{1})
	awaitLinks(t, victim, 1)
	go first.answerPings()
	second := newFakePeerAs(t, victim, [16]byte{1})
	second.send(messages(named(wire.KindMonitor, "hole", wire.Msg{Corr: 1}), named(wire.KindCast, "hole", wire.Msg{Body: []byte("x")})))
	if !second.isCutOff(3 * time.Second) {
		t.Error("a rejected connection stays open")
	}
	if n := transport.Watchers(victim); n != 0 {
		t.Errorf("it left %d monitors", n)
	}
}

// Large requests that are blocked on a busy service must not block large replies in the same direction.
func TestLongAnswersDoNotWaitForLongRequests(t *testing.T) {
	bubble(t, func(w *world) {
		a, b := w.start("a", nil), w.start("b", nil)
		w.connect(a, "b")
		record(w, b, "busy", 0)
		if err := a.Register("talker", talker(100_000)); err != nil {
			w.t.Fatal(err)
		}
		ctx, cancel := context.WithCancel(w.t.Context())
		defer cancel()
		long := transport.Message{Body: make([]byte, 1<<20)}
		for i := range 600 {
			if i%2 == 0 {
				go a.Cast(ctx, "b", "busy", long)
			} else {
				go a.Call(ctx, "b", "busy", long)
			}
		}
		elapse(time.Second)
		if got, err := b.Call(w.t.Context(), "a", "talker", transport.Message{}); err != nil || len(got.Body) != 100_000 {
			w.t.Errorf("the answer has %d bytes, %v", len(got.Body), err)
		}
	})
}

// A monitor's callback may call Drop without deadlock.
func TestMonitorsMayDropTheNode(t *testing.T) {
	bubble(t, func(w *world) {
		a, b := w.start("a", nil), w.start("b", nil)
		w.connect(a, "b")
		record(w, b, "box", 1)
		told := make(chan error, 1)
		a.Monitor("b", "box", func(err error) {
			a.Drop("b", true)
			told <- err
		})
		settle()
		b.Abort()
		if err := <-told; !errors.Is(err, transport.ErrNodeDown) {
			w.t.Errorf("the monitor got %v", err)
		}
	})
}

// Streaming to a server that reads slowly is not a protocol violation. Calls beyond the buffer limit fail with ErrOverload, and
// the others complete.
func TestUnreadStreamsOverloadWithoutDisconnect(t *testing.T) {
	bubble(t, func(w *world) {
		const n, size = 1000, 40 << 10
		a := w.start("a", nil)
		b := w.start("b", func(c *transport.Config) { c.Window = 256 << 10 })
		w.connect(a, "b")
		box := record(w, b, "box", -1)
		errs := make(chan error, n)
		for range n {
			go func() {
				_, err := a.Call(w.t.Context(), "b", "box", transport.Message{Stream: bytes.NewReader(make([]byte, size))})
				errs <- err
			}()
		}
		elapse(time.Second)
		if downs := w.seen("a", transport.LinkDown); len(downs) > 0 {
			w.t.Errorf("the connection ended: %v", downs[0].Err)
		}
		for _, d := range box.got {
			go func() {
				got, err := io.ReadAll(d.Stream)
				d.Call.Reply(nil)
				if len(got) != size || err != nil {
					w.t.Errorf("%d bytes of a stream came: %v", len(got), err)
				}
			}()
		}
		answered := 0
		for range n {
			if err := <-errs; err == nil {
				answered++
			} else if !errors.Is(err, transport.ErrOverload) {
				w.t.Errorf("a call ended with %v", err)
			}
		}
		if answered < 50 || answered != len(box.got) {
			w.t.Errorf("%d calls of %d that were taken were answered", answered, len(box.got))
		}
	})
}
