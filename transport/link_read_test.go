package transport_test

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"math/rand/v2"
	"runtime"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/clusterluck/clusterluck/transport"
	"github.com/clusterluck/clusterluck/transport/internal/testenv"
	"github.com/clusterluck/clusterluck/transport/wire"
)

// A keeper stores the bodies of its casts, and closes done when it has want of them.
type keeper struct {
	baseService
	mu   sync.Mutex
	got  [][]byte
	want int
	done chan struct{}
}

func (k *keeper) Deliver(d *transport.Delivery) bool {
	k.mu.Lock()
	defer k.mu.Unlock()
	if k.got = append(k.got, d.Body); len(k.got) == k.want {
		close(k.done)
	}
	return true
}

// A delivered body must never be overwritten by a later read, wherever frames and records are split.
func TestBodiesAreNotOverwritten(t *testing.T) {
	const n = 400
	r := rand.New(rand.NewPCG(1, 2))
	victim := node(t, "victim", nil)
	k := &keeper{want: n, done: make(chan struct{})}
	victim.Register("keeper", k)
	e := newFakePeer(t, victim)
	var stream []byte
	var want [][]byte
	for i := range n {
		most := []int{10, 1000, 16_000, 16_500, 33_000, wire.BodyMax}[r.IntN(6)]
		body := bytes.Repeat([]byte{byte(i), byte(i >> 8), 0x5a}, 1+r.IntN(most)/3)
		want = append(want, body)
		stream = append(stream, messages(named(wire.KindCast, "keeper", wire.Msg{Body: body}))...)
	}
	for len(stream) > 0 {
		most := []int{5, 300, 20_000, 65_519, 200_000}[r.IntN(5)]
		cut := min(len(stream), 1+r.IntN(most))
		e.send(stream[:cut])
		stream = stream[cut:]
	}
	<-k.done
	for i, got := range k.got {
		if !bytes.Equal(got, want[i]) {
			t.Fatalf("body %d, of %d bytes, is not what was sent", i, len(want[i]))
		}
	}
}

// Receiving a large message allocates about its own length, not that of a whole read buffer.
func TestLongMessagesCostTheirLength(t *testing.T) { testCastsCostTheirLength(t, 100, 64<<10) }

// A cast of medium length is copied out of the read buffer, which must then be reused.
func TestMediumCastsCostTheirLength(t *testing.T) { testCastsCostTheirLength(t, 1000, 2<<10) }

func testCastsCostTheirLength(t *testing.T, n, size int) {
	victim := node(t, "victim", nil)
	least := uint64(1 << 62)
	for range 5 { // take the minimum, since other goroutines also allocate
		k := &keeper{want: n, done: make(chan struct{})}
		victim.Register("keeper", k)
		e := newFakePeer(t, victim)
		sealed, err := e.s.Seal(nil, flood(n, func(int) wire.Msg { return named(wire.KindCast, "keeper", wire.Msg{Body: make([]byte, size)}) }))
		if err != nil {
			t.Fatal(err)
		}
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		e.conn.Write(sealed)
		<-k.done
		runtime.ReadMemStats(&after)
		if least = min(least, (after.TotalAlloc-before.TotalAlloc)/uint64(n)); least <= uint64(size*3/2) {
			return
		}
		victim.Unregister("keeper", k, nil)
	}
	t.Errorf("a body of %d bytes costs %d", size, least)
}

