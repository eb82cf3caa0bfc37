package entity_test

import (
	"cmp"
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"log/slog"
	"maps"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/clusterluck/clusterluck/internal/testenv"
	"github.com/clusterluck/clusterluck/membership"
	"github.com/clusterluck/clusterluck/membership/clustertest"
	"github.com/clusterluck/clusterluck/membership/entity"
	"github.com/clusterluck/clusterluck/membership/entity/storetest"
	"github.com/clusterluck/clusterluck/membership/internal/random/randomtest"
	"github.com/clusterluck/clusterluck/transport/transporttest"
)

var (
	scheduleSeed  = flag.Uint64("schedule", 0, "seed of the only schedule to run; 0 runs a range")
	firstSchedule = flag.Uint64("first-schedule", 1, "first seed of the range of schedules")
	schedules     = flag.Uint64("schedules", 0, "number of schedules; 0 selects the test's size")
	onlyPath      = flag.String("queue", "", "path of all schedules to the queue: native, adapter or mixed; by default it depends on the seed")
)

const (
	scheduleChanges  = 6                 // random changes per schedule
	scheduleKeys     = 16                // keys that exist before the first change
	scheduleMaxHosts = 5                 // above which no host joins
	scheduleTimeout  = 3 * time.Minute   // of a call or a change, in fake time
	scheduleOutage   = 12 * time.Second  // the longest pause or partition, which is below the failover delay
	faultAftermath   = 5 * time.Second   // in which commits still fail, and a hung handler is killed
	hang             = time.Duration(-1) // as the work of a call, makes its handler block until the test ends
)

// scheduleVariants lists the model and the mode of each seed, modulo its length. That length is
// coprime with 3 and 4, which select the faulty and the large schedules.
var scheduleVariants = [11]variant{
	{bothModels, rolloutMode},
	{methodModel, memoryMode},
	{methodModel, storeMode},
	{methodModel, rolloutMode},
	{initModel, memoryMode},
	{bothModels, memoryMode},
	{methodModel, storeMode},
	{initModel, storeMode},
	{initModel, rolloutMode},
	{methodModel, memoryMode},
	{bothModels, storeMode},
}

func pathOf(t *testing.T, seed uint64) queuePath {
	paths := [7]queuePath{nativePath, nativePath, nativePath, adapterPath, mixedPath, adapterPath, nativePath}
	p := cmp.Or(queuePath(*onlyPath), paths[seed%uint64(len(paths))])
	if !slices.Contains(paths[:], p) {
		t.Fatalf("invalid -queue %q", p)
	}
	return p
}

// link returns the connection of the nth host to s. The test fails if that host takes rows by another path.
func (p queuePath) link(t *testing.T, s *faultyStore, n int) *faultyStore {
	l := s.link()
	l.adapted = p == adapterPath || p == mixedPath && n%2 == 1
	t.Cleanup(func() {
		native, adapted := l.nativeOps.Load(), l.adapterOps.Load()
		if l.adapted && native > 0 || !l.adapted && adapted > 0 {
			t.Errorf("host %d on the %s path made %d native operations, and %d of the adapter", n, p, native, adapted)
		}
	})
	return l
}

