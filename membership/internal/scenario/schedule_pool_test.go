package scenario_test

import (
	"context"
	"errors"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/clusterluck/clusterluck/membership"
	"github.com/clusterluck/clusterluck/transport/genserver"
	"github.com/clusterluck/clusterluck/transport/transporttest"
)

// worker is the name of a pool, and of the server that each of its members runs.
const worker = "worker"

// A poolCasts counts the casts of one run to the pool.
type poolCasts struct {
	runs              []int // of the handler, by sequence number
	accepted, handled int
}

// startWorker starts a member's worker, and registers it.
func (a *audience) startWorker(c *membership.Cluster) (*genserver.Server, error) {
	elapse(a.workerDelay)
	o := a.latest[c.ID()]
	server, err := genserver.Start(c.Kernel(), worker, func(_ context.Context, s *genserver.Server) error {
		genserver.Handle(s, "id", func(context.Context, genserver.From, struct{}) (string, error) { return c.ID(), nil })
		genserver.Handle(s, "count", func(_ context.Context, _ genserver.From, m numberedCast) (struct{}, error) {
			elapse(m.Takes)
			a.mu.Lock()
			defer a.mu.Unlock()
			casts := &a.runs[m.Run].pooled
			casts.handled++
			casts.runs[m.Seq]++
			if casts.runs[m.Seq] > 1 {
				o.errorf("cast %+v arrived twice", m)
			}
			return struct{}{}, nil
		})
		genserver.Handle(s, "forward", func(_ context.Context, _ genserver.From, takes time.Duration) (struct{}, error) {
			elapse(takes)
			return struct{}{}, awaitRouting(c, o.seedGraceEnd) // a request of its own would need that
		})
		return s.SetMailbox(genserver.Mailbox{Len: 4})
	})
	if err != nil {
		return nil, err
	}
	o.worker = server
	return server, c.Pool(worker).Register(context.Background())
}

// awaitRouting is CheckRouting, but allows a new member a second to finish joining, for which its requests would wait.
// For a sole seed, that second begins at graceEnd.
func awaitRouting(c *membership.Cluster, graceEnd time.Time) error {
	limit := time.Now().Add(max(time.Until(graceEnd), 0) + time.Second)
	for errors.Is(c.CheckRouting(), membership.ErrTooFewMembers) && time.Now().Before(limit) {
		elapse(time.Millisecond)
	}
	return c.CheckRouting()
}

// castToPool sends the next numbered cast to the pool.
func (o *observer) castToPool(takes, patience time.Duration) error {
	m := numberedCast{Run: o.number, Takes: takes}
	o.audience.locked(func() {
		m.Seq = len(o.pooled.runs)
		o.pooled.runs = append(o.pooled.runs, 0)
	})

	ctx, cancel := context.WithTimeout(context.Background(), patience)
	defer cancel()
	err := o.Pool(worker).Cast(ctx, membership.KeyCall{Key: strconv.Itoa(m.Seq), Server: worker, Event: "count", Value: m})
	if err == nil {
		o.audience.locked(func() { o.pooled.accepted++ })
	}
	return err
}

func (o *observer) callPool(key string, patience time.Duration) (string, error) {
	ctx, cancel := context.WithTimeout(context.Background(), patience)
	defer cancel()
	return membership.CallPool[string](ctx, o.Pool(worker), membership.KeyCall{Key: key, Server: worker, Event: "id", Value: struct{}{}})
}

// missingInPool returns the number of accepted casts that no worker has handled.
func (o *observer) missingInPool() (n int) {
	o.audience.locked(func() { n = o.pooled.accepted - o.pooled.handled })
	return n
}

// A load sends calls and casts to the pool. None may fail or be lost.
type load struct {
	pause    atomic.Int64 // between the requests of one sender
	done     atomic.Bool
	requests sync.WaitGroup
	missing  map[*observer]int // before the load
}

func startLoad(senders ...*observer) *load {
	l := &load{missing: make(map[*observer]int)}
	l.pause.Store(int64(10 * time.Millisecond))
	for _, o := range senders {
		l.missing[o] = o.missingInPool()
		l.requests.Go(func() {
			for i := 0; !l.done.Load(); i++ {
				l.requests.Go(func() { o.request(i) })
				elapse(time.Duration(l.pause.Load()))
			}
		})
	}
	return l
}

// request sends one cast and one call.
func (o *observer) request(i int) {
	const patience = 20 * time.Second
	if err := o.castToPool(time.Millisecond, patience); err != nil {
		o.errorf("a planned operation has failed a cast: %v", err)
	}
	ctx, cancel := context.WithTimeout(context.Background(), patience)
	defer cancel()
	call := membership.KeyCall{Key: strconv.Itoa(-i), Server: worker, Event: "forward", Value: 15 * time.Millisecond}
	if _, err := membership.CallPool[struct{}](ctx, o.Pool(worker), call); err != nil {
		o.errorf("a planned operation has failed a call: %v", err)
	}
}

