package transporttest

import (
	"context"
	"fmt"
	"math/rand/v2"
	"sync"
	"testing"
	"testing/cryptotest"
	"testing/synctest"
	"time"

	"github.com/clusterluck/clusterluck/transport"
	"github.com/clusterluck/clusterluck/transport/wire"
)

// Seeds runs a randomized test for each of n consecutive seeds, starting at
// first. In each test, three nodes exchange calls and casts over links that lose,
// reorder, duplicate, corrupt and delay segments, and that are cut, held and
// reset. In half of the tests the nodes relay for each other. The test fails if a
// call overruns its deadline, completes twice or is handled twice; if a cast arrives
// altered, twice or out of order; or if a cast is lost and its sender is not notified.
//
// A second part has no faults. A short-lived node sends a burst of casts, perhaps to a
// service that hangs for a while, and closes. No cast may be lost, and no call delayed.
//
// Each seed is a subtest with a name such as "seed=17". Running it again gives
// the same faults and workload, but goroutine scheduling may differ.
func Seeds(t *testing.T, first uint64, n int) {
	var sum Stats
	relayed := 0
	ran := 0 // fewer than n if -run selects some
	for seed := first; seed < first+uint64(n); seed++ {
		t.Run(fmt.Sprintf("seed=%d", seed), func(t *testing.T) {
			ran++
			cryptotest.SetGlobalRandom(t, seed)
			synctest.Test(t, func(t *testing.T) {
				st, links := runProgram(t, seed)
				sum.add(st)
				relayed += links
			})
			synctest.Test(t, func(t *testing.T) { runBurst(t, seed) })
		})
	}
	if ran >= 20 && (sum.Lost == 0 || sum.Reordered == 0 || sum.Duplicated == 0 || sum.Corrupted == 0 || sum.Vanished == 0 || sum.Resets == 0) {
		t.Errorf("some kinds of fault were never injected: %+v", sum)
	}
	if ran >= 20 && relayed == 0 {
		t.Error("no connection was ever relayed")
	}
	t.Logf("%+v, %d relayed connections", sum, relayed)
}

// The workload of a program.
const (
	castsEach    = 60 // per route, in bursts
	callsEach    = 25 // per route, sequentially
	loadDuration = 6 * time.Second

	callTimeout = time.Second // for calls whose context has no deadline
	// endSlack is how long a call may overrun its deadline. It allows for the kernel's coarse timers
	// and for a handler that is running.
	endSlack = 100 * time.Millisecond
)

// A program is the randomized test of one seed.
type program struct {
	*testing.T
	seed   uint64
	net    *Network
	nodes  map[string]*node
	ledger *ledger
	done   chan struct{}
}

func nodeNames() []string { return []string{"a", "b", "c"} }

func serverNames() []string { return []string{"one", "two", "three"} }

// targets returns the destinations of casts: one server for Cast, and two for CastMulti.
func targets() [][]string { return [][]string{{"one"}, {"two", "three"}} }

// randFor returns a random source that depends only on the seed and on parts, so that each part of the
// program is reproducible regardless of scheduling.
func (p *program) randFor(parts ...any) *rand.Rand {
	h := uint64(14695981039346656037)
	for _, c := range []byte(fmt.Sprint(parts...)) {
		h = (h ^ uint64(c)) * 1099511628211
	}
	return rand.New(rand.NewPCG(p.seed, h))
}

