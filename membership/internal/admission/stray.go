package admission

// Nodes that restart without their disks do not know that they were evicted or removed. If they reach each
// other before a member, they form a ring of their own, and serve every key in addition to their former
// cluster. Such a node is a stray. It learns that from a Meet, or from the rejection of its own.

import (
	"github.com/clusterluck/clusterluck/membership/internal/message"
	"github.com/clusterluck/clusterluck/membership/internal/placement"
)

// FromReject returns the part of a Reject that the rules for strays read. Its entries may be absent.
func (f *Facts) FromReject(from string, m *message.Reject) Invitation {
	return Invitation{From: from, Ring: f.Peer(from).Ring, Self: EntryFor(from, m.Self), Peer: EntryFor(f.ID, m.Peer)}
}

// stray decides what a member does if the sender's ring has put it out, for the reason why, which may be 0.
// dialer reports whether its own seeds have led it to the sender. The result is Reclaim or Abdicate, or 0 if
// the node keeps its ring.
func (f *Facts) stray(in Invitation, why message.RejectReason, dialer bool) Action {
	inOtherRing := !f.Alone && !f.Leaving && f.Peer(in.From).Unrelated && !f.Ring.SharesID(in.Ring)
	if why == 0 || !inOtherRing || !f.strangerTo(in) || gaveUp(f.claim(in), f.Policy) {
		return 0
	}

	// An operator may have moved a removed node to its current ring, by a command or by changing its seeds.
	moved := f.Past.Arrival == ByCommand || f.Past.Arrival == BySearch && !dialer
	switch {
	case why == message.Evicted && f.Readmit && !f.remembersRemoval(in.Ring):
		return Reclaim // the merge puts out the other strays, which then rejoin like any evicted node
	case why == message.Evicted, !moved && f.StrayExit(in) != nil:
		return Abdicate
	}
	return 0
}

// StrayExit returns the entry that a stray merges to give up its ring: the tombstone by which the sender's
// ring has put it out. A tombstone of its own would outlast the operator's repair, and put it out again when
// the rings merge. The result is nil if there is no such entry, and an evicted stray then evicts itself.
func (f *Facts) StrayExit(in Invitation) *placement.Entry {
	claim := f.claim(in)
	if claim == nil {
		return nil
	}
	if exit := f.ExitPart(claim, f.Peer(in.From).Ring.Epoch); f.putsOut(exit) {
		return exit
	}
	return nil
}

// claim returns this node's entry in the sender's ring, as far as either of them knows it. It may be nil.
func (f *Facts) claim(in Invitation) *placement.Entry {
	exit := f.Past.Entry(in.Ring, nil)
	if in.Peer == nil || !f.Authorized(in.Peer) {
		return exit
	}
	return placement.Merge(exit, in.Peer)
}

// strangerTo reports whether this ring has no claim of its own on the sender.
func (f *Facts) strangerTo(in Invitation) bool {
	switch known := f.LastEntry(in.From); {
	case known == nil:
		return true
	case f.present(in.From):
		// Another run of the sender has been a member. Unless the node remembers its exit, one member that is
		// restored from the backup of a former cluster could put out the seed of the current one.
		return f.Past.Left(in.Ring) && f.Past.Arrival.unchosen()
	default:
		// The sender may be a fellow stray that has gone.
		return gaveUp(known, f.Policy) || undone(known, in.Self)
	}
}

// remembersRemoval reports whether an operator has removed this node from a ring. The sender may know
// only of a concurrent eviction, and an explicit Meet would undo both.
func (f *Facts) remembersRemoval(ring message.Identity) bool {
	return Removal(f.Past.Entry(ring, nil), f.Policy) == message.Removed
}

// undone reports whether self, a node's own entry, supersedes all tombstones in another ring's entry for it.
// That ring has then put the node out as a stray, by a decision that no longer holds.
func undone(out, self *placement.Entry) bool {
	return out != nil && self != nil && !placement.Fenced(out, self)
}

// gaveUp reports whether a node has put itself out of a ring: to change sides, or as a stray. An older
// release does the latter by a removal. The entry of merged rings may hold another node's tombstone too.
func gaveUp(e *placement.Entry, p placement.Policy) bool {
	if Removal(e, p) == 0 {
		return false
	}
	for _, op := range e.Ops() {
		if op.Kind == placement.Tomb && op.Reason != placement.Left && op.By != e.Key() {
			return false
		}
	}
	return true
}
