package membership_test

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/clusterluck/clusterluck/internal/testenv"
	"github.com/clusterluck/clusterluck/membership"
	"github.com/clusterluck/clusterluck/membership/clustertest"
	"github.com/clusterluck/clusterluck/transport"
	"github.com/clusterluck/clusterluck/transport/genserver"
	"github.com/clusterluck/clusterluck/transport/transporttest"
)

var (
	firstSchedule = flag.Uint64("first-schedule", 1, "first seed of TestSchedules")
	scheduleCount = flag.Uint64("schedules", 0, "number of seeds of TestSchedules; 0 selects it by -long")
)

const (
	onlySeed   = "n1"
	shortQueue = 16 // Config.QueueLen, so that a small burst exceeds it

	// settlesIn is the longest pause of a seed search, and the time for a redial after it.
	settlesIn = 130 * time.Second
)

// Members and a client cast, call and broadcast, while any member, including the only seed, stops,
// moves, leaves or is cut off. The checks use only the public API. A seed fixes the test's random
// choices, but not those of the nodes.
func TestSchedules(t *testing.T) {
	count := *scheduleCount
	if count == 0 {
		count = testenv.Size[uint64](5, 40, 300)
	}
	if testing.Short() {
		count = 1
	}
	for seed := *firstSchedule; seed < *firstSchedule+count; seed++ {
		t.Run(fmt.Sprintf("seed=%d", seed), func(t *testing.T) {
			s := newSchedule(t, seed)
			defer func() {
				if t.Failed() {
					t.Logf("it did: %s", strings.Join(s.did, "; "))
				}
			}()
			bubble(t, clustertest.Config{Seed: seed, Node: s.configure}, 0, s.play, s.serve, serveID)
		})
	}
	t.Attr("seeds", strconv.FormatUint(count, 10))
}

// A schedule performs random steps on observed nodes, and records them.
type schedule struct {
	*world
	*audience
	dice *rand.Rand
	did  []string

	ids        []string
	disks      bool
	eviction   membership.Eviction
	seedLeaves bool // at the end of each series of steps; few random ones let it return afterward
	moves      map[string]int
	hung       []*genserver.Server
	monitors   []monitor
}

// A monitor is one run's monitor of a server of another.
type monitor struct {
	from, of *observer
	downs    chan genserver.Down
}

func newSchedule(t *testing.T, seed uint64) *schedule {
	s := &schedule{audience: newAudience(t), dice: rand.New(rand.NewPCG(seed, 0)), moves: make(map[string]int)}
	s.disks = seed&1 != 0
	s.eviction.Readmit = seed&2 != 0
	if seed&4 != 0 {
		s.eviction.After = 20 * time.Second
	}
	s.seedLeaves = seed%3 == 0
	members := 5
	if seed%5 == 0 {
		members = 12 // above the mesh limit, and too many to be neighbors
	}
	for i := range members {
		s.ids = append(s.ids, fmt.Sprint("n", i+1))
	}
	s.note("%d members, disks: %t, eviction: %v, readmit: %t", members, s.disks, s.eviction.After, s.eviction.Readmit)
	return s
}

func (s *schedule) configure(c *membership.Config) {
	c.MeshLimit, c.QueueLen, c.Eviction = 10, shortQueue, s.eviction
	c.Join, c.Discover = []string{onlySeed + ":7022"}, nil
	c.Meta = map[string]string{"run": strconv.Itoa(len(s.runs))}
	if !c.Client {
		c.Addr = fmt.Sprintf("%s:%d", c.ID, 7022+s.moves[c.ID])
	}
	if !s.disks {
		c.Dir = ""
	}
	s.audience.configure(c)
}

func (s *schedule) note(format string, args ...any) {
	s.did = append(s.did, fmt.Sprintf(format, args...))
}

func pick[T any](dice *rand.Rand, list ...T) T { return list[dice.IntN(len(list))] }

func (s *schedule) play(w *world) {
	s.world = w
	defer s.endHangs()
	s.Network().Set(transporttest.Any, transporttest.Any, transporttest.Faults{DelayMin: time.Millisecond, DelayMax: 3 * time.Millisecond})
	for _, id := range s.ids {
		s.Add(id)
	}
	s.observe(s.AddClient("web"))
	elapse(10 * time.Second)

	for _, stress := range []func(){s.checkBacklog, s.checkBursts} {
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
		if seed := s.latest[onlySeed]; s.seedLeaves && seed.runs() {
			s.note("the seed leaves")
			s.leaveAndClose(seed)
		}
		s.settle()
		if s.t.Failed() {
			return
		}
		stress()
	}
	for _, o := range s.running() {
		s.close(o)
	}
}

// routing returns the members that serve keys.
func (s *schedule) routing() []*observer {
	return slices.DeleteFunc(s.running(), func(o *observer) bool { return o.config.Client || o.CheckRouting() != nil })
}

