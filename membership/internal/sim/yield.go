package sim

import (
	"slices"

	"github.com/clusterluck/clusterluck/membership/internal/effect"
	"github.com/clusterluck/clusterluck/membership/internal/liveness"
	"github.com/clusterluck/clusterluck/membership/internal/message"
	"github.com/clusterluck/clusterluck/membership/internal/sim/world"
)

// noteOpponents records the peers that a node exchanges a Fork with in this step. That exchange is the
// node's only evidence that a member of its ring is on the other side. It applies to one link, and to one
// run of the peer. The messages decide this, and not the node's own bookkeeping, which is under test.
func (v *view) noteOpponents(c *world.Cause, out *effect.Output) {
	note := func(peer string, m message.Message) {
		if _, ok := m.(*message.Fork); !ok {
			return
		}
		if rec, ok := v.node.Records().Get(peer); ok {
			v.opponents[peer] = rec.Epoch
		}
	}
	if c.What == world.LinkUp {
		delete(v.opponents, c.Node)
	}
	note(c.Node, c.Msg)
	for _, s := range out.Sends {
		note(s.To, s.Msg)
	}
}

// opposes reports whether the node has evidence that the process of a record is on the other side of a fork.
func (v *view) opposes(rec *liveness.Rec) bool {
	epoch, ok := v.opponents[rec.Node]
	return ok && epoch == rec.Epoch
}

// sharesID reports whether another process is running with the ID of a host's node. A peer has one link
// per ID, so it cannot tell which side that ID is on.
func (r *Run) sharesID(h *world.Host) bool {
	return slices.ContainsFunc(r.world.Hosts(), func(o *world.Host) bool { return o != h && o.Node == h.Node && o.Running() })
}

// checkYield checks that a node gives up its side of a fork only if that side is, to its knowledge,
// no larger than the one that the Fork reports (I25).
//
// No node can know the exact size of a side while members change sides: an opponent may have joined its
// side a moment ago, or one ID may run on both sides. A node that yields only because it could not count such
// members violates nothing, and the run counts as [Stats.Misjudged].
func (r *Run) checkYield(h *world.Host, v *view, m *message.Fork) {
	own, _ := v.entries.Get(h.Node)
	if !own.Present(v.policy) || !v.node.Alone() && !v.beginsOwnEviction(h.Node) {
		return
	}
	r.Stats.SideChanges++

	// Both are sets of IDs, because several processes may have one.
	actual := map[string]bool{h.Node: true}
	known := map[string]bool{h.Node: true}
	sender := r.standingOf(r.cause.Node)
	for _, o := range r.members() {
		rec, seen := v.recs.Get(o.Node)
		entry, _ := v.entries.Get(o.Node)
		liveMember := seen && rec.Status < liveness.Down && entry.Present(v.policy)
		if !liveMember || o.Node == sender.node || !r.sidesWith(o, h, sender) {
			continue
		}
		r.world.Logf("          h%d %s, in epoch %s, is on the side of %s", o.Index, o.Node, sayEpoch(r.views[o.Index].epoch), h.Node)
		actual[o.Node] = true
		if !v.opposes(rec) && !r.sharesID(o) {
			known[o.Node] = true
		}
	}

	switch reported := int(m.Side.Live); {
	case len(known) > reported:
		r.fail(Survives, "%s left a side of %d known members for one of %d", h.Node, len(known), reported)
	case len(actual) > reported:
		r.Stats.Misjudged = 1
		r.world.Logf("%s left a side of %d members for one of %d, and knew of %d", h.Node, len(actual), reported, len(known))
	}
}

// beginsOwnEviction reports whether the node has staged its own tombstone in this step. Another write can begin in the
// same step, such as the repeated declaration of its zone.
func (v *view) beginsOwnEviction(id string) bool {
	if v.writing || !v.node.Writing() {
		return false
	}
	table := v.node.KnownTable()
	staged, _ := table.Get(id)
	return !staged.Present(v.policy)
}
