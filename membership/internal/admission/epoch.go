package admission

import (
	"encoding/binary"
	"slices"

	"github.com/clusterluck/clusterluck/membership/internal/message"
	"github.com/clusterluck/clusterluck/membership/internal/placement"
)

// This file has the rules for a node that meets a later epoch. It uses these terms:
//   - A node's tables hold an entry and a liveness record for each node. An entry consists of operations.
//   - A tombstone is an entry that puts a node out of the ring.
//   - A collection deletes old tombstones, and begins a new epoch.
//   - An invitation is a Meet or a Welcome, the two messages by which nodes come to be in one ring. in.Self is the
//     sender's entry for itself, and in.Peer is its entry for this node.
//   - A ring adopts the epoch of an unrelated ring in order to merge with it; see [Adoption].
//   - To fence a node is to reject its data, and to send it its tombstone.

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

// catchUpRelated is CatchUp for an invitation from a later epoch of this node's own ring.
func (f *Facts) catchUpRelated(in Invitation) Verdict {
	switch {
	case f.fences(in):
		// This node has put the sender out, and the sender must learn that first.
		return rule("fenced", Fence)
	case f.adopted(in):
		// The sender's ring has skipped to its epoch without deleting any entry of this one.
		return rule("adopted", Adopt)
	case in.Epoch.Parent == f.Epoch.Number():
		// The sender is one collection ahead, and its epoch lists the tombstones that it has deleted.
		return rule("child", Advance)
	case f.follows(in.Epoch):
		// Two members have collected at once, so the two epochs have the same parent. The sender's epoch has the greater
		// ID, and wins.
		return rule("sibling", Switch)
	case f.overtaken(in):
		// The sender's last Hello shows it in this node's epoch, so the invitation seems outdated. The cases below drop
		// the tables, which cannot be undone. Ignoring is safe, because the sender repeats an invitation that still holds.
		return rule("overtaken", Ignore)

	// In the remaining cases, the tables may hold operations whose tombstones the sender's ring has deleted. Merging
	// those operations would bring former members back.
	case f.merelyMerged(in):
		// The node has missed no collection itself. It comes from another ring, which has merged with an outdated copy
		// of the sender's. It stays a member, and keeps the operations that are certainly current.
		return rule("merged-with-outdated", Salvage)
	case in.Peer.Present(f.Policy) && !f.readmits(in.Peer):
		// The node has stayed a member, but its tables may be outdated. It drops them, except for the entries that are
		// certainly current, and joins again.
		return rule("lagging", Reload)
	case in.Peer.Present(f.Policy) || in.Explicit:
		// The sender's ring has admitted the node again, or this explicit meeting is about to admit it. In both cases
		// the node was out meanwhile, so it keeps none of its changes.
		return rule("readmitted", Discard)
	}

	// The sender's ring no longer lists the node.
	return rule("forgotten", DropOut)
}

// fences reports whether the sender of an invitation must merge a tombstone before this node follows it.
// That must be one that it would merge, or neither node would ever move.
func (f *Facts) fences(in Invitation) bool {
	tomb := f.LastEntry(in.From)
	if !placement.Fenced(tomb, in.Self) || !binds(tomb, f.Epoch.Number(), in.Self, in.Epoch) {
		return false
	}
	return in.Peer.Present(f.Policy) || !mootClaim(tomb, f.Epoch.Number(), in.Self, in.Epoch, f.Policy)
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
// The sender names a ring ID without its entry while it is saving that entry.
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
