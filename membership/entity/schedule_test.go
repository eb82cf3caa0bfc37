package entity_test

import (
	"cmp"
	"context"
	"errors"
	"flag"
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/clusterluck/clusterluck/internal/testenv"
	"github.com/clusterluck/clusterluck/membership"
	"github.com/clusterluck/clusterluck/membership/clustertest"
	"github.com/clusterluck/clusterluck/membership/entity"
	"github.com/clusterluck/clusterluck/transport/transporttest"
)

var (
	scheduleSeed  = flag.Uint64("schedule", 0, "seed of the only schedule to run; 0 runs a range")
	firstSchedule = flag.Uint64("first-schedule", 1, "first seed of the range of schedules")
	schedules     = flag.Uint64("schedules", 0, "number of schedules; 0 selects the test's size")
)

const (
	scheduleChanges  = 6                 // random changes per schedule
	scheduleKeys     = 16                // keys that exist before the first change
	scheduleMaxHosts = 5                 // above which no host joins
	scheduleTimeout  = 3 * time.Minute   // of a call or a change, in fake time
	scheduleOutage   = 12 * time.Second  // the longest pause or partition, which is below the failover delay
	hang             = time.Duration(-1) // as the work of a call, makes its handler block until the test ends
)

// Counters under load go through overlapping planned changes: joins, restarts, also of
// the only seed, weight changes, and leaves by the program or by an operator. Every call
// must succeed, and the calls to each key must return 1, 2, 3 and so on, each once.
//
// Every third schedule also has pauses, partitions and hung handlers. A call may then end
// with an unknown outcome, and the values of its key may skip one, but none may repeat.
//
// The seed determines the configuration and the random choices, but not the
// order in which goroutines run, so repeat a failed seed with -count.
func TestSchedulesOfPlannedChangesLoseNothing(t *testing.T) {
	first, last := *firstSchedule, *firstSchedule+cmp.Or(*schedules, testenv.Size[uint64](9, 1000, 1000))-1
	if *scheduleSeed != 0 {
		first, last = *scheduleSeed, *scheduleSeed
	}
	var schedules, calls, moves, overlaps, faults int
	for seed := first; seed <= last; seed++ {
		t.Run(fmt.Sprintf("seed=%d", seed), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s := newSchedule(t, seed)
				s.run()
				schedules++
				calls, moves, overlaps, faults = calls+s.calls, moves+s.moves, overlaps+s.overlaps, faults+s.faults
			})
		})
	}
	t.Attr("schedules", strconv.Itoa(schedules))
	t.Attr("calls", strconv.Itoa(calls))
	t.Attr("observed-moves", strconv.Itoa(moves))
	t.Attr("overlapping-changes", strconv.Itoa(overlaps))
	t.Attr("faults", strconv.Itoa(faults))
}

// A scheduleCounter is the state of an entity, and the reply to each call.
type scheduleCounter struct {
	N     int
	Host  string // that handled the last call
	Moved bool   // another host handled the call before
}

// A scheduleNode is one process. While it is busy, it belongs to the goroutine
// that runs its change.
type scheduleNode struct {
	c        *membership.Cluster
	host     *entity.Host
	stopLoad func()

	// The schedule's mutex guards these fields.
	serving bool // it has started to host, and not to drain
	busy    bool
	closed  bool // and waiting for its restart
}

type schedule struct {
	t            *testing.T
	rand         *rand.Rand // only for the test's goroutine
	cluster      *clustertest.Cluster
	client       *membership.Cluster // hosts nothing, and never stops
	kind         entity.Kind[scheduleCounter]
	pace         time.Duration // the longest pause between changes
	seedRestarts bool          // the only seed is the first host
	large        bool          // further members make the hosts settle through a surveyor
	faulty       bool
	faults       int
	began        time.Time
	nodes        []*scheduleNode
	changes      sync.WaitGroup

	mu                     sync.Mutex
	log                    []string
	values                 map[string][]int // that the calls to each key returned
	unknown                map[string]int   // the calls to each key that may have taken effect
	calls, moves, overlaps int
}

