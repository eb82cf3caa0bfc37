package disk

// This file removes what a disk no longer needs: old tombstones, and its surplus, which is the records of the keys
// of which it is no replica (rules 10 and 12).

import (
	"bytes"
	"cmp"
	"slices"
	"sync"

	"github.com/clusterluck/clusterluck/membership/replicated/internal/record"
	"github.com/clusterluck/clusterluck/membership/replicated/internal/views"
)

// Sweep removes the records of which self is no replica in v, which are its surplus, and the tombstones that may be
// reclaimed.
//
// The surplus may be the last copy of some keys. So Sweep calls mayDrop once when it first finds any. If that returns
// false, it keeps the surplus, and reports that.
func (d *Disk) Sweep(v *views.Map, self views.Replica, mayDrop func() bool) (keptSurplus bool, err error) {
	at, mayDrop := v.FenceOf(self), sync.OnceValue(mayDrop)
	isSurplus := func(op Operation) bool { return !slices.Contains(v.ReplicasOf(op.Key).All, self) }

	// keep returns what remains of a record: nothing of the surplus, and otherwise all but the tombstones from before
	// the view v.Horizon, which every replica has seen.
	keep := func(op Operation, data []byte) ([]byte, error) {
		if isSurplus(op) {
			return nil, nil
		}
		data, _, err := record.Reclaimed(data, v.Horizon)
		return data, err
	}

	for _, r := range d.rangesToSweep(v, self) {
		for from, end := views.PositionKey(r.From), views.PositionKey(r.To); from < end && err == nil; {
			// Read a page, and collect the keys whose records would shrink.
			var changes []Operation
			from, err = d.walk(at, from, end, func(_ *State, e entry) (bool, error) {
				kept, err := keep(Operation{Key: e.stored}, e.data)
				if len(kept) != len(e.data) {
					changes = append(changes, Operation{Key: bytes.Clone(e.stored)})
				}
				return true, err
			})

			switch {
			case err != nil, !slices.ContainsFunc(changes, isSurplus): // the page has no surplus
			case mayDrop():
				// The disk's state may claim that it still has all keys of an earlier placement. An accepted loss would
				// rely on that, so withdraw the claim before dropping any of them.
				err = d.forgetFormer(at)
			default:
				changes, keptSurplus = slices.DeleteFunc(changes, isSurplus), true
			}

			if err == nil {
				// A write may have changed a record since the walk, so the update decides again.
				err = d.update(at, changes, func(_ *State, i int, data []byte) ([]byte, error) { return keep(changes[i], data) })
			}
			err = cmp.Or(err, d.life.Err())
		}
	}
	return keptSurplus, err
}

// rangesToSweep returns the whole ring in a steady view. A handoff should end soon, so it leaves the tombstones to the
// view that follows it.
func (d *Disk) rangesToSweep(v *views.Map, self views.Replica) (ranges views.Ranges) {
	if v.Steady() {
		return ranges.Append(0, views.EndOfRing)
	}
	return d.surplusRanges(v, self)
}

// surplusRanges returns the spans of other replicas in which the disk may have records.
func (d *Disk) surplusRanges(v *views.Map, self views.Replica) (ranges views.Ranges) {
	for _, span := range v.Spans {
		if !slices.Contains(span.All, self) && d.HasRecords(span.From, span.To) {
			ranges = ranges.Append(span.From, span.To)
		}
	}
	return ranges
}

func (d *Disk) forgetFormer(at views.Fence) error {
	if d.state.Load().Former == nil {
		return nil
	}
	return d.Change(at, func(s *State) { s.Former = nil })
}

// HasRecords reports whether the disk may have records in a range of positions.
func (d *Disk) HasRecords(from, to uint64) bool {
	return d.contents.count(bucket(from>>bucketShift), bucket((to-1)>>bucketShift)) > 0
}

// A Surplus says what a disk has apart from its part in the view.
type Surplus struct {
	Records  views.Ranges // the spans of other replicas in which it has records
	Complete views.Ranges // those of which it was a replica, and still has every key
}

// Surplus returns the disk's surplus, also if it is stale.
func (d *Disk) Surplus(at views.Fence, _ struct{}) (surplus Surplus, err error) {
	v := d.newest()
	s, err := d.Check(at)
	if err != nil {
		return surplus, err
	}
	if !d.health.Load().inspected {
		return surplus, errStarting
	}

	surplus.Records = d.surplusRanges(v, s.Self())
	if s.Former != nil {
		surplus.Complete, err = s.Former.RangesOn(s.Self())
	}
	return surplus, err
}
