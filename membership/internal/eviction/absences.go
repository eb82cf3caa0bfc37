package eviction

import (
	"slices"
	"strings"
	"time"

	"github.com/clusterluck/clusterluck/membership/internal/effect"
	"github.com/clusterluck/clusterluck/membership/internal/liveness"
	"github.com/clusterluck/clusterluck/membership/internal/placement"
	"github.com/clusterluck/clusterluck/membership/internal/replica"
	"github.com/clusterluck/clusterluck/membership/internal/timer"
)

// A Config holds the parameters of eviction and collection. The fields are those of core.Config.
type Config struct {
	Period          time.Duration
	RemoveDownAfter time.Duration
	StableAfter     time.Duration
	SplitBrain      SplitBrain
	Quorum          int
	ForgetAfter     time.Duration
}

// Absences tracks the members that are down. They stay in the ring until they are removed, and
// are dialed until they respond.
type Absences struct {
	cfg     Config
	replica *replica.Replica

	list []absence     // ascending by id
	next time.Time     // see [Absences.Deadline]
	calm time.Time     // when a member last went down or returned, or this node stalled; see [Absences.activeTime]
	held time.Duration // this node's total stall time, as of the last call to activeTime

	streaks map[string]streak // by member; its iteration order must not affect behavior

	unseen map[string]bool // the members that had no record in the last scan; see [Absences.Presume]
	scanAt time.Time       // of the next scan

	asked bool // a lease request is outstanding
}

// A streak counts how often a member has gone down, returned or restarted without a long pause.
type streak struct {
	changes int
	last    time.Time
}

// flapsAfter is the number of changes in a streak after which a member is flapping. It allows for
// two restarts.
const flapsAfter = 4

type absence struct {
	id    string
	since time.Time // see [Absences.activeTime]
	epoch uint64
	inc   uint32

	spared bool // exempt from eviction, because this side did not get the lease
}

// NewAbsences returns the absences of a ring in which no member is down.
func NewAbsences(c Config, r *replica.Replica) *Absences { return &Absences{cfg: c, replica: r} }

// Reset forgets all absences.
func (a *Absences) Reset() { *a = *NewAbsences(a.cfg, a.replica) }

func (a *Absences) search(id string) (int, bool) {
	return slices.BinarySearchFunc(a.list, id, func(a absence, id string) int { return strings.Compare(a.id, id) })
}

// Has reports whether a member is down or stopped.
func (a *Absences) Has(id string) bool {
	_, ok := a.search(id)
	return ok
}

// Len returns the number of such members.
func (a *Absences) Len() int { return len(a.list) }

// At returns the ID of the absent member with index i, in ascending order.
func (a *Absences) At(i int) string { return a.list[i].id }

// Add records that a member is down.
func (a *Absences) Add(now time.Time, r *liveness.Rec) {
	i, ok := a.search(r.Node)
	if ok {
		return
	}
	a.disturb(now, r.Node)
	a.list = slices.Insert(a.list, i, absence{id: r.Node, since: a.activeTime(now), epoch: r.Epoch, inc: r.Inc})
	a.Wake(now)
}

// Returned records that an absent member is alive again.
func (a *Absences) Returned(now time.Time, id string) {
	a.delete(id)
	a.disturb(now, id)
}

// Restarted records that a member has restarted without being declared down.
func (a *Absences) Restarted(now time.Time, id string) { a.count(now, id) }

// disturb restarts the wait for Config.StableAfter, in which the extent of a partition, or of its
// end, becomes known. A flapping member does not: it is no news, and would postpone every eviction
// indefinitely.
func (a *Absences) disturb(now time.Time, id string) {
	a.count(now, id)
	if !a.flapping(now, id) {
		a.calm = a.activeTime(now)
	}
}

// count adds a change to the streak of a member.
func (a *Absences) count(now time.Time, id string) {
	if a.streaks == nil {
		a.streaks = make(map[string]streak)
	}
	a.streaks[id] = streak{a.changes(now, id) + 1, now}
}

// changes returns the length of a member's streak. That ends with a pause which is long enough for
// any member to evict.
func (a *Absences) changes(now time.Time, id string) int {
	if s := a.streaks[id]; now.Before(s.last.Add(a.cfg.StableAfter + a.turns(turnsMax+1))) {
		return s.changes
	}
	return 0
}

