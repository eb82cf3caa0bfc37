package admission

import (
	"encoding/binary"
	"slices"
	"time"

	"github.com/clusterluck/clusterluck/membership/internal/message"
	"github.com/clusterluck/clusterluck/membership/internal/placement"
)

// CatchUp decides how a node enters the epoch of an invitation.
func (f *Facts) CatchUp(in Invitation) (v Verdict) {
	defer f.Observer.Note("CatchUp", &v)
	switch {
	case f.Alone && !f.Writing:
		return rule("standalone", Assume)
	case in.Epoch.Number() == f.Epoch.Number():
		return rule("same-epoch", Accept)
	case in.Epoch.Number() < f.Epoch.Number() || f.Alone:
		// The sender catches up instead, or this node is entering a ring already.
		return rule("not-behind", Ignore)
	case f.Signed:
		// Signatures do not cover epochs.
		return rule("signed", Ignore)
	case !f.Ring.SharesID(in.Ring):
		return f.catchUpUnrelated(in)
	}
	return f.catchUpRelated(in)
}

// catchUpUnrelated is CatchUp for a later epoch of a ring that shares no ID with this one.
func (f *Facts) catchUpUnrelated(in Invitation) Verdict {
	switch removal := f.removalFrom(in); {
	case removal != 0 && !in.Explicit:
		return Verdict{"removed-there", Reject, removal}
	case !in.Meeting || f.Leaving || f.Writing:
		// A write may add ring IDs.
		return rule("not-merging", Ignore)
	}
	// That ring's collections have deleted none of this one's entries.
	return rule("unrelated", Adopt)
}

// catchUpRelated is CatchUp for a later epoch of this ring.
func (f *Facts) catchUpRelated(in Invitation) Verdict {
	switch mine := f.LastEntry(in.From); {
	case placement.Fenced(mine, in.Self) && binds(mine, f.Epoch.Number(), in.Self, in.Epoch):
		return rule("fenced", Fence)
	case f.adopted(in):
		return rule("adopted", Adopt)
	case in.Epoch.Parent == f.Epoch.Number():
		return rule("child", Advance)
	case f.follows(in.Epoch):
		// Two members have collected at once, and the greater ID wins.
		return rule("sibling", Switch)
	case f.overtaken(in):
		// Dropping the tables cannot be undone, and the sender repeats an invitation that is current.
		return rule("overtaken", Ignore)
	case f.merelyMerged(in):
		// From here on, the tables may hold operations whose tombstones are gone. This node, however,
		// has not missed those collections: its ring has merged with nodes that have.
		return rule("merged-with-outdated", Salvage)
	case in.Peer.Present(f.Policy) && !f.readmits(in.Peer):
		return rule("lagging", Reload)
	case in.Peer.Present(f.Policy) || in.Explicit:
		// The node was out meanwhile, so none of its changes counts.
		return rule("readmitted", Discard)
	}
	return rule("forgotten", DropOut)
}

// follows reports whether a later epoch is a child or a sibling of the node's own.
func (f *Facts) follows(later *message.Epoch) bool {
	return later.Parent == f.Ring.Epoch || f.Epoch != nil && later.Parent == f.Epoch.Parent
}

// overtaken reports whether the sender of an invitation has since changed to this node's ring: its
// last Hello shows this node's epoch, and a ring ID that the invitation lacks.
func (f *Facts) overtaken(in Invitation) bool {
	last := f.Peer(in.From).Ring
	gained := func(id uint64) bool { return !slices.Contains(in.Ring.RingIDs, id) }
	return last.Epoch == f.Ring.Epoch && slices.ContainsFunc(last.RingIDs, gained)
}

// readmits reports whether a ring's entry for this node shows an admission that the node has not seen.
func (f *Facts) readmits(listing *placement.Entry) bool {
	dot, op := listing.Winner(f.Policy)
	return op.Kind == placement.Present && op.Reason != placement.Updated && !f.own().Context().Covers(dot)
}

// adopted reports whether adoptions lead to the epoch of an invitation. That must hold for every
// common ring ID: the history of any other may include real collections.
func (f *Facts) adopted(in Invitation) bool {
	shown := message.Identity{}.With(in.Reserved)
	return f.Ring.SharesID(shown) && !f.refutesAdoption(in)
}

