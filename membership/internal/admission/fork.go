package admission

import (
	"cmp"
	"slices"

	"github.com/clusterluck/clusterluck/membership/internal/message"
	"github.com/clusterluck/clusterluck/membership/internal/placement"
)

// A ring has forked if the two sides of a partition have evicted each other. Each side then
// tells the other that it is out, and neither is lagging. A node therefore contests such a
// claim with a Fork message, and the sides stay separate. They merge only by the nodes of the
// smaller side giving up their ring and joining the larger one, which is left undisturbed.
//
// A node contests the eviction of a live peer as it does its own. The other side has no claim
// against a node that joined during the partition, or that it has inserted again. Such a node
// would otherwise merge both tables, and pass on the evictions as a trusted member.
//
// In an invitation, which is a Meet or a Welcome, in.Self is the sender's entry for itself, and in.Peer is its entry
// for this node. A collection deletes old tombstones, and begins a new epoch.
//
// A ring gets a random ID when it is founded, and a merged ring has the IDs of both parts. The table has an entry for
// each ring ID. A ring that merges with an unrelated ring of a later epoch skips to that epoch, and so skips its
// collections. That is an adoption, and the entries of its ring IDs record it.

// A Census counts the members on a node's side of a partition.
type Census struct {
	// Most and Least are an upper and a lower bound of the side. The lower bound needs links as
	// evidence, because the records may come from an old disk.
	Most, Least message.Side

	Voters  int  // Voters is the number of members, on any side, that have not stopped.
	Settles bool // The side reaches all of them, or is going to evict the others.
}

// Crossed reports whether a node has entered the ring of a peer since it found that peer on the other
// side of a fork, as it does by following a member of its own side. The finding is then outdated, and the
// upper bound of the side must include the peer. then and now are the node's ring at the two times.
func Crossed(then, now, peer message.Identity) bool {
	sameAsPeer := func(ring message.Identity) bool {
		return ring.Epoch == peer.Epoch && slices.Equal(ring.RingIDs, peer.RingIDs)
	}
	return sameAsPeer(now) && !sameAsPeer(then)
}

// Claim decides whether a node contests the claim that it, or a live peer, is out. tomb is the
// sender's entry for that node, or nil if the sender has forgotten it.
func (f *Facts) Claim(from string, tomb *placement.Entry) (v Verdict) {
	defer f.Observer.Note("Claim", &v)
	switch op := f.claimed(tomb); {
	case f.Leaving || op.Reason == placement.Left:
		return rule("voluntary", Accept)
	case op.Reason == placement.Removed && f.Evicted(from):
		return rule("removal-by-evicted", Contest)
	case op.Reason == placement.Removed:
		return rule("removal", Accept)
	case f.opposes(from, op):
		return rule("mutual-eviction", Contest)
	case f.Peer(from).Confirmed && f.present(op.By) && !f.Peer(op.By).Forked:
		// Agreement alone would prove less, because harmless gossip crosses a fork. A node that has
		// contested the author must not accept its claim from another: the author no longer counts it.
		return rule("own-side", Accept)
	case f.selfSufficient(from, nil):
		// The other side may consist of nodes that this one has forgotten, has never known, or has
		// inserted again. This side has then evicted it too, or is about to.
		return rule("majority", Contest)
	}
	return rule("minority", Accept)
}

// claimed returns the operation by which tomb would put its node out. A leave that this side has superseded can hide
// an eviction that is concurrent with it, and that wins once the leave is gone.
func (f *Facts) claimed(tomb *placement.Entry) placement.Op {
	_, op := tomb.Winner(f.Policy)
	if op.Reason != placement.Left {
		return op
	}
	if _, merged := placement.Merge(f.Entry(tomb.Key()), tomb).Winner(f.Policy); merged.Reason == placement.Evicted {
		return merged
	}
	return op
}

// opposes reports whether this side has removed the sender of an operation, or its author.
func (f *Facts) opposes(from string, op placement.Op) bool {
	return f.removal(from) != 0 || f.removal(op.By) != 0
}