// step performs one operation. A command may fail, because faults are in effect.
func (s *schedule) step() {
	id := pick(s.dice, onlySeed, pick(s.dice, s.ids...), pick(s.dice, s.ids...), pick(s.dice, s.ids...))
	o := s.latest[id]
	op := pick(s.dice, "restart", "restart", "move", "wipe", "remove", "evict", "update")
	if o.runs() {
		op = pick(s.dice, "close", "kill", "leave", "leave", "restart", "move", "wipe", "meta", "partition", "heal",
			"remove", "update", "meet", "cut", "hang")
	}
	s.note("%s %s", op, id)

	switch op {
	case "leave":
		s.leaveAndClose(o)
	case "close":
		s.close(o)
	case "kill":
		s.Kill(id)
	case "restart":
		s.close(o)
		s.Restart(id)
	case "move":
		if id != onlySeed { // its address is in every configuration
			s.moves[id]++
		}
		s.Restart(id)
	case "wipe":
		s.Kill(id)
		s.Wipe(id)
		s.Restart(id)
	case "meta":
		s.ok("set metadata", o.SetMeta(s.Context(), map[string]string{"step": strconv.Itoa(len(s.did))}))
	case "partition":
		side := slices.DeleteFunc(append([]string{"web"}, s.ids...), func(other string) bool { return other != id && s.dice.IntN(3) > 0 })
		s.note("with %v", side)
		s.Partition(side...)
	case "heal":
		s.Heal()
	default:
		s.stepOfPair(op, o)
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
		_ = o.Meet(s.Context(), other.Addr())
	case "cut":
		s.Network().CutOneWay(other.ID(), o.ID())
	case "hang":
		s.flood(other, o)
	}
}

