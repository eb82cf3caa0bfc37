package sim

import (
	"slices"
	"strings"

	"github.com/clusterluck/clusterluck/membership/internal/placement"
	"github.com/clusterluck/clusterluck/membership/internal/sim/world"
)

// sameRing reports whether the tables of two members share a ring ID. A node of another ring
// stays in it until the two rings meet, even if this one lists it.
func (r *Run) sameRing(a, b *world.Host) bool {
	theirs := r.views[b.Index].node.Entries()
	for e := range r.views[a.Index].node.Entries().All() {
		if strings.HasPrefix(e.Key(), "$ring:") {
			if _, ok := theirs.Get(e.Key()); ok {
				return true
			}
		}
	}
	return false
}

// sameSide reports whether two members are in one ring, and on one side of it if it has forked.
// Guarantees between two members hold only then. The ledger decides this, and not the nodes' own
// findings. Listing each other proves nothing, because each side may have inserted the other again.
func (r *Run) sameSide(a, b *world.Host) bool {
	return r.sameRing(a, b) && !(r.disowns(a, b) && r.disowns(b, a))
}

// disowns reports whether the history of a has an eviction or a removal that b has not seen, of a node
// that is still running as a member of the ring of b.
func (r *Run) disowns(a, b *world.Host) bool {
	unseenExpulsion := func(w *written) bool {
		expels := w.evictsAnother() || w.op.Reason == placement.Removed
		return expels && r.inHistory(a, w) && !r.inHistory(b, w)
	}
	return slices.ContainsFunc(r.members(), func(o *world.Host) bool {
		return r.lists(b, o) && slices.ContainsFunc(r.ledger.byKey[o.Node], unseenExpulsion)
	})
}

// inHistory reports whether a member holds an operation, has superseded it, or has collected it. Both
// sides of a fork collect, so only the member's own epochs count.
func (r *Run) inHistory(h *world.Host, w *written) bool {
	n := r.views[h.Index].node
	return w.in(n.Entries()) || r.collectedBefore(n.Epoch(), w)
}

// onSideOf reports whether a process with the given ID runs on the side of a member.
func (r *Run) onSideOf(h *world.Host, node string) bool {
	return slices.ContainsFunc(r.members(), func(o *world.Host) bool { return o.Node == node && r.sameSide(h, o) })
}