// selfSufficient reports whether this side has a majority of its ring, and may evict the rest. It
// disregards the members that were admitted only by authors with the given homes.
func (f *Facts) selfSufficient(other string, disregard Homes) bool {
	census := f.Census(other, disregard)
	side := census.Most
	if f.present(other) {
		side = census.Least // a member is the likely source of news, so demand evidence
	}
	return 2*int(side.Live) > census.Voters && census.Settles
}

// ContestInvitation decides whether a Meet or Welcome comes from the other side of a fork, and must be contested. The
// verdict is Contest or Accept, or Ignore if the invitation lacks an entry that the decision needs.
func (f *Facts) ContestInvitation(in Invitation) (v Verdict) {
	defer f.Observer.Note("ContestInvitation", &v)
	switch {
	case f.Alone || in.Self == nil || !f.Ring.SharesID(in.Ring):
		// A fork needs two members of one ring. A sender without an entry for itself is standalone.
		return rule("no-common-ring", Accept)
	case f.incomplete(in):
		// The invitation names a common ring ID, but lacks its entry. That entry may record an adoption, without which
		// this node would seem to have missed collections. The sender repeats the invitation.
		return rule("incomplete", Ignore)
	}

	// Compare the epochs. An adopted epoch does not count as later, because reaching it has deleted none of this ring's
	// entries.
	sameEpoch := in.Epoch.Number() == f.Ring.Epoch
	laterEpoch := in.Epoch.Number() > f.Ring.Epoch && !f.adopted(in)
	nextEpoch := laterEpoch && f.follows(in.Epoch) // this node can enter it with its tables

	// Check the sender's table if it is of this epoch or the next. To enter the next epoch, the node also merges
	// in.Epoch.Tombs: the tombstones that the sender's last collection has deleted.
	mergesTombs, checksTable := nextEpoch, nextEpoch || sameEpoch
	switch {
	case mergesTombs && f.defendsPeers(in.From, in.Epoch.Tombs), checksTable && f.defendsPeers(in.From, in.Entries):
		// The sender's side has evicted a member that this node sees alive.
		return rule("evicts-peer", Contest)
	case f.claimsOut(in.Peer):
		// The sender's entry for this node shows it as out. Claim decides whether to contest or accept that.
		return rule("puts-out", f.Claim(in.From, in.Peer).Action)
	}

	// The sender's ring may have put this node out, and have deleted that tombstone already. The tombstone is a claim
	// like any other if this node would merge it, or if it supersedes an operation that this node's entry still holds.
	ownTomb := in.Epoch.Tomb(f.ID) // may be nil
	wouldMergeClaim := mergesTombs && f.claimsOut(ownTomb)
	holdsSuperseded := !sameEpoch && ownTomb.Supersedes(f.own())
	if wouldMergeClaim || holdsSuperseded {
		return rule("collected", f.Claim(in.From, ownTomb).Action)
	}

	gap := laterEpoch && !nextEpoch
	return f.contestGap(in, gap)
}

// contestGap decides about an invitation to which no earlier rule applies. gap reports whether this node can enter the
// sender's epoch only by dropping its tables. It may do that if it merely lags, but not across a fork.
func (f *Facts) contestGap(in Invitation, gap bool) Verdict {
	// unaffected lists this node's ring IDs that the sender's collections cannot have touched. There are some if this
	// node's ring has merged an outdated copy of the sender's ring with a third ring.
	unaffected := f.Unaffected(in)
	mergedWithThirdRing := len(unaffected) > 0

	switch {
	case !gap: // the node keeps its tables, so the invitation is harmless
	case !f.Leaving && f.diverged(in):
		// This node has a history of its own, so it does not merely lag. It must not drop its tables before the larger
		// side is known. A node that is leaving keeps its tables anyway.
		return rule("diverged", Contest)
	case mergedWithThirdRing && f.removal(in.From) == 0 && !f.selfSufficient(in.From, unaffected):
		// This node's side has not put the sender out, and has no majority without the members of the third ring. So
		// it merely lags.
		return rule("merged-with-outdated", Accept)
	case in.Peer.Hash() != f.own().Hash():
		// If this node merely lagged, the sender would have the same entry for it. So the sender has forgotten it or
		// inserted it again, or this node has changed sides.
		return rule("other-entry", f.Claim(in.From, nil).Action)
	}
	return rule("harmless", Accept)
}

