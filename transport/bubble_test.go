package transport_test

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/clusterluck/clusterluck/transport"
	"github.com/clusterluck/clusterluck/transport/internal/testenv"
	"github.com/clusterluck/clusterluck/transport/transporttest"
)

// A world is a set of nodes on an in-memory network, inside a synctest bubble.
type world struct {
	t      *testing.T
	net    *transporttest.Network
	nodes  map[string]*transport.Kernel
	mu     sync.Mutex
	events map[string][]transport.Event
}

// bubble runs test in a synctest bubble, and then closes the nodes that it started. A leaked goroutine makes the bubble panic.
func bubble(t *testing.T, test func(*world)) {
	t.Helper()
	testenv.Bubble(t, func(t *testing.T) {
		w := &world{t: t, net: transporttest.New(1), nodes: make(map[string]*transport.Kernel), events: make(map[string][]transport.Event)}
		defer w.net.Close()
		defer func() {
			for _, k := range w.nodes {
				k.Close()
			}
		}()
		test(w)
	})
}

// start starts a node that listens on id:1. If change is not nil, it edits the configuration first.
func (w *world) start(id string, change func(*transport.Config)) *transport.Kernel {
	w.t.Helper()
	c := transport.Config{ID: id, Addr: id + ":1", Cookie: cookie, Network: w.net.Host(id)}
	c.OnEvent = func(e transport.Event) {
		w.mu.Lock()
		defer w.mu.Unlock()
		w.events[id] = append(w.events[id], e)
	}
	if change != nil {
		change(&c)
	}
	k, err := transport.Start(context.Background(), c)
	if err != nil {
		w.t.Fatal(err)
	}
	w.nodes[id] = k
	return k
}

// seen returns the events of the given kind that node id has received.
func (w *world) seen(id string, kind transport.EventKind) []transport.Event {
	settle()
	w.mu.Lock()
	defer w.mu.Unlock()
	return slices.DeleteFunc(slices.Clone(w.events[id]), func(e transport.Event) bool { return e.Kind != kind })
}

// drops returns the number of casts reported to node id as dropped, keyed by "server reason". It sums the events, because reports
// may or may not be coalesced.
func (w *world) drops(id string) map[string]uint64 {
	sums := make(map[string]uint64)
	for _, e := range w.seen(id, transport.Dropped) {
		sums[e.Server+" "+e.Reason] += e.Count
	}
	return sums
}

// connect connects two nodes and fails the test if that fails.
func (w *world) connect(from *transport.Kernel, to string) {
	w.t.Helper()
	if id, err := from.Connect(w.t.Context(), to+":1"); err != nil || id != to {
		w.t.Fatalf("Connect(%s) = %q, %v", to, id, err)
	}
}

// A recorder is a service that stores its deliveries, and rejects them while it is full.
type recorder struct {
	name string
	mu   sync.Mutex
	room int // remaining capacity in messages; negative means unlimited
	got  []transport.Delivery
	full []transport.LinkID
	downs,
	cancels int
}

func record(w *world, k *transport.Kernel, name string, room int) *recorder {
	r := &recorder{name: name, room: room}
	if err := k.Register(name, r); err != nil {
		w.t.Fatal(err)
	}
	return r
}

func (r *recorder) Deliver(d *transport.Delivery) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.room == 0 {
		r.full = append(r.full, d.Link)
		return false
	}
	r.room--
	r.got = append(r.got, *d)
	return true
}

func (r *recorder) Cancel(transport.CallRef) { r.mu.Lock(); r.cancels++; r.mu.Unlock() }

func (r *recorder) LinkDown(transport.LinkID) { r.mu.Lock(); r.downs++; r.mu.Unlock() }

// take sets r's remaining capacity to n messages, and resumes the links that it rejected.
func (r *recorder) take(n int) {
	r.mu.Lock()
	r.room = n
	full := r.full
	r.full = nil
	r.mu.Unlock()
	for _, l := range full {
		l.Resume(r.name)
	}
}

// elapse waits for d on the fake clock of a synctest bubble.
func elapse(d time.Duration) { <-time.After(d) }

// settle waits until in-flight messages have been delivered and all goroutines are blocked.
func settle() {
	elapse(100 * time.Millisecond)
	synctest.Wait()
}

// bodies returns the bodies received so far.
func (r *recorder) bodies() []string {
	settle()
	r.mu.Lock()
	defer r.mu.Unlock()
	var out []string
	for _, d := range r.got {
		out = append(out, string(d.Body))
	}
	return out
}

// calls returns the calls that arrived so far.
func (r *recorder) calls() []transport.CallRef {
	settle()
	r.mu.Lock()
	defer r.mu.Unlock()
	var out []transport.CallRef
	for _, d := range r.got {
		if !d.Call.IsZero() {
			out = append(out, d.Call)
		}
	}
	return out
}

