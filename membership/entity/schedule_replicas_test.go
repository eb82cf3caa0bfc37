package entity_test

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/clusterluck/clusterluck/internal/testenv"
	"github.com/clusterluck/clusterluck/membership"
	"github.com/clusterluck/clusterluck/membership/entity"
	"github.com/clusterluck/clusterluck/membership/internal/random/randomtest"
	"github.com/clusterluck/clusterluck/membership/service"
	"github.com/clusterluck/clusterluck/transport"
	"github.com/clusterluck/clusterluck/transport/transporttest"
)

const (
	replicaChanges = 3 // random changes per schedule, before its rollout
	maxReplicas    = 4 // except during a rollout
	quietKeys      = 6 // keys that get only messages and alarms
	busyKeys       = 4 // keys that also get calls; those of the first are slow, and so are some of the second

	longestChore = 3 * time.Second
	choreBacklog = 12 * time.Second // the work that waits for a key at the beginning

	// slowCall is longer than a key rests between the jobs of separated instances.
	slowCall = 600 * time.Millisecond

	// maxSlowRuns bounds the runs of a slow call that keeps losing to other calls, and so must back off.
	maxSlowRuns = 8

	// maxStop is the time in which an instance finishes its handlers, hands over its keys and leaves.
	maxStop = longestChore + 12*time.Second

	// A call waits for its key's running handler and for one more, and among separated instances also for its turn.
	replicaCallTimeout = 10 * time.Second

	// maxGet limits Kind.Get, which waits for no handler. It is less than slowCall.
	maxGet = 500 * time.Millisecond

	// readReserve is the time before its deadline in which a handler's read may give up.
	readReserve = 10 * time.Millisecond

	// noticeTime is the time in which an instance notices a separated one that has started.
	noticeTime = 6 * time.Second
)

// A replicaShape is the network and the initial size of a service.
type replicaShape struct {
	network  string // "declared" is "separated" with Config.NoNetwork; with "undialable", some instances can only dial out
	replicas int
}

// replicaShapes lists the shape of each seed, modulo its length.
var replicaShapes = [...]replicaShape{
	{"separated", 1}, {"connected", 3}, {"separated", 3}, {"connected", 1},
	{"declared", 1}, {"undialable", 3}, {"declared", 3}, {"undialable", 1},
}

// The instances of a service join, drain, are replaced and all stop, while their keys have backlogs, alarms and a
// stream of new messages. Their handlers read entities of two kinds. Half of the services run on a platform whose
// instances cannot reach each other. Nothing fails, so each call, message and alarm must run once, and no call may
// fail or starve.
//
// The manual states three limits, which [runLedger] recognizes: an update of a key that has just moved, the
// time in which a lone instance notices a separated one, and calls that overlap with a write of a separated
// instance. A slow call can keep losing those, and then fails. Any call can time out while such instances run jobs of its key.
func TestSchedulesWithoutFaultsRunEachHandlerOnce(t *testing.T) {
	first, last := seedRange(testenv.Size[uint64](2, 200, 1000))
	totals := make(map[string]int)
	for seed := first; seed <= last; seed++ {
		shape := replicaShapes[seed%uint64(len(replicaShapes))]
		t.Run(fmt.Sprintf("%s,replicas=%d,seed=%d", shape.network, shape.replicas, seed), func(t *testing.T) {
			randomtest.Fix(t, seed)
			t.Cleanup(func() {
				if t.Failed() {
					t.Logf("replay: go test ./membership/entity -run SchedulesWithoutFaults -schedule %d -queue %s -count 20", seed, pathOf(t, seed))
				}
			})
			testenv.Bubble(t, func(t *testing.T) {
				s := newReplicaSchedule(t, seed, shape.network)
				s.path = pathOf(t, seed)
				s.run(shape.replicas)
				s.runs.check(t, totals)
			})
		})
	}
	reportCounts(t, totals)
}