// diverged reports whether this node has a history of its own since it parted from the sender of
// an invitation, which a node that merely lags has not.
func (f *Facts) diverged(in Invitation) bool {
	if f.JustMoved || f.mayBeMajority(in) {
		// Its links understate its side. If it reloaded for that reason, the whole side would follow.
		return true
	}
	own := f.own()
	if !f.readmits(in.Peer) {
		// The node has entered a ring again, which the sender's entry for it does not show.
		dot, op := own.Winner(f.Policy)
		reentered := in.Peer != nil && op.Reason != placement.Updated && !in.Peer.Context().Covers(dot)
		return reentered || f.Past.Entry(in.Ring, nil).Supersedes(in.Peer)
	}
	// The sender has admitted it again. Meanwhile its ring has merged with one that the sender does
	// not know, or its entry has changed on this side too.
	unknown := func(id uint64) bool { return !slices.Contains(in.Ring.RingIDs, id) }
	concurrent := related(own, in.Peer) && !in.Peer.Context().Descends(own.Context())
	return concurrent || slices.ContainsFunc(f.Ring.RingIDs, unknown)
}

// mayBeMajority reports whether the node's ring has merged with a third one, and the upper bound of its
// side is a majority without that ring's members. Records from a disk give no such bound.
func (f *Facts) mayBeMajority(in Invitation) bool {
	unaffected := f.Unaffected(in)
	if len(unaffected) == 0 || f.JustResumed {
		return false
	}
	census := f.Census(in.From, unaffected)
	return 2*int(census.Most.Live) > census.Voters && census.Settles
}

// ContestEntries decides whether gossip comes from the other side of a fork. If one entry does,
// so do the others, and none may be merged.
func (f *Facts) ContestEntries(from string, entries []*placement.Entry) (v Verdict) {
	defer f.Observer.Note("ContestEntries", &v)
	putsOut := func(e *placement.Entry) bool {
		return e.Key() == f.ID && f.putsOut(e) && f.Claim(from, e).Action == Contest
	}
	evictsLive := func(e *placement.Entry) bool { return f.evictsMember(e) && f.Peer(e.Key()).Alive }
	switch {
	case slices.ContainsFunc(entries, putsOut):
		return rule("puts-out", Contest)
	case f.defendsPeers(from, entries):
		return rule("evicts-peer", Contest)
	case f.JustMoved && !f.Peer(from).Confirmed && slices.ContainsFunc(entries, evictsLive):
		// These may be evictions by the node's former side, which it cannot contest before it has its
		// new links. Anti-entropy repeats them.
		return rule("just-moved", Ignore)
	}
	return rule("harmless", Accept)
}

// ContestsNotMember reports whether the entry in a NotMember comes from the other side of a fork.
func (f *Facts) ContestsNotMember(from string, e *placement.Entry) bool {
	return (f.claimsOut(e) || f.putsOut(e)) && f.Claim(from, e).Action == Contest
}

// defendsPeers reports whether the entries hold an eviction of a live peer that this node contests.
func (f *Facts) defendsPeers(from string, entries []*placement.Entry) bool {
	return slices.ContainsFunc(entries, func(e *placement.Entry) bool {
		if e.Key() == from || !f.evictsMember(e) {
			return false
		}
		_, op := e.Winner(f.Policy)
		return f.vouchesFor(e.Key(), f.opposes(from, op)) && f.Claim(from, e).Action == Contest
	})
}

// vouchesFor reports whether this node has enough evidence that a member is live to contest its eviction.
// mutual reports whether this side has removed the sender of that eviction, or its author.
func (f *Facts) vouchesFor(id string, mutual bool) bool {
	peer := f.Peer(id)
	if f.JustResumed {
		// Its records may come from an old disk, and it may share an outdated ring with that member.
		return mutual && peer.Agreed
	}
	// A node that waited for agreement could merge the evictions of both sides, and then belong to neither:
	// a new epoch suspends agreement, and a new member has records before it has links. Without a link,
	// the records of an older member may lag.
	current := f.JustJoined || peer.Linked && !peer.Forked
	return peer.Agreed || mutual && peer.Alive && current
}

