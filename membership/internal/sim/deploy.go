package sim

import (
	"fmt"
	"slices"
	"time"

	"github.com/clusterluck/clusterluck/membership/internal/discovery"
	"github.com/clusterluck/clusterluck/membership/internal/effect"
	"github.com/clusterluck/clusterluck/membership/internal/liveness"
	"github.com/clusterluck/clusterluck/membership/internal/message"
	"github.com/clusterluck/clusterluck/membership/internal/sim/world"
)

// Bounds on the time until the nodes of a deployment form one cluster (I18). They count
// from when all nodes run and discovery returns their addresses.
const (
	// Nodes that restarted from their disks search in a hurry: the longest pause, a dial
	// that times out, and the meetings.
	regroupsIn = discovery.DefaultPauseMax*3/2 + 10*second
	// A replaced member must be found to be down first.
	replacedIn = regroupsIn + 15*second
	// Groups that miss no member, or only a few of many, search at the slow pace. Two
	// rounds merge them.
	mergesIn = 2 * (discovery.DefaultPauseLater*3/2 + 10*second)
)

// deploy lets the cluster form, and then executes the steps in order.
func (r *Run) deploy() {
	for _, h := range r.slots {
		r.published = append(r.published, h.Addr)
	}
	r.awaitCluster(mergesIn)
	for _, s := range r.plan.Steps {
		// An uneven pause varies the phase of probes and lookups at which the step strikes.
		r.pass(r.world.Now() + 5*second + s.For)
		if r.failure != nil {
			return
		}
		r.world.Logf("%v", s)
		r.Stats.Steps[s.Do]++
		switch s.Do {
		case Replace:
			r.replace(s)
		case Relocate:
			r.relocate(s)
		case Reuse:
			r.reuse(s)
		case ScaleDown:
			r.scaleDown(s)
		case Churn:
			r.churn(s)
		case Isolate:
			r.isolate(r.slots[s.Host], r.slots[s.Other], s)
			r.startAll()
			r.awaitCluster(mergesIn)
		}
		r.awaitClient()
	}
	r.pass(r.world.Now() + patienceMax)
}

// replace starts a node with a new ID in place of another. If the slot is the only seed,
// the new node knows nobody, and the others must contact it.
func (r *Run) replace(s Step) {
	old, how := r.slots[s.Host], Manner(s.N)
	r.stop(how, old)
	r.pass(r.world.Now() + s.For/4)
	r.fill(s.Host, how)
	r.publish(s.For)
	r.awaitCluster(r.hurried(replacedIn))
	// With eviction on, a crashed member that stays in the ring is on the other side of
	// every later decision, and may rightly block it.
	by := r.slots[(s.Host+1)%len(r.slots)]
	if (how&Forget != 0 || r.plan.Core.RemoveDownAfter > 0) && r.failure == nil && r.lists(by, old) {
		r.succeed(by, Step{Do: Remove, Other: old.Index})
	}
}

// relocate restarts all nodes with other addresses, which discovery learns late.
func (r *Run) relocate(s Step) {
	r.stop(Manner(s.N), r.slots...)
	r.pass(r.world.Now() + second)
	var addrs []string
	for i, h := range r.slots {
		if addrs = append(addrs, r.slots[(i+1)%len(r.slots)].Addr); Manner(s.N)&SameAddress == 0 {
			addrs[i] = r.newAddr(h)
		}
	}
	for i, h := range r.slots {
		r.world.Assign(h, addrs[i])
	}
	r.startAll()
	for _, h := range r.slots {
		if !r.views[h.Index].node.Isolated() {
			r.fail(Discovers, "%s has no link yet, and would report that it is ready", h.Node)
		}
	}
	r.publish(s.For)
	r.awaitCluster(r.hurried(regroupsIn))
}

