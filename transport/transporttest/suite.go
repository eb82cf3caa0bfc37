package transporttest

import (
	"context"
	"encoding/binary"
	"fmt"
	"log/slog"
	"sync"
	"testing"
	"time"

	"github.com/clusterluck/clusterluck/transport"
)

// Conformance checks that package transport keeps its guarantees on the network
// described by h. Each subtest gets its own nodes and its own [Fabric].
func Conformance(t *testing.T, h Harness) {
	for _, tt := range conformanceTests() {
		t.Run(tt.name, func(t *testing.T) {
			h.run(t, func(t *testing.T, f Fabric) {
				s := &suite{T: t, fabric: f, harness: h}
				if h.Relayed {
					s.startRelay()
				}
				tt.test(s)
			})
		})
	}
}

type conformanceTest struct {
	name string
	test func(*suite)
}

func conformanceTests() []conformanceTest {
	return []conformanceTest{
		{"messages of a lane to a server keep their order", testOrder},
		{"messages keep their order when the server is full at times", testOrderWhenFull},
		{"a call ends once and is handled at most once", testCalls},
		{"a call to a missing name fails at once", testMissingName},
		{"calls fail when their node is killed", testKilled},
		{"what is queued arrives in order when the node returns", testQueued},
		{"an overflow by count is reported", testOverflowByCount},
		{"an overflow by bytes is reported", testOverflowByBytes},
		{"two connections of a pair become one", testDuplicates},
		{"a node that leaves has sent everything", testDrain},
		{"force cuts", testForce},
		{"bodies of all lengths", testBodies},
		{"another cookie sees nothing", testWrongCookie},
		{"a node starts again twice", testRestarts},
		{"a cookie is rotated under load", testRotation},
		{"nothing is left of connects and restarts", testLeftovers},
	}
}

// A suite is the environment of one conformance test.
type suite struct {
	*testing.T
	fabric  Fabric
	harness Harness
	relay   *node // nil unless the harness is relayed
}

// cookie1 and cookie2 are cookies of the generated form.
const (
	cookie1 = "clk1-aaaqeayeaudaocajbifqydiob4ibceqtcqkrmfyydenbwha5dypq"
	cookie2 = "clk1-d4pb2gy3dimboficcuquaeaqdybq2dakbeeaobqfaqbqeaiaaaaa"
)

// A node is a kernel with a record of its events.
type node struct {
	*transport.Kernel
	s      *suite
	mu     sync.Mutex
	events []transport.Event
}

// start starts a node, which is aborted when the test ends. If change is not nil, it adjusts the
// configuration.
func (s *suite) start(id string, change func(*transport.Config)) *node {
	s.Helper()
	n := &node{s: s}
	c := transport.Config{
		ID: id, Addr: s.fabric.Addr(id), Cookie: cookie1, Network: s.fabric.Node(id), TLS: s.harness.TLS,
		Logger: slog.New(slog.DiscardHandler),
		OnEvent: func(e transport.Event) {
			n.mu.Lock()
			defer n.mu.Unlock()
			if e.Node != relayID {
				n.events = append(n.events, e)
			}
		},
	}
	if change != nil {
		change(&c)
	}
	relayed := s.relay != nil && c.Addr != "" && c.Cookie == cookie1 // the others only test authentication
	if relayed {
		s.useRelay(&c)
	}
	k, err := transport.Start(context.Background(), c)
	if err != nil {
		s.Fatal(err)
	}
	n.Kernel = k
	s.Cleanup(k.Abort)
	if relayed {
		s.connect(n, relayID)
	}
	return n
}

// pair starts nodes a and b and connects them.
func (s *suite) pair() (a, b *node) {
	s.Helper()
	a, b = s.start("a", nil), s.start("b", nil)
	s.connect(a, "b")
	return a, b
}

func (s *suite) connect(from *node, to string) {
	s.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), waitTimeout)
	defer cancel()
	if s.relay != nil && to != relayID {
		s.connectRelayed(ctx, from, to)
		return
	}
	if id, err := from.Connect(ctx, s.fabric.Addr(to)); err != nil || id != to {
		s.Fatalf("connect to %s: %q, %v", to, id, err)
	}
}

// waitTimeout limits the wait for an expected condition. In a bubble it takes no real time.
const waitTimeout = 60 * time.Second