func newSchedule(t *testing.T, seed uint64) *schedule {
	const ms = time.Millisecond
	r := rand.New(rand.NewPCG(seed, 0))
	s := &schedule{t: t, rand: r, values: map[string][]int{}, unknown: map[string]int{}, faulty: seed%3 == 0, large: seed%4 == 0}
	s.pace = []time.Duration{5 * ms, 100 * ms, 600 * ms}[r.IntN(3)]
	s.kind = entity.Kind[scheduleCounter]{
		Name:      "counter",
		Idle:      []time.Duration{0, 10 * ms, 200 * ms}[r.IntN(3)],
		MaxActive: []int{0, 1, 3}[r.IntN(3)],
	}
	if s.faulty {
		s.kind.FailoverDelay, s.kind.HangTimeout = 15*time.Second, 3*time.Second
	}
	seeds := [][]string{{"n1:7022"}, {"n1:7022"}, {"h1:7022"}}[r.IntN(3)]
	s.seedRestarts = seeds[0] != "n1:7022"
	delay, disks := []time.Duration{0, 5 * ms, 60 * ms}[r.IntN(3)], r.IntN(4) == 0
	s.cluster = clustertest.Config{Seed: seed, Node: func(c *membership.Config) {
		if c.Join = seeds; c.ID == "n1" || c.ID == "h1" && len(s.nodes) == 0 {
			c.Join = []string{"n1:7022"}
		}
		if !disks {
			c.Dir = ""
		}
	}}.New(t, 1)
	s.client, s.began = s.cluster.Node("n1"), time.Now()
	s.cluster.Network().Set(transporttest.Any, transporttest.Any, transporttest.Faults{DelayMax: delay})
	s.logf("pace %v, Idle %v, MaxActive %d, delay %v, disks %t, seeds %v", s.pace, s.kind.Idle, s.kind.MaxActive, delay, disks, seeds)
	t.Cleanup(func() {
		if t.Failed() {
			t.Logf("%s\nreplay: go test ./membership/entity -run Schedules -schedule %d -count 20", strings.Join(s.log, "\n"), seed)
		}
	})
	return s
}

func (s *schedule) run() {
	for range 2 + s.rand.IntN(2) {
		s.join()
	}
	for i := 0; s.large && i < 4; i++ {
		s.cluster.Add(fmt.Sprint("m", i))
	}
	s.finishChanges()
	s.overlaps = 0
	client := entity.NewClient(s.t.Context(), s.client, s.kind.Name)
	for i := range scheduleKeys {
		s.call(client, fmt.Sprint("k", i), 0)
	}
	stopLoad := s.load(client, 3, s.rand.Uint64())
	for i := 0; i < scheduleChanges && !s.t.Failed(); i++ {
		s.stallLink()
		s.stallLink()
		s.change()
		if s.faulty && i%3 == 1 {
			s.fault(client)
		}
		elapse(s.upTo(s.pace))
		s.restartClosed()
	}
	if s.seedRestarts {
		s.restartSeed()
	}
	s.finishChanges()

	// Replacing all hosts at once moves every state that the changes left in place.
	old := s.idleHosts()
	last := s.join()
	s.finishChanges()
	for _, n := range old {
		s.leave(n)
	}
	s.finishChanges()
	stopLoad()
	last.stopLoad()
	if !s.t.Failed() {
		s.check(client, last)
	}
}

// check calls every key once more, which reveals a lost last update.
func (s *schedule) check(client *entity.Client, last *scheduleNode) {
	for key := range s.values {
		if got := s.call(client, key, 0).Host; got != last.c.ID() {
			s.t.Errorf("key %s is on host %q, want %q", key, got, last.c.ID())
		}
		if values := s.values[key]; slices.Max(values) > len(values)+s.unknown[key] || slices.Max(values) != values[len(values)-1] {
			s.t.Errorf("key %s skipped a value or went back, with %d unknown outcomes: %v", key, s.unknown[key], values)
		}
	}
	if s.moves < scheduleKeys {
		s.t.Errorf("observed %d moves, want at least %d", s.moves, scheduleKeys)
	}
	s.checkStats(last)
}

func (s *schedule) checkStats(n *scheduleNode) {
	if st := n.host.Stats(); st.Merged != 0 || st.Discarded != 0 {
		s.t.Errorf("%s merged %d states and discarded %d, want none", n.c.ID(), st.Merged, st.Discarded)
	}
}

// change starts a random change. At least one host always remains.
func (s *schedule) change() {
	idle := s.idleHosts()
	serving := len(s.selectNodes(func(n *scheduleNode) bool { return n.serving }))
	op, pick, weight := s.rand.IntN(6), s.rand.Uint(), 1+s.rand.IntN(8)
	if len(idle) == 0 || op == 0 {
		if len(s.cluster.Nodes()) <= scheduleMaxHosts || s.large && len(s.cluster.Nodes()) <= scheduleMaxHosts+4 {
			s.join()
		}
		return
	}
	switch n := idle[pick%uint(len(idle))]; {
	case s.seedRestarts && n.c.ID() == "h1": // see restartSeed
		s.reweight(n, n.c, weight)
	case op == 1 && serving > 1:
		s.leave(n)
	case op <= 3 && serving > 1:
		s.close(n)
	default:
		s.reweight(n, []*membership.Cluster{n.c, s.client}[op%2], weight)
	}
}

