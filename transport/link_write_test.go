package transport_test

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/clusterluck/clusterluck/transport"
	"github.com/clusterluck/clusterluck/transport/internal/testenv"
	"github.com/clusterluck/clusterluck/transport/transporttest"
	"github.com/clusterluck/clusterluck/transport/wire"
)

// A talker replies to every call with a body of that many bytes.
type talker int

var talk = make([]byte, 2<<20) // shared, since many replies may be queued

func (s talker) Deliver(d *transport.Delivery) bool {
	d.Call.Reply(talk[:s])
	return true
}

func (talker) Cancel(transport.CallRef)  {}
func (talker) LinkDown(transport.LinkID) {}

// A peer that triggers a lot of output and never reads it is disconnected before the output exhausts memory.
func TestPeersThatDoNotReadAreDisconnected(t *testing.T) {
	if testing.Short() {
		t.Skip("too slow for -short")
	}

	// The limits apply to the batch that is being filled, and the writer may have taken a full one before it
	// blocked. Each output therefore exceeds twice its limit, plus the sockets' buffers.
	const (
		monitors = 50_000  // of 1 KiB each, against 16 MiB
		calls    = 110_000 // 1,100 replies fill a batch, and about 47,000 errors then reach its limit
	)
	tests := []struct {
		name   string
		stream []byte
		opens  int // number of monitors that the stream opens
	}{
		{"news of servers that end", flood(monitors, func(i int) wire.Msg { return named(wire.KindMonitor, "wall", wire.Msg{Corr: uint64(i)}) }), monitors},
		{"answers, and calls that fail for want of room", flood(calls, func(i int) wire.Msg { return named(wire.KindCall, "talker", wire.Msg{Corr: uint64(i), TTL: 60_000}) }), 0},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			var cause atomic.Pointer[error]
			victim := node(t, "victim", func(c *transport.Config) {
				c.Window, c.PingTimeout = 256<<10, time.Hour
				c.OnEvent = func(e transport.Event) {
					if e.Kind == transport.LinkDown {
						cause.Store(&e.Err)
					}
				}
			})
			w := newWall()
			victim.Register("wall", w)
			victim.Register("talker", talker(60<<10))
			e := newFakePeer(t, victim)
			awaitLinks(t, victim, 1)
			e.send(tt.stream)
			await(t, "the monitors are there", func() bool { return transport.Watchers(victim) >= tt.opens })
			victim.Unregister("wall", w, errors.New(strings.Repeat("x", wire.TextMax)))
			awaitLinks(t, victim, 0)

			await(t, "the link's end is reported", func() bool { return cause.Load() != nil })
			if err := *cause.Load(); err == nil || !strings.Contains(err.Error(), "peer is not reading") {
				t.Errorf("the link ended with %v, want the limit of the send buffer", err)
			}
		})
	}
}

// If replies to a slow reader overflow the write queue, only those calls fail. The connection and the other calls are unaffected.
func TestOverflowingRepliesFailOnlyTheirCalls(t *testing.T) {
	for size, calls := range map[talker]int{60 << 10: 1500, 900 << 10: 100} { // single-frame replies, and chunked ones
		bubble(t, func(w *world) {
			a := w.start("a", func(c *transport.Config) { c.BodyMax = 4 << 20 })
			b := w.start("b", func(c *transport.Config) { c.BodyMax = 1 << 20 })
			w.connect(a, "b")
			b.Register("talker", size)
			busy := newGate()
			a.Register("busy", busy)
			b.Cast(w.t.Context(), "a", "busy", body("wait"))
			<-busy.reached // a's reader is now blocked
			ends := make(chan error, calls)
			for i := range calls {
				// The first replies block the writer. Otherwise it could start late, with a batch of up to 64 MiB.
				if i == calls/10 {
					settle()
				}
				go func() {
					got, err := a.Call(w.t.Context(), "b", "talker", body("x"))
					if err == nil && len(got.Body) != int(size) {
						err = fmt.Errorf("%d bytes", len(got.Body))
					}
					ends <- err
				}()
			}
			settle()
			refused := make(chan error, 1)
			go func() {
				_, err := a.Call(w.t.Context(), "b", "talker", transport.Message{Body: make([]byte, 2<<20)})
				refused <- err
			}()
			settle()
			close(busy.open)
			if err := <-refused; !errors.Is(err, transport.ErrOverload) && !errors.Is(err, transport.ErrTooLarge) {
				w.t.Errorf("an oversized request while the write queue is full: %v", err)
			}
			answered := 0
			for range calls {
				switch err := <-ends; {
				case err == nil:
					answered++
				case !errors.Is(err, transport.ErrOverload) || transport.NotDelivered(err):
					w.t.Fatalf("answers of %d bytes: %v, want an ErrOverload of a request that was handled", size, err)
				}
			}
			if most := 64 << 20 / int(size); answered < most || answered == calls {
				w.t.Errorf("%d answers of %d bytes came, of %d; want at least %d, and not all", answered, size, calls, most)
			}
			if downs := w.seen("b", transport.LinkDown); len(downs) > 0 {
				w.t.Errorf("the connection ended: %v", downs[0].Err)
			}
		})
	}
}

