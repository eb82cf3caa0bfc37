package eviction

import (
	"fmt"
	"time"
)

// Blocked explains why this side may not evict the members that are overdue, and gives the remedy.
// It returns "" if none is overdue, or if their eviction is only a matter of time.
func (a *Absences) Blocked(now time.Time) string {
	if a.cfg.RemoveDownAfter == 0 || a.replica.Detector.Displaced(now) {
		return ""
	}
	due := a.replica.Detector.Lived(now).Add(-max(a.cfg.RemoveDownAfter, a.cfg.StableAfter))
	overdue, spared := 0, false
	for _, x := range a.list {
		if !x.since.After(due) {
			overdue++
			spared = spared || x.spared
		}
	}
	if overdue == 0 {
		return ""
	}
	t := a.Tally()
	lacksLease := spared && t.Unreachable > 0
	if a.cfg.SplitBrain.Allows(t, a.cfg.Quorum) && !lacksLease {
		return ""
	}
	return fmt.Sprintf("%d overdue for eviction and %d of %d members live, but eviction needs %s; "+
		"if the others are gone permanently, run clusterluck remove for each, or see docs/how-to/evict-members.md",
		overdue, t.Voters-t.Unreachable, t.Voters, a.cfg.SplitBrain.needs(t, a.cfg.Quorum))
}

// needs describes the condition under which a side may evict.
func (s SplitBrain) needs(t Tally, quorum int) string {
	switch s {
	case MajorityStays:
		return fmt.Sprintf("a majority of %d", t.Voters/2+1)
	case QuorumStays:
		return fmt.Sprintf("a quorum of %d", quorum)
	case OldestStays:
		return "the member that started first"
	}
	return "the lease, which was refused"
}
