package core

import (
	"slices"
	"time"

	"github.com/clusterluck/clusterluck/membership/internal/admission"
	"github.com/clusterluck/clusterluck/membership/internal/effect"
	"github.com/clusterluck/clusterluck/membership/internal/meeting"
	"github.com/clusterluck/clusterluck/membership/internal/message"
	"github.com/clusterluck/clusterluck/membership/internal/placement"
	"github.com/clusterluck/clusterluck/membership/internal/replica"
)

// This file handles a node's exit from its ring. A node is out once its own entry is a tombstone. A meeting is the
// exchange by which a node enters a ring: an explicit one may undo a removal, and an automatic one may not. A fork is a
// partition whose two sides have evicted each other. A node of the smaller side changes sides by evicting itself, and
// meeting a member of the larger side.

// handleOutRumor handles a node's report that it is out of this ring.
func (n *Node) handleOutRumor(now time.Time, from string, m *message.Rumor, out *effect.Output) {
	if !n.replica.Ring.SharesID(m.Ring) || admission.EntryFor(from, m.Self) == nil {
		return
	}
	n.mesh.Identify(from, false)
	if f := n.facts(now); f.Exit(from, m.Self, m.Ring.Epoch).Action == admission.Merge {
		n.take(now, f.ExitPart(m.Self, m.Ring.Epoch), m.Pass, from, out)
	}

	if m.Ack != 0 && !n.replica.Present(from) {
		n.mesh.Send(from, &message.Got{Ack: m.Ack}, out)
	}

	// The sender may still be a member by an operation that it has not seen. If so, tell it.
	n.mesh.WelcomeIfListed(from, out)
}

// handleNotMember merges a member's claim that this node is out. The node may still be a member after the merge, by an
// operation that the sender has missed. It then replies with its merged entry.
func (n *Node) handleNotMember(now time.Time, from string, m *message.NotMember, out *effect.Output) {
	// Disagree withdraws the trust that the sender shares this node's tables. It is deferred, because the rules below
	// read that trust to tell which side of a fork the sender is on.
	defer n.mesh.Disagree(from)
	f := n.facts(now)
	switch f.NotMember(from, m).Action {
	case admission.Ignore:
		return
	case admission.Refuse:
		// The claim lacks an operator's signature.
		n.replica.Refuse(m.Entry, out)
		return
	}

	// A claim from the other side of a fork is answered, and not merged.
	if f.ContestsNotMember(from, m.Entry) {
		n.contest(now, from, occasion{}, out) // sends a Fork message, by which the two sides compare their sizes
		return
	}

	n.takeTombstone(now, from, m.Entry, m.Ring.Epoch, out)
	if l := n.leave; l != nil && l.own != nil { // the node is announcing its leave
		n.confirmLeave(now, from, l.ticket, out) // the rejection shows that the sender knows of the leave
		return
	}

	// A node that is still a member replies with its entry. Fenced reports whether that entry has yet to merge a
	// tombstone of the claim. The sender would reject such a reply with the same claim, without end.
	if own := n.replica.Own(); own.Present(n.replica.Policy()) && !placement.Fenced(m.Entry, own) {
		n.mesh.Send(from, &message.Rumor{Ring: n.replica.Ring, Self: own}, out)
	}
}

// takeTombstone merges the entry by which a member in the given epoch regards this node as out.
func (n *Node) takeTombstone(now time.Time, from string, tomb *placement.Entry, epoch uint64, out *effect.Output) {
	v := n.facts(now).Tombstone(from, tomb, epoch)
	if v.Action == admission.Ignore {
		return
	}
	n.take(now, tomb, message.PassFew, from, out)
	if v.Action == admission.Overwrite && n.mustReset() { // a node that stays in the ring needs its entry's history
		n.replica.Table.Set(tomb)
	}
}

// sendExit sends this node's exit from a ring to a member of that ring. listing, which may be
// nil, is the member's entry for this node.
func (n *Node) sendExit(to string, ring message.Identity, listing *placement.Entry, out *effect.Output) {
	ring.Epoch = n.past.ExitEpoch(ring, listing)
	n.mesh.Send(to, &message.Rumor{Ring: ring, Self: n.past.Entry(ring, listing), Pass: message.PassFew, Out: true}, out)
}