// A peer that is slow to receive its replies must not be mistaken for a dead one.
func TestLargeRepliesOnASlowPathDoNotTimeOut(t *testing.T) {
	bubble(t, func(w *world) {
		a, b := w.start("a", nil), w.start("b", nil)
		w.connect(a, "b")
		b.Register("talker", talker(60<<10))
		w.net.Change("b", "a", func(f *transporttest.Faults) { f.Rate = 1 << 19 })
		ctx, cancel := contextFor(w, time.Hour)
		defer cancel()
		var wait sync.WaitGroup
		for range 200 { // 12 MB
			wait.Go(func() {
				if _, err := a.Call(ctx, "b", "talker", body("x")); err != nil {
					w.t.Error(err)
				}
			})
		}
		wait.Wait()
	})
}

// Senders block once too many requests are unacknowledged, even if the peer keeps granting credit.
func TestRequestsWaitToBeAcknowledged(t *testing.T) {
	victim := node(t, "victim", nil)
	e := newFakePeer(t, victim)
	awaitLinks(t, victim, 1)
	go func() { // reads and grants credit, but never acknowledges
		var b []byte
		for granted := 0; ; {
			var err error
			if b, err = e.s.Read(b); err != nil {
				return
			}
			for len(b) >= 4 && len(b) >= 4+int(binary.BigEndian.Uint32(b)) {
				n := 4 + int(binary.BigEndian.Uint32(b))
				if b[5] == byte(wire.KindCast) {
					granted += n
				}
				b = b[n:]
			}
			if granted > 1<<18 {
				e.send(wire.AppendCredit(nil, 0, uint64(granted)))
				granted = 0
			}
		}
	}()
	const most = 1 << 18
	var sent atomic.Int64
	done := make(chan struct{})
	go func() {
		defer close(done)
		for sent.Load() < 2*most && victim.Cast(t.Context(), "evil", "box", transport.Message{}) == nil {
			sent.Add(1)
		}
	}()
	await(t, "as many are sent as may be", func() bool { return sent.Load() >= most })
	<-time.After(200 * time.Millisecond) // time for any excess to be sent
	e.conn.Close()
	<-done
	if n := sent.Load(); n > most+1<<16 {
		t.Errorf("%d requests were sent to a peer that told of none, want about %d", n, most)
	}
}

// Streams that have ended but were never read must not exhaust memory.
func TestEndedStreamsAreBounded(t *testing.T) {
	testenv.SkipUnderRace(t, "needs 75 MiB of streams to reach the limit; smaller tests cover streams")
	const n, most = 300, 24 << 20
	victim := node(t, "victim", func(c *transport.Config) { c.Window = 256 << 10 })
	victim.Register("hoard", &hoard{})
	e := newFakePeer(t, victim)
	awaitLinks(t, victim, 1)
	before := heap()
	for sid := range uint64(n) {
		b := messages(named(wire.KindOpen, "hoard", wire.Msg{Mode: wire.ModeCallStream, Sid: sid, Corr: sid, TTL: 60_000, Body: []byte{}}))
		for range 16 {
			b = wire.AppendData(b, sid, make([]byte, wire.ChunkMax))
		}
		e.send(wire.Append(b, &wire.Msg{Kind: wire.KindEnd, Sid: sid}))
	}
	e.send(wire.AppendPing(nil, 1, 0))
	awaitBytes(t, victim, n*16*wire.ChunkMax)
	if grew := heap() - before; grew > most {
		t.Errorf("%d streams of 256 KiB that ended take %d bytes", n, grew)
	}
}

// A hoard is a service that keeps its streams and never reads them.
type hoard struct {
	hole
	streams []io.Reader
}

func (h *hoard) Deliver(d *transport.Delivery) bool {
	h.streams = append(h.streams, d.Stream)
	return true
}
