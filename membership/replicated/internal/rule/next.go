package rule

import "slices"

// This file decides when the next view is due.
//
// A view has two placements of the keys, Old and New. It is steady if they are equal, and joint during a handoff from
// Old to New. The target is the placement that the ring now calls for. In each view, every replica makes one pass, in
// which it copies what the others have.
//
// Synced is the last steady view whose pass all replicas have finished. Tombstones that are older than Horizon are
// dropped. In a tight view, a full replica may finish its pass without the records that it has no room for.

// A Replica holds the leader's facts about one replica of the placement New.
type Replica struct {
	Serves   bool // it has answered the poll, and its disk counts toward quorums
	Passed   bool // it has reported the end of the view's pass, in this poll or an earlier one
	Failing  bool // writes to its storage fail
	Full     bool // those are only the writes that add data
	Unsynced bool // it reports a change that other replicas may lack, or that has left a tombstone
	Newcomer bool // the placement Old has no disk of its node
	Targeted bool // the target has its node
}

// Filled reports whether r is known to have its keys, and to serve them.
func (r Replica) Filled() bool { return r.Serves && r.Passed }

// Copying reports whether r has yet to finish the pass, and is able to.
func (r Replica) Copying() bool { return r.Serves && !r.Passed && !r.Failing }

// refusesViews reports whether r might fail to store another view, and would then stop serving reads.
func (r Replica) refusesViews() bool { return r.Failing && !r.Full }

// A View holds the leader's facts about the current view.
type View struct {
	Number, Synced, Horizon, LastTight uint64
	Replicas                           []Replica

	Steady        bool // Old equals New
	TargetChanged bool // the target differs from New
	Expired       bool // the view has lasted for the time of a steady one
	OldQuorums    bool // each key has a majority of Old that serves
	NewQuorums    bool // each key has a majority of New that is filled
}

// A Verdict describes the next view, whose placement New is the target.
type Verdict struct {
	Due                        bool // the leader proposes it now
	AdvanceOld                 bool // its Old is the current New
	Synced, Horizon, LastTight uint64
}

// Next returns the verdict on the view after v (rule 4).
func Next(v View) Verdict {
	next := Verdict{Synced: v.Synced, Horizon: v.Horizon, LastTight: v.LastTight}
	switch {
	case !v.Steady && v.handedOff():
		// Only now does New have every acknowledged write.
		next.Due, next.AdvanceOld = true, true

	case !v.Steady:
		// A handoff that can still finish is left to do so, or frequent changes would starve it. One whose Old
		// lacks a quorum stays too, because a replica of New may have the last copy of a key.
		next.Due = v.TargetChanged && v.stuck() && v.OldQuorums

	case v.TargetChanged:
		next.Due = true // a handoff begins

	case v.Expired && v.needsSync():
		// Every replica has finished the pass, so all have the changes from before this view.
		next.Due, next.Synced = true, v.Number

		// Horizon follows Synced, one complete view behind, and never falls. After a tight view, a full replica may
		// still lack some deletions. So Horizon then advances only if the previous view was synced too, with no handoff
		// or repair in between (rule 23).
		if v.LastTight < v.Synced || AllCopiesInView(v.Number, v.Synced) {
			next.Horizon = max(v.Horizon, v.Synced)
		}

		// A replica is still full, so the next view lets it finish its pass without the records that need room.
		if slices.ContainsFunc(v.Replicas, func(r Replica) bool { return r.Full }) {
			next.LastTight = v.Number + 1
		}

	case v.LastTight != v.Number && v.needsRoom():
		// A full replica cannot finish its pass, which stops the reclamation that could make room on it. The next view
		// is tight, so that it can (rule 23).
		next.Due, next.LastTight = true, v.Number+1
	}
	return next
}

// handedOff reports whether a joint view is complete. It does not wait for a replica of Old that is down, but no
// node gives up its copy to a newcomer that lacks it.
func (v View) handedOff() bool {
	awaited := func(r Replica) bool { return r.Copying() || r.Newcomer && !r.Filled() }
	return v.NewQuorums && !slices.ContainsFunc(v.Replicas, awaited)
}

// stuck reports whether a joint view has a replica that cannot finish its pass, or no longer needs to.
func (v View) stuck() bool {
	return slices.ContainsFunc(v.Replicas, func(r Replica) bool { return !r.Filled() && !(r.Copying() && r.Targeted) })
}

// needsSync reports whether a steady view is complete, and another one has work to do.
func (v View) needsSync() bool {
	if slices.ContainsFunc(v.Replicas, func(r Replica) bool { return !r.Passed || r.refusesViews() }) {
		return false
	}
	return slices.ContainsFunc(v.Replicas, func(r Replica) bool { return r.Unsynced })
}

// needsRoom reports whether a full replica has yet to finish the pass of a steady view, and a tight one could be completed.
func (v View) needsRoom() bool {
	if slices.ContainsFunc(v.Replicas, func(r Replica) bool { return !r.Serves || r.refusesViews() }) {
		return false
	}
	return slices.ContainsFunc(v.Replicas, func(r Replica) bool { return r.Full && !r.Passed })
}