// reweight has node by change the weight of n. If that is another node, n stays busy
// until it knows of the change, which could otherwise undo its leaving.
func (s *schedule) reweight(n *scheduleNode, by *membership.Cluster, weight int) {
	s.begin(n, fmt.Sprintf("reweight to %d by %s", weight, by.ID()), func(ctx context.Context) error {
		if err := by.Update(ctx, membership.Node{ID: n.c.ID(), Weight: weight}); err != nil || by == n.c {
			return err
		}
		return by.WaitConverged(ctx)
	})
}

// begin runs a change of n in the background.
func (s *schedule) begin(n *scheduleNode, name string, change func(context.Context) error) {
	if len(s.selectNodes(func(n *scheduleNode) bool { return n.busy })) > 0 {
		s.overlaps++
	}
	s.update(func() { n.busy = true })
	s.logf("%s: %s", n.c.ID(), name)
	s.changes.Go(func() {
		ctx, cancel := context.WithTimeout(s.t.Context(), scheduleTimeout)
		defer cancel()
		if err := change(ctx); err != nil {
			s.t.Errorf("%s: %s: %v", n.c.ID(), name, err)
		}
		s.logf("%s: %s: done", n.c.ID(), name)
		s.update(func() { n.busy = false })
	})
}

func (s *schedule) join() *scheduleNode {
	return s.start(s.cluster.Add(fmt.Sprint("h", len(s.nodes)+1)), "join")
}

// start makes c a host, and then a caller as well.
func (s *schedule) start(c *membership.Cluster, name string) *scheduleNode {
	n := &scheduleNode{c: c, stopLoad: func() {}}
	s.nodes = append(s.nodes, n)
	kind, seed := s.kind, s.rand.Uint64()
	kind.Init = func(_ context.Context, e *entity.Entity[scheduleCounter]) error {
		entity.Update(e, "add", func(_ context.Context, st *scheduleCounter, work time.Duration) (scheduleCounter, error) {
			if work == hang {
				<-s.t.Context().Done()
			}
			elapse(work)
			*st = scheduleCounter{N: st.N + 1, Host: c.ID(), Moved: st.N > 0 && st.Host != c.ID()}
			return *st, nil
		})
		return nil
	}
	s.begin(n, name, func(ctx context.Context) (err error) {
		if n.host, err = entity.Start(ctx, c, kind); err == nil {
			n.stopLoad = s.load(entity.NewClient(s.t.Context(), c, kind.Name), 1, seed)
			s.update(func() { n.serving = true })
		}
		return err
	})
	return n
}

// stop drains n, calls then, and closes the node. The node's own callers finish
// first, because only a client that stays up is guaranteed an answer.
func (s *schedule) stop(n *scheduleNode, name string, then func(context.Context) error) {
	s.update(func() { n.serving = false })
	s.begin(n, "drain and "+name, func(ctx context.Context) error {
		defer n.c.Close()
		err := n.host.Drain(ctx)
		n.stopLoad()
		s.checkStats(n)
		if err != nil {
			return err
		}
		return then(ctx)
	})
}

func (s *schedule) close(n *scheduleNode) {
	s.stop(n, "close", func(context.Context) error {
		s.update(func() { n.closed = true })
		return nil
	})
}

// restartSeed restarts the host that is the only seed, and lists itself. No other node starts
// meanwhile: without a disk, the two would be a cluster of their own.
func (s *schedule) restartSeed() {
	s.finishChanges()
	hosts := s.idleHosts()
	if i := slices.IndexFunc(hosts, func(n *scheduleNode) bool { return n.c.ID() == "h1" }); len(hosts) > 1 {
		s.close(hosts[i])
		s.changes.Wait()
		elapse(s.upTo(3 * time.Second))
		s.finishChanges()
	}
}

func (s *schedule) leave(n *scheduleNode) {
	if s.rand.IntN(2) == 0 {
		s.stop(n, "leave", func(ctx context.Context) error {
			_, err := n.c.Leave(ctx)
			return err
		})
		return
	}
	s.update(func() { n.serving = false })
	s.begin(n, "leave at an operator's command", func(ctx context.Context) error {
		defer n.c.Close()
		n.stopLoad()
		operator := membership.Operator{Kernel: n.c.Kernel(), Node: n.c.ID()}
		_, err := operator.Leave(ctx)
		for errors.Is(err, membership.ErrStatesAtRisk) && ctx.Err() == nil { // it has not heard of the other host yet
			elapse(100 * time.Millisecond)
			_, err = operator.Leave(ctx)
		}
		s.checkStats(n)
		return err
	})
}