// Two instances that cannot be dialed lose their relay, and declare each other down while both run.
func TestUndialableReplicasRunEachHandlerOnceWithoutTheirRelay(t *testing.T) {
	testenv.Bubble(t, func(t *testing.T) {
		s := newReplicaSchedule(t, 1, "connected")
		s.join()
		for _, host := range []string{"h2", "h3"} {
			s.network.Host(host)
			s.network.Refuse(host)
			s.join()
		}
		s.enqueue(100, 5, time.Second)
		s.drain(s.replicas()[0])
		s.awaitEmptyQueue()
		s.runs.check(t, make(map[string]int))
	})
}

var (
	doChore      = entity.Method[chore, struct{}]{Kind: "chore", Name: "do"}
	forwardChore = entity.Method[chore, struct{}]{Kind: "chore", Name: "forward"}       // sends doChore
	planChores   = entity.Method[[]chore, struct{}]{Kind: "chore", Name: "plan"}        // sets an alarm for each
	touchChores  = entity.Method[time.Duration, struct{}]{Kind: "chore", Name: "touch"} // takes the given time

	readChores = entity.View[struct{}, int]{Kind: "chore", Name: "read"}
	readTariff = entity.View[struct{}, int]{Kind: "tariff", Name: "read"}
)

// A chore is the work of a message or an alarm.
type chore struct {
	Number int
	Key    string
	Work   time.Duration
	Due    time.Time // of an alarm

	Endless bool // the alarm continues in batches, each of which takes Work
}

type choreList struct {
	Done    []int   // the chores, once for each commit
	Planned []chore // by due time
	Touches int
}

// A replicaSchedule runs a service whose instances find each other through their store.
type replicaSchedule struct {
	t       *testing.T
	rand    *rand.Rand // only for the test's goroutine
	network *transporttest.Network
	shape   string // see replicaShape.network
	store   *faultyStore
	path    queuePath
	reads   bool // the instances also host tariffs, and their handlers read other entities
	runs    *runLedger
	started int            // instances
	load    sync.WaitGroup // the callers
	drains  sync.WaitGroup
	batches atomic.Int64 // that endless alarms have begun

	mu       sync.Mutex
	serving  []*scheduledReplica // which the load balancer uses, oldest first
	chores   int
	work     map[string]time.Duration // of all chores, by key
	touches  map[string]int           // the acknowledged calls of touchChores, by key
	provider provider
	log      []string
}

type scheduledReplica struct {
	*service.App
	host  string
	calls sync.WaitGroup // in flight

	undialable bool
}

func newReplicaSchedule(t *testing.T, seed uint64, network string) *replicaSchedule {
	s := &replicaSchedule{
		t: t, rand: rand.New(rand.NewPCG(seed, 4)), network: transporttest.New(seed), shape: network,
		store: newFaultyStore(), path: nativePath, runs: newRunLedger(),
		work:     make(map[string]time.Duration),
		touches:  make(map[string]int),
		provider: provider{invoices: make(map[string]int), charges: make(map[int]int)},
	}
	s.runs.noOperator = true
	s.runs.separated = network == "separated" || network == "declared"
	delay := []time.Duration{time.Millisecond, 10 * time.Millisecond}[s.rand.IntN(2)]
	s.network.Set(transporttest.Any, transporttest.Any, transporttest.Faults{DelayMax: delay, Cut: s.runs.separated})
	t.Cleanup(func() {
		for _, r := range s.serving {
			r.Close()
		}
		s.network.Close()
		elapse(3 * time.Minute) // lets the timers of the instances end
		if t.Failed() {
			testenv.KeepHistory(t, strings.Join(s.log, "\n"))
		}
	})
	return s
}

