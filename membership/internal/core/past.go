package core

import (
	"slices"
	"time"

	"github.com/clusterluck/clusterluck/membership/internal/placement"
)

// A Past is a node's memory of the rings that it left or was removed from. The node informs
// the members that missed its exit, and only an explicit meeting brings it back.
type Past struct {
	Own     *placement.Entry // the merged entries of all Exits
	RingIDs []*placement.Entry
	Era     uint64 // that of the last of the Exits

	// Exits keeps the entries of unrelated rings apart. An operation in one ring must not
	// supersede those of another: once it is collected, a merge would bring them back.
	Exits []Exit

	ring Identity // has the IDs of RingIDs
}

// An Exit is the last entry that a node had in one ring.
type Exit struct {
	Own     *placement.Entry `cbor:"1,keyasint,omitempty"`
	RingIDs []uint64         `cbor:"2,keyasint,omitempty"` // ascending
	Era     uint64           `cbor:"3,keyasint,omitempty"` // the ID of the ring's epoch when the node came out of it
}

// concerns reports whether x is an exit from the given ring. listing, which may be nil, is that
// ring's entry for the node. It identifies a ring whose IDs the node never received.
func (x Exit) concerns(ring Identity, listing *placement.Entry) bool {
	return ring.sharesID(Identity{RingIDs: x.RingIDs}) || listing != nil && placement.Merge(x.Own, listing) == x.Own
}

// restored returns p with its derived fields. A saved state omits Exits if there is only one.
func (p Past) restored() Past {
	p.ring = Identity{}.with(p.RingIDs)
	if len(p.Exits) == 0 && p.Own != nil {
		p.Exits = []Exit{{p.Own, p.ring.RingIDs, p.Era}}
	}
	return p
}

// exit returns the past with one more exit.
func (p Past) exit(own *placement.Entry, ringIDs []*placement.Entry, epoch uint64) Past {
	all := slices.Clone(p.RingIDs)
	for _, e := range ringIDs {
		if i := slices.IndexFunc(all, func(o *placement.Entry) bool { return o.Key() == e.Key() }); i >= 0 {
			all[i] = placement.Merge(all[i], e) // it was in that ring before
		} else {
			all = append(all, e)
		}
	}
	ring := Identity{}.with(ringIDs)
	last := Exit{own, ring.RingIDs, epoch}
	var exits []Exit
	for _, x := range p.Exits {
		if !x.concerns(ring, nil) {
			exits = append(exits, x)
			continue
		}
		ids := slices.Concat(last.RingIDs, x.RingIDs)
		slices.Sort(ids)
		last = Exit{placement.Merge(last.Own, x.Own), slices.Compact(ids), epoch}
	}
	if last.Own != nil {
		exits = append(exits, last)
	} else {
		epoch = p.Era
	}
	return Past{Own: placement.Merge(own, p.Own), RingIDs: all, Era: epoch, Exits: exits, ring: p.ring.with(all)}
}

// entry returns the node's last entry in a ring, or nil. The arguments are those of [Exit.concerns].
func (p Past) entry(ring Identity, listing *placement.Entry) (own *placement.Entry) {
	for _, x := range p.Exits {
		if x.concerns(ring, listing) {
			own = placement.Merge(own, x.Own)
		}
	}
	return own
}

// epoch returns the latest epoch of the exits that [Past.entry] merges.
func (p Past) epoch(ring Identity, listing *placement.Entry) (epoch uint64) {
	for _, x := range p.Exits {
		if x.concerns(ring, listing) {
			epoch = max(epoch, x.Era)
		}
	}
	return epoch
}

// without returns the past without the entry that [Past.entry] returns.
func (p Past) without(ring Identity, listing *placement.Entry) Past {
	exits := p.Exits
	p.Own, p.Exits = nil, nil
	for _, x := range exits {
		if !x.concerns(ring, listing) {
			p.Own, p.Era = placement.Merge(p.Own, x.Own), x.Era
			p.Exits = append(p.Exits, x)
		}
	}
	return p
}

// sendExit sends this node's exit from a ring to a member of that ring. listing, which may be
// nil, is the member's entry for this node.
func (n *Node) sendExit(to string, ring Identity, listing *placement.Entry, out *Output) {
	ring.Era = n.past.epoch(ring, listing)
	n.send(to, &Rumor{Ring: ring, Self: n.past.entry(ring, listing), Pass: PassFew, Out: true}, out)
}

// mergeExit merges the node's exit into its own entry, if its ring has merged with the one that
// it came out of. Otherwise the operations that the exit superseded would apply again. It
// forgets an exit that a collected tombstone may have superseded in turn.
func (n *Node) mergeExit(now time.Time, out *Output) {
	exit := n.past.entry(n.ring, nil)
	switch {
	case exit == nil:
	case binds(exit, n.past.epoch(n.ring, nil), n.entry(n.id), n.gc.epoch):
		n.take(now, exit, PassAll, "", out)
	default:
		n.past = n.past.without(n.ring, nil)
		n.saveLater(now, 0)
	}
}