// fault hangs a handler, and then pauses a host or cuts it off, often for long enough to be
// declared down. Other hosts change meanwhile.
func (s *schedule) fault(client *entity.Client) {
	key := fmt.Sprint("k", s.rand.IntN(scheduleKeys))
	s.changes.Go(func() {
		ctx, cancel := context.WithTimeout(s.t.Context(), time.Second)
		defer cancel()
		entity.Call[scheduleCounter](ctx, client, key, "add", hang)
	})
	idle := s.idleHosts()
	if s.faults++; len(idle) == 0 {
		return
	}
	n, d, pause := idle[s.rand.IntN(len(idle))], s.upTo(scheduleOutage), s.rand.IntN(2) == 0
	id, network := n.c.ID(), s.cluster.Network()
	s.logf("%s: outage of %v, pause %t", id, d, pause)
	s.update(func() { n.busy = true })
	if s.faults++; pause {
		network.Freeze(id)
	} else {
		s.cluster.Partition(id)
	}
	elapse(d / 2)
	s.change()
	elapse(d / 2)
	network.Thaw(id)
	s.cluster.Heal()
	s.logf("%s: outage ends", id)
	for deadline := time.Now().Add(scheduleTimeout); time.Now().Before(deadline); elapse(100 * time.Millisecond) {
		if m, _ := s.client.Member(id); m.Status == membership.StatusAlive {
			break
		}
	}
	s.update(func() { n.busy = false })
}

func (s *schedule) restartClosed() {
	for _, n := range s.selectNodes(func(n *scheduleNode) bool { return n.closed && !n.busy }) {
		s.update(func() { n.closed = false })
		s.start(s.cluster.Restart(n.c.ID()), "restart")
	}
}

func (s *schedule) finishChanges() {
	s.changes.Wait()
	s.restartClosed()
	s.changes.Wait()
}

// stallLink delays the traffic between two nodes, so that their views differ for
// longer. The delay is too short for either to be declared down.
func (s *schedule) stallLink() {
	nodes, network := s.cluster.Nodes(), s.cluster.Network()
	a, b := nodes[s.rand.IntN(len(nodes))].ID(), nodes[s.rand.IntN(len(nodes))].ID()
	if d := s.upTo(800 * time.Millisecond); a != b {
		s.logf("%s-%s: stall for %v", a, b, d)
		network.Hold(a, b)
		s.changes.Go(func() {
			elapse(d)
			network.Heal(a, b)
		})
	}
}

// load starts callers, and returns a function that stops them and waits for
// their last calls. New keys keep appearing, so hosts create states throughout.
func (s *schedule) load(client *entity.Client, callers int, seed uint64) (stop func()) {
	ctx, cancel := context.WithCancel(s.t.Context())
	var wg sync.WaitGroup
	pause := 60
	if s.faulty { // these schedules last longer
		pause = 300
	}
	for i := range callers {
		r := rand.New(rand.NewPCG(seed, uint64(i)))
		wg.Go(func() {
			for n := 0; ctx.Err() == nil && !s.t.Failed(); n++ {
				work := time.Millisecond
				if r.IntN(12) == 0 { // a slow handler delays the move of its state
					work *= time.Duration(r.IntN(400))
				}
				s.call(client, fmt.Sprint("k", r.IntN(scheduleKeys+n/4)), work)
				elapse(time.Duration(r.IntN(pause)) * time.Millisecond)
			}
		})
	}
	return func() {
		cancel()
		wg.Wait()
	}
}

func (s *schedule) call(client *entity.Client, key string, work time.Duration) scheduleCounter {
	ctx, cancel := context.WithTimeout(s.t.Context(), scheduleTimeout)
	defer cancel()
	got, err := entity.Call[scheduleCounter](ctx, client, key, "add", work)
	s.mu.Lock()
	defer s.mu.Unlock()
	if err != nil && s.faulty && ctx.Err() == nil && !entity.SafeToRetry(err) {
		s.unknown[key]++
		return got
	} else if err != nil {
		s.t.Errorf("%v: call to %s: %v", time.Since(s.began), key, err)
		return got
	}
	if slices.Contains(s.values[key], got.N) {
		s.t.Errorf("%v: key %s on %s returned %d twice", time.Since(s.began), key, got.Host, got.N)
	}
	s.values[key] = append(s.values[key], got.N)
	s.calls++
	if got.Moved {
		s.moves++
	}
	return got
}

func (s *schedule) idleHosts() []*scheduleNode {
	return s.selectNodes(func(n *scheduleNode) bool { return n.serving && !n.busy })
}

func (s *schedule) selectNodes(keep func(*scheduleNode) bool) []*scheduleNode {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.DeleteFunc(slices.Clone(s.nodes), func(n *scheduleNode) bool { return !keep(n) })
}

func (s *schedule) update(f func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	f()
}

func (s *schedule) upTo(d time.Duration) time.Duration { return time.Duration(s.rand.Int64N(int64(d))) }

func (s *schedule) logf(format string, args ...any) {
	s.update(func() {
		s.log = append(s.log, fmt.Sprintf("%v: %s", time.Since(s.began), fmt.Sprintf(format, args...)))
	})
}
