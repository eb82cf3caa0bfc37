package core

import (
	"slices"
	"time"

	"github.com/clusterluck/clusterluck/membership/internal/effect"
	"github.com/clusterluck/clusterluck/membership/internal/liveness"
	"github.com/clusterluck/clusterluck/membership/internal/message"
	"github.com/clusterluck/clusterluck/membership/internal/placement"
	"github.com/clusterluck/clusterluck/membership/internal/replica"
)

// An insertion need not name a zone, because the inserting member may never have seen the node. The
// node then declares its own. It does so only as it enters: a member that has served without a zone
// keeps that place through restarts and upgrades, which must not move replicas.

// A zoneDeclaration is the state of a node that declares its zone.
type zoneDeclaration struct {
	due     bool      // set for the rest of the stay, because a concurrent operation can replace the declaration
	retryAt time.Time // after a failed save
}

// isNewcomer reports whether a node that a Welcome lists was not a member by that listing before.
func (n *Node) isNewcomer(m *message.Welcome) bool {
	if n.discarded != nil {
		return n.zone.due || lostZone(n.discarded, m.Peer, n.replica.Policy())
	}
	hasExited := n.past.Own != nil
	return hasExited || firstToEnter(m)
}

// firstToEnter reports whether a Welcome that lists the node shows that no process has been a member
// by that listing. Otherwise the node may only have restarted without its state.
func firstToEnter(m *message.Welcome) bool {
	id := m.Peer.Key()

	// The tables in a Welcome may be partial, but an entry comes with its record.
	if !slices.ContainsFunc(m.Entries, func(e *placement.Entry) bool { return e.Key() == id }) {
		return false
	}
	served := func(r *liveness.Rec) bool { return r.Node == id && r.Born >= m.Peer.Admitted() }
	return !slices.ContainsFunc(m.Recs, served)
}

// lostZone reports whether a change has left a member without the zone that it had, or has admitted it
// again without one. A node can be removed and inserted again while it is away.
func lostZone(old, cur *placement.Entry, p placement.Policy) bool {
	_, before := old.Winner(p)
	_, after := cur.Winner(p)
	return after.Zone() == "" && (before.Zone() != "" || cur.Admitted() > old.Admitted())
}

// declareZone writes the node's zone if that is due and its entry has none. The operation is a join,
// which needs no operator's signature and cannot undo a concurrent removal.
func (n *Node) declareZone(now time.Time, out *effect.Output) {
	self := n.replica.Detector.Self()
	if !n.zone.due || self.Zone == "" || now.Before(n.zone.retryAt) {
		return
	}

	own := n.replica.Own()
	_, op := own.Winner(n.replica.Policy())
	stays := op.Kind == placement.Present && n.leave == nil && !n.retired
	if !stays || op.Zone() != "" || n.Writing() { // a staged write may be the declaration
		return
	}

	join := placement.Op{Kind: placement.Present, Reason: placement.Met, Weight: op.Weight, Addr: self.Addr}
	join.More = join.More.With(placement.FieldZone, self.Zone)
	n.write(now, []replica.Operation{{ID: n.replica.ID, Known: own, Op: join}}, nil, func(now time.Time, err error, _ *effect.Output) {
		if err != nil {
			n.zone.retryAt = now.Add(zoneRetry * n.cfg.Period)
		}
	}, out)
}

// zoneRetry is the number of Periods between the attempts to save a declaration.
const zoneRetry = 5
