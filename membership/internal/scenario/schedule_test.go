package scenario_test

import (
	"cmp"
	"context"
	"errors"
	"flag"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/clusterluck/clusterluck/internal/testenv"
	"github.com/clusterluck/clusterluck/membership"
	"github.com/clusterluck/clusterluck/membership/clustertest"
	"github.com/clusterluck/clusterluck/membership/internal/random/randomtest"
	"github.com/clusterluck/clusterluck/transport"
	"github.com/clusterluck/clusterluck/transport/genserver"
	"github.com/clusterluck/clusterluck/transport/transporttest"
)

var (
	firstSchedule = flag.Uint64("first-schedule", 1, "first seed of the schedules")
	scheduleCount = flag.Uint64("schedules", 0, "number of seeds of the schedules; 0 selects it by -long")
)

const (
	shortQueue = 16 // Config.QueueLen, so that a small burst exceeds it

	// settlesIn is the longest pause of a seed search, and the time for a redial after it.
	settlesIn = 130 * time.Second
)

// Members and a client cast, call and broadcast, while any member, including the only seed, stops,
// moves, leaves, is replaced or is cut off. Each schedule draws its deployment, and an operator only
// adds nodes that are out. The checks use only the public API. A seed fixes the random choices of the test and of
// the nodes, but not the order in which goroutines run.
func TestSchedules(t *testing.T) {
	runSchedules(t, "seeds", testenv.Size[uint64](1, 40, 300), (*schedule).play)
}

// runSchedules runs play for each seed, and reports their number as the attribute unit. The flags override count.
func runSchedules(t *testing.T, unit string, count uint64, play func(*schedule, *world)) {
	count = cmp.Or(*scheduleCount, count)
	if testing.Short() {
		count = 1
	}
	for seed := *firstSchedule; seed < *firstSchedule+count; seed++ {
		t.Run(fmt.Sprintf("seed=%d", seed), func(t *testing.T) {
			randomtest.Fix(t, seed)
			s := newSchedule(t, seed)
			defer func() {
				if t.Failed() {
					testenv.KeepHistory(t, "it did: "+strings.Join(s.did, "; "))
				}
			}()
			bubble(t, clustertest.Config{Seed: seed, Node: s.configure}, 0, func(w *world) { play(s, w) }, s.start, serveID, s.startWorker)
		})
	}
	t.Attr(unit, strconv.FormatUint(count, 10))
}

// A schedule performs random steps on observed nodes, and records them.
type schedule struct {
	*world
	*audience
	seed uint64
	dice *rand.Rand
	did  []string

	seeding    seeding
	size       int
	disks      bool
	eviction   membership.Eviction
	maxRetries int
	seedStop   string // ends each series of steps, unless it is empty; few random ones let the seed return

	deployment *deployment
	hung       []*genserver.Server
	monitors   []monitor
	casting    sync.WaitGroup
}

// A monitor is one run's monitor of a server of another.
type monitor struct {
	from, of *observer
	downs    chan genserver.Down
}

func newSchedule(t *testing.T, seed uint64) *schedule {
	s := &schedule{audience: newAudience(t), seed: seed, dice: rand.New(rand.NewPCG(seed, 0))}
	s.seeding = []seeding{seedList, soleSeed, laggingName, virtualSeed}[seed%4]
	s.size = 5
	if seed%5 == 0 {
		s.size = 12 // above the mesh limit, and too many to be neighbors
	}
	s.disks = pick(s.dice, false, true)
	s.eviction = membership.Eviction{After: pick(s.dice, 0, 20*time.Second), Readmit: pick(s.dice, false, true)}
	s.maxRetries = pick(s.dice, 0, 0, 1)
	s.seedStop = pick(s.dice, "", "", "leave", "kill", "removal")
	s.note("%d members, seeds: %s, disks: %t, eviction: %v, readmit: %t, retries: %d",
		s.size, s.seeding, s.disks, s.eviction.After, s.eviction.Readmit, s.maxRetries)
	return s
}

func (s *schedule) configure(c *membership.Config) {
	c.MeshLimit, c.QueueLen, c.Eviction, c.MaxRetries = 10, shortQueue, s.eviction, s.maxRetries
	c.Meta = map[string]string{"run": strconv.Itoa(len(s.runs))}
	if !s.disks {
		c.Dir = ""
	}
	if c.ID == "job" {
		c.Addr = "job:7022" // a client that listens
	}
	s.deployment.configure(c)
	s.audience.configure(c)
	if s.seeding == soleSeed && s.deployment.slotOf(c.ID) == 0 {
		s.starting.seedGraceEnd = time.Now().Add(5 * time.Second)
	}
}

// start starts the program on a member.
func (s *schedule) start(c *membership.Cluster) (*genserver.Server, error) {
	s.deployment.started(c)
	return s.serve(c)
}

// at returns the latest run in a slot. The first slot is a seed in every deployment.
func (s *schedule) at(slot int) *observer { return s.latest[s.deployment.slots[slot].id] }

