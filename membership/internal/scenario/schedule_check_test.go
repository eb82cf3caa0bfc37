package scenario_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing/synctest"
	"time"

	"github.com/clusterluck/clusterluck/membership"
	"github.com/clusterluck/clusterluck/transport/genserver"
	"github.com/clusterluck/clusterluck/transport/transporttest"
)

// settle ends all faults, and checks that the nodes form one working cluster by themselves. It reports
// whether the schedule can continue.
func (s *schedule) settle() bool {
	s.note("settle")
	s.Heal()
	s.Network().Heal(transporttest.Any, transporttest.Any)
	s.endHangs()
	if seed := s.at(0); !seed.runs() {
		s.replace(seed, "same address")
	}
	s.awaitOneRing()
	s.restartStoppedRing()
	s.checkViews()

	// If no ring is left, the readiness of a lone node depends on whether its last dial has led to itself.
	inRing := func(o *observer) bool { return !o.config.Client && !o.Alone() }
	if s.seeding == virtualSeed && !slices.ContainsFunc(s.running(), inRing) {
		if waiting := slices.DeleteFunc(s.running(), func(o *observer) bool { return o.config.Client || o.Out() }); len(waiting) > 1 {
			s.Errorf("%d nodes have not found each other", len(waiting))
		}
		return false
	}

	members := s.routing()
	for _, o := range s.running() {
		if !o.config.Client && !slices.Contains(members, o) {
			s.checkUnready(o)
		}
	}
	if len(members) == 0 || !s.checkOneRing(members) {
		return false
	}

	if err := s.Agree(); err != nil {
		s.t.Error(err)
	}
	for _, o := range s.running() {
		o.checkCasts()
		s.checkLinks(o)
		switch err := o.CheckRouting(); {
		case !o.config.Client && !slices.Contains(members, o):
		case err != nil || !o.Ring().Equal(members[0].Ring()):
			o.errorf("CheckRouting = %v with the ring %q, want %q", err, ids(o.Cluster), ids(members[0].Cluster))
		default:
			s.checkServes(o)
			s.checkPool(o)
		}
	}
	if !s.t.Failed() {
		s.checkBroadcast(pick(s.dice, members...))
		s.checkMonitors()
	}
	return !s.t.Failed()
}

// awaitOneRing waits for a round of the seed searches, and for more while there are several rings. A stray
// takes one round to stop, and its ring another to find the cluster. A virtual address needs some luck.
func (s *schedule) awaitOneRing() {
	rounds := 3
	if s.seeding == virtualSeed {
		rounds = 10
	}
	elapse(settlesIn)
	for range rounds {
		if members := s.routing(); len(members) > 0 && outsider(members) == nil && s.Agree() == nil {
			return
		}
		elapse(settlesIn)
	}
}

// outsider returns a member whose ring differs from that of the first, or nil.
func outsider(members []*observer) *observer {
	for _, o := range members {
		if !o.Ring().Equal(members[0].Ring()) {
			return o
		}
	}
	return nil
}

// checkUnready checks that a node which serves no keys has a reason, is unready, and has logged why.
func (s *schedule) checkUnready(o *observer) {
	if o.probes.Ready(s.Context()) == nil {
		o.errorf("it is ready, although it is in no cluster")
	}
	switch err := o.CheckRouting(); {
	case errors.Is(err, membership.ErrOut) && s.isBarred(o):
		if o.warnings.count("removed")+o.warnings.count("evicted") == 0 {
			o.errorf("it is out, and has not logged why")
		}
	case len(s.routing()) > 0:
		o.errorf("it has not joined the cluster; CheckRouting = %v", err)
	case o.warnings.count("seed") == 0:
		o.errorf("it has not joined, and has not logged why")
	}
}

// checkOneRing reports whether the members have one ring. They may remain separate only if each side has
// put out a member of the other, and both must then keep reporting it.
func (s *schedule) checkOneRing(members []*observer) bool {
	other := outsider(members)
	if other == nil {
		return true
	}
	s.t.Attr("separate", "1")
	for _, pair := range [][2]*observer{{members[0], other}, {other, members[0]}} {
		own, theirs := pair[0], pair[1]
		if !slices.ContainsFunc(theirs.Members(), own.hasPutOut) {
			own.errorf("its ring %q remains separate from the ring %q", ids(own.Cluster), ids(theirs.Cluster))
		}
		reports := func(o *observer) bool { return own.Ring().Has(o.ID()) && o.reportsSeparation() }
		if !slices.ContainsFunc(members, reports) {
			own.errorf("no member of its ring %q reports the ring %q", ids(own.Cluster), ids(theirs.Cluster))
		}
	}
	return false
}

// hasPutOut reports whether the ring of o has removed or evicted m.
func (o *observer) hasPutOut(m membership.Member) bool {
	return slices.ContainsFunc(o.Why(m.ID).Operations, func(op membership.Operation) bool {
		return op.Holds && (op.Reason == "removed" || op.Reason == "evicted")
	})
}

