package sim

import (
	"slices"
	"time"

	"github.com/clusterluck/clusterluck/membership/internal/placement"
	"github.com/clusterluck/clusterluck/membership/internal/sim/world"
)

// strand ends a deployment that evicts. A minority of the nodes dies and is evicted. Those nodes
// then restart together without their disks, and may be cut off from the others at first. They must
// return if they are configured to, and otherwise stop serving (I26).
func (r *Run) strand() {
	c := r.plan.Core
	count := (len(r.slots) - 1) / 2
	kept, strays := r.slots[:len(r.slots)-count], r.slots[len(r.slots)-count:]
	r.pass(r.world.Now() + 5*second)
	if c.RemoveDownAfter == 0 || count < 2 || r.apart() != "" {
		return
	}
	r.calm = false
	r.world.Logf("%d nodes die, and lose their disks", count)
	r.stop(0, strays...)
	listed := func(h *world.Host) bool {
		return slices.ContainsFunc(kept, func(o *world.Host) bool { return r.lists(o, h) })
	}
	if _, in := r.await(c.RemoveDownAfter+30*second, func() bool { return !slices.ContainsFunc(strays, listed) }); !in {
		return // the split-brain rule forbids it
	}
	r.separate(true, strays, kept)
	r.plan.Core.AutoReadmit = r.plan.Seed%2 == 0 // for the processes that start from now on
	for _, h := range strays {
		h.Disk.Wipe()
		r.start(h)
	}
	r.pass(r.world.Now() + time.Duration(r.plan.Seed%3)*5*second)
	r.separate(false, strays, kept)
	r.pass(r.world.Now() + mergesIn)
	r.checkStrays()
}

// separate begins or ends a partition between two groups of hosts.
func (r *Run) separate(on bool, some, others []*world.Host) {
	for _, h := range some {
		for _, o := range others {
			r.impair(on, h, o, world.Fault{Cut: true})
			r.impair(on, o, h, world.Fault{Cut: true})
		}
	}
}

// checkStrays checks that no member has a seed in an unrelated ring that has evicted it, and of
// which its own ring knows nothing (I26). The seed searches must have had time for a round.
func (r *Run) checkStrays() {
	for _, h := range r.members() {
		for _, addr := range r.lookUp(h) {
			seed, _ := r.world.At(h, addr)
			if seed != nil && r.strayFrom(h, seed) {
				r.fail(NoStray, "%s serves in a separate ring, although the ring of its seed %s has evicted it", h.Node, seed.Node)
			}
		}
	}
}

func (r *Run) strayFrom(h, seed *world.Host) bool {
	own, theirs := r.views[h.Index].node, r.views[seed.Index].node
	if theirs.Ring() != own.Ring() || r.sameRing(h, seed) {
		return false
	}
	entry, _ := theirs.Entries().Get(h.Node)
	_, op := entry.Winner(theirs.Settings().Policy)
	_, listed := own.Entries().Get(seed.Node)
	known := listed || own.Epoch().Tomb(seed.Node) != nil // a ring keeps the entries of its last collection
	return op.Reason == placement.Evicted && op.By != h.Node && !known
}