func (s *schedule) note(format string, args ...any) {
	s.did = append(s.did, fmt.Sprintf(format, args...))
}

func pick[T any](dice *rand.Rand, list ...T) T { return list[dice.IntN(len(list))] }

// deploy starts the members and the client. It reports whether they have formed one cluster.
func (s *schedule) deploy(w *world) bool {
	s.launch(w)
	s.observe(s.AddClient("web"))
	elapse(10 * time.Second)
	return outsider(s.routing()) == nil || s.settle() // a later restart could join the rings by chance
}

// launch starts the members.
func (s *schedule) launch(w *world) {
	s.world = w
	s.Network().Set(transporttest.Any, transporttest.Any, transporttest.Faults{DelayMin: time.Millisecond, DelayMax: 3 * time.Millisecond})
	s.deployment = newDeployment(s.seeding, s.size, s.dice.Uint64())
	s.deployment.pairsUntil = time.Now().Add(pick(s.deployment.dice, 0, time.Second, 30*time.Second))
	s.deployment.spelling = s.deployment.dice.Uint64()
	for _, slot := range s.deployment.slots {
		s.Add(slot.id)
	}
}

func (s *schedule) play(w *world) {
	defer s.endHangs()
	defer s.casting.Wait()
	if !s.deploy(w) {
		return
	}

	first := []func(){s.checkFirstCalls, s.checkDuplicate, s.checkRollout, s.checkBacklog}
	if s.dice.IntN(4) == 0 { // it erases the history, on which most schedules should build
		first = append(first, s.checkReplacement)
	}
	last := []func(){s.checkMove, s.checkBursts, s.checkWorkload, s.checkProgram}
	if s.seed%3 == 0 {
		last = append(last, s.checkOverload)
	}
	if s.seed%3 == 1 {
		last = append(last, s.checkSaves)
	}
	for _, checks := range [][]func(){first, last} {
		for range 7 {
			s.step()
			s.traffic()
			pause := pick(s.dice, 10*time.Millisecond, time.Second, 8*time.Second, 45*time.Second)
			s.note("%v", pause)
			elapse(pause)
			s.checkViews()
			if s.t.Failed() {
				return
			}
		}
		pick(s.dice, s.cycleSeed, s.cycleSeed, s.cycleSeed, s.cycleSeed, s.strandSeed, s.strandSeed, s.replaceCluster)()
		if !s.settle() {
			return
		}
		for _, check := range checks {
			check()
		}
	}
	for _, o := range s.running() {
		s.close(o)
	}
}

// routing returns the members that serve keys. It omits the nodes that are still waiting for a cluster.
func (s *schedule) routing() []*observer {
	return slices.DeleteFunc(s.running(), func(o *observer) bool {
		return o.config.Client || o.CheckRouting() != nil || o.Alone() && !converges(o.Cluster, time.Millisecond)
	})
}

// The ways in which a process ends, and in which its successor starts.
var (
	stops  = []string{"close", "leave", "kill", "removal"}
	starts = []string{"same address", "new address", "new ID", "empty disk"}
)

// step performs one operation. A command may fail, because faults are in effect.
func (s *schedule) step() {
	o := s.at(pick(s.dice, 0, s.dice.IntN(s.size), s.dice.IntN(s.size), s.dice.IntN(s.size)))
	op := pick(s.dice, "start", "start", "start", "start", "remove", "evict", "update")
	if o.runs() {
		op = pick(s.dice, "stop", "stop", "stop", "stop", "restart", "restart", "restart", "meta", "drain", "partition", "heal",
			"remove", "update", "meet", "cut", "hang")
	}
	s.note("%s %s", op, o.ID())

	switch op {
	case "stop":
		s.stop(o, pick(s.dice, stops...))
	case "start":
		s.replace(o, pick(s.dice, starts...))
	case "restart":
		s.stop(o, pick(s.dice, stops...))
		s.replace(o, pick(s.dice, starts...))
	case "meta":
		s.ok("set metadata", o.SetMeta(s.Context(), map[string]string{"step": strconv.Itoa(len(s.did))}))
	case "drain":
		ctx, cancel := context.WithTimeout(s.Context(), time.Second)
		defer cancel()
		_ = o.Pool(worker).Drain(ctx) // a sender may be cut off
		s.ok("register", o.Pool(worker).Register(s.Context()))
	case "partition":
		side := slices.DeleteFunc(slices.Sorted(maps.Keys(s.latest)), func(id string) bool { return id != o.ID() && s.dice.IntN(3) > 0 })
		s.note("with %v", side)
		s.Partition(side...)
	case "heal":
		s.Heal()
	default:
		s.stepOfPair(op, o)
	}
}

// stop ends a process in one of the ways of stops.
func (s *schedule) stop(o *observer, how string) {
	s.note("%s", how)
	switch how {
	case "kill":
		s.Kill(o.ID())
		return
	case "leave":
		_, _ = o.Leave(s.Context()) // the node is out even if no member acknowledges that
	case "removal":
		s.stepOfPair("remove", o)
		elapse(pick(s.dice, 0, time.Second)) // the node may or may not learn of it
	}
	s.close(o)
}

