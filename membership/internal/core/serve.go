package core

import (
	"slices"
	"strings"
	"time"

	"github.com/clusterluck/clusterluck/membership/internal/liveness"
	"github.com/clusterluck/clusterluck/membership/internal/placement"
)

// ClientPrefix starts the node ID of every [Client]. No member can have such an ID.
const ClientPrefix = "$"

// IsClient reports whether id is the node ID of a client.
func IsClient(id string) bool { return strings.HasPrefix(id, ClientPrefix) }

// pushesPerPeriod limits how often a node notifies its clients of changes.
const pushesPerPeriod = 20

// audience is a node's state for its clients. They are not peers, and the failure detector
// never learns of them.
type audience struct {
	parked []parkedSync // at most one for each linked client
	seen   Digest       // the digest with which all of them were last compared
	fresh  bool         // one has arrived since
	next   time.Time    // the earliest time of the next comparison

	offered bool            // a standalone node presents itself as a ring of one
	own     placement.Table // that ring; empty until a client asks
}

// A parkedSync is a client's Sync, which is answered once the tables differ from it.
type parkedSync struct {
	client string
	*Sync
}

func (a *audience) forget(client string) {
	a.parked = slices.DeleteFunc(a.parked, func(p parkedSync) bool { return p.client == client })
}

// OfferStandalone sets whether the node, while it is standalone, serves clients a ring that
// holds only itself.
func (n *Node) OfferStandalone(offer bool) { n.audience.offered = offer }

// serve handles a message from a client. It never changes the tables.
func (n *Node) serve(now time.Time, client string, m Message, out *Output) {
	switch m := m.(type) {
	case *Hello:
		n.greet(client, out)
	case *Probe:
		if ping, ok := m.Body.(*liveness.Ping); ok {
			n.send(client, &Probe{Body: &liveness.Ack{Seq: ping.Seq}, Digest: n.served(now).Digest()}, out)
		}
	case *Sync:
		n.audience.forget(client)
		n.audience.parked, n.audience.fresh = append(n.audience.parked, parkedSync{client, m}), true
	case *Branches:
		if s := n.served(now); !s.Alone() {
			s.sendBuckets(client, slices.Collect(buckets(&s.table.Map, m.Placement)), slices.Collect(buckets(s.Records(), m.Liveness)), out)
		}
	}
}

// served returns the node whose tables clients copy: this one, or a read-only stand-in. That
// is empty if the node has no complete ring to offer.
func (n *Node) served(now time.Time) *Node {
	if !n.Alone() && !n.Loading() {
		return n
	}
	standIn, a := &Node{id: n.id, ring: Identity{Name: n.ring.Name}, det: n.det}, &n.audience
	if !n.Alone() || n.Out() || !a.offered {
		return standIn
	}
	if a.own.Len() == 0 {
		author, self := placement.NewAuthor(n.rng), n.det.Self()
		op := placement.Op{Kind: placement.Present, Reason: placement.Met, By: n.id, Weight: n.cfg.Weight, Addr: self.Addr}
		op.More = op.More.With(placement.FieldZone, self.Zone)
		a.own.Set(author.Write(now, nil, n.id, op))
		if len(n.cfg.Operators) == 0 { // otherwise settings need a signature
			a.own.Set(author.Write(now, nil, placement.Config, placement.Op{Reason: placement.Founded, By: n.id, Settings: &n.cfg.Settings}))
		}
	}
	standIn.table = a.own
	return standIn
}

// nextPush returns when the parked Syncs are to be compared with the tables, or zero.
func (n *Node) nextPush() time.Time {
	if a := &n.audience; len(a.parked) > 0 && (a.fresh || a.seen != n.Digest()) {
		return a.next.Add(1) // not zero, even before the first push
	}
	return time.Time{}
}

// tickPush answers the parked Syncs that differ from the tables.
func (n *Node) tickPush(now time.Time, out *Output) {
	if !due(n.nextPush(), now) {
		return
	}
	a, s := &n.audience, n.served(now)
	a.seen, a.fresh, a.next = n.Digest(), false, now.Add(n.cfg.Period/pushesPerPeriod)
	a.parked = slices.DeleteFunc(a.parked, func(p parkedSync) bool {
		if s.Alone() {
			n.send(p.client, &Probe{Body: &liveness.Ack{}, Digest: s.Digest()}, out)
			return true
		}
		m := &Branches{Placement: differing(&s.table.Map, p.Placement), Liveness: differing(s.Records(), p.Liveness)}
		if len(m.Placement)+len(m.Liveness) == 0 {
			return false
		}
		n.send(p.client, m, out)
		return true
	})
}
