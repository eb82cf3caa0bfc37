package admission

import (
	"slices"

	"github.com/clusterluck/clusterluck/membership/internal/message"
	"github.com/clusterluck/clusterluck/membership/internal/placement"
)

// A Past is a node's memory of the rings that it left or was removed from. The node informs
// the members that missed its exit.
type Past struct {
	Own     *placement.Entry // the merged entries of all Exits
	RingIDs []*placement.Entry
	Epoch   uint64 // that of the last of the Exits

	// Exits keeps the entries of unrelated rings apart. An operation in one ring must not
	// supersede those of another: once it is collected, a merge would bring them back.
	Exits []Exit

	// Arrival is the way in which the node has entered its current ring.
	Arrival Arrival

	ring message.Identity // has the IDs of RingIDs
}

// An Arrival is a way to enter a ring. The values are saved.
type Arrival uint8

// The arrivals.
const (
	ByCommand Arrival = iota // by an operator's meeting, insertion or other command
	AsSeed                   // by answering an automatic meeting
	BySearch                 // by an automatic meeting of its own
	ByReturn                 // by undoing its eviction, or the loss of its state
)

// ListedArrival returns the arrival of a node that enters a ring because that has the given entry for it.
func ListedArrival(listing *placement.Entry) Arrival {
	if _, op := listing.Winner(placement.AddWins); op.Reason == placement.Met {
		return ByReturn // an earlier run has joined
	}
	return ByCommand
}

// unchosen reports whether neither an operator nor the node's own seeds have selected the ring.
func (a Arrival) unchosen() bool { return a == AsSeed || a == ByReturn }

// An Exit is the last entry that a node had in one ring.
type Exit struct {
	Own     *placement.Entry `cbor:"1,keyasint,omitempty"`
	RingIDs []uint64         `cbor:"2,keyasint,omitempty"` // ascending
	Epoch   uint64           `cbor:"3,keyasint,omitempty"` // the ID of the ring's epoch when the node came out of it
}

// concerns reports whether x is an exit from the given ring. listing, which may be nil, is that
// ring's entry for the node. It identifies a ring whose IDs the node never received.
func (x Exit) concerns(ring message.Identity, listing *placement.Entry) bool {
	return ring.SharesID(message.Identity{RingIDs: x.RingIDs}) || listing != nil && placement.Merge(x.Own, listing) == x.Own
}

// including returns x merged with an earlier exit from the same ring. The result keeps the epoch of x.
func (x Exit) including(earlier Exit) Exit {
	ids := slices.Concat(x.RingIDs, earlier.RingIDs)
	slices.Sort(ids)
	return Exit{Own: placement.Merge(x.Own, earlier.in(x.Epoch)), RingIDs: slices.Compact(ids), Epoch: x.Epoch}
}

// in returns the part of x that may be merged with an exit of the given epoch. The result has only that
// epoch, in which the other operations of another would pass for current ones.
func (x Exit) in(epoch uint64) *placement.Entry {
	if x.Epoch == epoch {
		return x.Own
	}
	return tombstonesOf(x.Own)
}

// Restored returns p with its derived fields. A saved state omits Exits if there is only one.
func (p Past) Restored() Past {
	p.ring = message.Identity{}.With(p.RingIDs)
	if len(p.Exits) == 0 && p.Own != nil {
		p.Exits = []Exit{{p.Own, p.ring.RingIDs, p.Epoch}}
	}
	return p
}

// With returns p with the node's exit from one more ring. own is the node's last entry in that ring, and may be nil.
// ringIDs are the entries that hold the ring's IDs, and epoch is the ring's epoch.
func (p Past) With(own *placement.Entry, ringIDs []*placement.Entry, epoch uint64) Past {
	all := p.ringIDsWith(ringIDs)

	// Earlier exits from the same ring are merged into the new one. Exits from other rings stay apart.
	ring := message.Identity{}.With(ringIDs)
	latest := Exit{Own: own, RingIDs: ring.RingIDs, Epoch: epoch}
	var exits []Exit
	for _, earlier := range p.Exits {
		if earlier.concerns(ring, nil) {
			latest = latest.including(earlier)
		} else {
			exits = append(exits, earlier)
		}
	}
	if latest.Own != nil {
		exits = append(exits, latest)
	} else {
		// The node had no entry, so there is no exit to record. Past.Epoch remains the epoch of the previous exit.
		epoch = p.Epoch
	}

	// Past.Own is the merge of all exits, so compute it again.
	next := Past{RingIDs: all, Epoch: epoch, Exits: exits, ring: p.ring.With(all)}
	for _, x := range exits {
		next.Own = placement.Merge(next.Own, x.Own)
	}
	return next
}

// ringIDsWith returns the IDs of all former rings, together with ringIDs.
func (p Past) ringIDsWith(ringIDs []*placement.Entry) []*placement.Entry {
	all := slices.Clone(p.RingIDs)
	for _, e := range ringIDs {
		if i := slices.IndexFunc(all, func(o *placement.Entry) bool { return o.Key() == e.Key() }); i >= 0 {
			all[i] = placement.Merge(all[i], e) // it was in that ring before
		} else {
			all = append(all, e)
		}
	}
	return all
}

// Left reports whether the node has been in a ring, and came out of it.
func (p Past) Left(ring message.Identity) bool { return p.ring.SharesID(ring) }

// Entry returns the node's last entry in a ring, or nil. The arguments are those of [Exit.concerns].
func (p Past) Entry(ring message.Identity, listing *placement.Entry) (own *placement.Entry) {
	epoch := p.ExitEpoch(ring, listing)
	for _, x := range p.Exits {
		if x.concerns(ring, listing) {
			own = placement.Merge(own, x.in(epoch))
		}
	}
	return own
}

// ExitEpoch returns the latest epoch of the exits that [Past.Entry] merges.
func (p Past) ExitEpoch(ring message.Identity, listing *placement.Entry) (epoch uint64) {
	for _, x := range p.Exits {
		if x.concerns(ring, listing) {
			epoch = max(epoch, x.Epoch)
		}
	}
	return epoch
}

// Without returns the past without the entry that [Past.Entry] returns.
func (p Past) Without(ring message.Identity, listing *placement.Entry) Past {
	exits := p.Exits
	p.Own, p.Exits = nil, nil
	for _, x := range exits {
		if !x.concerns(ring, listing) {
			p.Own, p.Epoch = placement.Merge(p.Own, x.Own), x.Epoch
			p.Exits = append(p.Exits, x)
		}
	}
	return p
}