func (s *replicaSchedule) run(replicas int) {
	s.reads = true
	for range replicas {
		s.join()
	}
	elapse(noticeTime)
	keys := s.createKeys()
	for _, key := range keys {
		s.addBacklog(key)
	}
	ctx, stopLoad := context.WithCancel(s.t.Context())
	defer stopLoad()
	s.keepCalling(ctx, 400*time.Millisecond, func(ctx context.Context, node *membership.Cluster, r *rand.Rand) error {
		return s.callBusyKey(ctx, node, keys[1+r.IntN(busyKeys-1)], 0)
	})
	for _, key := range keys[:2] {
		s.keepCalling(ctx, 4*time.Second, func(ctx context.Context, node *membership.Cluster, _ *rand.Rand) error {
			return s.callBusyKey(ctx, node, key, slowCall)
		})
	}
	s.keepCalling(ctx, 600*time.Millisecond, func(ctx context.Context, node *membership.Cluster, r *rand.Rand) error {
		c := s.newChore(keys[r.IntN(len(keys))], time.Duration(r.IntN(500))*time.Millisecond)
		_, err := forwardChore.Call(ctx, node, fmt.Sprint("sender", c.Number), c)
		return err
	})

	stopAt := s.rand.IntN(replicaChanges)
	for i := range replicaChanges {
		s.pause()
		if i == stopAt {
			s.restartAll()
		}
		s.change()
	}
	s.rollOut()
	stopLoad()
	s.load.Wait()
	s.drains.Wait()
	s.awaitEmptyQueue()
	s.checkCommits()
}

// callBusyKey updates a key that has other callers. Among separated instances a slow call may keep losing to
// them, but must then back off, and name that cause. Any call may time out behind their jobs. No other call may fail.
func (s *replicaSchedule) callBusyKey(ctx context.Context, node *membership.Cluster, key string, work time.Duration) error {
	s.checkGet(node, key)
	_, err := touchChores.Call(ctx, node, key, work)
	if err == nil {
		s.update(func() { s.touches[key]++ })
	}

	name := entityName{touchChores.Kind, key}
	runs := s.runs.runsOfCall(ctx, name)
	switch {
	case work == slowCall && runs > maxSlowRuns:
		return fmt.Errorf("a slow call ran %d times, want at most %d", runs, maxSlowRuns)
	case err == nil || s.shape == "connected":
		return err
	case runs > 2 && !strings.Contains(err.Error(), "another process keeps writing the key"):
		return fmt.Errorf("the error does not name the conflicts of %d runs: %w", runs, err)
	}

	if s.waitedForJobs(ctx, node.ID(), name, err) {
		s.logf("a call of %v has timed out behind the jobs of another instance: %v", work, err)
		return nil
	}
	if began := callTime(ctx); work < slowCall || !s.runs.slowCallLost(name, began) {
		return fmt.Errorf("%w, after %d runs of %v:\n%s", err, runs, work, s.runs.eventsSince(name, began))
	}
	s.logf("a call of %v has failed after %d runs: %v", work, runs, err)
	return nil
}

// waitedForJobs reports whether a call has timed out because separated instances ran jobs of its key. They must have
// done so for half of its time, which leaves the rest to its own instance's jobs, and to the rests between the turns.
func (s *replicaSchedule) waitedForJobs(ctx context.Context, host string, name entityName, err error) bool {
	timedOut := errors.Is(err, transport.ErrTimeout) || errors.Is(err, context.DeadlineExceeded)
	return s.runs.separated && timedOut && s.runs.jobTimeElsewhere(name, host, callTime(ctx)) >= replicaCallTimeout/2
}

// checkGet checks that Kind.Get promptly observes the calls that any instance has acknowledged.
func (s *replicaSchedule) checkGet(node *membership.Cluster, key string) {
	ctx, cancel := context.WithTimeout(s.t.Context(), maxGet)
	defer cancel()
	var floor int
	s.update(func() { floor = s.touches[key] })
	list, err := entity.Kind[choreList]{Name: doChore.Kind}.Get(markGet(ctx), node, key)
	if err != nil || list.Touches < floor {
		s.t.Errorf("%v: Get of key %s = %d touches, %v, want at least %d", time.Since(s.runs.began), key, list.Touches, err, floor)
	}
}