func (a *Absences) flapping(now time.Time, id string) bool { return a.changes(now, id) > flapsAfter }

// Remove forgets the absence of a node that is no longer a member.
func (a *Absences) Remove(id string) {
	a.delete(id)
	delete(a.streaks, id)
}

func (a *Absences) delete(id string) {
	if i, ok := a.search(id); ok {
		a.list = slices.Delete(a.list, i, i+1)
	}
}

// activeTime returns now minus the time for which this node was stalled, during which it could not
// learn that a member had returned. A stall of more than a Period also restarts the wait for
// Config.StableAfter, so that the node refreshes its records before it evicts.
func (a *Absences) activeTime(now time.Time) time.Time {
	t := a.replica.Detector.Lived(now)
	held := now.Sub(t)
	if held > a.held+a.cfg.Period {
		a.calm = t
	}
	a.held = held
	return t
}

// Deadline returns when the absent members are to be dialed and evicted next, or zero.
func (a *Absences) Deadline() time.Time { return a.next }

// Wake sets the deadline, unless it is earlier already.
func (a *Absences) Wake(at time.Time) { a.next = timer.Earlier(a.next, at) }

// Sleep clears the deadline.
func (a *Absences) Sleep() { a.next = time.Time{} }

// turnsMax limits the number of turns that a node waits after a member went down or returned.
// In a large ring the next such change could otherwise always come before its turn.
const turnsMax = 10

// Overdue returns the evictions of the members that have been down for Config.RemoveDownAfter.
//
// The live members take turns in ID order, two Periods apart, because a member with an earlier turn may have eviction
// disabled or lack a signing key. The turns restart when a member goes down or returns. Otherwise all members whose
// turn had passed would evict at once.
//
// With LeaseStays, only the first member evicts, and it needs the lease. leased reports whether it holds the lease. If
// not, Overdue requests the lease in out, and returns nothing. Neither restriction applies if all absent members
// stopped gracefully.
func (a *Absences) Overdue(now time.Time, leased bool, out *effect.Output) (ops []replica.Operation) {
	// Evict nothing unless eviction is enabled, and liveness has been stable for Config.StableAfter.
	if !a.stable(now, 0) {
		return nil
	}

	// earlier is the number of members whose turns come before this node's. It omits flapping members, which may never
	// run for long enough to take their turns.
	earlier := ahead(a.replica, func(id string) bool { return !a.flapping(now, id) })

	// The lease decides between the sides of a partition. If all absent members stopped gracefully, there is no other
	// side. Asking for the lease could then only block the eviction, because a stopped member may still hold it.
	needsLease := a.cfg.SplitBrain == LeaseStays && a.unreachable() > 0
	if needsLease && earlier > 0 {
		return nil
	}
	if ownTurnHasCome := a.stable(now, a.turns(min(earlier, turnsMax))); !ownTurnHasCome {
		return nil
	}

	// activeTime omits the time for which this node was stalled, and could not learn of a return.
	active := a.activeTime(now)
	for _, x := range a.list {
		exempt := x.spared && needsLease // spared: the member was already overdue when this side was denied the lease
		if !exempt && a.downLongEnough(active, x.since, earlier) {
			ops = a.appendEviction(ops, x)
		}
	}

	// A side may evict only if the strategy for a split brain allows it. A process that is displaced, because another
	// has its ID, never evicts: its records may show live members as down.
	if len(ops) == 0 || a.replica.Detector.Displaced(now) || !a.cfg.SplitBrain.Allows(a.Tally(), a.cfg.Quorum) {
		return nil
	}
	if needsLease && !leased {
		out.Lease = out.Lease || !a.asked // at most one request is outstanding
		a.asked = true
		return nil
	}
	return ops
}

// downLongEnough reports whether this node may evict a member that has been down from the time since. active is the
// current [Absences.activeTime], and earlier is the number of members whose turns come before this node's.
func (a *Absences) downLongEnough(active, since time.Time, earlier int) bool {
	overdue := active.Add(-a.cfg.RemoveDownAfter - a.turns(earlier))

	// This second limit matters for a flapping member, whose changes do not restart the wait that stable checks.
	settled := active.Add(-a.cfg.StableAfter)
	return !since.After(overdue) && !since.After(settled)
}

