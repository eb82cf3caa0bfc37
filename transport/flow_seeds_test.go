package transport_test

import (
	"context"
	"encoding/binary"
	"errors"
	"flag"
	"fmt"
	"io"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/clusterluck/clusterluck/transport"
	"github.com/clusterluck/clusterluck/transport/internal/testenv"
	"github.com/clusterluck/clusterluck/transport/transporttest"
	"github.com/clusterluck/clusterluck/transport/wire"
)

var (
	firstSeed = flag.Uint64("first-seed", 1, "first seed of the seeded programs")
	seedCount = flag.Int("seeds", 0, "number of seeds of each program; by default -long selects it")
)

// countSeeds returns the number of seeds that the flags select.
func countSeeds(quick, moderate, full int) int {
	if *seedCount > 0 {
		return *seedCount
	}
	return testenv.Size(quick, moderate, full)
}

// Requests of all sizes, urgencies and deadlines meet paused services and open streams on a network
// without faults. The link must never end, and only the accepted casts may keep a part of it.
func TestSeedsOfFlowControl(t *testing.T) {
	for i := range uint64(countSeeds(6, 100, 1000)) {
		seed := *firstSeed + i
		t.Run(fmt.Sprint("seed=", seed), func(t *testing.T) {
			bubble(t, func(w *world) { newFlowProgram(w, seed).run() })
		})
	}
}

const (
	initialCredit     = 256 << 10 // of a stream
	replyStreamsMax   = 128
	requestStreamsMax = 384
)

// A pausable is a service that can be paused. It answers a call with the number of bytes that its header
// asks for.
type pausable struct {
	baseService
	name  string
	casts atomic.Int64

	mu      sync.Mutex
	paused  bool
	blocked transport.LinkID
}

func (v *pausable) Deliver(d *transport.Delivery) bool {
	v.mu.Lock()
	defer v.mu.Unlock()
	if v.paused {
		v.blocked = d.Link
		return false
	}

	if d.Stream != nil {
		d.Stream.Close()
	}
	if d.Call.IsZero() {
		v.casts.Add(1)
	} else {
		d.Call.Reply(zeros()[:binary.BigEndian.Uint32(d.Hdr)])
	}
	return true
}

func (v *pausable) setPaused(paused bool) {
	v.mu.Lock()
	v.paused = paused
	link := v.blocked
	v.mu.Unlock()
	if !paused && link != (transport.LinkID{}) {
		link.Resume(v.name)
	}
}

// zeros returns memory for bodies that are only read.
var zeros = sync.OnceValue(func() []byte { return make([]byte, 5<<20) })

// sized returns a request to a pausable.
func sized(request, reply int) transport.Message {
	return transport.Message{Hdr: binary.BigEndian.AppendUint32(nil, uint32(reply)), Body: zeros()[:request]}
}

// A feed is a service whose streams stay open and silent until end is closed. It is also those streams.
type feed struct {
	baseService
	end    chan struct{}
	closed atomic.Int64
}

func (f *feed) Deliver(d *transport.Delivery) bool {
	if d.Stream == nil {
		d.Call.ReplyStream(nil, f)
	} else {
		d.Call.Reply(nil)
	}
	return true
}

func (f *feed) Read([]byte) (int, error) {
	<-f.end
	return 0, io.EOF
}

func (f *feed) Close() error {
	f.closed.Add(1)
	return nil
}

// open tries for a second each to open n request or reply streams to b, and returns how many it opened.
func (f *feed) open(w *world, from *transport.Kernel, n int, request bool) (opened int) {
	var m transport.Message
	if request {
		m.Stream = f
	}
	for range n {
		ctx, cancel := contextFor(w, time.Second)
		if _, err := from.Call(ctx, "b", "feed", m); err == nil {
			opened++
		}
		cancel()
	}
	return opened
}

// A flowProgram is the test of one seed, in which a sends to b.
type flowProgram struct {
	*world
	rand     *rand.Rand // only run's goroutine uses it
	a, b     *transport.Kernel
	window   int
	services []*pausable // the first is never paused
	casts    atomic.Int64
	crowded  bool // open streams have reserved all the memory that a small window allows them
}

func oneOf[T any](r *rand.Rand, values ...T) T { return values[r.IntN(len(values))] }

func newFlowProgram(w *world, seed uint64) *flowProgram {
	p := &flowProgram{world: w, rand: rand.New(rand.NewPCG(seed, 0))}
	delay := oneOf(p.rand, 100*time.Microsecond, time.Millisecond, 20*time.Millisecond)
	w.net.Set(transporttest.Any, transporttest.Any, transporttest.Faults{DelayMin: delay, Rate: oneOf(p.rand, 0, 20<<20)})

	p.window = []int{4 << 20, 2 * wire.FrameMax, 1 << 20}[seed%3]
	p.a = w.start("a", nil)
	p.b = w.start("b", func(c *transport.Config) { c.Window, c.WindowMax = p.window, p.window*oneOf(p.rand, 1, 8) })
	for i := range 3 {
		v := &pausable{name: fmt.Sprint("service", i)}
		p.b.Register(v.name, v)
		p.services = append(p.services, v)
	}
	w.connect(p.a, "b")
	return p
}