// runProgram runs the program of one seed, and returns its faults and the number of
// relayed connections. It must be called in a bubble.
func runProgram(t *testing.T, seed uint64) (st Stats, relayed int) {
	p := &program{
		T: t, seed: seed, net: New(seed), nodes: map[string]*node{}, ledger: newLedger(), done: make(chan struct{}),
	}
	defer p.net.Close()
	s := &suite{T: t, fabric: Memory(p.net), harness: Harness{Bubble: true}}
	for _, name := range nodeNames() {
		p.nodes[name] = s.start(name, func(c *transport.Config) {
			c.PingEvery, c.PingTimeout, c.QueueLen, c.CallTimeout = 500*time.Millisecond, 2*time.Second, 60, callTimeout
			if seed%2 == 1 {
				c.Relay = s.relayConfig(200*time.Millisecond, nodeNames()...)
			}
			if p.needsRelay(name) {
				c.Network = onlyTo{c.Network, s.fabric.Addr("c")}
			}
		})
		for _, server := range serverNames() {
			p.serve(name, server)
		}
	}
	p.setFaults()
	p.each(func(from, to string) {
		var err error
		if p.randFor("keep", from, to).IntN(2) == 0 {
			err = p.nodes[from].Keep(to, s.fabric.Addr(to))
		} else {
			err = p.nodes[from].Know(to, s.fabric.Addr(to))
		}
		if err != nil {
			t.Fatal(err)
		}
	})
	var load, upkeep sync.WaitGroup
	upkeep.Go(p.disturb)
	p.each(func(from, to string) {
		for _, servers := range targets() {
			for _, urgent := range []bool{false, true} {
				load.Go(func() { p.casts(from, to, servers, urgent) })
				load.Go(func() { p.calls(route{from, to, servers[0], urgent}) })
			}
		}
	})
	load.Wait()
	close(p.done)
	upkeep.Wait()
	st = p.net.Stats(Any, Any)
	for name, n := range p.nodes {
		// A node uses only relays that are connected, and the last fault may have disconnected c.
		if p.needsRelay(name) {
			if err := n.Keep("c", s.fabric.Addr("c")); err != nil {
				t.Fatal(err)
			}
		}
	}
	p.settle()
	p.check()
	for _, n := range p.nodes {
		for _, e := range n.seen(transport.LinkUp) {
			if e.Peer.Via != "" && e.Peer.Initiator {
				relayed++
			}
		}
	}
	return st, relayed
}

// needsRelay reports whether a node can dial only c, so that a and b never connect directly.
func (p *program) needsRelay(name string) bool { return p.seed%4 == 1 && name != "c" }

// each calls f for each ordered pair of nodes.
func (p *program) each(f func(from, to string)) {
	for _, from := range nodeNames() {
		for _, to := range nodeNames() {
			if from != to {
				f(from, to)
			}
		}
	}
}

// setFaults chooses random faults for each link. The rates are often low or zero, because otherwise
// few handshakes would succeed.
func (p *program) setFaults() {
	levels := []float64{0, 0, 0.0005, 0.002, 0.01, 0.03}
	p.each(func(from, to string) {
		d := p.randFor("faults", from, to)
		level := func() float64 { return levels[d.IntN(len(levels))] }
		f := Faults{
			DelayMin: time.Duration(d.IntN(5000)) * time.Microsecond,
			Lose:     level(), Reorder: level(), Duplicate: level(), Corrupt: level(),
		}
		f.DelayMax = f.DelayMin + time.Duration(d.IntN(3000))*time.Microsecond
		if d.IntN(3) == 0 {
			f.Split, f.ShortRead, f.MSS = 0.1, 0.3, 1400
		}
		f.Rate = []int{0, 0, 0, 1 << 20, 100 << 10}[d.IntN(5)]
		p.net.Set(from, to, f)
	})
}

// disturb cuts, holds and resets links until the load is done.
func (p *program) disturb() {
	d := p.randFor("disturb")
	names := nodeNames()
	for {
		i := d.IntN(3)
		from, to := names[i], names[(i+1+d.IntN(2))%3]
		switch what := d.IntN(10); what {
		case 0, 1:
			p.net.Cut(from, to)
		case 2, 3:
			p.net.CutOneWay(from, to)
		case 4:
			p.net.Hold(from, to)
		case 5, 6:
			p.net.Reset(from, to)
		default:
			p.net.Heal(from, to)
		}
		pause := time.Duration(10+d.IntN(400))*time.Millisecond + 333*time.Nanosecond
		if d.IntN(10) == 0 {
			pause += 4 * time.Second // long enough for pings to notice
		}
		select {
		case <-p.done:
			return
		case <-time.After(pause):
		}
		p.net.Heal(from, to)
	}
}

// A route identifies a sequence of requests whose order must be preserved.
type route struct {
	from, to, server string
	urgent           bool
}

// size returns a random body length: usually short, and occasionally longer than a frame's body.
func size(d *rand.Rand) int {
	switch d.IntN(40) {
	case 0:
		return wire.BodyMax + d.IntN(wire.BodyMax)
	case 1, 2, 3:
		return 2000 + d.IntN(8000)
	}
	return bodyMin + d.IntN(100)
}

