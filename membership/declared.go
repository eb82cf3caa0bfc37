package membership

import (
	"slices"

	"github.com/clusterluck/clusterluck/membership/internal/merkle"
	"github.com/clusterluck/clusterluck/membership/internal/placement"
	"github.com/clusterluck/clusterluck/membership/internal/replica"
)

// A node that is inserted without a zone declares its own at a time that the operator does not choose.
// That completes the insertion and changes no first owner, so it does not invalidate a plan.

// admitsPlan reports whether a plan that was made for the view base still applies to v.
func (v *view) admitsPlan(base *view) bool {
	return v.sameRing(base) || v.alone == base.alone && slices.Contains(v.undeclared, base.digest.Placement)
}

// undeclaredBefore returns the value of view.undeclared for v, which replaces old. The list grows by at
// most one digest for each declaration, and any other change of the ring empties it.
func (v *view) undeclaredBefore(old *view) []uint64 {
	switch {
	case old == nil || v.alone != old.alone:
		return nil
	case v.sameRing(old):
		return old.undeclared
	case onlyDeclarations(old.entries, v.entries, v.settings.Policy):
		return append(slices.Clip(old.undeclared), old.digest.Placement)
	}
	return nil
}

// onlyDeclarations reports whether two tables are equal, except for the zones that members have declared in cur.
func onlyDeclarations(old, cur merkle.Map[*placement.Entry], p placement.Policy) bool {
	for before, after := range replica.Diff(old, cur) {
		if !declaresZone(before, after, p) {
			return false
		}
	}
	return true
}

// declaresZone reports whether the entry of a member without a zone has changed only by its declaration.
// Either entry may be nil.
func declaresZone(before, after *placement.Entry, p placement.Policy) bool {
	if !before.Member(p) || !after.Member(p) {
		return false
	}
	oldDot, old := before.Winner(p)
	newDot, cur := after.Winner(p)
	if old.Zone() != "" || cur.Weight != old.Weight {
		return false
	}

	// The declaration may also have lost to a concurrent update. The node then repeats it.
	for dot, op := range after.Ops() {
		if op.Reason == placement.Met && op.Zone() != "" {
			return newDot == dot || newDot == oldDot
		}
	}
	return false
}
