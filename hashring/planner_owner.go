package hashring

import (
	"cmp"
	"slices"
)

// chooseOwner returns the owner of a shard among its new holders. That is the planned owner if
// it can serve, or else the previous one, or else the holder that owns the fewest shards.
//
// The planned owners depend on the copies that have yet to start, and every change of a size
// can revise those. A change of owner that can wait is therefore postponed, so that the next
// revision does not undo it.
func (s *stepper) chooseOwner(sh *shard, holders []int32) int32 {
	candidates := without(holders, s.away)

	// The holders keep their order, so the previous owner is the first candidate if it is one.
	previous := int32(noNode)
	if len(sh.holders) > 0 && s.nodes[candidates[0]].id == sh.state.Holders[0] {
		previous = candidates[0]
	}

	if len(sh.target) > 0 && slices.Contains(candidates, sh.target[0]) {
		planned := sh.target[0]
		if previous != noNode && previous != planned && s.canPostpone(previous, planned) {
			s.postponed = append(s.postponed, sh)
			return previous
		}
		return planned
	}
	if previous != noNode {
		return previous
	}

	// Avoid a node that will drop its replica, which would take another change of owner.
	leaving := func(node int32) bool { return !slices.Contains(sh.target, node) }
	return slices.MinFunc(candidates, func(a, b int32) int {
		return cmp.Or(falseFirst(leaving(a), leaving(b)), cmp.Compare(s.usage[a].owned, s.usage[b].owned))
	})
}

// canPostpone reports whether a change of owner can wait for the end of the plan. It cannot
// if the owner is draining, or if the change brings both nodes closer to their shares, as it
// does after a node has returned.
func (s *stepper) canPostpone(from, to int32) bool {
	if s.draining(from) {
		return false
	}
	surplus := s.usage[from].owned - s.usage[from].plannedOwned
	deficit := s.usage[to].plannedOwned - s.usage[to].owned
	// A revised plan can round each share the other way, which explains a difference of 1.
	return min(surplus, deficit) < 1 || max(surplus, deficit) < 2
}

// promotePostponed makes the changes of owner that chooseOwner has postponed in this step.
func (s *stepper) promotePostponed() {
	for _, sh := range s.postponed {
		s.next(sh).Target = nil // setHolders stores it again if it is still not reached
		s.setHolders(sh, sh.holders, sh.target[0])
	}
}