// Counters under load go through overlapping planned changes: joins, restarts, also of
// the only seed, weight changes, and leaves by the program or by an operator. Every call
// must succeed, and the calls to each key must return 1, 2, 3 and so on, each once.
//
// The counters are served by Init, by methods or by both, in memory, in a store, or through a
// rollout to a store. Methods also send messages, set alarms and delete keys, while watches
// follow some keys and a pinned key ticks. A backlog, a failing alarm and a slow message must make
// progress, within bounds on their lateness and their number of runs. So must the jobs of a second
// kind, which has small limits and long handlers, and calls a service with a rate limit.
//
// With methods and a store, a third kind bills customers through Enqueue, delays, request IDs and alarms, in
// two releases, while an operator pauses, drops, retries, rewrites, erases, exports and imports, and exports are killed.
// Such a schedule ends with a rollback of all hosts and a restore. No invoice may be lost, or charged twice.
//
// Each call, message and alarm must run once, unless [runLedger] finds a cause for another run.
//
// Every third schedule also has pauses, partitions and hung handlers, and with a store, crashes
// and failed commits. [schedule.guarantees] lists the failures that each variant may show.
//
// The seed determines the configuration and the random choices of the test and of the nodes, but not
// the order in which goroutines run, so repeat a failed seed with -count.
func TestSchedulesOfPlannedChangesLoseNothing(t *testing.T) {
	first, last := seedRange(testenv.Size[uint64](uint64(len(scheduleVariants)), 1000, 1000))
	if !testenv.Long() && *scheduleSeed == 0 && *schedules == 0 && first == 1 {
		first, last = 3, 7 // these have every model and mode, and faults, but no long job
	}
	totals := make(map[string]int)
	for seed := first; seed <= last; seed++ {
		v := scheduleVariants[seed%uint64(len(scheduleVariants))]
		t.Run(fmt.Sprintf("%s,%s,seed=%d", v.model, v.mode, seed), func(t *testing.T) {
			randomtest.Fix(t, seed)
			testenv.Bubble(t, func(t *testing.T) {
				s := newSchedule(t, seed, v)
				s.run()
				s.count("schedules")
				s.update(func() {
					for name, n := range s.counts {
						totals[name] += n
					}
				})
			})
		})
	}
	reportCounts(t, totals)
}

// reportCounts makes the counts attributes of the test.
func reportCounts(t *testing.T, counts map[string]int) {
	for _, name := range slices.Sorted(maps.Keys(counts)) {
		t.Attr(name, strconv.Itoa(counts[name]))
	}
}

// seedRange returns the seeds that the flags select, given their default number.
func seedRange(count uint64) (first, last uint64) {
	if *scheduleSeed != 0 {
		return *scheduleSeed, *scheduleSeed
	}
	return *firstSchedule, *firstSchedule + cmp.Or(*schedules, count) - 1
}

// A scheduleNode is one process. While it is busy, it belongs to the goroutine
// that runs its change.
type scheduleNode struct {
	c            *membership.Cluster
	store        *faultyStore // its link to the schedule's store
	host         *entity.Host
	jobHost      *entity.Host // nil unless the schedule has jobs
	customerHost *entity.Host // nil unless it has customers
	stopLoad     func()

	// The schedule's mutex guards these fields.
	serving bool // it has started to host, and not to drain
	busy    bool
	closed  bool // and waiting for its restart
}

type schedule struct {
	variant
	t            *testing.T
	rand         *rand.Rand // only for the test's goroutine
	cluster      *clustertest.Cluster
	client       *membership.Cluster // hosts nothing, and never stops
	cookie       string
	kind         entity.Kind[scheduleState] // of the hosts that start from now on, without handlers
	store        *faultyStore               // unused in memory mode
	path         queuePath
	runs         *runLedger
	pace         time.Duration // the longest pause between changes
	delay        time.Duration // the longest delay of the network, in each direction
	seedRestarts bool          // the only seed is the first host
	large        bool          // further members make the hosts settle through a coordinator
	faulty       bool
	jobs         *jobs         // nil in some variants
	billing      *billingModel // likewise
	release      int           // of the customers, on the hosts that start from now on
	hasLongJob   bool          // only in some schedules, because its time is costly to simulate under load
	mesh         *meshSwing    // nil unless the cluster crosses the mesh limit
	began        time.Time
	nodes        []*scheduleNode
	changes      sync.WaitGroup
	rolledOut    atomic.Bool  // the last host in memory mode has stopped
	rolledBack   atomic.Bool  // a host of the first release may have started
	outages      atomic.Int64 // counts their beginnings and ends, so it is odd during one
	quiet        atomic.Bool  // the changes and faults are over

	mu     sync.Mutex
	log    []string
	hosts  []*entity.Host // all that have started
	counts map[string]int // reported as attributes of the test
	history
}