// refutesAdoption reports whether an invitation shows the entry of a common ring ID whose adoptions
// do not lead to its epoch.
func (f *Facts) refutesAdoption(in Invitation) bool {
	return slices.ContainsFunc(in.Reserved, func(e *placement.Entry) bool {
		id, ok := message.ParseRingID(e.Key())
		return ok && slices.Contains(f.Ring.RingIDs, id) && !f.leadsTo(e, in.Epoch)
	})
}

// incomplete reports whether an invitation lacks an entry that decides whether its epoch was adopted.
// Earlier releases spread a ring ID ahead of its entry.
func (f *Facts) incomplete(in Invitation) bool {
	if in.Epoch.Number() <= f.Ring.Epoch || f.refutesAdoption(in) {
		return false
	}
	shown := message.Identity{}.With(in.Reserved)
	return slices.ContainsFunc(in.Ring.RingIDs, func(id uint64) bool {
		return !slices.Contains(shown.RingIDs, id) && f.Entry(message.RingIDKey(id)) != nil
	})
}

// leadsTo reports whether the adoptions in the entry of a ring ID lead from the node's epoch to a
// later one, or to the epoch before that.
func (f *Facts) leadsTo(ringID *placement.Entry, later *message.Epoch) bool {
	to := reach(ringID, f.Ring.Epoch)
	return to != f.Ring.Epoch && message.Collections(later.Number()) <= message.Collections(to)+1
}

// Unaffected returns those of the node's ring IDs whose operations the collections before an
// invitation's epoch cannot have outdated: the sender's ring has never had the ID, or has gained it
// by an adoption. A node has some if its ring has merged with an outdated copy of the sender's.
func (f *Facts) Unaffected(in Invitation) (ids Homes) {
	for _, id := range f.Ring.RingIDs {
		adopted := func(e *placement.Entry) bool { return e.Key() == message.RingIDKey(id) && f.leadsTo(e, in.Epoch) }
		if !slices.Contains(in.Ring.RingIDs, id) || slices.ContainsFunc(in.Reserved, adopted) {
			ids = append(ids, id)
		}
	}
	return ids
}

// merelyMerged reports whether the node is a member by an operation that is unaffected.
func (f *Facts) merelyMerged(in Invitation) bool {
	own := f.Salvaged(in, f.Unaffected(in), f.own())
	return own.Present(f.Policy) && !in.Epoch.Tomb(f.ID).Supersedes(own)
}

// Salvaged returns what a node keeps of an entry when it drops its tables, or nil: the operations
// of the unaffected authors, provided that nothing which they have superseded can return.
func (f *Facts) Salvaged(in Invitation, unaffected Homes, e *placement.Entry) *placement.Entry {
	part := e.Only(unaffected.Has)
	if part == nil || part == e {
		return part
	}
	theirs, known := in.entry(f.ID, e.Key())
	for dot := range theirs.Ops() {
		if !unaffected.Has(dot.Actor) && e.Context().Covers(dot) {
			return e // the sender still has an operation of this history, so it has never collected the ID
		}
	}
	if e.Separable(unaffected.Has) {
		return part
	}
	// An earlier release has not recorded which operations the part has superseded.
	current := make(map[string]bool)
	for dot := range e.Ops() {
		current[dot.Actor] = true
	}
	for actor := range e.Context().Actors() {
		if !known && !current[actor] && !unaffected.Has(actor) {
			// The part may have superseded this author's operation, which the sender may still have. The
			// node of the entry, to which the sender shows its version, can tell.
			return nil
		}
	}
	return part
}

// JustLeft reports whether an entry holds nothing but a leave that is younger than limit. If that is
// within the retention time, the missed collections have not outdated it, whatever its author's home.
func JustLeft(e *placement.Entry, now time.Time, limit time.Duration) bool {
	_, op := e.Winner(placement.Latest)
	age := now.Sub(placement.Time(e.Latest()))
	return e.Len() == 1 && op.Reason == placement.Left && age.Abs() < limit
}