// reuse gives the address of a dead member to a node of another ring, which may have the
// same ID. The member must go down all the same (I20), and be accepted when it returns at
// another address.
func (r *Run) reuse(s Step) {
	foreign, h := r.world.Hosts()[s.Other], r.slots[s.Host]
	r.stop(Manner(s.N)&PowerLoss, h)
	r.world.Assign(foreign, h.Addr)
	r.start(foreign)
	// Configure makes the standalone node found a ring of its own.
	r.succeed(foreign, Step{Do: Configure, Other: foreign.Index})
	others := slices.DeleteFunc(slices.Clone(r.slots), func(o *world.Host) bool { return o == h })
	if took, in := r.await(downIn[1]+5*second, func() bool { return r.believer(others, h) == nil }); !in {
		r.fail(RingsApart, "%s lists %s as alive %v after a foreign node took its address", r.believer(others, h).Node, h.Node, took)
	}
	r.pass(r.world.Now() + s.For)
	r.world.Assign(h, r.newAddr(h))
	r.start(h)
	r.publish(s.For)
	r.awaitCluster(r.hurried(regroupsIn))
	if slices.ContainsFunc(r.slots, func(o *world.Host) bool { return r.sameRing(o, foreign) }) {
		r.fail(RingsApart, "the ring of %s has merged with that of the node at its old address", h.Node)
	}
	r.world.Kill(foreign, false)
}

// screen discards messages between rings with different names, as package membership
// does. The foreign node does not state its ring in the handshake, so it gets a link.
func (r *Run) screen(from, to *world.Host, m message.Message) bool {
	foreign := func(h *world.Host) bool { return h != r.client.host && r.plan.Hosts[h.Index].Foreign }
	return foreign(from) == foreign(to) || message.CrossesRings(m)
}

// scaleDown stops some nodes gracefully. Those that remain must evict them under every
// rule, even if they are a minority (I19). Then nodes with new IDs fill the slots.
func (r *Run) scaleDown(s Step) {
	stopped := slices.Clone(r.slots[s.Host:])
	for _, h := range stopped {
		r.stop(Graceful, h)
		r.pass(r.world.Now() + 2*second + s.For/4)
	}
	if c := r.plan.Core; c.RemoveDownAfter > 0 {
		listed := func(h *world.Host) bool {
			return slices.ContainsFunc(r.slots[:s.Host], func(o *world.Host) bool { return r.lists(o, h) })
		}
		// The margin covers the wait for stable membership, and for each member's turn to evict.
		most := c.RemoveDownAfter + 30*second
		if _, in := r.await(most, func() bool { return !slices.ContainsFunc(stopped, listed) }); !in {
			r.fail(Evicts, "%d of %d members stopped, and not all are evicted after %v", len(stopped), len(r.slots), most)
		}
	}
	for slot := s.Host; slot < len(r.slots); slot++ {
		r.fill(slot, Manner(s.N))
	}
	r.publish(s.For)
	r.awaitCluster(mergesIn)
}

// isolateOne ends a run of timed steps with a partial failure and then a total one.
func (r *Run) isolateOne() {
	r.pass(r.world.Now() + 3*second)
	if members := r.cluster(); len(members) > 1 {
		r.isolate(members[0], members[1], Step{For: time.Duration(r.plan.Seed%13) * second, N: int(r.plan.Seed / 13 % 2)})
	}
}

