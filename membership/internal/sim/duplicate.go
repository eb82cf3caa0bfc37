package sim

import (
	"slices"
	"time"

	"github.com/clusterluck/clusterluck/membership/internal/sim/world"
)

// yieldsIn bounds the time for which two processes with one ID are both members.
const yieldsIn = 30 * second

// drawDuplicate adds a host to a deployment, for [Run.impersonate].
func drawDuplicate(p *Plan) {
	if p.Slots > 2 {
		original := p.Hosts[p.Seed%uint64(p.Slots)]
		skew := original.Skew
		if p.Seed%3 == 0 {
			skew.Offset -= 24 * time.Hour // by its own clock, the duplicate has started first
		}
		p.Hosts = append(p.Hosts, Host{Node: original.Node, NoDisk: true, Skew: skew, Duplicate: true, Spare: true})
	}
}

// impersonate ends a deployment with a second process that has a member's ID. This world lets it
// in, as members do that cannot reach the first process. The second process must then give up the ID,
// and the first must not (I28). Package membership relies on that verdict to cut the loser off.
func (r *Run) impersonate() {
	hosts := r.world.Hosts()
	clone := hosts[len(hosts)-1]
	i := slices.IndexFunc(r.slots, func(h *world.Host) bool { return h.Node == clone.Node })
	if !r.plan.Hosts[clone.Index].Duplicate || i < 0 || r.apart() != "" {
		return
	}
	r.calm = false
	first := r.slots[i]
	r.duplicate(first, clone, true)
	later := r.views[clone.Index].node
	_, in := r.await(yieldsIn, later.Yields)
	switch {
	case r.views[first.Index].node.Yields():
		r.fail(OneProcess, "the first process of %s has given up its ID", first.Node)
	case !in:
		r.fail(OneProcess, "two processes have been the member %s for %v", first.Node, yieldsIn)
	}
}

// supplant ends the run of a StatefulSet. A pod is cut off and evicted, and a process on another
// machine joins with its ID. When the pod returns, it must be the one that gives up the ID (I28).
func (r *Run) supplant() {
	hosts := r.world.Hosts()
	old, replacement := hosts[0], hosts[len(hosts)-1]
	if !r.plan.Hosts[replacement.Index].Duplicate || len(r.slots) < 3 {
		return
	}
	r.calm = false
	r.harm(true, old, replacement)
	touchesOld := func(a, b int) bool { return a == old.Index || b == old.Index }
	r.everyPath(true, world.Fault{Cut: true}, touchesOld)
	r.slots = slices.DeleteFunc(r.slots, func(h *world.Host) bool { return h == old })
	r.awaitPods()
	r.startPod(replacement, 0)
	r.awaitPods()
	r.everyPath(false, world.Fault{Cut: true}, touchesOld)

	evicted, admitted := r.views[old.Index].node, r.views[replacement.Index].node
	_, in := r.await(healsIn, func() bool { return evicted.Yields() || admitted.Yields() })
	switch {
	case admitted.Yields():
		r.fail(OneProcess, "the replacement of %s has given up its ID to the evicted process", old.Node)
	case !in && !evicted.Isolated(): // a process that all members reject does not serve
		r.fail(OneProcess, "two processes have been the member %s for %v", old.Node, healsIn)
	}
}