// finish ends the load, and checks that every cast was handled.
func (l *load) finish() {
	l.done.Store(true)
	l.requests.Wait()
	elapse(3 * time.Second)
	for o, before := range l.missing {
		if lost := o.missingInPool() - before; lost != 0 {
			o.errorf("a planned operation has lost %d casts", lost)
		}
	}
}

// checkRollout replaces two members, one after the other, under the load of a client and another member.
func (s *schedule) checkRollout() {
	for range 2 {
		members := s.routing()
		if len(members) < 2 || s.t.Failed() {
			return
		}
		s.dice.Shuffle(len(members), func(i, j int) { members[i], members[j] = members[j], members[i] })
		s.roll(members[0], members[1])
	}
}

// roll replaces the process o, while the member other stays.
func (s *schedule) roll(o, other *observer) {
	l := startLoad(s.latest["web"], other)
	defer l.finish()
	elapse(200 * time.Millisecond)

	stop := pick(s.dice, "close", "leave", "operator's leave", "operator's removal")
	start := pick(s.dice, starts...)
	s.note("roll %s beside %s: %s", o.ID(), other.ID(), stop)
	s.delayClient(o)
	elapse(100 * time.Millisecond)
	time.AfterFunc(300*time.Millisecond, func() { l.pause.Store(int64(300 * time.Millisecond)) })

	// After an operator's command, the program does not drain by itself.
	ctx, cancel := context.WithTimeout(s.Context(), time.Minute)
	defer cancel()
	switch stop {
	case "operator's leave":
		_, err := membership.Operator{Kernel: o.Kernel(), Node: o.ID()}.Leave(ctx)
		s.ok(stop, err)
	case "operator's removal":
		s.ok(stop, membership.Operator{Kernel: other.Kernel(), Node: other.ID()}.Apply(ctx, membership.Changes{Remove: []string{o.ID()}}))
		start = "new ID" // the old one stays out
	default:
		s.ok("drain", o.Pool(worker).Drain(ctx))
	}
	s.ok("stop", o.worker.Stop(ctx))
	if stop == "leave" {
		s.stop(o, stop)
	} else {
		s.close(o)
	}

	s.workerDelay = pick(s.dice, 0, 200*time.Millisecond)
	next := s.replace(o, start)
	s.workerDelay = 0
	s.awaitMember(other, next)
	elapse(3 * time.Second)
}

// delayClient may hold up the client's packets for some seconds: those that it sends, or the gossip
// that would tell it of the stop of o.
func (s *schedule) delayClient(o *observer) {
	which := pick(s.dice, "nothing", "requests", "gossip")
	s.note("delay %s", which)
	switch which {
	case "nothing":
		return
	case "requests":
		s.Network().Hold("web", transporttest.Any)
	case "gossip":
		for _, other := range slices.DeleteFunc(s.routing(), func(m *observer) bool { return m == o }) {
			s.Network().Hold(other.ID(), "web")
		}
	}
	time.AfterFunc(pick(s.dice, 400*time.Millisecond, 2*time.Second), func() { s.Network().Heal(transporttest.Any, transporttest.Any) })
}

// awaitMember waits until o sees the process next as a live member.
func (s *schedule) awaitMember(o, next *observer) bool {
	timeout := time.After(3 * settlesIn)
	for {
		updated := o.Updated()
		if m, _ := o.Member(next.ID()); m.Status == membership.StatusAlive && m.Meta["run"] == next.config.Meta["run"] {
			return true
		}
		select {
		case <-updated:
		case <-timeout:
			o.errorf("the new process of %s has not joined", next.ID())
			return false
		}
	}
}

// checkPool checks that the pool's ring has exactly the members that run, and that calls follow it.
func (s *schedule) checkPool(o *observer) {
	ring, live := o.Pool(worker).Ring(), 0
	for n := range o.Ring().Nodes() {
		if !s.latest[n.ID].runs() {
			continue
		}
		live++
		if !slices.Contains(slices.Collect(ring.Nodes()), n) {
			o.errorf("the pool lacks %+v", n)
		}
	}
	if ring.Len() != live {
		o.errorf("the pool has %d members, want %d", ring.Len(), live)
	}

	key := strconv.Itoa(s.dice.Int())
	want, _ := ring.Owner(key)
	if got, err := o.callPool(key, time.Second); got != want {
		o.errorf("CallPool = %q, %v, want %s", got, err, want)
	}
}