// casts sends a series of numbered casts, each to all of the servers.
func (p *program) casts(from, to string, servers []string, urgent bool) {
	d := p.randFor("casts", from, to, servers, urgent)
	burst := 1 << (2 * d.IntN(3)) // casts between two pauses, on average
	for i := range uint64(castsEach) {
		if d.IntN(burst) == 0 {
			time.Sleep(time.Duration(d.Int64N(2 * int64(burst) * int64(loadDuration/castsEach))))
		}
		m := transport.Message{Body: stamped(i, size(d)), Urgent: urgent, NoQueue: d.IntN(10) == 0}
		ctx, cancel := context.WithTimeout(context.Background(), 30*time.Second)
		var err error
		if len(servers) == 1 {
			err = p.nodes[from].Cast(ctx, to, servers[0], m)
		} else {
			err = p.nodes[from].CastMulti(ctx, to, servers, m)
		}
		cancel()
		for _, server := range servers {
			p.ledger.cast(route{from, to, server, urgent}, len(servers) > 1, m.NoQueue, err)
		}
	}
}

// calls makes the calls of a route sequentially, and checks that each ends by its deadline.
func (p *program) calls(r route) {
	d := p.randFor("calls", r)
	for i := range callsEach {
		time.Sleep(time.Duration(d.Int64N(int64(2 * loadDuration / callsEach))))
		id := p.ledger.newCall(r, i)
		limit := time.Duration(50+d.IntN(2000)) * time.Millisecond
		ctx, cancel := context.WithTimeout(context.Background(), limit)
		if d.IntN(3) == 0 {
			cancel()
			ctx, limit = context.Background(), callTimeout
		}
		m := transport.Message{Body: stamped(id, size(d)), Urgent: r.urgent, Wait: d.IntN(2) == 0}
		start := time.Now()
		got, err := p.nodes[r.from].Call(ctx, r.to, r.server, m)
		if took := time.Since(start); took > limit+endSlack {
			p.Errorf("call %x by %v ended after %v, its limit was %v: %v", id, r, took, limit, err)
		}
		cancel()
		p.ledger.ended(id, got.Body, err)
	}
}

// serve registers a server that answers calls after a random delay: usually with a reply, and
// sometimes with an error, twice or never. For some seeds it also applies backpressure at random.
func (p *program) serve(name, server string) {
	n := p.nodes[name]
	d := p.randFor("serve", name, server)
	s := &service{}
	if p.randFor("full").IntN(3) == 0 {
		s.full = func() bool { return d.IntN(20) == 0 }
		go func() {
			for {
				select {
				case <-p.done:
					return
				case <-time.After(17 * time.Millisecond):
					s.resume()
				}
			}
		}()
	}
	s.answer = func(in transport.Delivery) {
		id, err := unstamp(in.Body)
		if err != nil {
			p.Errorf("a call to %s@%s: %v", server, name, err)
		}
		p.ledger.handled(id)
		a := p.randFor("answer", id)
		time.Sleep(time.Duration(a.IntN(30)) * time.Millisecond)
		switch a.IntN(10) {
		case 0:
			// Never answer the call.
		case 1:
			_ = in.Call.Fail("own-code", "", nil)
		case 2:
			_ = in.Call.Reply(in.Body)
			_ = in.Call.Fail("twice", "", nil)
		default:
			_ = in.Call.Reply(in.Body)
		}
	}
	p.ledger.servers[name+"/"+server] = s
	n.serve(server, s)
}

// settle removes all faults, waits for the requests in flight and in queues, and closes the nodes.
func (p *program) settle() {
	p.net.Set(Any, Any, Faults{})
	for range 3 {
		for _, s := range p.ledger.servers {
			s.mu.Lock()
			s.full = nil
			s.mu.Unlock()
			s.resume()
		}
		time.Sleep(30 * time.Second)
	}
	for name, n := range p.nodes {
		if st := n.Stats(); st.CallsInFlight != 0 || st.QueuedCasts != 0 {
			p.Errorf("%s still has %d calls in flight and %d queued casts at the end", name, st.CallsInFlight, st.QueuedCasts)
		}
	}
	// Close the nodes only after the check: a node redials a peer that closes, and dialing through a
	// relay is a call.
	for _, n := range p.nodes {
		n.Close()
	}
}