// restartAll stops all instances, at once or in quick succession, and then starts as many.
func (s *replicaSchedule) restartAll() {
	old := s.replicas()
	gap := []time.Duration{0, 0, 5 * time.Millisecond, time.Second}[s.rand.IntN(4)]
	s.update(func() { s.serving = nil })
	for _, r := range old {
		r.calls.Wait()
	}
	for _, r := range old {
		s.drain(r)
		elapse(gap)
	}
	s.drains.Wait()

	for range old {
		s.join()
	}
	s.pause()
}

// pause waits for a random time, during which the backlogs keep running.
func (s *replicaSchedule) pause() { elapse(time.Duration(s.rand.IntN(3000)) * time.Millisecond) }

// change starts or drains an instance. At least one always serves.
func (s *replicaSchedule) change() {
	n := len(s.replicas())
	if n == 1 || n < maxReplicas && s.rand.IntN(2) == 0 {
		s.join()
	} else {
		s.drain(s.replicas()[s.rand.IntN(n)])
	}
}

// rollOut replaces all instances, either one at a time or all at once.
func (s *replicaSchedule) rollOut() {
	old := s.replicas()
	step := []int{1, len(old)}[s.rand.IntN(2)]
	for batch := range slices.Chunk(old, step) {
		for range batch {
			s.join()
		}
		s.pause()
		for _, r := range batch {
			s.drain(r)
		}
		s.pause()
	}
}

func (s *replicaSchedule) join() {
	s.started++
	r := &scheduledReplica{host: fmt.Sprint("h", s.started)}
	// An instance that can dial none of the others is separated until one of them dials it.
	canJoin := slices.ContainsFunc(s.replicas(), func(other *scheduledReplica) bool { return !other.undialable })
	r.undialable = s.shape == "undialable" && canJoin && s.rand.IntN(3) > 0
	if r.undialable {
		s.network.Host(r.host)
		s.network.Refuse(r.host)
	}
	if s.runs.separated && len(s.replicas()) == 1 || !canJoin && len(s.replicas()) > 0 {
		defer s.runs.excuse(causeNewcomer)(noticeTime)
	}
	link := s.path.link(s.t, s.store, s.started)
	link.latency.Store(int64(time.Duration(1+s.rand.IntN(5)) * time.Millisecond))
	var id atomic.Value
	id.Store(r.host)
	s.runs.watch(link, func() string { return id.Load().(string) })
	kinds := []service.Kind{service.Host(s.kind(link))}
	if s.reads {
		read := entity.HandleView(readTariff, func(_ context.Context, n *int, _ struct{}) (int, error) { return *n, nil })
		kinds = append(kinds, service.Host(entity.Kind[int]{Name: readTariff.Kind, Store: link, Handlers: []entity.Handler[int]{read}}))
	}
	app, err := service.Start(s.t.Context(), service.NewStore(func(context.Context) (entity.Store, error) { return link, nil }), service.Config{
		Kinds:     kinds,
		NoNetwork: s.shape == "declared",
		Node:      membership.Config{Addr: r.host + ":7022", Network: s.network.Host(r.host), Logger: slog.New(slog.DiscardHandler)},
		OnListen:  func(node *membership.Cluster, _ string) { id.Store(node.ID()) },
	})
	if err != nil {
		s.t.Fatalf("%s: start: %v", r.host, err)
	}
	r.App = app
	s.logf("%s has started as %s", r.host, app.Node().ID())
	s.update(func() { s.serving = append(s.serving, r) })
}

// drain takes an instance out of the load balancer, and stops it in the background once its calls have ended.
func (s *replicaSchedule) drain(r *scheduledReplica) {
	s.update(func() {
		s.serving = slices.DeleteFunc(s.serving, func(other *scheduledReplica) bool { return other == r })
	})
	s.drains.Go(func() {
		r.calls.Wait()
		s.logf("%s drains", r.host)
		began := time.Now()
		if err := r.Close(); err != nil || time.Since(began) > maxStop {
			s.t.Errorf("%s: Close = %v after %v, want nil within %v", r.host, err, time.Since(began), maxStop)
		}
		s.logf("%s has stopped", r.host)
	})
}

