package genserver_test

import (
	"context"
	"errors"
	"log/slog"
	"runtime"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/clusterluck/clusterluck/transport"
	"github.com/clusterluck/clusterluck/transport/genserver"
	"github.com/clusterluck/clusterluck/transport/internal/testenv"
	"github.com/clusterluck/clusterluck/transport/transporttest"
)

// A world is a set of nodes, usually on an in-memory network inside a synctest bubble.
type world struct {
	t     *testing.T
	net   *transporttest.Network // nil for TCP in real time
	nodes map[string]*transport.Kernel

	mu     sync.Mutex
	events map[string][]transport.Event
}

// bubble runs test in a synctest bubble, with nodes a and b that know each other's address. A leaked goroutine fails the test.
func bubble(t *testing.T, test func(w *world)) {
	t.Helper()
	testenv.Bubble(t, func(t *testing.T) {
		net := transporttest.New(1)
		defer net.Close()
		inWorld(t, net, test)
	})
}

// inWorld runs test with nodes a and b on net, or on TCP if net is nil.
func inWorld(t *testing.T, net *transporttest.Network, test func(w *world)) {
	t.Helper()
	w := &world{t: t, net: net, nodes: make(map[string]*transport.Kernel), events: make(map[string][]transport.Event)}
	defer func() {
		for _, k := range w.nodes {
			k.Close()
		}
	}()
	w.node("a", nil)
	w.node("b", nil)
	w.know("a", "b")
	w.know("b", "a")
	test(w)
}

// node starts a node whose events w records. If change is not nil, it edits the configuration first.
func (w *world) node(id string, change func(*transport.Config)) *transport.Kernel {
	w.t.Helper()
	c := transport.Config{ID: id, Addr: "127.0.0.1:0", Insecure: true, Logger: slog.New(slog.DiscardHandler)}
	if w.net != nil {
		c.Addr, c.InsecureAnywhere, c.Network = id+":1", true, w.net.Host(id)
	}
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

// know gives node from the address of node to.
func (w *world) know(from, to string) { w.nodes[from].Know(to, w.nodes[to].Addr()) }

// dropped returns the number of casts to server that were reported to node as dropped, by reason.
func (w *world) dropped(node, server string) map[string]int {
	settle()
	w.mu.Lock()
	defer w.mu.Unlock()
	counts := make(map[string]int)
	for _, e := range w.events[node] {
		if e.Kind == transport.Dropped && e.Server == server {
			counts[e.Reason] += int(e.Count)
		}
	}
	return counts
}

// A place is a pair of kernels, for a caller and a server. They are the same kernel in a local test.
type place struct {
	*world
	here  genserver.Kernel // the caller's kernel
	there genserver.Kernel // the server's kernel
}

// ref returns the reference by which the caller addresses the named server.
func (p *place) ref(name string) string {
	if p.here.ID() == p.there.ID() {
		return name
	}
	return name + "@" + p.there.ID()
}

// start starts a server on p.there, and kills it when the test ends.
func (p *place) start(name string, init func(ctx context.Context, s *genserver.Server) error) *genserver.Server {
	p.t.Helper()
	return start(p.world, p.there, name, init)
}

func start(w *world, k genserver.Kernel, name string, init func(ctx context.Context, s *genserver.Server) error) *genserver.Server {
	w.t.Helper()
	s, err := genserver.Start(k, name, init)
	if err != nil {
		w.t.Fatal(err)
	}
	w.t.Cleanup(s.Kill)
	return s
}

// everywhere runs test three times: with a local caller, with a local caller under EncodeLocal, and with a remote caller.
func everywhere(t *testing.T, test func(p *place)) {
	t.Helper()
	for _, tt := range []struct {
		name        string
		here, there string
	}{{"local", "b", "b"}, {"local and encoded", "e", "e"}, {"remote", "a", "b"}} {
		t.Run(tt.name, func(t *testing.T) {
			bubble(t, func(w *world) {
				w.node("e", func(c *transport.Config) { c.EncodeLocal = true })
				if tt.here != tt.there { // connect first, so that no test's timing includes the dial
					if _, err := w.nodes["a"].Connect(context.Background(), "b:1"); err != nil {
						t.Fatal(err)
					}
				}
				test(&place{w, w.nodes[tt.here], w.nodes[tt.there]})
			})
		})
	}
}

// everywhereAndTCP is like everywhere, and also runs test over real TCP. Such a test cannot use pass or settle.
func everywhereAndTCP(t *testing.T, test func(p *place)) {
	t.Helper()
	everywhere(t, test)
	t.Run("TCP", func(t *testing.T) {
		inWorld(t, nil, func(w *world) { test(&place{w, w.nodes["a"], w.nodes["b"]}) })
	})
}

// call makes a call with the kernel's default timeout of five seconds.
func call[Rep any](p *place, server, event string, req any) (Rep, error) {
	return genserver.Call[Rep](context.Background(), p.here, p.ref(server), event, req)
}

func cast(p *place, server, event string, req any) error {
	return genserver.Cast(context.Background(), p.here, p.ref(server), event, req)
}

// want fails the test unless err is target.
func want(t *testing.T, err, target error) {
	t.Helper()
	if !errors.Is(err, target) {
		t.Fatalf("error is %v, want %v", err, target)
	}
}

// took fails the test unless d has passed since start. It allows 100 us more for the in-memory network's latency.
func took(t *testing.T, start time.Time, d time.Duration) {
	t.Helper()
	if got := time.Since(start); got < d || got > d+100*time.Microsecond {
		t.Fatalf("it took %v, want %v", got, d)
	}
}

// elapse waits for d on the fake clock of a synctest bubble.
func elapse(d time.Duration) { <-time.After(d) }

// settle waits until in-flight messages have been delivered and handled.
func settle() {
	elapse(time.Millisecond)
	synctest.Wait()
}

// collect runs the garbage collector, and gives the asynchronous cleanups time to run.
func collect() {
	for range 5 {
		runtime.GC()
		settle()
	}
}

// heap returns the bytes in use.
func heap() int64 {
	runtime.GC()
	runtime.GC()
	var m runtime.MemStats
	runtime.ReadMemStats(&m)
	return int64(m.HeapAlloc)
}

// A log is a list of values that is safe for concurrent use.
type log[T any] struct {
	mu  sync.Mutex
	all []T
}

func (l *log[T]) add(v T) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.all = append(l.all, v)
}

func (l *log[T]) list() []T {
	settle()
	l.mu.Lock()
	defer l.mu.Unlock()
	return slices.Clone(l.all)
}

// recorder returns an init function whose "put" handler logs numbers, and whose "hold" handler blocks until hold is ready.
func recorder(l *log[int], hold <-chan struct{}) func(context.Context, *genserver.Server) error {
	return func(_ context.Context, s *genserver.Server) error {
		genserver.Handle(s, "put", func(_ context.Context, _ genserver.From, n int) (int, error) {
			l.add(n)
			return n, nil
		})
		genserver.Handle(s, "hold", func(ctx context.Context, _ genserver.From, _ any) (bool, error) {
			select {
			case <-hold:
				return true, nil
			case <-s.Done(): // killed
				return false, ctx.Err()
			}
		})
		return nil
	}
}

// numbers returns from, from+1, ..., to-1.
func numbers(from, to int) []int {
	var all []int
	for n := from; n < to; n++ {
		all = append(all, n)
	}
	return all
}