func (s *schedule) leaveAndClose(o *observer) {
	_, _ = o.Leave(s.Context()) // the node is out even if no member acknowledges that
	s.close(o)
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
	if by, err := s.callKey(o, "key", len(s.ids)); !errors.Is(err, transport.ErrClosed) {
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

// settle ends all faults, and checks that the nodes form one working cluster.
func (s *schedule) settle() {
	s.note("settle")
	s.Heal()
	s.Network().Heal(transporttest.Any, transporttest.Any)
	s.endHangs()
	if !s.latest[onlySeed].runs() {
		s.Restart(onlySeed)
	}
	elapse(settlesIn)
	seed := s.latest[onlySeed]
	s.operate(seed)

	s.checkViews()
	if err := s.Agree(); err != nil {
		s.t.Error(err)
	}
	for _, o := range s.running() {
		o.checkCasts()
		s.checkLinks(o)
		switch err := o.CheckRouting(); {
		case errors.Is(err, membership.ErrOut) && s.wasExpelled(o):
			if o.probes.Ready(s.Context()) == nil {
				o.errorf("it is ready, although it is out")
			}
		case err != nil || !o.Ring().Equal(seed.Ring()):
			o.errorf("CheckRouting = %v with the ring %q, and the seed has %q", err, ids(o.Cluster), ids(seed.Cluster))
		default:
			s.checkServes(o)
		}
	}
	if !s.t.Failed() {
		s.checkBroadcast(pick(s.dice, s.routing()...))
		s.checkMonitors()
	}
}

func (s *schedule) wasExpelled(o *observer) (was bool) {
	s.locked(func() { was = s.expelled[o.ID()] })
	return was
}

// operate takes the steps that the manual leaves to an operator.
func (s *schedule) operate(seed *observer) {
	s.restartStoppedRing(seed)

	// Only an explicit meeting joins two rings if one has removed a member of the other.
	separate := func(o *observer) bool {
		reported := len(events(o.Cluster, membership.Foreign)) > 0 || o.warnings.count(separateWarning) > 0
		return !o.Ring().Equal(seed.Ring()) && s.wasExpelled(o) && reported
	}
	if s.wasExpelled(seed) || slices.ContainsFunc(s.routing(), separate) {
		s.note("the seed meets all")
		for _, o := range s.running() {
			if o != seed && !o.config.Client {
				s.ok("meet", seed.Meet(s.Context(), o.Addr()))
				elapse(time.Second)
			}
		}
		elapse(settlesIn)
	}

	if !slices.ContainsFunc(s.running(), func(o *observer) bool { return !o.config.Client && !o.Out() }) {
		s.note("no member is left, so the seed founds a ring")
		s.ok("update", seed.Update(s.Context(), membership.Node{ID: seed.ID(), Addr: seed.Addr()}))
		elapse(settlesIn)
	}
}

// restartStoppedRing restarts the members that have removed the seed, if all of them have stopped. Nobody else can
// tell the seed, which has restored an older ring, and a client that saw the removal rightly refuses to follow it.
func (s *schedule) restartStoppedRing(seed *observer) {
	if !s.disks || !s.wasExpelled(seed) {
		return
	}
	for _, o := range s.running() {
		if !o.config.Client || o.CheckRouting() == nil {
			continue
		}
		members := strings.Fields(ids(o.Cluster))
		if slices.ContainsFunc(members, func(id string) bool { return s.latest[id].runs() }) {
			continue
		}

		s.note("the client's whole ring %v has stopped, and restarts", members)
		for _, id := range members {
			s.Restart(id)
		}
		elapse(settlesIn)
	}
}

// checkLinks checks the connections and queues of a node in a healthy cluster.
func (s *schedule) checkLinks(o *observer) {
	synctest.Wait()
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, p := range o.Kernel().Peers() {
		if p.Connected != (o.links[p.ID] == 1) {
			o.errorf("the events yield %d links for %+v", o.links[p.ID], p)
		}
		if p.Queued > 0 && (!o.Ring().Has(p.ID) || s.latest[p.ID].runs()) {
			o.errorf("casts wait for a node that runs, or is no member: %+v", p)
		}
		if p.Via != "" {
			o.errorf("a link is still relayed: %+v", p)
		}
	}
	if list := o.Unreachable(); len(list) > 0 {
		o.errorf("%v are unreachable", list)
	}
}

// checkServes checks that a node is ready, and that its calls reach the first replica that runs.
func (s *schedule) checkServes(o *observer) {
	if !converges(o.Cluster, 5*time.Second) {
		o.errorf("it does not converge")
	}
	if err := o.probes.Ready(s.Context()); err != nil {
		o.errorf("it is not ready: %v", err)
	}
	for range 4 {
		key := strconv.Itoa(s.dice.Int())
		live := slices.DeleteFunc(o.Owners(key, 3), func(id string) bool { return !s.latest[id].runs() })
		if by, err := s.callKey(o, key, 3); len(live) > 0 && by != live[0] {
			o.errorf("CallKey = %q, %v, want %s", by, err, live[0])
		}
	}
}

// checkBroadcast checks that a broadcast reaches exactly the other members.
func (s *schedule) checkBroadcast(from *observer) {
	topic := fmt.Sprint("check ", len(s.did))
	if err := from.Broadcast(s.Context(), topic, nil); err != nil && !from.Alone() {
		from.errorf("%v", err)
	}
	elapse(3 * time.Second)
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, o := range s.running() {
		if got, want := o.broadcasts[topic] > 0, o != from && from.Ring().Has(o.ID()); got != want {
			o.errorf("received the broadcast of %s: %t, want %t", from.ID(), got, want)
		}
	}
}

// checkMonitors checks that the monitors of the last call have reported each ended run once, and sets new ones.
func (s *schedule) checkMonitors() {
	for _, m := range s.monitors {
		if n := len(m.downs); n > 1 || n == 0 && m.from.runs() && !m.of.runs() {
			m.from.errorf("the monitor of %s fired %d times", m.of.ID(), n)
		}
	}
	s.monitors = nil
	for _, o := range s.routing() {
		m := monitor{pick(s.dice, s.routing()...), o, make(chan genserver.Down, 2)}
		genserver.Monitor(m.from.Kernel(), "app@"+o.ID(), func(d genserver.Down) { m.downs <- d })
		s.monitors = append(s.monitors, m)
	}
}

// checkBacklog checks that the casts for a hung server delay no call, gossip or readiness probe.
func (s *schedule) checkBacklog() {
	members := s.routing()
	if len(members) < 2 {
		return
	}
	s.dice.Shuffle(len(members), func(i, j int) { members[i], members[j] = members[j], members[i] })
	from, to := members[0], members[1]
	s.note("backlog from %s to %s", from.ID(), to.ID())
	server := s.flood(from, to)
	defer s.endHangs()
	for range 8 { // longer than Ready tolerates failed polls
		elapse(5 * time.Second)
		if err := from.probes.Ready(s.Context()); err != nil {
			from.errorf("the backlog has made it unready: %v", err)
		}
	}

	if _, err := genserver.Call[string](s.Context(), from.Kernel(), "id@"+to.ID(), "id", struct{}{}); err != nil {
		from.errorf("call of an idle server: %v", err)
	}
	s.ok("update", from.Update(s.Context(), membership.Node{ID: from.ID(), Weight: 6}))
	s.checkServes(from)
	s.checkBroadcast(from)
	if !to.warned(server) {
		to.errorf("the log does not name the full server")
	}
}

// checkBursts checks that healthy members with slow handlers receive all casts of a new client and of
// a member, which end right after sending them.
func (s *schedule) checkBursts() {
	job := s.observe(s.AddClient("job"))
	elapse(40 * time.Second) // idle links close
	for _, from := range []*observer{job, pick(s.dice, s.routing()...)} {
		s.note("burst from %s", from.config.ID)
		before := from.missing()
		size := pick(s.dice, 1, shortQueue, shortQueue+1, 3*shortQueue)
		for _, to := range s.routing() {
			for range size {
				s.ok("cast", from.cast(to.ID(), 10*time.Millisecond, time.Minute))
			}
		}
		if from != job && s.dice.IntN(2) == 0 {
			s.note("it leaves")
			_, _ = from.Leave(s.Context()) // it fails if all other members are down
		}
		s.close(from)

		elapse(time.Second)
		if lost := from.missing() - before; lost != 0 {
			from.errorf("%d casts of bursts of %d were lost", lost, size)
		}
	}
}
