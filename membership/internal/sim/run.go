package sim

import (
	"fmt"
	"io"
	"math/rand/v2"
	"time"

	"github.com/clusterluck/clusterluck/membership/internal/core"
	"github.com/clusterluck/clusterluck/membership/internal/effect"
	"github.com/clusterluck/clusterluck/membership/internal/liveness"
	"github.com/clusterluck/clusterluck/membership/internal/message"
	"github.com/clusterluck/clusterluck/membership/internal/sim/world"
)

const second = time.Second

// A Run is the execution of a plan.
type Run struct {
	Stats Stats

	plan         Plan
	world        *world.World
	views        []view // by host
	trouble      []trouble
	ledger       ledger
	epochs       map[uint64]*message.Epoch
	incarnations map[incarnation]bool
	orders       map[order]bool
	calls        []call
	searches     []seeker      // by host, including that of the client
	cause        *world.Cause  // of the step that is watched
	flapping     map[int]bool  // steps whose paths are cut now
	helped       map[pair]bool // lost pairs that the operator has reconnected
	calm         bool          // all faults are healed, and the cluster has converged
	changed      time.Duration // when a placement table last changed
	epochBegan   time.Duration // when a ring last collected
	slots        []*world.Host // the current host of each slot; on a platform, the pods that should run
	published    []string      // by slot of a deployment: the address that discovery returns
	spares       []*world.Host // that no step has used yet
	client       client
	registry     registry
	fork         forkLog
	failure      *Failure
}

// A trouble tracks the faults of a host.
type trouble struct {
	now   int // the number of active faults
	since time.Duration
}

// Play executes a plan, and writes a trace to log unless that is nil. It returns the run and
// its first violation, or nil if there is none.
func Play(p Plan, log io.Writer) (*Run, *Failure) {
	r := &Run{
		plan: p, views: make([]view, len(p.Hosts)), trouble: make([]trouble, len(p.Hosts)), searches: make([]seeker, len(p.Hosts)+1), ledger: newLedger(),
		incarnations: make(map[incarnation]bool), flapping: make(map[int]bool), orders: make(map[order]bool), epochs: make(map[uint64]*message.Epoch),
		helped: make(map[pair]bool),
	}
	r.Stats.Rules = make(map[Rule]Firings)
	c := p.World
	c.Boot, c.After, c.Alarm, c.Log = r.boot, r.watch, r.alarm, log
	phases := []func(){r.schedule, r.heal, r.endClient, r.rest, r.change, r.bury, r.meetMember, r.isolateOne}
	if p.Slots > 0 {
		c.Screen = r.screen
		phases = []func(){r.deploy, r.endClient, r.rest, r.change, r.bury, r.strand, r.impersonate}
	}
	if p.Seeding != 0 {
		phases = []func(){r.formThroughSeeds, r.expelSeeds}
	}
	if p.Platform != 0 {
		phases = []func(){r.schedule, r.awaitPods, r.rest, r.change, r.meetMember, r.supplant}
	}
	r.world = world.New(p.Seed, c)
	for _, h := range p.Hosts {
		host := r.world.AddHost(h.Node)
		host.Skew, host.Disk.None = h.Skew, h.NoDisk
		switch {
		case h.Foreign:
		case h.Spare:
			r.spares = append(r.spares, host)
		default:
			r.slots = append(r.slots, host)
		}
		if !h.Ghost && !h.Duplicate && !h.Spare {
			r.start(host)
		}
	}
	r.addClient()
	for _, phase := range phases {
		if r.failure == nil {
			phase()
		}
	}
	r.Stats.Runs, r.Stats.World = 1, r.world.Counts
	for _, h := range r.world.Hosts() {
		r.Stats.Time += h.Ran()
		r.Stats.Restarts += max(h.Boots()-1, 0)
	}
	return r, r.failure
}

// Converges reports whether the cluster of a plan converges, whichever other invariants it violates
// on the way. [Play] cannot tell, because it stops at the first violation.
func Converges(p Plan) bool {
	p.onlyConvergence = true
	_, failure := Play(p, nil)
	return failure == nil
}

// schedule executes the timed steps of the plan.
func (r *Run) schedule() {
	for i, s := range r.plan.Steps {
		r.world.Wake(s.At, alarm(i, begins))
	}
	r.pass(r.plan.End)
}

// Hash returns a hash of all events of the run.
func (r *Run) Hash() uint64 { return r.world.Hash() }

// fail records the first violation, which ends the run.
func (r *Run) fail(broke Invariant, format string, args ...any) {
	if r.failure != nil || r.plan.onlyConvergence && !broke.concernsConvergence() {
		return
	}
	r.failure = &Failure{r.plan.Family, r.plan.Seed, broke, r.world.Now(), fmt.Sprintf(format, args...)}
	r.world.Logf("%v", r.failure)
}