// isolate breaks the link between h and another member, so that h comes to distrust its
// own observations, and then kills all other nodes. No acknowledgment can restore that
// trust, and h must declare them all down regardless (I17).
func (r *Run) isolate(h, other *world.Host, s Step) {
	r.calm = false
	cut := func(on bool) {
		r.impair(on, h, other, world.Fault{Cut: true})
		r.impair(on, other, h, world.Fault{Cut: true})
	}
	cut(true)
	r.pass(r.world.Now() + s.For)
	others := slices.DeleteFunc(slices.Clone(r.world.Hosts()), func(o *world.Host) bool { return o == h || !o.Running() })
	r.stop(Manner(s.N)&PowerLoss, others...)
	n := r.views[h.Index].node
	most := r.plan.Core.Liveness.IsolationBound(len(ringOf(n)), n.Sparse())
	alive := func(o *world.Host) bool { return o.Node != h.Node && r.believer([]*world.Host{h}, o) != nil }
	if _, in := r.await(most, func() bool { return !slices.ContainsFunc(others, alive) }); !in {
		r.fail(IsolatedKnows, "%s has been isolated for %v, but has not declared %s down", h.Node, most, others[slices.IndexFunc(others, alive)].Node)
	}
	cut(false)
}

// stop ends the processes of some hosts at the same instant.
func (r *Run) stop(how Manner, hosts ...*world.Host) {
	for _, h := range hosts {
		r.trouble[h.Index].since = r.world.Now()
		if how&Graceful != 0 {
			r.world.Do(h, func(_ world.Process, now time.Time, out *effect.Output) { r.views[h.Index].node.End(now, out) })
		}
	}
	if how&Graceful != 0 {
		r.pass(r.world.Now() + 2*r.world.Write.Max) // for the last save
	}
	for _, h := range hosts {
		r.world.Kill(h, how&(PowerLoss|Graceful) == PowerLoss)
	}
}

// fill starts a spare host in a slot.
func (r *Run) fill(slot int, how Manner) {
	h := r.spares[0]
	if how&SameAddress != 0 {
		r.world.Assign(h, r.slots[slot].Addr)
	}
	r.slots[slot], r.spares = h, r.spares[1:]
	r.start(h)
}

func (r *Run) startAll() {
	for _, h := range r.slots {
		if !h.Running() {
			r.start(h)
		}
	}
}

// newAddr returns an address that no host has had.
func (r *Run) newAddr(h *world.Host) string { return fmt.Sprintf("h%d.%d", h.Index, h.Boots()) }

// publish lets discovery catch up with the current addresses, slot by slot within lag.
func (r *Run) publish(lag time.Duration) {
	r.pass(r.world.Now() + lag/2)
	for slot, h := range r.slots {
		r.pass(r.world.Now() + lag/time.Duration(2*len(r.slots)))
		r.published[slot] = h.Addr
	}
}

// hurried returns bound if the nodes that miss a member are certain to search in a hurry,
// and mergesIn otherwise. Nodes without disks do not know whom they miss.
func (r *Run) hurried(bound time.Duration) time.Duration {
	for _, h := range r.slots {
		if h.Disk.None || r.views[h.Index].node.Sparse() {
			return mergesIn
		}
	}
	return bound
}

// awaitCluster waits until the nodes of all slots form one cluster (I18).
func (r *Run) awaitCluster(most time.Duration) {
	if _, in := r.await(most, func() bool { return r.apart() == "" }); !in {
		r.fail(Discovers, "%v after discovery was up to date, %s", most, r.apart())
	}
}

// apart describes two nodes of a deployment that are not in one cluster. It returns the
// empty string if all are.
func (r *Run) apart() string {
	first := r.views[r.slots[0].Index].node
	for _, h := range r.slots[1:] {
		n := r.views[h.Index].node
		for _, pair := range [...][2]*world.Host{{r.slots[0], h}, {h, r.slots[0]}} {
			rec, ok := r.views[pair[0].Index].node.Records().Get(pair[1].Node)
			if !r.lists(pair[0], pair[1]) || !ok || rec.Status != liveness.Alive || rec.Addr != pair[1].Addr {
				return fmt.Sprintf("%s does not have %s as a live member", pair[0].Node, pair[1].Node)
			}
		}
		if a, b := first.Digest(), n.Digest(); a.Placement != b.Placement || a.Liveness != b.Liveness {
			return fmt.Sprintf("%s and %s differ", first.ID(), h.Node)
		}
	}
	return ""
}
