package admission

import (
	"cmp"
	"math"
	"slices"
	"time"

	"github.com/clusterluck/clusterluck/membership/internal/message"
	"github.com/clusterluck/clusterluck/membership/internal/placement"
)

// This file decides which operations a node keeps when it has missed collections of tombstones, and must drop its
// tables. Any other operation may be outdated: a deleted tombstone may have superseded it. An author, or actor, is the
// writer of an operation, and a dot names one operation by its author and a counter.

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
	own := f.separate(in, f.Unaffected(in).Has, f.own())
	return own.Present(f.Policy) && !in.Epoch.Tomb(f.ID).Supersedes(own)
}

// Salvaged returns what a node keeps of an entry when it drops its tables, or nil. If its ring has merged
// with an outdated one, that is the operations of the unaffected authors, and any other that
// the missed collections cannot have outdated, except removals and evictions of other nodes. A removal
// survives only beside such an operation, in an entry that [Facts.separate] keeps whole.
func (f *Facts) Salvaged(in Invitation, unaffected Homes, e *placement.Entry) *placement.Entry {
	if e == nil || len(unaffected) == 0 {
		return nil
	}
	horizon := f.horizon(in, unaffected)
	deleted := in.Epoch.Tomb(e.Key()).Context()
	recent := make(map[string]bool)
	for dot, op := range e.Ops() {
		// The losing side of a fork must not put out a member of the winning side.
		expels := op.Reason == placement.Removed || evictsAnother(op, e.Key())
		recent[dot.Actor] = !expels && op.At > horizon && !deleted.Covers(dot)
	}
	return f.separate(in, func(actor string) bool { return unaffected.Has(actor) || recent[actor] }, e)
}

// hasOtherEviction reports whether e holds an eviction of its node by another, whose author is not kept.
func hasOtherEviction(e *placement.Entry, kept func(actor string) bool) bool {
	for dot, op := range e.Ops() {
		if !kept(dot.Actor) && evictsAnother(op, e.Key()) {
			return true
		}
	}
	return false
}

// evictsAnother reports whether op, an operation on the entry of id, is an eviction by another node.
func evictsAnother(op placement.Op, id string) bool {
	return op.Reason == placement.Evicted && op.By != id
}

// horizon returns the time after which only the last collection of an invitation's ring can have outdated
// an operation. If the invitation does not show that time, the result is the maximum.
func (f *Facts) horizon(in Invitation, unaffected Homes) uint64 {
	horizon := cmp.Or(in.Epoch.Horizon, math.MaxUint64)
	for _, id := range f.Ring.RingIDs {
		if slices.Contains(unaffected, id) {
			continue
		}
		key := message.RingIDKey(id)
		i := slices.IndexFunc(in.Reserved, func(e *placement.Entry) bool { return e.Key() == key })
		if i < 0 {
			return math.MaxUint64
		}
		// An adopted epoch does not account for the collections that the adopter had made until then.
		horizon = max(horizon, in.Reserved[i].Latest())
	}
	return horizon
}

// separate returns what a node keeps of the entry e when it drops its tables. kept selects the authors whose operations
// are to survive.
//
// The usual result is the part of e that the kept authors have written. It is all of e if the invitation shows that the
// other operations are still current. It is nil if there is no such part, or if the part is unsafe to keep.
func (f *Facts) separate(in Invitation, kept func(actor string) bool, e *placement.Entry) *placement.Entry {
	part := e.Only(kept)
	if part == nil || part == e {
		return part
	}

	// e also has operations of other authors. The part is separable if its operations record which of those they have
	// superseded. The operations of an earlier release lack that record.
	separable := e.Separable(kept)
	if separable && hasOtherEviction(e, kept) {
		return part // the whole entry could put out a member of the side that has won a fork
	}

	// A collection deletes a whole entry. So if the sender still has one of the other operations that e has seen, its
	// ring has not collected this entry, and all of e is current.
	senderEntry, shown := in.entry(f.ID, e.Key()) // shown is false if the invitation omits the sender's entry
	for dot := range senderEntry.Ops() {
		if !kept(dot.Actor) && e.Context().Covers(dot) {
			return e
		}
	}

	// A part that is not separable forgets that it has superseded the operations of other authors. If the sender still
	// has such an operation, a merge would make it current again. The loop has ruled that out only if the invitation
	// shows the sender's entry. Otherwise drop the entry, and let its own node decide when it receives the sender's.
	if !separable && !shown && hasSupersededAuthor(e, kept) {
		return nil
	}
	return part
}

// hasSupersededAuthor reports whether the history of e has an author that is not kept, and none of whose operations is
// still current in e.
func hasSupersededAuthor(e *placement.Entry, kept func(actor string) bool) bool {
	current := make(map[string]bool)
	for dot := range e.Ops() {
		current[dot.Actor] = true
	}
	for actor := range e.Context().Actors() {
		if !current[actor] && !kept(actor) {
			return true
		}
	}
	return false
}

// JustLeft reports whether an entry holds nothing but a leave that is younger than limit. If that is
// within the retention time, the missed collections have not outdated it, whatever its author's home.
// Unlike the horizon, this does not depend on the sender's epoch, whose horizon may be unknown.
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