// A host may send messagesMax messages in a run, plus messagesRate for each second. Most send
// a few hundred, plus two a second.
const (
	messagesMax  = 10_000
	messagesRate = 8
)

// failed reports whether an invariant was violated. It first checks the bound on the number of
// messages (I13).
func (r *Run) failed() bool {
	if most := messagesMax + messagesRate*uint64(r.world.Now()/second); r.world.Counts[world.Sent] > most*uint64(len(r.plan.Hosts)) {
		r.fail(Bounded, "too many messages: %d hosts sent %d", len(r.plan.Hosts), r.world.Counts[world.Sent])
	}
	return r.failure != nil
}

// pass runs the simulation until the given time, or the first violation.
func (r *Run) pass(until time.Duration) { r.world.Run(until, r.failed) }

// boot starts the member of a host.
func (r *Run) boot(h *world.Host, now time.Time, s effect.State, rng *rand.Rand, out *effect.Output) world.Process {
	c := r.plan.Core
	if h == r.client.host {
		r.client.node, r.client.ring = core.NewClient(now, c, h.Node, message.DefaultRing, rng), make(map[string]uint16)
		r.startSearch(h, r.client.node, r.client.node.Tables())
		return r.client.node
	}
	c.Durable = !h.Disk.None
	c.Observer = r.countRule
	c.Settings.Copies = r.plan.Hosts[h.Index].Copies
	c.AdoptSettings = c.Settings.Copies == 0
	if r.plan.Hosts[h.Index].Abstains {
		c.ForgetAfter = 0
	}
	s.Rec.Addr, s.Rec.Zone = h.Addr, r.plan.Hosts[h.Index].Zone
	// Without a configured name, a node that has no disk joins whichever ring is at its seed.
	if r.plan.Hosts[h.Index].Foreign {
		s.Ring = "other"
	} else if r.plan.Slots > 0 {
		s.Ring = message.DefaultRing
	}
	return core.New(now, c, s, rng, out)
}

func (r *Run) start(h *world.Host) {
	r.trouble[h.Index].since = r.world.Now()
	r.world.Start(h)
}

// sound reports whether a host is running, and has had no fault for patienceMax.
func (r *Run) sound(h *world.Host) bool {
	t := &r.trouble[h.Index]
	return h.Running() && t.now == 0 && r.world.Now()-t.since > patienceMax
}

// await runs the simulation until ok holds, and reports whether that took at most most. It
// polls ten times a simulated second.
func (r *Run) await(most time.Duration, ok func() bool) (took time.Duration, in bool) {
	begin := r.world.Now()
	for r.failure == nil {
		took = r.world.Now() - begin
		if ok() {
			return took, true
		}
		if took >= most {
			return took, false
		}
		r.pass(r.world.Now() + second/10)
	}
	return took, true
}

// lists reports whether the node of one host has that of another in its ring.
func (r *Run) lists(a, b *world.Host) bool {
	n := r.views[a.Index].node
	e, _ := n.Entries().Get(b.Node)
	return e.Present(n.Settings().Policy)
}

// members returns the hosts whose nodes are in a ring.
func (r *Run) members() (hosts []*world.Host) {
	for i, h := range r.world.Hosts() {
		if h.Running() && !r.views[i].node.Alone() {
			hosts = append(hosts, h)
		}
	}
	return hosts
}

// cluster returns the hosts of one ring: the members that one of them lists.
func (r *Run) cluster() (hosts []*world.Host) {
	members := r.members()
	if len(members) == 0 {
		return nil
	}
	first := members[int(r.plan.Seed)%len(members)]
	for _, h := range members {
		if r.lists(first, h) && r.sameRing(first, h) {
			hosts = append(hosts, h)
		}
	}
	return hosts
}

// differ describes a disagreement between two nodes, or returns "" if there is none. Two nodes
// must agree if either lists the other.
func (r *Run) differ() string {
	for _, a := range r.members() {
		n := r.views[a.Index].node
		digest := n.Digest()
		for _, b := range r.world.Hosts() {
			if a == b || !b.Running() || !r.lists(a, b) {
				continue
			}
			o := r.views[b.Index].node
			rec, _ := n.Records().Get(b.Node)
			switch {
			case !o.Alone() && !r.sameRing(a, b) || o.Ring() != "" && o.Ring() != n.Ring():
			case o.Alone() && r.hadDuplicate(b): // they may list the duplicate instead
			case o.Alone():
				return fmt.Sprintf("%s has the standalone node %s in its ring", a.Node, b.Node)
			case o.Digest().Placement != digest.Placement || o.Digest().Liveness != digest.Liveness:
				return fmt.Sprintf("%s and %s differ: %x and %x", a.Node, b.Node, digest, o.Digest())
			case rec == nil || rec.Status != liveness.Alive:
				return fmt.Sprintf("%s does not see %s as alive", a.Node, b.Node)
			}
		}
	}
	return ""
}