// replace starts the successor of a process that has ended, in one of the ways of starts.
func (s *schedule) replace(o *observer, how string) *observer {
	s.note("%s", how)
	id := o.ID()
	slot := s.deployment.slotOf(id)
	switch how {
	case "new ID":
		id = fmt.Sprintf("n%d-%d", slot+1, len(s.runs))
		s.deployment.move(slot, id)
		s.Add(id)
		return s.latest[id]
	case "new address":
		s.deployment.move(slot, id)
	case "empty disk":
		s.Wipe(id)
	}
	s.Restart(id)
	return s.latest[id]
}

// cycleSeed stops the first seed for long enough to be evicted. It then returns, possibly together with
// a newcomer, which may reach it before any member does.
func (s *schedule) cycleSeed() {
	seed := s.at(0)
	if s.seedStop == "" || !seed.runs() {
		return
	}
	s.note("cycle %s", seed.ID())
	s.stop(seed, s.seedStop)
	elapse(pick(s.dice, 0, 45*time.Second))
	s.replace(seed, pick(s.dice, "same address", "empty disk"))

	if other := s.at(1 + s.dice.IntN(s.size-1)); s.dice.IntN(2) == 0 {
		s.note("and %s", other.ID())
		if other.runs() {
			s.stop(other, pick(s.dice, stops...))
		}
		s.replace(other, pick(s.dice, starts...))
	}
}

// stepOfPair performs an operation that involves o and a random other member.
func (s *schedule) stepOfPair(op string, o *observer) {
	others := slices.DeleteFunc(s.routing(), func(other *observer) bool { return other == o })
	if len(others) == 0 {
		return
	}
	other := pick(s.dice, others...)
	s.note("by %s", other.ID())

	switch op {
	case "remove":
		_ = other.Remove(s.Context(), o.ID())
	case "evict":
		_ = other.Evict(s.Context(), o.ID())
	case "update":
		_ = other.Update(s.Context(), membership.Node{ID: o.ID(), Addr: o.Addr(), Weight: 1 + s.dice.IntN(5)})
	case "meet":
		// Both are in one ring, or o is in none, so the meeting repairs no split.
		if o.Out() || o.Ring().Equal(other.Ring()) {
			s.meet(o, other)
		}
	case "cut":
		s.Network().CutOneWay(other.ID(), o.ID())
	case "hang":
		s.flood(other, o)
	}
}

// close closes a node, and checks that it routes no key afterward, although its servers still run.
func (s *schedule) close(o *observer) {
	limit := 20 * time.Second
	if o.Kernel().Stats().Relaying > 0 {
		limit += time.Minute // see Cluster.Close
	}
	began := time.Now()
	s.ok("close", o.Close())
	if took := time.Since(began); took > limit {
		o.errorf("Close took %v", took)
	}
	if by, err := s.callKey(o, "key", s.size); !errors.Is(err, transport.ErrClosed) {
		o.errorf("after Close, CallKey = %q, %v, want ErrClosed", by, err)
	}
	if o.probes.Ready(s.Context()) == nil {
		o.errorf("it is ready after Close")
	}
}

func (s *schedule) callKey(o *observer, key string, copies int) (string, error) {
	return membership.CallKey[string](s.Context(), o.Cluster, membership.KeyCall{Key: key, Server: "id", Event: "id", Value: struct{}{}, Copies: copies})
}

// traffic broadcasts and casts from every node. The observers count what the nodes accept.
func (s *schedule) traffic() {
	for _, o := range s.running() {
		if o.CheckRouting() != nil {
			continue
		}
		_ = o.Broadcast(s.Context(), fmt.Sprint(o.number, len(s.did)), nil)
		for range 4 {
			_ = o.cast(o.Owner(strconv.Itoa(s.dice.Int())), 0, time.Millisecond)
			s.casting.Go(func() { _ = o.castToPool(0, time.Second) })
		}
	}
}

// flood casts to a new server whose handler hangs, until the sender blocks. It returns the server's name.
func (s *schedule) flood(from, to *observer) string {
	name := fmt.Sprint("hung", len(s.did))
	server, err := genserver.Start(to.Kernel(), name, func(_ context.Context, server *genserver.Server) error {
		genserver.Handle(server, "hang", func(ctx context.Context, _ genserver.From, _ []byte) (struct{}, error) {
			<-ctx.Done()
			return struct{}{}, nil
		})
		return server.SetMailbox(genserver.Mailbox{Len: 1})
	})
	s.ok("start", err)
	s.hung = append(s.hung, server)

	ctx, cancel := context.WithTimeout(s.Context(), 2*time.Second)
	defer cancel()
	body := make([]byte, 50<<10)
	for i := 0; i < 400 && err == nil; i++ {
		err = genserver.Cast(ctx, from.Kernel(), name+"@"+to.ID(), "hang", body)
	}
	return name
}

func (s *schedule) endHangs() {
	for _, server := range s.hung {
		server.Kill()
	}
	s.hung = nil
}