func newSchedule(t *testing.T, seed uint64, v variant) *schedule {
	const ms = time.Millisecond
	r := rand.New(rand.NewPCG(seed, 0))
	s := &schedule{variant: v, t: t, rand: r, faulty: seed%3 == 0, large: seed%4 == 0, counts: map[string]int{}, history: newHistory()}
	s.jobs = newJobs(v, seed)
	s.hasLongJob = s.jobs != nil && (seed%20 == 2 || seed%20 == 11)
	s.billing, s.release = newBilling(s, seed), 2
	s.path, s.runs = pathOf(t, seed), newRunLedger()
	s.pace = []time.Duration{5 * ms, 100 * ms, 600 * ms}[r.IntN(3)]
	s.kind = entity.Kind[scheduleState]{
		Name:      "counter",
		Idle:      []time.Duration{0, 10 * ms, 200 * ms}[r.IntN(3)],
		MaxActive: []int{0, 1, 3}[r.IntN(3)],
	}
	if s.faulty {
		s.kind.FailoverDelay, s.kind.HangTimeout = 15*time.Second, 3*time.Second
	}
	seeds := [][]string{{"n1:7022"}, {"n1:7022"}, {"h1:7022"}}[r.IntN(3)]
	s.seedRestarts = seeds[0] != "n1:7022"
	s.delay = []time.Duration{0, 5 * ms, 60 * ms}[r.IntN(3)]
	disks := r.IntN(4) == 0
	s.cluster = clustertest.Config{Seed: seed, Node: func(c *membership.Config) {
		if c.Join = seeds; c.ID == "n1" || c.ID == "h1" && len(s.nodes) == 0 {
			c.Join = []string{"n1:7022"}
		}
		c.Logger = slog.New(slog.NewTextHandler(scheduleLog{s}, &slog.HandlerOptions{Level: slog.LevelWarn}))
		if !disks {
			c.Dir = ""
		}
		if s.cookie == "" {
			s.cookie = c.Cookie
		}
	}}.New(t, 1)
	s.client, s.began = s.cluster.Node("n1"), s.runs.began
	s.cluster.Network().Set(transporttest.Any, transporttest.Any, transporttest.Faults{DelayMax: s.delay})
	s.logf("pace %v, Idle %v, MaxActive %d, delay %v, disks %t, seeds %v", s.pace, s.kind.Idle, s.kind.MaxActive, s.delay, disks, seeds)
	s.store = &faultyStore{Memory: storetest.NewMemory(), delay: []time.Duration{0, 2 * ms, 30 * ms}[r.IntN(3)]}
	if s.mode == storeMode {
		s.kind.Store = s.store
	}
	if s.model != initModel {
		s.kind.Pinned = []string{pinnedKey}
	}
	t.Cleanup(func() {
		if t.Failed() {
			replay := fmt.Sprintf("go test ./membership/entity -run SchedulesOfPlanned -schedule %d -queue %s -count 20", seed, s.path)
			testenv.KeepHistory(t, strings.Join(s.log, "\n")+"\nreplay: "+replay)
		}
	})
	return s
}

// A scheduleLog adds the warnings about entities to the log of a schedule, which a failure prints.
type scheduleLog struct{ s *schedule }

func (l scheduleLog) Write(line []byte) (int, error) {
	if _, text, _ := strings.Cut(string(line), "msg="); strings.Contains(text, "kind=") {
		l.s.logf("%s", strings.TrimSpace(text))
	}
	return len(line), nil
}