func (p *flowProgram) run() {
	streams := &feed{end: make(chan struct{})}
	p.b.Register("feed", streams)
	streams.open(p.world, p.a, oneOf(p.rand, 0, replyStreamsMax-1, replyStreamsMax+1), false)
	uploads := oneOf(p.rand, 0, 0, requestStreamsMax-1, requestStreamsMax+1)
	streams.open(p.world, p.a, uploads, true)
	p.crowded = uploads > 0 && p.window < 4<<20
	p.burst()
	p.checkServed()
	close(streams.end)
	p.crowded = false
	p.checkAtRest()

	// The last service hangs. A cast heads each of its queues, so they never advance.
	p.services[2].setPaused(true)
	for _, urgent := range []bool{false, true} {
		p.cast(p.t.Context(), p.services[2].name, transport.Message{Urgent: urgent})
	}
	for range 2 {
		p.services[1].setPaused(true)
		time.AfterFunc(p.duration(), func() { p.services[1].setPaused(false) })
		p.burst()
		p.checkAtRest()
		if p.window > 2*initialCredit { // a single cast can fill a smaller one
			p.checkServed()
		}
	}

	p.services[2].setPaused(false)
	p.checkAtRest()
	p.checkServed()
	if n := p.undelivered(); n != 0 {
		p.t.Errorf("%d casts were accepted and not delivered", n)
	}
}

// size returns a short length, or one next to a threshold.
func (p *flowProgram) size() int {
	switch n := p.rand.IntN(60); {
	case n == 0:
		return p.window + p.rand.IntN(3) - 1
	case n < 30:
		return oneOf(p.rand, 512, 16<<10, 32<<10, wire.BodyMax, initialCredit, 300_000) + p.rand.IntN(3) - 1
	}
	return p.rand.IntN(100)
}

// duration returns one of a few times, so that deadlines coincide with each other and with replies.
func (p *flowProgram) duration() time.Duration {
	return oneOf[time.Duration](p.rand, 1, 2, 40, 1000, 1002, 3000) * time.Millisecond
}

// burst sends concurrent requests, and waits until each has ended.
func (p *flowProgram) burst() {
	var senders sync.WaitGroup
	for range 40 {
		name, m := oneOf(p.rand, p.services...).name, sized(p.size(), oneOf(p.rand, 0, 0, p.size()))
		m.Urgent = p.rand.IntN(2) == 0
		cast := p.rand.IntN(4) == 0
		if len(m.Body) <= wire.BodyMax && p.rand.IntN(10) == 0 {
			m.Stream = new(longStream)
		}
		limit := p.duration()
		ctx, cancel := contextFor(p.world, oneOf(p.rand, limit, limit, time.Hour))
		time.AfterFunc(limit, cancel)
		mayOverload := m.Stream != nil && p.crowded

		senders.Go(func() {
			defer cancel()
			start := time.Now()
			var err error
			if cast {
				err = p.cast(ctx, name, m)
			} else {
				_, err = p.a.Call(ctx, "b", name, m)
			}
			abandoned := errors.Is(err, transport.ErrTimeout) || errors.Is(err, transport.ErrCanceled)
			expected := err == nil || abandoned || mayOverload && errors.Is(err, transport.ErrOverload)
			if took := time.Since(start); took > limit || !expected {
				p.t.Errorf("a request of %d bytes with a limit of %v ended after %v: %v", len(m.Body), limit, took, err)
			}
		})
	}
	senders.Wait()
}

func (p *flowProgram) cast(ctx context.Context, name string, m transport.Message) error {
	err := p.a.Cast(ctx, "b", name, m)
	if err == nil {
		p.casts.Add(1)
	}
	return err
}

func (p *flowProgram) undelivered() int {
	n := p.casts.Load()
	for _, v := range p.services {
		n -= v.casts.Load()
	}
	return int(n)
}

// checkServed checks that the idle service answers a large call with a large reply.
func (p *flowProgram) checkServed() {
	p.t.Helper()
	ctx, cancel := contextFor(p.world, time.Minute)
	defer cancel()
	if _, err := p.a.Call(ctx, "b", p.services[0].name, sized(initialCredit+1, wire.BodyMax+1)); err != nil {
		p.t.Errorf("a call to the idle service: %v", err)
	}
}

// checkAtRest checks the link while no call is outstanding.
func (p *flowProgram) checkAtRest() {
	p.t.Helper()
	elapse(oneOf(p.rand, 5*time.Second, 15*time.Second)) // before or after a grown window shrinks

	// The ends disagree while a RELEASE is in flight. The kernels send those when they tick, which is
	// shortly after each full second, so check between two ticks.
	elapse(time.Until(time.Now().Truncate(time.Second).Add(1400 * time.Millisecond)))

	for _, e := range slices.Concat(p.seen("b", transport.LinkDown), p.seen("a", transport.LinkDown)) {
		p.t.Fatalf("a healthy link ended: %v", e.Err)
	}
	if err := errors.Join(p.a.CheckAtRest(p.b, p.undelivered()), p.b.CheckAtRest(p.a, 0)); err != nil {
		p.t.Fatal(err)
	}
}