func (s *replicaSchedule) kind(store entity.Store) entity.Kind[choreList] {
	type choreTx = entity.Tx[choreList]
	nextDue := func(list *choreList) time.Time {
		if len(list.Planned) == 0 {
			return time.Time{}
		}
		return list.Planned[0].Due
	}
	return entity.Kind[choreList]{Name: doChore.Kind, Store: store, Handlers: []entity.Handler[choreList]{
		counted(s.runs, doChore, func(ctx context.Context, tx *choreTx, c chore) (struct{}, error) {
			return struct{}{}, s.do(ctx, tx, c)
		}),
		counted(s.runs, forwardChore, func(_ context.Context, tx *choreTx, c chore) (struct{}, error) {
			doChore.Send(tx, c.Key, c)
			return struct{}{}, nil
		}),
		counted(s.runs, planChores, func(_ context.Context, tx *choreTx, chores []chore) (struct{}, error) {
			tx.State.Planned = chores
			return struct{}{}, nil
		}),
		counted(s.runs, touchChores, func(ctx context.Context, tx *choreTx, work time.Duration) (struct{}, error) {
			tx.State.Touches++
			return struct{}{}, s.spendAndRead(ctx, work)
		}),
		entity.HandleView(readChores, func(_ context.Context, list *choreList, _ struct{}) (int, error) { return list.Touches, nil }),
		countedAlarm(s.runs, doChore.Kind, nextDue, func(ctx context.Context, tx *choreTx) error {
			c := tx.State.Planned[0]
			if c.Endless {
				s.batches.Add(1)
				tx.State.Touches++
				tx.Continue()
				return spend(ctx, c.Work)
			}
			tx.State.Planned = tx.State.Planned[1:]
			return s.do(ctx, tx, c)
		}),
	}}
}

// do is the handler of a chore. The provider checks that all of its runs have one ID, by which the ledger counts them.
func (s *replicaSchedule) do(ctx context.Context, tx *entity.Tx[choreList], c chore) error {
	s.update(func() {
		if err := s.provider.charge(tx.ID(), c.Number); err != nil {
			s.t.Errorf("chore %d: %v", c.Number, err)
		}
	})
	tx.State.Done = append(tx.State.Done, c.Number)
	return s.spendAndRead(ctx, c.Work)
}

// spendAndRead does the work of a handler. If that takes any time, the handler then reads an idle key of each kind,
// with a view and with Kind.Get.
func (s *replicaSchedule) spendAndRead(ctx context.Context, work time.Duration) error {
	if err := spend(ctx, work); err != nil || work == 0 || !s.reads {
		return err
	}
	node, key := entity.NodeOf(ctx), "beside "+entity.KeyOf(ctx)
	for _, view := range []entity.View[struct{}, int]{readChores, readTariff} {
		_, err := view.Call(ctx, node, key, struct{}{})
		if err == nil {
			_, err = entity.Kind[any]{Name: view.Kind}.Get(markGet(ctx), node, key)
		}
		if err != nil {
			// A read gives up just before its deadline. The run has then timed out, as if that had come during its work.
			if deadline, ok := ctx.Deadline(); ok && time.Until(deadline) < readReserve {
				<-ctx.Done()
				return ctx.Err()
			}
			if ctx.Err() == nil { // otherwise the ledger or the caller reports it
				s.t.Errorf("%v: a handler's read: %v", time.Since(s.runs.began), err)
			}
			return err
		}
	}
	return nil
}

func (s *replicaSchedule) newChore(key string, work time.Duration) (c chore) {
	s.update(func() {
		c = chore{Number: s.chores, Key: key, Work: work}
		s.chores++
		s.work[key] += work
	})
	return c
}