func (s *schedule) run() {
	for range 2 + s.rand.IntN(2) {
		s.join()
	}
	for i := 0; s.large && i < 4; i++ {
		s.cluster.Add(fmt.Sprint("m", i))
	}
	s.finishChanges()
	s.update(func() { delete(s.counts, "overlapping-changes") })
	client := s.newCaller(s.client)
	for i := range scheduleKeys {
		s.add(client, fmt.Sprint("k", i), scheduleRequest{}, s.model == initModel)
	}
	stopLoad := s.load(client, 3, s.rand.Uint64())
	stopDeleting := s.deleteKeys(client, s.rand.Uint64())
	checkWatches := s.watchKeys()
	checkBacklog := s.startBacklog(client)
	checkJobs := s.startJobs()
	checkFailingAlarm := s.startFailingAlarm(client, s.rand.Uint64())
	stopBilling := s.billing.start()
	var snapshot backup
	rolloutAt := s.rand.IntN(scheduleChanges)
	rollbackAt := s.rand.IntN(scheduleChanges)
	backupAt := s.rand.IntN(scheduleChanges)
	for i := 0; i < scheduleChanges && !s.t.Failed(); i++ {
		if s.mode == rolloutMode && i == rolloutAt {
			s.rollOut()
		}
		if i == rollbackAt {
			s.release = 1
			s.rolledBack.Store(true)
		}
		s.mesh.swing()
		s.stallLink()
		s.stallLink()
		s.change()
		if s.faulty && i%3 == 1 {
			s.fault(client)
		}
		elapse(s.upTo(s.pace))
		s.restartClosed()
		if i == backupAt {
			snapshot = s.billing.backUp()
		}
	}
	if s.seedRestarts {
		s.restartSeed()
	}
	s.finishChanges()

	// Replacing all hosts at once moves every state that the changes left in place.
	old := s.idleHosts()
	s.release = 2
	last := s.join()
	s.finishChanges()
	checkSlowMessage := s.startSlowMessage(client)
	for _, n := range old {
		s.leave(n)
	}
	s.finishChanges()
	stopLoad()
	checkFailingAlarm()
	stopDeleting()
	last.stopLoad()
	stopBilling()
	if !s.t.Failed() {
		s.quiet.Store(true)
		s.sendLastMessages(client)
		s.checkEffects()
		checkBacklog()
		checkSlowMessage()
		checkJobs()
		s.checkPinnedKey()
		s.checkCounters(client, last)
		s.checkStats(last)
	}
	checkWatches()
	s.billing.finish(last, snapshot)
	s.update(func() { s.runs.check(s.t, s.counts) })
}