// evictsMember reports whether merging e would evict another member.
func (f *Facts) evictsMember(e *placement.Entry) bool {
	id := e.Key()
	if e.Present(f.Policy) || id == f.ID || !f.present(id) {
		return false
	}
	mine := f.Entry(id)
	if !related(mine, e) {
		return false // it was evicted from a ring that this one is merging with
	}
	_, op := placement.Merge(mine, e).Winner(f.Policy)
	return evictsAnother(op, id) // a node evicts itself to change sides
}

// related reports whether two entries have an author in common.
func related(a, b *placement.Entry) bool {
	return slices.ContainsFunc(slices.Collect(a.Context().Actors()), b.Context().Has)
}

// claimsOut reports whether e shows this node as out, by an operation that the node has not seen.
// A concurrent operation in its own entry may still win over that one.
func (f *Facts) claimsOut(e *placement.Entry) bool {
	return !e.Present(f.Policy) && placement.Fenced(e, f.own())
}

// Fork decides whether a node gives up its ring for the ring of the sender of a Fork message. countSettled reports
// whether the fork has been known on this link for long enough to trust the sender's count of its side.
//
// m.Side is that count, and m.Peer is the sender's entry for this node. m.Reply is set if the message answers a Fork of
// this node. A reply is not answered, so that the exchange ends.
func (f *Facts) Fork(from string, m *message.Fork, countSettled bool) (v Verdict) {
	defer f.Observer.Note("Fork", &v)

	entryOfAnotherNode := m.Peer != EntryFor(f.ID, m.Peer)
	if f.Leaving || !f.Ring.SharesID(m.Ring) || entryOfAnotherNode {
		return rule("no-common-ring", Ignore)
	}
	if m.Reply && f.Peer(from).Crossed {
		// This node has entered the sender's ring since it found the fork, so the reply is outdated. If the fork
		// persists, one of the two contests it again.
		return rule("crossed", Ignore)
	}

	// order is positive if the sender's side wins. The side with more live members wins. A tie goes to the later epoch,
	// and then to the side with the lowest node ID.
	//
	// own is an upper bound and m.Side a lower bound, so the larger side never moves unless a count is outdated.
	own := f.Census(from, nil).Most
	order := cmp.Or(cmp.Compare(m.Side.Live, own.Live), cmp.Compare(m.Ring.Epoch, f.Ring.Epoch), cmp.Compare(own.First, m.Side.First))
	switch {
	case order <= 0 && !m.Reply:
		// This side wins. Answer with a Fork, so that the sender can move.
		return rule("larger-side", Contest)
	case order <= 0:
		return rule("answered", Stay)

	// The sender's side wins. The remaining cases decide whether this node may move there without an operator.
	case m.Meeting || f.Peer(from).Requested:
		// One of the two nodes has explicitly asked to meet the other.
		return rule("explicit", ChangeSides)
	case m.Listed && !countSettled:
		// The sender's ring still lists this node. But the fork is new, so the sender's count may include members that
		// are really on this side. Wait for a later Fork.
		return rule("count-unsettled", Stay)
	case m.Listed:
		// The sender's ring still lists this node, so joining it undoes no removal.
		return rule("listed", ChangeSides)
	case Removal(m.Peer, f.Policy) == message.Removed && f.putsOut(m.Peer):
		// An operator on the winning side has removed this node. The node merges that tombstone, and is then out.
		return rule("removed", Merge)
	case f.Readmit:
		// The sender's ring no longer lists this node, but the node is configured to rejoin after an eviction.
		return rule("readmit", ChangeSides)
	case f.present(from):
		// The sender is on the winning side, and this node's ring still lists it. This node takes that as a sign that
		// its own side has begun to move, and follows.
		return rule("following", ChangeSides)
	}

	// The node may not undo its eviction by itself, so the two rings stay apart.
	return rule("separate", Stay)
}