// mergeExit applies the node's exit from a ring that its current one has merged with.
func (n *Node) mergeExit(now time.Time, out *effect.Output) {
	f := n.facts(now)
	switch f.Return().Action {
	case admission.Merge:
		exit := f.ExitPart(f.Past.Entry(f.Ring, nil), f.Past.ExitEpoch(f.Ring, nil))
		n.take(now, exit, message.PassAll, "", out)
	case admission.ForgetExit:
		n.past = n.past.Without(n.replica.Ring, nil)
		n.saveLater(now, 0)
	}
}

// evictSelf writes a tombstone of this node, and calls then.
func (n *Node) evictSelf(now time.Time, then callback, out *effect.Output) {
	op := placement.Op{Kind: placement.Tomb, Reason: placement.Evicted}
	n.write(now, []replica.Operation{{ID: n.replica.ID, Known: n.replica.Own(), Op: op}}, nil, then, out)
}

// mustReset reports whether the node's own entry is a tombstone, and the node is neither leaving nor
// about to become a member again by a staged write.
func (n *Node) mustReset() bool {
	if !n.tombstoned || n.leave != nil {
		return false
	}
	return !n.replica.Writing() || !n.replica.Known(n.replica.ID).Present(n.replica.Policy())
}

// applyRemoval makes the node standalone once its own entry has become a tombstone; see [Node.mustReset]. A node that
// may return then starts a meeting.
func (n *Node) applyRemoval(now time.Time, out *effect.Output) {
	if !n.mustReset() {
		return
	}

	// The verdict says whether the node rejoins by itself, or stays out. n.changing is set if the node has evicted
	// itself to change sides.
	verdict := n.facts(now).Out(n.changing)
	own := n.replica.Own()
	_, op := own.Winner(n.replica.Policy())
	event := effect.Event{Kind: effect.Ousted, Node: n.replica.ID, By: op.By, Reason: op.Reason, Entry: own}
	if n.changing {
		event.Why = "both sides of a partition evicted; joining the larger side, through " + n.notifier
	}
	out.Emit(event)

	// host is the member through which the node rejoins, or empty. It is n.notifier: the member that has reported the
	// removal, or whose side the node is joining.
	host := ""
	if verdict.Action == admission.Rejoin && n.mesh.Peer(n.notifier).Up() {
		host = n.notifier // other linked nodes may have been evicted together with this one
	}

	// Some meetings outlast the reset, which must leave the links to their partners and to host open.
	meetings := n.takeSurvivingMeetings(now, op.Reason, host, out)
	var partners []string
	for _, m := range meetings {
		partners = append(partners, m.Node)
	}

	// reset clears n.stay, which includes n.changing and n.weight, so copy it first.
	before := n.stay
	n.reset(now, effect.ErrOut, append(partners, host), out)
	if before.changing {
		n.changedSides = now // the rules for forks give the node time to link to its new side
	}
	n.staysOut = verdict.Action == admission.StayOut
	n.evicted = op.Reason == placement.Evicted

	// Start a meeting with host, unless one is in progress. It is Silent, because no caller waits for its result.
	if host != "" && !slices.Contains(partners, host) {
		// Returning makes the meeting fail if an operator has removed the node. A node that changes sides does not set
		// it: an operator may have requested the change, and the rules for forks have already checked for a removal.
		meetings = append(meetings, &meeting.Meeting{Ticket: n.tickets.Next(), Node: host, Silent: true, Returning: !before.changing})
	}
	if len(meetings) > 0 {
		n.weight = before.weight // the meetings readmit the node with its former weight
		n.meetings.Start(now, meetings, out)
	}
}

// takeSurvivingMeetings ends the meetings that would undo this node's removal, which has the given reason. It takes the
// meetings that must outlast the node's reset from the list, and returns them. host is the member through which the node
// rejoins, or empty.
func (n *Node) takeSurvivingMeetings(now time.Time, reason placement.Reason, host string, out *effect.Output) []*meeting.Meeting {
	// An automatic meeting must not undo the removal. A meeting that the node has started to undo an eviction must not
	// undo an operator's removal.
	for _, m := range n.meetings.All() {
		if m.Auto || m.Returning && reason == placement.Removed {
			n.meetings.End(now, m, effect.ErrRemoved, out)
		}
	}

	// An operator's meeting goes on if it has yet to admit the node, because the removal may come from the very ring
	// that the node is meeting. A meeting with host goes on too.
	return n.meetings.Take(func(m *meeting.Meeting) bool {
		pendingForOperator := !m.Joined && !m.Silent
		return pendingForOperator || m.Node == host
	})
}
