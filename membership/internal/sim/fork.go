package sim

import (
	"cmp"
	"slices"
	"time"

	"github.com/clusterluck/clusterluck/membership/internal/sim/world"
)

// A forkLog holds the times that decide whether a run has met the protocol's one exception: if both sides of a
// partition evict, and the fork outlasts ForgetAfter, a command during the fork or its merge can fail, be lost or
// be undone. Once a side has deleted its tombstones, no rule can tell a new operation of the other side from one
// that they had superseded.
type forkLog struct {
	commands    map[string][]time.Duration // when a command named an ID
	collections []time.Duration            // when an epoch began
	merged      time.Duration              // when a node last gave up its side, or reloaded its tables
}

// noteCommand records that a command names the given IDs.
func (r *Run) noteCommand(ids ...string) {
	if r.fork.commands == nil {
		r.fork.commands = make(map[string][]time.Duration)
	}
	for _, id := range ids {
		r.fork.commands[id] = append(r.fork.commands[id], r.world.Now())
	}
}

// failFor is [Run.fail] for a violation that concerns the entry of one ID. If the exception covers it, the run is
// counted and goes on, and must still converge.
func (r *Run) failFor(id string, broke Invariant, format string, args ...any) {
	if !r.exempts(id, broke) {
		r.fail(broke, format, args...)
		return
	}
	r.Stats.Exempted = 1
	r.world.Logf("exempt from %v: "+format, append([]any{broke.ID()}, args...)...)
}

// exempts reports whether the exception covers a violation: a collection falls into a fork, and so does a command
// that names the ID. An earlier command counts if it had not reached both sides when they evicted each other.
func (r *Run) exempts(id string, broke Invariant) bool {
	if broke != NoReturn && broke != NothingLost && broke != Fence && broke != Answered {
		return false
	}
	first, answer := r.firstForkEvictions()
	if first == nil {
		return false
	}

	ended := r.forkEnded()
	during := func(at time.Duration) bool { return first.at <= at && at <= ended }
	oneSided := func(w *written) bool {
		commanded := r.orders[order{w.host, w.op.Reason, id}]
		return commanded && w.at < first.at && !(r.inHistory(first.author, w) && r.inHistory(answer.author, w))
	}
	named := slices.ContainsFunc(r.fork.commands[id], during) || slices.ContainsFunc(r.ledger.byKey[id], oneSided)
	return named && slices.ContainsFunc(r.fork.collections, during)
}

// firstForkEvictions returns the earliest two concurrent evictions of which one hits the other's side, or nil.
func (r *Run) firstForkEvictions() (first, answer *written) {
	var evictions []*written
	for _, w := range r.ledger.byDot {
		if w.evictsAnother() && !w.void {
			evictions = append(evictions, w)
		}
	}
	slices.SortFunc(evictions, func(a, b *written) int {
		return cmp.Or(cmp.Compare(a.at, b.at), cmp.Compare(a.dot.Actor, b.dot.Actor), cmp.Compare(a.dot.Count, b.dot.Count))
	})

	for i, w := range evictions {
		for _, o := range evictions[i+1:] {
			concurrent := !r.inHistory(o.author, w) && !r.inHistory(w.author, o)
			if concurrent && (r.hitsSide(w, o.author) || r.hitsSide(o, w.author)) {
				return w, o
			}
		}
	}
	return nil, nil
}

// forkEnded returns the time by which the last merge had reached all members, or the present if two are still on
// opposite sides.
func (r *Run) forkEnded() time.Duration {
	members := r.members()
	for _, a := range members {
		opposes := func(b *world.Host) bool { return r.forked(r.standing(a), r.standing(b)) }
		if slices.ContainsFunc(members, opposes) {
			return r.world.Now()
		}
	}
	return r.fork.merged + agreesIn(len(members))
}
