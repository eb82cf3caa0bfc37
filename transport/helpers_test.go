package transport_test

import (
	"context"
	"sync/atomic"
	"testing"
	"time"

	"github.com/clusterluck/clusterluck/transport"
)

// await polls until cond is true, and fails the test after two minutes. It is for tests on the real clock.
// The limit only turns a hang into a message: check durations in a synctest bubble.
func await(t *testing.T, what string, cond func() bool) {
	t.Helper()
	const patience = 2 * time.Minute
	for deadline := time.Now().Add(patience); !cond(); {
		if time.Now().After(deadline) {
			t.Fatalf("timed out after %v waiting until %s", patience, what)
		}
		<-time.After(time.Millisecond)
	}
}

// awaitLinks waits until k has the given number of links.
func awaitLinks(t *testing.T, k *transport.Kernel, links int) {
	t.Helper()
	await(t, "the number of links is right", func() bool { return k.Stats().Links == links })
}

// awaitBytes waits until k has read at least n bytes from the fake peer "evil".
func awaitBytes(t *testing.T, k *transport.Kernel, n uint64) {
	t.Helper()
	await(t, "all that was sent is read", func() bool {
		p, _ := k.Peer("evil")
		return p.BytesIn >= n
	})
}

const cookie = "clk1-aaaqeayeaudaocajbifqydiob4ibceqtcqkrmfyydenbwha5dypq"

// node starts a kernel on loopback.
func node(t testing.TB, id string, change func(*transport.Config)) *transport.Kernel {
	t.Helper()
	c := transport.Config{ID: id, Addr: "127.0.0.1:0", Cookie: cookie}
	if change != nil {
		change(&c)
	}
	k, err := transport.Start(context.Background(), c)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { k.Close() })
	return k
}

// pair runs a test with two connected nodes.
func pair(t *testing.T, test func(w *world, a, b *transport.Kernel)) {
	t.Helper()
	bubble(t, func(w *world) {
		a, b := w.start("a", nil), w.start("b", nil)
		w.connect(a, "b")
		test(w, a, b)
	})
}

func body(s string) transport.Message { return transport.Message{Body: []byte(s)} }

// reported returns the number of casts to server that were reported to node id as dropped or unconfirmed.
func reported(w *world, id, server string) (n uint64) {
	for _, kind := range []transport.EventKind{transport.Unconfirmed, transport.Dropped} {
		for _, e := range w.seen(id, kind) {
			if e.Server == server {
				n += e.Count
			}
		}
	}
	return n
}

// within fails the test if f takes longer than d.
func within(t *testing.T, d time.Duration, what string, f func()) {
	t.Helper()
	done := make(chan struct{})
	go func() {
		defer close(done)
		f()
	}()
	select {
	case <-done:
	case <-time.After(d):
		t.Fatalf("%s takes more than %v", what, d)
	}
}

// baseService provides no-op Cancel and LinkDown methods for test services to embed.
type baseService struct{}

func (baseService) Cancel(transport.CallRef)  {}
func (baseService) LinkDown(transport.LinkID) {}

// An echo answers each call with its body, on a goroutine of its own.
type echo struct {
	baseService
	casts chan string
}

func (e *echo) Deliver(d *transport.Delivery) bool {
	if d.Call.IsZero() {
		e.casts <- string(d.Body)
		return true
	}
	call, body := d.Call, d.Body
	go call.Reply(body)
	return true
}

// A hole is a service that accepts every message and never replies.
type hole struct {
	baseService
	taken atomic.Int64
}

func (h *hole) Deliver(*transport.Delivery) bool {
	h.taken.Add(1)
	return true
}

// A wall is a service that is always full.
type wall struct {
	baseService
	asked chan struct{}
}

func newWall() *wall { return &wall{asked: make(chan struct{}, 1)} }

func (w *wall) Deliver(*transport.Delivery) bool {
	select {
	case w.asked <- struct{}{}:
	default:
	}
	return false
}

// A gate is a service that blocks the connection's reader until open is closed.
type gate struct {
	baseService
	reached, open chan struct{}
}

func newGate() *gate { return &gate{reached: make(chan struct{}), open: make(chan struct{})} }

func (g *gate) Deliver(*transport.Delivery) bool {
	close(g.reached)
	<-g.open
	return true
}