// rollOut replaces the hosts in memory mode with hosts that have the store. The drains can
// overlap, and the first host with the store keeps running throughout.
func (s *schedule) rollOut() {
	s.finishChanges() // a host without the store can no longer start
	s.logf("rollout to a store")
	old := s.idleHosts()
	s.kind.Store = s.store
	s.join()
	s.finishChanges()
	for _, n := range old {
		s.stallLink()
		switch {
		case s.seedRestarts && n.c.ID() == "h1":
			s.restartSeed()
		case s.rand.IntN(3) == 0:
			s.leave(n)
		default:
			s.close(n)
		}
		elapse(s.upTo(s.pace))
		s.restartClosed()
	}
	s.finishChanges()
	s.rolledOut.Store(true)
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
		if n := len(s.cluster.Nodes()) - s.mesh.len(); n <= scheduleMaxHosts || s.large && n <= scheduleMaxHosts+4 {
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
		s.count("overlapping-changes")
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

func (s *schedule) newNode(c *membership.Cluster) *scheduleNode {
	n := &scheduleNode{c: c, store: s.path.link(s.t, s.store, len(s.nodes)), stopLoad: func() {}}
	s.runs.watch(n.store, c.ID)
	for _, kind := range []string{s.kind.Name, customerKind, runJob.Kind} {
		go s.runs.followRing(s.t.Context(), c, kind)
	}
	s.update(func() { s.nodes = append(s.nodes, n) })
	return n
}

// start makes c a host, and then a caller as well.
func (s *schedule) start(c *membership.Cluster, name string) *scheduleNode {
	n := s.newNode(c)
	kind, release, seed := s.kindOf(n), s.release, s.rand.Uint64()
	s.begin(n, name, func(ctx context.Context) (err error) {
		if s.billing != nil {
			s.logf("%s: release %d", c.ID(), release)
			if n.customerHost, err = s.startCustomers(ctx, n, release); err != nil {
				return err
			}
		}
		if s.jobs != nil {
			if n.jobHost, err = entity.Start(ctx, c, s.jobKind(c.ID(), kind.Store)); err != nil {
				return err
			}
		}
		if n.host, err = entity.Start(ctx, c, kind); err == nil {
			n.stopLoad = s.load(s.newCaller(c), 1, seed)
			s.update(func() {
				n.serving = true
				s.hosts = append(s.hosts, n.host)
			})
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
		for _, h := range []*entity.Host{n.jobHost, n.customerHost} {
			if err == nil && h != nil {
				err = h.Drain(ctx)
			}
		}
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
	if s.rand.IntN(2) == 0 {
		s.begin(n, "leave without a drain", func(ctx context.Context) error {
			defer n.c.Close()
			n.stopLoad()
			err := n.c.WaitConverged(ctx) // it must have heard of the other hosts
			if err == nil {
				_, err = n.c.Leave(ctx)
			}
			s.checkStats(n)
			return err
		})
		return
	}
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
// declared down. Other hosts change meanwhile. If all hosts have a store, commits fail too, and
// the host may crash instead.
func (s *schedule) fault(client caller) {
	defer s.runs.excuse(causeFault)(faultAftermath)
	key, byInit := fmt.Sprint("k", s.rand.IntN(scheduleKeys)), s.model.picksInit(s.rand)
	s.changes.Go(func() {
		ctx, cancel := context.WithTimeout(s.t.Context(), time.Second)
		defer cancel()
		client.add(ctx, key, scheduleRequest{ID: s.nextID(), Work: hang}, byInit)
	})
	s.count("faults")
	stored := s.kind.Store != nil
	if stored && s.model != initModel {
		s.failCommits(s.rand.Uint64())
	}
	idle := s.idleHosts()
	if len(idle) == 0 {
		return
	}
	s.count("faults")
	n, d, pause := idle[s.rand.IntN(len(idle))], s.upTo(scheduleOutage), s.rand.IntN(2) == 0
	onlySeed := s.seedRestarts && n.c.ID() == "h1"
	if stored && !onlySeed && s.rand.IntN(2) == 0 && !s.hasMessagesInMemory() {
		s.crash(n, d)
		return
	}
	id, network := n.c.ID(), s.cluster.Network()
	s.outages.Add(1)
	defer s.outages.Add(1)
	s.logf("%s: outage of %v, pause %t", id, d, pause)
	s.update(func() { n.busy = true })
	if pause {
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

// watchOutages returns a function that reports whether all hosts have been reachable since. A command cannot
// bind a host that is declared down, but still runs.
func (s *schedule) watchOutages() (calm func() bool) {
	before := s.outages.Load()
	return func() bool { return before%2 == 0 && s.outages.Load() == before }
}

// hasMessagesInMemory reports whether a crash could lose a message. After a rollout, the hosts keep those
// of their predecessors in memory until they are delivered.
func (s *schedule) hasMessagesInMemory() bool {
	var hosts []*entity.Host
	s.update(func() { hosts = slices.Clone(s.hosts) })
	return slices.ContainsFunc(hosts, func(h *entity.Host) bool { return h.MessagesInMemory() > 0 })
}

// crash kills n, and lets it restart after d. Its own callers finish first, as in stop.
func (s *schedule) crash(n *scheduleNode, d time.Duration) {
	s.update(func() { n.serving = false })
	n.stopLoad()
	s.logf("%s: crash for %v", n.c.ID(), d)
	s.count("crashes")
	s.billing.noteCrash(n)
	n.store.cut.Store(true)
	s.cluster.Kill(n.c.ID())
	elapse(d)
	s.update(func() { n.closed = true })
}

// failCommits fails some commits in the next seconds, before or after they take effect.
func (s *schedule) failCommits(seed uint64) {
	faults := []func(commit func() error) error{
		loseReply,
		func(func() error) error { return io.ErrUnexpectedEOF },
		func(func() error) error { return entity.ErrStore },
	}
	r := rand.New(rand.NewPCG(seed, 0))
	s.changes.Go(func() {
		for range 10 {
			s.store.failNext(faults[r.IntN(len(faults))])
			elapse(time.Duration(r.IntN(400)) * time.Millisecond)
		}
		s.store.fault.Store(nil)
	})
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
		s.runs.noteStall(a, b, d)
		network.Hold(a, b)
		s.changes.Go(func() {
			elapse(d)
			network.Heal(a, b)
		})
	}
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

func (s *schedule) count(name string) { s.update(func() { s.counts[name]++ }) }

// errorf fails the test, and states the time since the schedule began.
func (s *schedule) errorf(format string, args ...any) {
	s.t.Helper()
	s.t.Errorf("%v: %s", time.Since(s.began), fmt.Sprintf(format, args...))
}

func (s *schedule) upTo(d time.Duration) time.Duration { return time.Duration(s.rand.Int64N(int64(d))) }

func (s *schedule) logf(format string, args ...any) {
	s.update(func() {
		s.log = append(s.log, fmt.Sprintf("%v: %s", time.Since(s.began), fmt.Sprintf(format, args...)))
	})
}
