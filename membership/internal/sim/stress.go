package sim

import (
	"fmt"
	"math/rand/v2"
	"time"

	"github.com/clusterluck/clusterluck/membership/internal/core"
	"github.com/clusterluck/clusterluck/membership/internal/effect"
	"github.com/clusterluck/clusterluck/membership/internal/liveness"
	"github.com/clusterluck/clusterluck/membership/internal/message"
	"github.com/clusterluck/clusterluck/membership/internal/sim/world"
)

// A Stress is a run of a converged sparse mesh under a load that can feed on itself: late
// probes cause suspicions, whose gossip delays more probes. The cluster must keep its traffic
// bounded under packet loss (I21), and return to idle once the load has ended (I22).
type Stress struct {
	Seed  uint64
	Nodes int           // at the start
	For   time.Duration // how long the load lasts

	Loss  int // segments per thousand that TCP must retransmit
	Joins int // nodes that join through the first, evenly spread over For

	// MessageCost is the time that a message takes on a processor that all nodes share. If it
	// is zero, processing takes no time.
	MessageCost time.Duration
}

// A StressResult holds the measurements of a [Stress].
type StressResult struct {
	Rate       float64       // messages per node per second under the load; an idle node sends 2
	Busy       time.Duration // processor time until the cluster was idle again
	Recovery   time.Duration // from the end of the load until then
	FalseDowns int           // members that any other declared down
}

// String reports the measurements in one line.
func (r StressResult) String() string {
	return fmt.Sprintf("%.1f messages per node per second; %v of processor time; idle again after %v; %d false downs",
		r.Rate, r.Busy.Round(time.Millisecond), r.Recovery, r.FalseDowns)
}

const (
	// lossRateMax is in messages per node per second: four floods to four successors, and 20
	// for refutations, for repeated and indirect probes and for anti-entropy.
	lossRateMax = 36
	idleRateMax = 2.5
	recoversIn  = 60 * second
)

// stressRun is the state of a running Stress.
type stressRun struct {
	Stress
	world *world.World
	down  map[string]bool
}

// Run applies the load and waits for the recovery.
func (s Stress) Run() (StressResult, *Failure) {
	r := s.start()
	w := r.world
	fail := func(broke Invariant, format string, args ...any) *Failure {
		return &Failure{Seed: s.Seed, Broke: broke, At: w.Now(), Text: fmt.Sprintf(format, args...)}
	}
	var result StressResult
	busy := w.Busy()
	r.impair(w.Impair)
	for i := range s.Joins {
		w.Wake(w.Now()+s.For*time.Duration(i)/time.Duration(s.Joins), uint64(s.Nodes+i))
	}
	result.Rate, result.FalseDowns = r.rate(s.For), len(r.down)
	if s.Loss > 0 && result.Rate > lossRateMax {
		return result, fail(BoundedInLoss, "got %.1f messages per node per second, want at most %d", result.Rate, lossRateMax)
	}
	r.impair(w.Mend)
	for rate := r.rate(2 * second); rate > idleRateMax || !r.converged(); rate = r.rate(2 * second) {
		if result.Recovery += 2 * second; result.Recovery > recoversIn {
			result.Busy, result.FalseDowns = w.Busy()-busy, len(r.down)
			return result, fail(Recovers, "%.1f messages per node per second %v after the load; converged: %t", rate, recoversIn, r.converged())
		}
	}
	result.Busy, result.FalseDowns = w.Busy()-busy, len(r.down)
	return result, nil
}

// start returns a run whose first nodes have opened their links.
func (s Stress) start() *stressRun {
	r := &stressRun{Stress: s, down: make(map[string]bool)}
	c := world.Config{After: r.watch, Alarm: r.join}
	c.Boot = func(h *world.Host, now time.Time, state effect.State, rng *rand.Rand, out *effect.Output) world.Process {
		state.Rec.Addr = h.Addr
		return core.New(now, core.Config{}, state, rng, out)
	}
	r.world = world.New(s.Seed, c)
	Scale{Seed: s.Seed, Nodes: s.Nodes}.start(r.world)
	for i := range s.Joins {
		r.world.AddHost(fmt.Sprintf("n%05d", s.Nodes+i))
	}
	r.world.Run(5*second, nil)
	if s.MessageCost > 0 {
		r.world.Cost = s.cost
	}
	return r
}

// cost estimates the processor time of a step relative to that of a message.
func (s Stress) cost(c *world.Cause) time.Duration {
	const receive, handshake, tick, item = 20, 200, 4, 1
	units := tick
	switch m := c.Msg.(type) {
	case nil:
		if c.What == world.LinkUp {
			units = handshake
		}
	case *message.Rumor:
		units = receive + item*(len(m.Entries)+len(m.Recs)+len(m.Accusations))
	case *message.Items:
		units = receive + item*(len(m.Entries)+len(m.Recs))
	case *message.Welcome:
		units = receive + item*(len(m.Entries)+len(m.Recs))
	default:
		units = receive
	}
	return s.MessageCost * time.Duration(units) / receive
}

// impair adds the packet loss to all paths, or removes it.
func (r *stressRun) impair(change func(from, to *world.Host, f world.Fault)) {
	if r.Loss == 0 {
		return
	}
	for _, from := range r.world.Hosts() {
		for _, to := range r.world.Hosts() {
			change(from, to, world.Fault{Lag: r.Loss})
		}
	}
}

// join makes a host meet the first.
func (r *stressRun) join(index uint64) {
	w := r.world
	h, seed := w.Hosts()[index], w.Hosts()[0]
	w.Start(h)
	w.Connect(h, seed)
	w.Do(h, func(p world.Process, now time.Time, out *effect.Output) { p.(*core.Node).Meet(now, seed.Node, out) })
}

func (r *stressRun) watch(h *world.Host, _ *world.Cause, out *effect.Output) {
	for _, e := range out.Events {
		if e.Kind == effect.Down {
			r.down[e.Node] = true
		}
	}
	for _, d := range out.Done {
		if d.Err != nil {
			r.world.Wake(r.world.Now()+second, uint64(h.Index))
		}
	}
}

// rate lets time pass, and returns the messages per node per second.
func (r *stressRun) rate(d time.Duration) float64 {
	w := r.world
	before := w.Counts[world.Sent]
	w.Run(w.Now()+d, nil)
	return float64(w.Counts[world.Sent]-before) / d.Seconds() / float64(len(w.Hosts()))
}

// converged reports whether all nodes have the same tables, in which all are alive.
func (r *stressRun) converged() bool {
	first := r.world.Hosts()[0].Process().(*core.Node)
	for _, h := range r.world.Hosts() {
		rec, ok := first.Records().Get(h.Node)
		if !ok || rec.Status != liveness.Alive || h.Process().(*core.Node).Digest() != first.Digest() {
			return false
		}
	}
	return true
}