// await waits until cond holds, and ends the test if it does not in time.
func (s *suite) await(what string, cond func() bool) {
	s.Helper()
	start := time.Now()
	for pause := time.Millisecond; !cond(); pause = min(2*pause, 50*time.Millisecond) {
		if time.Since(start) > waitTimeout {
			s.Fatalf("timed out after %v waiting until %s", waitTimeout, what)
		}
		time.Sleep(pause)
	}
}

// seen returns the events of a kind so far.
func (n *node) seen(kind transport.EventKind) []transport.Event {
	n.mu.Lock()
	defer n.mu.Unlock()
	var found []transport.Event
	for _, e := range n.events {
		if e.Kind == kind {
			found = append(found, e)
		}
	}
	return found
}

// counted returns the total Count of the events of one kind for a server.
func (n *node) counted(kind transport.EventKind, server string) (casts int) {
	for _, e := range n.seen(kind) {
		if e.Server == server {
			casts += int(e.Count)
		}
	}
	return casts
}

// cast sends a cast, and fails the test immediately on an error.
func (n *node) cast(to, server string, m transport.Message) {
	n.s.Helper()
	if err := n.Cast(context.Background(), to, server, m); err != nil {
		n.s.Fatalf("cast to %s@%s: %v", server, to, err)
	}
}

// isConnected reports whether n has a connection to the node.
func (n *node) isConnected(to string) bool {
	p, ok := n.Peer(to)
	return ok && p.Connected
}

// links returns the number of connections of n, except the one to the relay.
func (n *node) links() int {
	links := n.Stats().Links
	if n.isConnected(relayID) {
		links--
	}
	return links
}

// A service records the requests that it accepts. It passes each call to answer in a new goroutine,
// and applies backpressure while full reports true. Both functions may be nil.
type service struct {
	name   string
	answer func(d transport.Delivery)
	full   func() bool

	mu      sync.Mutex
	got     []transport.Delivery
	refused []transport.LinkID
	cancels int
}

// serve registers s with a node.
func (n *node) serve(name string, s *service) *service {
	n.s.Helper()
	s.name = name
	if err := n.Register(name, s); err != nil {
		n.s.Fatal(err)
	}
	return s
}

// Deliver implements [transport.Service].
func (s *service) Deliver(d *transport.Delivery) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.full != nil && s.full() {
		s.refused = append(s.refused, d.Link)
		return false
	}
	s.got = append(s.got, *d)
	if s.answer != nil && !d.Call.IsZero() {
		d := *d
		go s.answer(d)
	}
	return true
}

// Cancel implements [transport.Service].
func (s *service) Cancel(transport.CallRef) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.cancels++
}

// LinkDown implements [transport.Service].
func (s *service) LinkDown(transport.LinkID) {}

// resume makes the kernel redeliver the requests that s declined while it was full.
func (s *service) resume() {
	s.mu.Lock()
	refused := s.refused
	s.refused = nil
	s.mu.Unlock()
	for _, l := range refused {
		l.Resume(s.name)
	}
}

func (s *service) count() int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return len(s.got)
}

func (s *service) messages() []transport.Delivery {
	s.mu.Lock()
	defer s.mu.Unlock()
	return append([]transport.Delivery(nil), s.got...)
}

// echo answers a call with its body.
func echo(d transport.Delivery) { _ = d.Call.Reply(d.Body) }

// numbered returns a message whose body starts with i, and is at least size bytes long.
func numbered(i uint64, size int) transport.Message {
	return transport.Message{Body: append(binary.BigEndian.AppendUint64(nil, i), make([]byte, max(0, size-8))...)}
}

// numberOf returns the number in a body made by numbered, or 1<<63 if the body is too short.
func numberOf(body []byte) uint64 {
	if len(body) < 8 {
		return 1 << 63
	}
	return binary.BigEndian.Uint64(body)
}

// inOrder returns an error unless got is exactly n messages, numbered consecutively from first.
func inOrder(got []transport.Delivery, first uint64, n int) error {
	for i, d := range got {
		if v := numberOf(d.Body); v != first+uint64(i) {
			return fmt.Errorf("message %d of %d has number %d, want %d", i, len(got), v, first+uint64(i))
		}
	}
	if len(got) != n {
		return fmt.Errorf("%d messages, want %d", len(got), n)
	}
	return nil
}
