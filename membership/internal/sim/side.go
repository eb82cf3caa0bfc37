package sim

import (
	"slices"
	"strings"

	"github.com/clusterluck/clusterluck/membership/internal/merkle"
	"github.com/clusterluck/clusterluck/membership/internal/message"
	"github.com/clusterluck/clusterluck/membership/internal/placement"
	"github.com/clusterluck/clusterluck/membership/internal/sim/world"
)

// A standing is a node with the history that it had at some time.
type standing struct {
	node  string
	table *merkle.Map[*placement.Entry]
	epoch *message.Epoch
}

// standing returns the current standing of a host. It is valid until the next step of the host.
func (r *Run) standing(h *world.Host) standing {
	n := r.views[h.Index].node
	return standing{h.Node, n.Entries(), n.Epoch()}
}

// lastStanding returns the standing of a host before the step that is being checked.
func (r *Run) lastStanding(h *world.Host) standing {
	v := &r.views[h.Index]
	table := v.entries
	return standing{h.Node, &table, v.epoch}
}

// standingOf returns the last standing of a node by its ID.
func (r *Run) standingOf(node string) standing {
	for i, h := range r.world.Hosts() {
		if h.Node == node && r.views[i].entries.Len() > 0 {
			return r.lastStanding(h)
		}
	}
	return alone(node)
}

// alone returns the standing of a node that is in no ring.
func alone(node string) standing {
	return standing{node: node, table: new(merkle.Map[*placement.Entry])}
}

// inHistory reports whether a node holds an operation, has superseded it, or has collected it. Both
// sides of a fork collect, so only the node's own epochs count.
func (r *Run) inHistory(s standing, w *written) bool {
	return w.in(s.table) || r.collectedBefore(s.epoch, w)
}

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

// expulsions returns the evictions and removals that are in the history of a and not in that of b, in no order.
func (r *Run) expulsions(a, b standing) (found []*written) {
	for _, w := range r.ledger.byDot {
		expels := w.evictsAnother() || w.op.Reason == placement.Removed
		if expels && r.inHistory(a, w) && !r.inHistory(b, w) {
			found = append(found, w)
		}
	}
	return found
}

// hitsSide reports whether an expulsion puts out a node, or a member through which it joined unseen by the
// author. Every check that tells the sides of a fork apart relies on it.
//
// The ledger decides this, and not the nodes' own findings. Listing each other proves nothing, because
// each side may have inserted the other again.
func (r *Run) hitsSide(expulsion *written, s standing) bool {
	return r.followJoins(expulsion, s, make(map[*written]bool))
}

// followJoins implements hitsSide. followed holds the joins that it has searched, to which many paths may lead.
func (r *Run) followJoins(expulsion *written, s standing, followed map[*written]bool) bool {
	for _, w := range r.ledger.byKey[s.node] {
		if followed[w] || !w.in(s.table) {
			continue
		}
		// An expulsion from another ring, or one that was collected before the node returned, is no fork.
		if expulsion.key == s.node && expulsion.before.has(w.index) {
			return true
		}
		if w.op.Reason == placement.Met && !r.inHistory(expulsion.author, w) {
			followed[w] = true
			if r.followJoins(expulsion, w.via, followed) {
				return true
			}
		}
	}
	return false
}

// forked reports whether the sides of two nodes have put each other out. A node that holds an expulsion
// is on the side of its author, even if it came there by a merge of rings, without a join.
func (r *Run) forked(a, b standing) bool {
	theirs := r.expulsions(b, a)
	for _, byA := range r.expulsions(a, b) {
		for _, byB := range theirs {
			hitsA := r.hitsSide(byB, a) || r.hitsSide(byB, byA.author)
			hitsB := r.hitsSide(byA, b) || r.hitsSide(byA, byB.author)
			if hitsA && hitsB {
				return true
			}
		}
	}
	return false
}

// holdsID reports whether a process has not given up its ID to a duplicate. One that has is on no
// side: package membership stops it from serving and cuts its links, although this world leaves them open.
func (r *Run) holdsID(h *world.Host) bool { return !r.views[h.Index].node.Yields() }

// sameSide reports whether two members are in one ring, and on one side of it if it has forked.
func (r *Run) sameSide(a, b *world.Host) bool {
	return r.holdsID(a) && r.holdsID(b) && r.sameRing(a, b) && !r.forked(r.standing(a), r.standing(b))
}

// sidesWith reports whether, before the step that is being checked, o was on the side of h and not also on that
// of an opponent. While only one side has evicted, every member is on both, so the same table as h counts too.
func (r *Run) sidesWith(o, h *world.Host, opponent standing) bool {
	member := r.lastStanding(o)
	// A node that holds the evictions of both sides is on neither, and both contest it.
	opposes := r.forked(opponent, member) && len(r.expulsions(r.lastStanding(h), member)) == 0
	sameTable := r.views[o.Index].entriesSum == r.views[h.Index].entriesSum
	return r.holdsID(o) && (opposes || sameTable)
}

// onSideOf reports whether a process with the given ID runs on the side of a member.
func (r *Run) onSideOf(h *world.Host, node string) bool {
	return slices.ContainsFunc(r.members(), func(o *world.Host) bool { return o.Node == node && r.sameSide(h, o) })
}
