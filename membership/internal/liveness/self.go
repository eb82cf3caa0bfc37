package liveness

import (
	"fmt"
	"math"
	"slices"
	"time"
)

// A duplicate is the last other process that was seen with this node's ID.
type duplicate struct {
	uid    UID
	born   uint64
	above  uint64 // the epoch that this member took to supersede it
	yields bool   // this process has given up the ID
}

// ended reports whether the member has left or given up its ID. It then only answers messages.
func (d *Detector) ended() bool { return d.self.Status == Left || d.duplicate.yields }

// Yields reports whether the member has given up its ID to a duplicate. It no longer probes,
// so its records may be stale.
func (d *Detector) Yields() bool { return d.duplicate.yields }

// Reject records that a member has refused a link, because it reaches another process with this
// member's ID. The rejection counts until the given time.
func (d *Detector) Reject(until time.Time) { d.rejected = until }

// Displaced reports whether the member has given up its ID, or a rejection still counts. Its records
// may then show live members as down.
func (d *Detector) Displaced(now time.Time) bool { return d.Yields() || now.Before(d.rejected) }

// Precedes reports whether a process that was born at a has a better claim to a node ID than one
// that was born at b. The earlier process has, unless only the later one is covered by the ring's
// last admission of the ID, which applies to the birth times from admitted on.
func Precedes(a, b, admitted uint64) bool {
	if (a >= admitted) != (b >= admitted) {
		return a >= admitted
	}
	return a < b
}

// Admit sets the earliest birth time that the ring's last admission of this member covers. A process
// that is older was out of the ring without knowing it, or has a slow clock. It counts as born now: it
// loses to a replacement that is running, and wins over the duplicates that start later. If it has been
// rejected, it gives up the ID instead, because its replacement may only be restarting.
func (d *Detector) Admit(now time.Time, admitted uint64, out *Output) {
	d.admitted = admitted
	if d.self.Born >= admitted || d.ended() {
		return
	}
	if d.Displaced(now) {
		d.duplicate.yields = true
		return
	}
	next := *d.self
	next.Born = max(unixMilli(now), admitted+1)
	d.renew(next.Inc, next, out)
}

// learnOfSelf handles a gossiped record r that has this member's own ID. It ignores r unless r is newer than the
// member's own record.
//
// The member normally publishes a record that is newer still, so that the others discard r. If it no longer claims the
// ID, it stores r instead, and stored reports that.
//
// Records are ordered by epoch, which counts the member's runs, and then by the process's UID. Within a run, the status
// Left wins over any incarnation. Otherwise the higher incarnation wins; see [Rec.Newer].
func (d *Detector) learnOfSelf(r *Rec, out *Output) (stored bool) {
	if !r.Newer(d.self) {
		return false
	}
	if d.ended() {
		// This member has left or has given up the ID, so it does not contest the record of a later process.
		return d.storeIfNewer(r)
	}

	// The usual case is that r shows the current run of this process as suspect or down. A higher incarnation refutes
	// such a record, but not one with the status Left.
	sameProcess := r.UID == d.self.UID && r.Born == d.self.Born
	accusesThisRun := sameProcess && r.Epoch == d.self.Epoch && r.Status != Left
	if accusesThisRun {
		d.refuteIncarnation(r.Inc, out)
		return false
	}

	// Any other record, such as one of an earlier run or of another process, can be superseded only by a higher epoch.
	if r.Epoch >= epochMax {
		return false // there is no higher epoch
	}
	if !sameProcess && d.showsRunningDuplicate(r) {
		if yielded := d.resolveClash(r, out); yielded {
			return true // resolveClash has stored r
		}
	}
	d.supersedeEpoch(r, out)
	return false
}

// storeIfNewer stores r if it is newer than the stored record of its node, and reports whether it has done so.
func (d *Detector) storeIfNewer(r *Rec) bool {
	if old, _ := d.recs.Get(r.Node); !r.Newer(old) {
		return false
	}
	d.recs.Set(r)
	return true
}

