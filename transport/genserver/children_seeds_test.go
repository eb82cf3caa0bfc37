package genserver_test

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/clusterluck/clusterluck/transport"
	"github.com/clusterluck/clusterluck/transport/genserver"
	"github.com/clusterluck/clusterluck/transport/internal/testenv"
)

// An entry is the request number Seq of one sender to one key.
type entry struct {
	Sender, Seq int
	Key         string
	Work        time.Duration
	Then        string // "crash", "async crash" or "stop"
}

var enter = genserver.Method[entry, int]{Server: "ledgers", Name: "enter"}

// A childSchedule races requests with the starts and the ends of children. All its durations are a few milliseconds, so
// that many events share an instant of the fake clock.
type childSchedule struct {
	*world
	seed             uint64
	idle, load, save time.Duration
	keys, maxOnStop  int
	inline, workers  bool
	maxAsync         int
	journal          journal // of the parent's node

	mu       sync.Mutex
	children *genserver.Children
	live     map[string]bool // from a child's init until the end of its OnStop function
	saving   int
	lastSeq  map[entry]int // by sender and key
	handled  map[entry]int
	saved    map[entry]bool
	accepted []entry // calls that have succeeded, and casts that the parent has taken
	refused  []entry // requests that were certainly not delivered
}

// No request is lost, handled twice or reordered, and a key has one child at a time. Each seed is a subtest.
func TestChildrenUnderSchedules(t *testing.T) {
	for seed := range testenv.Size[uint64](40, 1000, 1000) {
		t.Run(fmt.Sprintf("seed=%d", seed), func(t *testing.T) {
			bubble(t, func(w *world) { newChildSchedule(w, seed).run() })
		})
	}
}

func millis(r *rand.Rand, most int) time.Duration {
	return time.Duration(r.IntN(most+1)) * time.Millisecond
}

func newChildSchedule(w *world, seed uint64) *childSchedule {
	r := rand.New(rand.NewPCG(seed, 0))
	return &childSchedule{
		world: w, seed: seed,
		idle: millis(r, 4), load: millis(r, 2), save: millis(r, 3),
		keys: 1 + r.IntN(5), maxOnStop: 1 + r.IntN(3),
		inline: r.IntN(3) == 0, workers: r.IntN(3) == 0, maxAsync: r.IntN(2),
		live: map[string]bool{}, lastSeq: map[entry]int{}, handled: map[entry]int{}, saved: map[entry]bool{},
	}
}

func (x *childSchedule) run() {
	r := rand.New(rand.NewPCG(x.seed, 1))
	workers := genserver.NewWorkers()
	defer workers.Close()
	k := x.node("c", func(c *transport.Config) { c.EncodeLocal, c.Logger = r.IntN(4) == 0, x.journal.logger() })
	x.know("a", "c")

	parent := genserver.Child{Name: enter.Server, Init: func(_ context.Context, s *genserver.Server) error { return x.initParent(s, workers) }}
	top := start(x.world, k, "top", genserver.Supervise(genserver.Group{Intensity: 100, Children: []genserver.Child{parent}}))

	var all sync.WaitGroup
	for sender := range 6 {
		from := k
		if sender%2 == 1 {
			from = x.nodes["a"]
		}
		all.Go(func() { x.send(from, sender) })
	}
	all.Go(func() { x.disturb(k) })

	elapse(millis(r, 120))
	if r.IntN(3) == 0 { // the stop begins just before the crash, or while the crashed parent stops its children
		all.Go(func() { crashParent(k) })
		elapse(millis(r, 3))
	}
	want(x.t, top.Stop(context.Background()), nil)
	x.mu.Lock()
	for key, live := range x.live {
		if live {
			x.t.Errorf("the child of %q has outlived the stop", key)
		}
	}
	x.mu.Unlock()

	all.Wait()
	x.check()
}

func (x *childSchedule) initParent(s *genserver.Server, workers *genserver.Workers) error {
	children := genserver.NewChildren(s, x.idle, func(_ context.Context, s *genserver.Server, key string) error {
		if x.workers {
			s.SetWorkers(workers)
		}
		x.initChild(s, key)
		return nil
	})
	children.SetMaxOnStop(x.maxOnStop)
	children.Route(enter, func(e entry) string { return e.Key })
	genserver.Handle(s, "crash", func(context.Context, genserver.From, int) (int, error) { panic("as planned") })
	s.SetInline(x.inline)

	x.mu.Lock()
	defer x.mu.Unlock()
	x.children = children
	return nil
}

func (x *childSchedule) initChild(s *genserver.Server, key string) {
	x.mu.Lock()
	if x.live[key] {
		x.t.Errorf("%q has two children", key)
	}
	x.live[key] = true
	x.mu.Unlock()
	elapse(x.load)

	var batch []entry
	s.SetInline(x.inline)
	s.SetMaxAsync(x.maxAsync)
	enter.On(s.Name()).Handle(s, func(ctx context.Context, from genserver.From, e entry) (int, error) {
		x.noteHandled(e)
		batch = append(batch, e)
		elapse(e.Work)
		switch e.Then {
		case "crash":
			panic("as planned")
		case "async crash":
			return genserver.Async(ctx, from, func(context.Context) (int, error) { panic("as planned") })
		case "stop":
			return e.Seq, s.Stop(ctx)
		}
		return e.Seq, nil
	})
	s.OnStop(func(error) { x.flush(key, batch) })
}