// reportsSeparation reports whether o makes the command check fail, because of a separate cluster.
func (o *observer) reportsSeparation() bool {
	id, err := genserver.Call[string](context.Background(), o.Kernel(), membership.EndpointName, "separate", struct{}{})
	return err == nil && id != ""
}

func (s *schedule) wasExpelled(o *observer) (was bool) {
	s.locked(func() { was = s.expelled[o.ID()] })
	return was
}

func (s *schedule) isBarred(o *observer) (is bool) {
	s.locked(func() { is = s.barred[o.ID()] })
	return is
}

// restartStoppedRing restarts the members that have removed a node, if all of them have stopped. Nobody else can
// tell that node, which has restored an older ring, and a client that saw the removal rightly refuses to follow it.
func (s *schedule) restartStoppedRing() {
	if !slices.ContainsFunc(s.routing(), s.wasExpelled) {
		return
	}
	for _, o := range s.running() {
		if !o.config.Client || o.CheckRouting() == nil {
			continue
		}
		members := strings.Fields(ids(o.Cluster))
		if !s.disks || slices.ContainsFunc(members, func(id string) bool { return s.latest[id].runs() }) {
			continue
		}

		s.note("the client's whole ring %v has stopped, and restarts", members)
		for _, id := range members {
			if s.deployment.slotOf(id) >= 0 {
				s.Restart(id)
			}
		}
		s.awaitOneRing()
	}
}

// hasClosingLink reports whether a node has a link that takes no more requests, but has had no LinkDown.
func (s *schedule) hasClosingLink(o *observer) bool {
	synctest.Wait()
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, p := range o.Kernel().Peers() {
		if !p.Connected && o.links[p.ID] == 1 {
			return true
		}
	}
	return false
}

// checkLinks checks the connections and queues of a node in a healthy cluster.
func (s *schedule) checkLinks(o *observer) {
	if s.hasClosingLink(o) {
		elapse(20 * time.Millisecond) // an idle link closes within three round trips
		synctest.Wait()
	}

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
	if health := o.PoolHealth(); len(health.DeadServers)+len(health.CrashedServers) > 0 {
		o.errorf("no server has crashed, but its health is %+v", health)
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
	if len(s.routing()) == 0 {
		s.Fatal("no member serves any longer")
	}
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
		if from == job {
			s.checkExitedClient(job)
		}
	}
}

// checkExitedClient checks that a cast to a client that has exited does not stay in a queue.
func (s *schedule) checkExitedClient(client *observer) {
	from := pick(s.dice, s.routing()...)
	_ = from.cast(client.ID(), 0, time.Second)
	elapse(time.Minute)
	if p, _ := from.Kernel().Peer(client.ID()); p.Queued > 0 {
		from.errorf("a cast waits for a client that has exited: %+v", p)
	}
	from.checkCasts()
}

// checkMove restarts a member at a new address, while all nodes dial the old one. Each must reach the
// member as soon as it has learned of the move.
func (s *schedule) checkMove() {
	members := s.routing()
	movable := slices.DeleteFunc(slices.Clone(members), func(o *observer) bool { return s.deployment.slotOf(o.ID()) < s.deployment.fixed() })
	if len(members) < 2 || len(movable) == 0 {
		return
	}
	o := pick(s.dice, movable...)
	s.note("move %s", o.ID())
	s.deployment.move(s.deployment.slotOf(o.ID()), o.ID())
	s.close(o)
	elapse(100 * time.Millisecond)

	senders := append(s.routing(), s.latest["web"])
	if s.eviction.After == 0 { // otherwise the member could not return after so long
		s.checkStall(pick(s.dice, senders...), o)
	}
	for _, from := range senders {
		_ = from.cast(o.ID(), 0, time.Millisecond)
	}
	elapse(100 * time.Millisecond)

	next := s.replace(o, "same address")
	var calls sync.WaitGroup
	for _, from := range senders {
		calls.Go(func() {
			if !s.awaitMember(from, next) {
				return
			}
			elapse(time.Millisecond) // the view is published just before the kernel gets the address
			ctx, cancel := context.WithTimeout(s.Context(), 500*time.Millisecond)
			defer cancel()
			if _, err := genserver.Call[string](ctx, from.Kernel(), "id@"+o.ID(), "id", struct{}{}); err != nil {
				from.errorf("call of a member that has moved: %v", err)
			}
		})
	}
	calls.Wait()
	elapse(3 * time.Second)
}

// checkStall checks that a silent node blocks a sender for at most one dial.
func (s *schedule) checkStall(from, silent *observer) {
	var blocked time.Duration
	for range 20 {
		began := time.Now()
		for range 2 * shortQueue {
			_ = from.cast(silent.ID(), 0, time.Minute)
		}
		blocked += time.Since(began)
		elapse(time.Second)
	}
	if blocked > 6*time.Second {
		from.errorf("the silent node %s has blocked it for %v", silent.ID(), blocked)
	}
}
