package sim

import (
	"fmt"

	"github.com/clusterluck/clusterluck/membership/internal/message"
	"github.com/clusterluck/clusterluck/membership/internal/placement"
	"github.com/clusterluck/clusterluck/membership/internal/sim/world"
)

// checkReturn checks that a seed search never readmits a removed node (I7). A node may
// supersede its own removal only in a meeting that an operator requested.
func (r *Run) checkReturn(h *world.Host, c *world.Cause, w *written) {
	if w.op.Reason != placement.Met || w.key != h.Node {
		return
	}
	switch m := c.Msg.(type) {
	case *message.Meet:
		if !m.Auto {
			return
		}
	case *message.Welcome:
		if !r.searches[h.Index].asked(m.Ticket) {
			return
		}
	default:
		return
	}
	last := r.ledger.lasting(w.key, func(o *written) bool { return w.before.has(o.index) })
	for _, p := range [...]placement.Policy{placement.Latest, placement.AddWins, placement.RemoveWins} {
		if len(last) == 0 || !r.expelled(winner(last, p).op) || r.collected(winner(last, p)) {
			return
		}
	}
	r.failFor(h.Node, Fence, "%s rejoined through a seed, although it has seen %v", h.Node, last)
}

// expelled reports whether an operation removes a node that must not rejoin automatically.
func (r *Run) expelled(op placement.Op) bool {
	return op.Reason == placement.Removed || op.Reason == placement.Evicted && !r.plan.Core.AutoReadmit
}

// astray describes a node that is standalone although one of its seeds is running, or returns
// "" if there is none.
func (r *Run) astray() string {
	for _, h := range r.world.Hosts() {
		v := &r.views[h.Index]
		if !h.Running() || !v.node.Alone() || v.node.StaysOut() {
			continue
		}
		for _, i := range r.plan.Hosts[h.Index].Join {
			to := r.world.Hosts()[i]
			if to == h || !to.Running() || r.views[i].node.StaysOut() || r.hadDuplicate(to) || r.hadDuplicate(h) {
				continue
			}
			if o := r.views[i].node; o.Ring() == "" || v.node.Ring() == "" || o.Ring() == v.node.Ring() {
				return fmt.Sprintf("%s is standalone, although it has the seed %s", h.Node, to.Node)
			}
		}
	}
	return ""
}