func (x *childSchedule) noteHandled(e entry) {
	x.mu.Lock()
	defer x.mu.Unlock()
	stream := entry{Sender: e.Sender, Key: e.Key}
	if e.Seq <= x.lastSeq[stream] {
		x.t.Errorf("%+v was handled after request %d", e, x.lastSeq[stream])
	}
	x.lastSeq[stream] = e.Seq
	x.handled[e]++
}

func (x *childSchedule) flush(key string, batch []entry) {
	x.mu.Lock()
	x.saving++
	if x.saving > x.maxOnStop {
		x.t.Errorf("%d OnStop functions run at once, want at most %d", x.saving, x.maxOnStop)
	}
	x.mu.Unlock()
	elapse(x.save)

	x.mu.Lock()
	defer x.mu.Unlock()
	for _, e := range batch {
		x.saved[e] = true
	}
	x.saving--
	x.live[key] = false
}

func (x *childSchedule) send(k *transport.Kernel, sender int) {
	r := rand.New(rand.NewPCG(x.seed, uint64(10+sender)))
	for seq := 1; seq <= 40; seq++ {
		e := entry{Sender: sender, Seq: seq, Key: fmt.Sprint(r.IntN(x.keys)), Work: millis(r, 3) / 3}
		if fates := []string{"crash", "async crash", "stop"}; r.IntN(8) == 0 {
			e.Then = fates[r.IntN(len(fates))]
		}

		var err error
		switch r.IntN(5) {
		case 0, 1:
			err = enter.Cast(context.Background(), k, "c", e)
		case 2: // the caller may give up at any point of the way
			ctx, cancel := context.WithCancel(context.Background())
			timer := time.AfterFunc(millis(r, 2), cancel)
			err = x.call(ctx, k, e)
			timer.Stop()
			cancel()
		default:
			err = x.call(context.Background(), k, e)
		}
		x.noteResult(e, err)
		elapse(millis(r, 5) * time.Duration(r.IntN(2)))
	}
}

func (x *childSchedule) call(ctx context.Context, k *transport.Kernel, e entry) error {
	seq, err := enter.Call(ctx, k, "c", e)
	if err == nil && seq != e.Seq {
		x.t.Errorf("%+v got the reply %d", e, seq)
	}
	return err
}

func (x *childSchedule) noteResult(e entry, err error) {
	x.mu.Lock()
	defer x.mu.Unlock()
	switch {
	case err == nil:
		x.accepted = append(x.accepted, e)
	case errors.Is(err, transport.ErrNoServer):
		x.refused = append(x.refused, e)
	case !errors.Is(err, transport.ErrCrashed) && !errors.Is(err, transport.ErrCanceled):
		x.t.Errorf("%+v failed with %v", e, err)
	}
}

// disturb stops children, and crashes their parent.
func (x *childSchedule) disturb(k *transport.Kernel) {
	r := rand.New(rand.NewPCG(x.seed, 2))
	for range 15 {
		elapse(millis(r, 10))
		x.mu.Lock()
		children := x.children
		x.mu.Unlock()
		children.Stop(fmt.Sprint(r.IntN(x.keys)))
		if x.seed%3 == 0 && r.IntN(5) == 0 {
			crashParent(k)
		}
	}
}

func crashParent(k *transport.Kernel) {
	_, _ = genserver.Call[int](context.Background(), k, enter.Server, "crash", 0)
}

// loggedDrops returns the number of local casts that the parent's node has logged as dropped.
func (x *childSchedule) loggedDrops() (total int) {
	elapse(time.Minute) // the log sums up repeated warnings
	for _, line := range x.journal.list() {
		if !strings.Contains(line, "local casts were dropped") {
			continue
		}
		var n int
		_, count, _ := strings.Cut(line, " count=")
		if _, err := fmt.Sscan(count, &n); err != nil {
			x.t.Errorf("%q has no count", line)
		}
		total += n
	}
	return total
}

// check compares the ledger with the results that the senders have seen.
func (x *childSchedule) check() {
	// A remote cast that arrives after the stop has begun is reported to its sender. A supervisor that stops does not
	// restart a crashed parent, so that parent's queued casts are reported too, or logged if they are local.
	reported := x.dropped("a", enter.Server)["no-server"] + x.loggedDrops()

	x.mu.Lock()
	defer x.mu.Unlock()
	var lost []entry
	for _, e := range x.accepted {
		if !x.saved[e] {
			lost = append(lost, e)
		}
	}
	if len(lost) != reported {
		x.t.Errorf("%d casts were reported as dropped, and these accepted requests were not saved: %+v", reported, lost)
	}
	for _, e := range x.refused {
		if x.handled[e] > 0 {
			x.t.Errorf("%+v was refused, and handled", e)
		}
	}
}