// createKeys gives each key a state and a series of alarms. It returns the keys, beginning with the busy ones.
func (s *replicaSchedule) createKeys() (keys []string) {
	for i := range busyKeys + quietKeys {
		key := fmt.Sprint("quiet", i)
		if i < busyKeys {
			key = fmt.Sprint("busy", i)
		}
		keys = append(keys, key)
		var alarms []chore
		due := time.Now().Add(time.Second)
		for range 4 {
			c := s.newChore(key, time.Duration(s.rand.IntN(1500))*time.Millisecond)
			due = due.Add(time.Duration(1+s.rand.IntN(8000)) * time.Millisecond)
			c.Due = due
			alarms = append(alarms, c)
		}
		if _, err := planChores.Call(s.t.Context(), s.replicas()[0].Node(), key, alarms); err != nil {
			s.t.Fatal(err)
		}
	}
	return keys
}

// addBacklog enqueues many short chores for a key, or a few long ones.
func (s *replicaSchedule) addBacklog(key string) {
	const maxLen = 40
	work := []time.Duration{0, 300 * time.Millisecond, time.Second, longestChore}[s.rand.IntN(4)]
	for i := time.Duration(0); i < maxLen && i*work < choreBacklog; i++ {
		if err := doChore.Enqueue(s.t.Context(), s.store, key, s.newChore(key, work)); err != nil {
			s.t.Fatal(err)
		}
	}
}

// keepCalling starts calls through random instances, at most the given time apart, until running ends.
// Each call must succeed.
func (s *replicaSchedule) keepCalling(running context.Context, gap time.Duration, call func(context.Context, *membership.Cluster, *rand.Rand) error) {
	r := rand.New(rand.NewPCG(s.rand.Uint64(), 0))
	s.load.Go(func() {
		for spend(running, time.Duration(1+r.Int64N(int64(gap)))) == nil {
			var via *scheduledReplica
			s.update(func() {
				if len(s.serving) > 0 {
					via = s.serving[r.IntN(len(s.serving))]
					via.calls.Add(1)
				}
			})
			if via == nil { // all instances have stopped
				continue
			}
			choices := rand.New(rand.NewPCG(r.Uint64(), 0))
			s.load.Go(func() {
				defer via.calls.Done()
				ctx, cancel := context.WithTimeout(s.t.Context(), replicaCallTimeout)
				defer cancel()
				if err := call(timeCall(ctx), via.Node(), choices); err != nil {
					s.t.Errorf("%v: a call through %s: %v", time.Since(s.runs.began), via.host, err)
				}
			})
		}
	})
}

// awaitEmptyQueue waits until all chores are done. A key may rest between its chores, but must not starve.
func (s *replicaSchedule) awaitEmptyQueue() {
	var longest time.Duration
	for _, work := range s.work {
		longest = max(longest, work)
	}
	limit := time.Minute + 2*longest
	for len(allPages(s.t, s.store.ReadQueue)) > 0 {
		if time.Since(s.runs.began) > limit {
			s.t.Errorf("the queue still has rows after %v", time.Since(s.runs.began))
			return
		}
		elapse(100 * time.Millisecond)
	}
}

// checkCommits checks that each chore has committed once.
func (s *replicaSchedule) checkCommits() {
	commits := make([]int, s.chores)
	for item, err := range s.kind(s.store).Scan(s.t.Context(), s.replicas()[0].Node()) {
		if err != nil {
			s.t.Fatal(err)
		}
		for _, number := range item.State.Done {
			commits[number]++
		}
	}
	for number, n := range commits {
		if n != 1 {
			s.t.Errorf("chore %d has committed %d times, want once", number, n)
		}
	}
}

func (s *replicaSchedule) replicas() (serving []*scheduledReplica) {
	s.update(func() { serving = slices.Clone(s.serving) })
	return serving
}

func (s *replicaSchedule) update(f func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	f()
}

func (s *replicaSchedule) logf(format string, args ...any) {
	s.update(func() {
		s.log = append(s.log, fmt.Sprintf("%v: %s", time.Since(s.runs.began), fmt.Sprintf(format, args...)))
	})
}