// Named returns the evictions of those of the given members that are absent or have no record. A
// member that dies before its record has spread is declared down only by [Absences.Presume].
func (a *Absences) Named(ids []string) (ops []replica.Operation) {
	if a.replica.Detector.Yields() {
		return nil // its records are stale
	}
	for _, id := range slices.Compact(slices.Sorted(slices.Values(ids))) {
		switch i, absent := a.search(id); {
		case absent:
			ops = a.appendEviction(ops, a.list[i])
		case !a.replica.Seen(id):
			ops = a.appendEviction(ops, absence{id: id})
		}
	}
	return ops
}

// appendEviction appends the eviction of a node, if it is still a member after the staged writes.
func (a *Absences) appendEviction(ops []replica.Operation, x absence) []replica.Operation {
	known := a.replica.Known(x.id)
	if !known.Member(a.replica.Policy()) {
		return ops
	}
	op := placement.Op{Kind: placement.Tomb, Reason: placement.Evicted, Epoch: x.epoch, Inc: x.inc}
	return append(ops, replica.Operation{ID: x.id, Known: known, Op: op})
}

// turns returns the total length of the eviction turns of the given number of members.
func (a *Absences) turns(members int) time.Duration { return time.Duration(2*members) * a.cfg.Period }

// stable reports whether eviction is enabled, and liveness has been stable for
// Config.StableAfter plus the given time for other members' turns.
func (a *Absences) stable(now time.Time, turns time.Duration) bool {
	lived := a.activeTime(now)
	return a.cfg.RemoveDownAfter > 0 && !lived.Before(a.calm.Add(a.cfg.StableAfter+turns))
}

// Leased takes the result of the request for the lease. If this side has not got it, the overdue
// members are exempt from eviction until they return and go down again: the lease may become
// free later, after the other side has evicted this one.
func (a *Absences) Leased(now time.Time, held bool) {
	a.asked = false
	if held {
		return
	}
	overdue := a.activeTime(now).Add(-a.cfg.RemoveDownAfter)
	for i := range a.list {
		if x := &a.list[i]; !x.since.After(overdue) {
			x.spared = true
		}
	}
}

// ahead returns the number of live members with a lower ID than the node's own, of those that
// satisfy counts.
func ahead(r *replica.Replica, counts func(id string) bool) (count int) {
	for e := range r.Members() {
		if rec, ok := r.Record(e.Key()); ok && rec.Node < r.ID && rec.Status < liveness.Down && counts(rec.Node) {
			count++
		}
	}
	return count
}

// unreachable returns the number of absent members that did not stop gracefully, and so may be
// running on the other side of a partition.
func (a *Absences) unreachable() (count int) {
	for _, x := range a.list {
		if r, ok := a.replica.Record(x.id); !ok || r.Status != liveness.Left {
			count++
		}
	}
	return count
}

// Tally counts the members by side.
func (a *Absences) Tally() Tally {
	t := Tally{Unreachable: a.unreachable()}
	var oldest *liveness.Rec
	for e := range a.replica.Members() {
		r, ok := a.replica.Record(e.Key())
		if !ok || r.Status == liveness.Left {
			continue
		}
		t.Voters++
		if r.Epoch == 0 {
			continue // a presumed record has no start time
		}
		if oldest == nil || r.Epoch < oldest.Epoch || r.Epoch == oldest.Epoch && r.Node < oldest.Node {
			oldest = r
		}
	}
	t.OldestDown = oldest != nil && a.Has(oldest.Node)
	return t
}

// Settles reports whether a side with the given tally reaches all members, or is going to evict
// the others. A side that evicts only on request cannot count on one: the caller's arbiter may have
// chosen the other side, whose evictions must then stand.
func (a *Absences) Settles(t Tally) bool {
	spared := slices.ContainsFunc(a.list, func(x absence) bool { return x.spared })
	return t.Unreachable == 0 || a.cfg.RemoveDownAfter > 0 && a.cfg.SplitBrain.Allows(t, a.cfg.Quorum) && !spared
}