// entry returns the sender's entry for id, if the invitation to the node self shows it or its absence.
func (in Invitation) entry(self, id string) (_ *placement.Entry, known bool) {
	switch id {
	case self:
		return in.Peer, true
	case in.From:
		return in.Self, true
	}
	if i := slices.IndexFunc(in.Entries, func(e *placement.Entry) bool { return e.Key() == id }); i >= 0 {
		return in.Entries[i], true
	}
	return nil, false
}

// Homes is a list of ring IDs, as the [placement.Home] of authors.
type Homes []uint64

// Has reports whether an author has one of the homes.
func (h Homes) Has(actor string) bool {
	return slices.ContainsFunc(h, func(id uint64) bool { return placement.HomeOf(id).Has(actor) })
}

// Introduced reports whether a node is a member only through authors with these homes. Inserting a
// member of another ring does not take it from its side.
func (h Homes) Introduced(e *placement.Entry, p placement.Policy) bool {
	other := func(actor string) bool { return !h.Has(actor) }
	return e.Only(h.Has).Present(p) && !e.Only(other).Present(p)
}

// Of returns the home for a new author of the node with the entry own. It prefers that of the
// node's admission, because the node is likely to stay with that ring. h must not be empty.
func (h Homes) Of(own *placement.Entry) placement.Home {
	for dot := range own.Ops() {
		for _, id := range h {
			if home := placement.HomeOf(id); home.Has(dot.Actor) {
				return home
			}
		}
	}
	return placement.HomeOf(h[0])
}

// Shared reports whether a node that adopts an epoch applies one of its deleted tombstones. A node
// that the other ring has forgotten may be a member of this one.
func (f *Facts) Shared(tomb *placement.Entry) bool {
	e := f.Entry(tomb.Key())
	return tomb.Hash() == e.Hash() || tomb.Supersedes(e)
}

// Survives reports whether a node merges an entry that it has carried through a reload.
func (f *Facts) Survives(e *placement.Entry) bool { return !f.Epoch.Tomb(e.Key()).Supersedes(e) }

// An Adoption records that a ring took over the later epoch of an unrelated ring, in order to
// merge with it. The collections that it skipped deleted none of its entries, so its other
// members follow with their tables.
//
// It is an operation on the entry of each of the ring's IDs. Every Meet or Welcome that shows
// a member the entry of a common ring ID therefore shows it the adoption too.
type Adoption struct{ From, To uint64 } // epoch IDs

const adoptionLen = 16

// Op returns the operation by which a node records the adoption.
func (a Adoption) Op(by string) placement.Op {
	field := binary.BigEndian.AppendUint64(binary.BigEndian.AppendUint64(nil, a.From), a.To)
	op := placement.Op{Reason: placement.Founded, By: by}
	op.More = op.More.With(placement.FieldAdoption, string(field))
	return op
}

// Recorded reports whether the entry of a ring ID already leads out of the epoch a.From.
func (a Adoption) Recorded(e *placement.Entry) bool { return reach(e, a.From) != a.From }

// adoptions returns the adoptions in the entry of a ring ID.
func adoptions(e *placement.Entry) (all []Adoption) {
	for _, op := range e.Ops() {
		if field := []byte(op.More.Get(placement.FieldAdoption)); len(field) == adoptionLen {
			all = append(all, Adoption{binary.BigEndian.Uint64(field), binary.BigEndian.Uint64(field[8:])})
		}
	}
	return all
}

// covers reports whether a member in the given epoch can follow the adoption. It may be one
// collection behind, because the adopter has restored the tombstones of that one.
func (a Adoption) covers(epoch uint64) bool {
	return a.To > epoch && message.Collections(a.From) <= message.Collections(epoch)+1
}

// reach returns the latest epoch to which the adoptions in the entry of a ring ID lead from another.
func reach(e *placement.Entry, epoch uint64) uint64 {
	all := adoptions(e)
	for {
		i := slices.IndexFunc(all, func(a Adoption) bool { return a.covers(epoch) })
		if i < 0 {
			return epoch
		}
		epoch = all[i].To
	}
}
