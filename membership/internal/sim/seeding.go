package sim

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/clusterluck/clusterluck/membership/internal/core"
	"github.com/clusterluck/clusterluck/membership/internal/sim/world"
)

// A Seeding is a kind of seeds that can split a cluster.
type Seeding uint8

// The kinds of seeds.
const (
	FewSeeds    Seeding = iota + 1 // one or two nodes
	VirtualSeed                    // an address that leads to any running node
)

const virtualAddr = "virtual"

// DrawSeeding makes a plan in which a cluster forms through its seeds, and then puts out its first one
// or two nodes. They return together with up to two newcomers, which may reach them before any member.
func DrawSeeding(seed uint64) Plan {
	d := drawer{rand.New(rand.NewPCG(seed, 0x7365656473))}
	p := Plan{Seed: seed, Slots: 5 + d.IntN(3), Seeding: FewSeeds}
	if d.chance(30) {
		p.Seeding = VirtualSeed
	}
	d.config(&p)
	p.Core.RemoveDownAfter, p.Core.AutoReadmit = 0, d.chance(50)
	if d.chance(50) {
		p.Core.RemoveDownAfter, p.Core.SplitBrain = time.Minute, core.AnyStays
	}

	seeds := []int{0, 1}[:1+d.IntN(2)]
	for i := range p.Slots + d.IntN(3) {
		p.Hosts = append(p.Hosts, Host{Node: fmt.Sprintf("n%02d", i), NoDisk: !p.Core.Durable, Skew: d.skew(), Join: seeds, Spare: i >= p.Slots})
	}
	return p
}

// resolve returns the address to which a dial of addr leads.
func (r *Run) resolve(addr string, rng *rand.Rand) string {
	if addr != virtualAddr {
		return addr
	}
	running := slices.DeleteFunc(slices.Clone(r.world.Hosts()), func(h *world.Host) bool { return !h.Running() })
	return running[rng.IntN(len(running))].Addr
}

// unitesIn bounds the time until nodes with the same seeds are in one ring. Each stray takes a round of the
// searches. At a virtual address, a round misses the other ring with a probability of at most 1/8.
const unitesIn = 5 * mergesIn

func (r *Run) formThroughSeeds() { r.awaitCluster(unitesIn) }

// expelSeeds removes the seeds, or lets them be evicted, and restarts them. Every node must end in one
// ring, except that a seed which may not return must stay out (I26).
func (r *Run) expelSeeds() {
	d := drawer{rand.New(rand.NewPCG(r.plan.Seed, 0x657870656c))}
	count := len(r.plan.Hosts[0].Join)
	seeds, kept := r.slots[:count], r.slots[count:]
	evicts := r.plan.Core.RemoveDownAfter > 0

	// Only a node that runs learns of its removal.
	r.pass(r.world.Now() + 10*second)
	stopsFirst := evicts || d.chance(50)
	if stopsFirst {
		r.stop(0, seeds...)
	}
	for _, h := range seeds {
		if !evicts {
			r.succeed(kept[0], Step{Do: Remove, Other: h.Index})
		}
	}
	r.pass(r.world.Now() + r.plan.Core.RemoveDownAfter + 40*second)
	if !stopsFirst {
		r.stop(0, seeds...)
	}

	returning := slices.Concat(seeds, r.spares)
	r.separate(true, returning, kept)
	for _, h := range returning {
		if d.chance(50) {
			h.Disk.Wipe()
		}
		r.start(h)
	}
	r.pass(r.world.Now() + time.Duration(d.IntN(3))*5*second)
	r.separate(false, returning, kept)

	readmits := evicts && r.plan.Core.AutoReadmit
	mayFork := evicts && len(returning) > 1 // its ring may contest the eviction, which the merge can then undo
	misplaced := func(h *world.Host) bool {
		member := r.lists(kept[0], h) && r.lists(h, kept[0])
		if slices.Contains(seeds, h) && !readmits {
			return !r.views[h.Index].node.StaysOut() && !(member && mayFork)
		}
		return !member
	}
	hosts := r.world.Hosts()
	if _, in := r.await(unitesIn, func() bool { return !slices.ContainsFunc(hosts, misplaced) }); !in && r.failure == nil {
		h := hosts[slices.IndexFunc(hosts, misplaced)]
		r.fail(NoStray, "%s has the ring %v, although it has the same seeds as %s", h.Node, ringOf(r.views[h.Index].node), kept[0].Node)
	}
}