// supersedeEpoch publishes this member's record with the epoch that follows the epoch of r.
func (d *Detector) supersedeEpoch(r *Rec, out *Output) {
	next := *d.self
	next.Epoch, next.Inc = r.Epoch+1, 0

	// Birth times decide between duplicates, so correct this process's time if a slow clock makes it seem the earlier.
	if d.arrivedAfter(r) {
		next.Born = r.Born + 1
	}

	// Remember the process of r, so that showsRunningDuplicate recognizes it if it supersedes the new record in turn.
	d.duplicate = duplicate{uid: r.UID, born: r.Born, above: next.Epoch}
	d.publishSelf(next, out)
}

// arrivalLasts is the number of Periods after its first link in which a process loads the ring's records.
const arrivalLasts = 5

// arrivedAfter reports whether this process is later than that of r, although their clocks disagree.
// That is so if it finds r on its arrival, with a birth time that is still to come. Only the first
// record that it supersedes counts, so that both birth times are final before [Detector.resolveClash]
// compares them.
func (d *Detector) arrivedAfter(r *Rec) bool {
	now := d.start.Add(d.held + d.now)
	arriving := d.duplicate == duplicate{} && now.Sub(d.firstLink) < arrivalLasts*d.cfg.Period
	if !arriving || d.self.Born == d.admitted { // the ring has admitted this very process
		return false
	}
	// A process that is born just after this one has already deferred to it.
	return r.Born > unixMilli(now) && r.Born >= d.self.Born && r.Born != d.self.Born+1
}

// showsRunningDuplicate reports whether r comes from another running process with this member's ID. Such a process has
// superseded the very epoch with which this member superseded it, which an earlier run cannot do.
func (d *Detector) showsRunningDuplicate(r *Rec) bool {
	last := d.duplicate
	return r.UID == last.uid && r.Born == last.born && r.Epoch == last.above+1
}

// resolveClash emits a Clash for the record r of a running duplicate. The process that loses by [Precedes] gives up the
// ID. If that is this process, resolveClash stores r and reports true.
func (d *Detector) resolveClash(r *Rec, out *Output) (yielded bool) {
	loses := Precedes(r.Born, d.self.Born, d.admitted)
	if r.Born == d.self.Born {
		loses = string(d.self.UID[:]) > string(r.UID[:])
	}
	out.Clashes = append(out.Clashes, Clash{
		Rec: r, Yield: loses, Why: fmt.Sprintf("process %v at %s is running with the same node ID", r.UID, r.Addr),
	})
	if loses {
		d.duplicate.yields = true
		d.recs.Set(r)
	}
	return loses
}

// refute raises the incarnation number in response to an accusation, unless the
// accusation is outdated or other members would ignore it too.
func (d *Detector) refute(a Accusation, out *Output) {
	if a.about(d.self) && !d.ended() && d.accepts(a.From) {
		d.refuteIncarnation(a.Inc, out)
	}
}

// refuteIncarnation publishes a record that supersedes the accused incarnation inc. Being accused suggests that this
// member is slow, so its local health multiplier rises too.
func (d *Detector) refuteIncarnation(inc uint32, out *Output) {
	d.adjustHealth(1)
	d.renew(inc, *d.self, out)
}

// renew publishes r with the incarnation after inc, or with a new epoch if inc would overflow.
func (d *Detector) renew(inc uint32, r Rec, out *Output) {
	if inc == math.MaxUint32 {
		r.Epoch, r.Inc = r.Epoch+1, 0
	} else {
		r.Inc = inc + 1
	}
	d.publishSelf(r, out)
}

// publishSelf makes r the member's own record, and gossips it.
func (d *Detector) publishSelf(r Rec, out *Output) {
	d.self = &r
	d.recs.Set(d.self)
	out.Recs = append(out.Recs, d.self)
}

// Change updates the member's address, zone and metadata.
func (d *Detector) Change(now time.Time, addr, zone string, meta []byte, out *Output) {
	d.wake(now)
	if d.ended() {
		return
	}
	r := *d.self
	r.Addr, r.Zone, r.Meta = addr, zone, slices.Clone(meta)
	if !sameAttributes(&r, d.self) {
		d.renew(r.Inc, r, out)
	}
}

// Leave announces a graceful shutdown. Afterward the member only answers messages.
func (d *Detector) Leave(now time.Time, out *Output) {
	d.wake(now)
	if !d.ended() {
		d.publishSelf(*d.self.as(Left), out)
	}
}
