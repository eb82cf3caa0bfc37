package eviction

import (
	"time"

	"github.com/clusterluck/clusterluck/membership/internal/liveness"
)

// unseenPace is the number of Periods between two scans for members without a record.
const unseenPace = 16

// Presume returns a down record for each member that joined by itself, and has had no record in two
// successive scans. It died before its record had spread, so no member probes it, and it would keep its
// keys and block collection permanently. Every real record supersedes the presumed one.
//
// A member that another node has inserted is left alone, because it may start much later.
func (a *Absences) Presume(now time.Time) (presumed []*liveness.Rec) {
	if a.cfg.RemoveDownAfter == 0 || now.Before(a.scanAt) {
		return nil
	}
	a.scanAt = now.Add(unseenPace * a.cfg.Period)
	before := a.unseen
	a.unseen = make(map[string]bool)
	for e := range a.replica.Members() {
		id := e.Key()
		_, op := e.Winner(a.replica.Policy())
		if op.By != id || a.replica.Seen(id) {
			continue
		}
		a.unseen[id] = true
		if before[id] {
			presumed = append(presumed, &liveness.Rec{Node: id, Status: liveness.Down, Addr: op.Addr})
		}
	}
	return presumed
}