// Two nodes that dial each other simultaneously must end up with exactly one connection, which is never replaced.
func TestNodesThatDialEachOtherShareOneConnection(t *testing.T) {
	for i := range 50 {
		bubble(t, func(w *world) {
			a, b := w.start("a", nil), w.start("b", nil)
			for _, pair := range [][2]string{{"a", "b"}, {"b", "a"}} {
				w.net.Change(pair[0], pair[1], func(f *transporttest.Faults) {
					f.DelayMin, f.DelayMax = time.Duration(i%10+1)*time.Millisecond, time.Duration(i%10+1)*time.Millisecond
				})
			}
			ra, rb := record(w, a, "box", -1), record(w, b, "box", -1)
			a.Know("b", "b:1")
			b.Know("a", "a:1")
			var wait sync.WaitGroup
			for n := range 20 {
				wait.Go(func() {
					elapse(time.Duration(i*n) * 100 * time.Microsecond)
					a.Cast(w.t.Context(), "b", "box", transport.Message{Body: []byte("x")})
				})
				wait.Go(func() { b.Cast(w.t.Context(), "a", "box", transport.Message{Body: []byte("x")}) })
			}
			wait.Wait()
			elapse(10 * time.Second)
			if x, y := len(ra.bodies()), len(rb.bodies()); x != 20 || y != 20 {
				w.t.Errorf("delay %d ms: a got %d casts and b %d, want 20 each", i, x, y)
			}
			for id, other := range map[string]string{"a": "b", "b": "a"} {
				if p, _ := w.nodes[id].Peer(other); !p.Connected {
					w.t.Errorf("delay %d ms: %s is not connected", i, id)
				}
				if ups := w.seen(id, transport.LinkUp); len(ups) != 1 {
					w.t.Errorf("delay %d ms: %s saw %d connections", i, id, len(ups))
				}
			}
		})
	}
}

// A full service must not block messages to the node's other services, or replies. It later receives its own messages in order.
func TestFullServiceDoesNotBlockOtherServices(t *testing.T) {
	bubble(t, func(w *world) {
		a, b := w.start("a", nil), w.start("b", nil)
		w.connect(a, "b")
		slow := record(w, b, "slow", 3)
		b.Register("echo", &echo{})
		for i := range 50 {
			if err := a.Cast(w.t.Context(), "b", "slow", transport.Message{Body: fmt.Append(nil, i)}); err != nil {
				w.t.Fatal(err)
			}
			got, err := a.Call(w.t.Context(), "b", "echo", transport.Message{Body: fmt.Append(nil, i)})
			if err != nil || string(got.Body) != fmt.Sprint(i) {
				w.t.Fatalf("call %d while another service is full: %q, %v", i, got.Body, err)
			}
		}
		if got := slow.bodies(); len(got) != 3 {
			w.t.Fatalf("the full service has %q", got)
		}
		for _, n := range []int{1, 10, -1} {
			slow.take(n)
		}
		got := slow.bodies()
		for i := range 50 {
			if i >= len(got) || got[i] != fmt.Sprint(i) {
				w.t.Fatalf("the service got %q", got)
			}
		}
	})
}

// The window bounds a busy service's backlog on a connection. When it is used up, senders block and nothing is lost. The opposite
// direction keeps working.
func TestSendersWaitForBusyService(t *testing.T) {
	bubble(t, func(w *world) {
		const window, size, n = 1 << 20, 10_000, 1000
		a := w.start("a", nil)
		b := w.start("b", func(c *transport.Config) { c.Window = window })
		w.connect(a, "b")
		back := record(w, a, "box", -1)
		slow := record(w, b, "slow", 0)
		var sent atomic.Int64
		done := make(chan struct{})
		go func() {
			defer close(done)
			for i := range n {
				body := append(make([]byte, size), fmt.Sprint(i)...)
				if err := a.Cast(w.t.Context(), "b", "slow", transport.Message{Body: body}); err != nil {
					w.t.Error(err)
				}
				sent.Add(1)
			}
		}()
		elapse(time.Second)
		if held := sent.Load() * size; held > window+1<<19 || held < window/2 {
			w.t.Errorf("%d bytes were sent to a service that takes none, with a window of %d", held, window)
		}
		if err := b.Cast(w.t.Context(), "a", "box", transport.Message{Body: []byte("other way")}); err != nil || len(back.bodies()) != 1 {
			w.t.Errorf("the other direction: %v", err)
		}
		slow.take(-1)
		<-done
		got := slow.bodies()
		for i := range n {
			if i >= len(got) || got[i][size:] != fmt.Sprint(i) {
				w.t.Fatalf("%d of %d arrived; the %d. is out of order or missing", len(got), n, i)
			}
		}
		ctx, cancel := context.WithTimeout(w.t.Context(), time.Second)
		defer cancel()
		slow.take(0)
		for i := 0; ; i++ {
			if err := a.Cast(ctx, "b", "slow", transport.Message{Body: make([]byte, size)}); err != nil {
				break // the sender's deadline expired
			}
			if i > window {
				w.t.Fatal("senders never wait")
			}
		}
	})
}

// contextFor returns the test's context with a timeout of d.
func contextFor(w *world, d time.Duration) (context.Context, context.CancelFunc) {
	return context.WithTimeout(w.t.Context(), d)
}
