package liveness

import (
	"fmt"
	"math"
	"slices"
	"time"
)

// A duplicate is another process that has this node's id, as far as one was heard of.
type duplicate struct {
	uid    UID
	born   uint64
	above  uint64 // the epoch that this member took to be above it
	yields bool   // this process began later, and leaves the id to the rival
}

// ended reports whether the member has left, or leaves its id to another process. It
// answers others, and does nothing else.
func (d *Detector) ended() bool { return d.self.Status == Left || d.duplicate.yields }

// Yields reports whether the member leaves its id to another process, and knows little of the
// others.
func (d *Detector) Yields() bool { return d.duplicate.yields }

// learnOfSelf takes a record of this member's own id. If it holds against what the
// member says of itself, the member objects.
func (d *Detector) learnOfSelf(r *Rec, out *Output) (novel bool) {
	if !r.Newer(d.self) {
		return false
	}
	if d.ended() {
		if old, _ := d.recs.Get(r.Node); !r.Newer(old) {
			return false
		}
		d.recs.Set(r) // a successor, which is none of this member's business
		return true
	}
	own := r.UID == d.self.UID && r.Born == d.self.Born
	if own && r.Epoch == d.self.Epoch && r.Status != Left {
		d.ail(1)
		d.renew(r.Inc, *d.self, out)
		return false
	}
	if r.Epoch >= epochMax {
		return false
	}
	if !own && d.clashed(r, out) {
		return true
	}
	next := *d.self
	next.Epoch, next.Inc = r.Epoch+1, 0
	d.duplicate = duplicate{uid: r.UID, born: r.Born, above: next.Epoch}
	d.author(next, out)
	return false
}

// clashed looks whether the record is of a process that lives: one that went above
// this member after this member went above it. A former self does not do that.
// Of two that live, the one that began later yields, and clashed reports true.
func (d *Detector) clashed(r *Rec, out *Output) bool {
	v := d.duplicate
	if r.UID != v.uid || r.Born != v.born || r.Epoch != v.above+1 {
		return false
	}
	later := d.self.Born > r.Born || d.self.Born == r.Born && string(d.self.UID[:]) > string(r.UID[:])
	out.Clashes = append(out.Clashes, Clash{
		Rec: r, Yield: later, Why: fmt.Sprintf("process %v at %s is running with the same node ID", r.UID, r.Addr),
	})
	if later {
		d.duplicate.yields = true
		d.recs.Set(r)
	}
	return later
}

// refute raises the incarnation number in response to an accusation, unless the
// accusation is outdated or other members would ignore it too.
func (d *Detector) refute(a Accusation, out *Output) {
	if a.about(d.self) && !d.ended() && d.accepts(a.From) {
		d.ail(1)
		d.renew(a.Inc, *d.self, out)
	}
}

// renew makes a record of the next incarnation after inc.
func (d *Detector) renew(inc uint32, r Rec, out *Output) {
	if inc == math.MaxUint32 {
		r.Epoch, r.Inc = r.Epoch+1, 0
	} else {
		r.Inc = inc + 1
	}
	d.author(r, out)
}

// author makes a record the member's own, for everybody to know.
func (d *Detector) author(r Rec, out *Output) {
	d.self = &r
	d.recs.Set(d.self)
	out.Recs = append(out.Recs, d.self)
}

// Change changes what the member says of itself.
func (d *Detector) Change(now time.Time, addr, zone string, meta []byte, out *Output) {
	d.wake(now)
	if d.ended() {
		return
	}
	r := *d.self
	r.Addr, r.Zone, r.Meta = addr, zone, slices.Clone(meta)
	if !sameWords(&r, d.self) {
		d.renew(r.Inc, r, out)
	}
}

// Leave says that the member ends. It answers others from then on, and does nothing
// else.
func (d *Detector) Leave(now time.Time, out *Output) {
	d.wake(now)
	if !d.ended() {
		d.author(*d.self.as(Left), out)
	}
}