// A long frame arrives intact wherever a record ends in it, whether its last record is its
// own or continues with the next frame.
func TestRecordsEndAtEveryOffsetOfALongFrame(t *testing.T) {
	const edge = 40 // covers the length prefix and every field
	body := make([]byte, 17_000)
	rand.NewChaCha8([32]byte{}).Read(body)
	long := messages(named(wire.KindCast, "echo", wire.Msg{Body: body}))
	short := messages(named(wire.KindCast, "echo", wire.Msg{Body: []byte("short")}))
	victim := node(t, "victim", nil)
	s := &echo{casts: make(chan string, 3)}
	victim.Register("echo", s)
	e := newFakePeer(t, victim)
	step := testenv.Size(499, 31, 1)
	for cut := 1; cut < len(long); cut++ {
		if cut > edge && cut < len(long)-edge && cut%step != 0 {
			continue
		}
		for _, joined := range []int{0, 2, len(short)} { // bytes of the next frame in the last record
			e.send(slices.Concat(short, long[:cut]))
			e.send(slices.Concat(long[cut:], short[:joined]))
			e.send(short[joined:])
			within(t, 20*time.Second, "delivery", func() {
				for i, want := range []string{"short", string(body), "short"} {
					if <-s.casts != want {
						t.Errorf("cut at %d, %d bytes joined: body %d is not what was sent", cut, joined, i)
					}
				}
			})
		}
	}
}

// A long frame is decrypted into the buffer that its service would receive. It must not be
// delivered if either of its records was altered.
func TestAlteredLongFrameIsNotDelivered(t *testing.T) {
	const head, over = 100, wire.RecordHeaderLen + wire.RecordTag
	long := messages(named(wire.KindCast, "hole", wire.Msg{Body: make([]byte, 64<<10)}))
	end := len(long) + 2*over
	for _, at := range []int{
		0, wire.RecordHeaderLen + 2, head + over - 1, // the head: type, length prefix, tag
		head + over, head + over + wire.RecordHeaderLen, end / 2, end - wire.RecordTag - 1, end - 1,
	} {
		t.Run(fmt.Sprint("byte=", at), func(t *testing.T) {
			victim, h := node(t, "victim", nil), new(hole)
			victim.Register("hole", h)
			e := newFakePeer(t, victim)
			var sealed []byte
			for _, plain := range [][]byte{long[:head], long[head:], long[:head], long[head:]} {
				var err error
				if sealed, err = e.s.Seal(sealed, plain); err != nil {
					t.Fatal(err)
				}
			}
			sealed[end+at] ^= 1
			e.conn.Write(sealed) // fails if the node has closed the connection already
			if !e.isCutOff(20 * time.Second) {
				t.Error("the connection stays open")
			}
			if got := h.taken.Load(); got != 1 {
				t.Errorf("%d casts were delivered, want only the one before the altered frame", got)
			}
		})
	}
}

// The length prefix alone makes the reader allocate, so it is checked against the limit first.
func TestOverlongHeadEndsTheLink(t *testing.T) {
	e := newFakePeer(t, node(t, "victim", nil))
	e.send(binary.BigEndian.AppendUint32(nil, wire.FrameMax+1))
	if !e.isCutOff(20 * time.Second) {
		t.Error("the node waits for the rest of a frame that exceeds the limit")
	}
}

// In a large cluster, dozens of links expire each second. The read buffers that all links share must outlive them.
func TestClosingLinkReturnsItsReadBuffer(t *testing.T) {
	testenv.SkipUnderRace(t, "sync.Pool drops items at random")
	bubble(t, func(w *world) {
		a := w.start("a", func(c *transport.Config) {
			findByID(c)
			c.IdleTimeout = time.Second
		})
		b := w.start("b", nil)
		if err := b.Register("echo", &echo{}); err != nil {
			w.t.Fatal(err)
		}

		const links = 20
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		for range links {
			recovers(w, a, "b", time.Second)
			elapse(3 * time.Second)
		}
		runtime.ReadMemStats(&after)

		if downs := len(w.seen("a", transport.LinkDown)); downs != links {
			w.t.Fatalf("%d links closed, want %d", downs, links)
		}

		// The two ends of a link allocate about 75 KiB, and a read buffer has 64 KiB.
		if each := (after.TotalAlloc - before.TotalAlloc) / links; each > 110<<10 {
			w.t.Errorf("each link allocates %d bytes, want at most 110 KiB", each)
		}
	})
}
