package gossip

import (
	"time"

	"github.com/clusterluck/clusterluck/membership/internal/effect"
	"github.com/clusterluck/clusterluck/membership/internal/liveness"
	"github.com/clusterluck/clusterluck/membership/internal/merkle"
	"github.com/clusterluck/clusterluck/membership/internal/mesh"
	"github.com/clusterluck/clusterluck/membership/internal/message"
	"github.com/clusterluck/clusterluck/membership/internal/placement"
)

const (
	// PageBuckets is the number of buckets that two nodes compare at a time. Of a full table
	// that is under 2 MB, which fits into the flow-control window of a link.
	PageBuckets = 64

	// pageTimeout is the number of Periods after which a transfer whose page is not
	// acknowledged is abandoned. The items that have arrived are kept.
	pageTimeout = 4
)

// A transfer is an exchange of items that takes several pages, or whose end matters. A node
// runs one at a time, and compares its tables with no other peer meanwhile: each would send
// the same items.
type transfer struct {
	peer                string         // empty if there is no transfer
	placement, liveness []uint8        // the buckets that remain
	ack                 message.Ticket // of the page in flight
	until               time.Time
}

func (t *transfer) active(now time.Time) bool { return t.peer != "" && now.Before(t.until) }

// A load is the first synchronization after a Welcome, which may hold only part of the ring.
type load struct {
	from  string // the sender of the Welcome; empty if the node is not loading
	fresh bool   // the node knew no other member, so it has nobody to pass the items on to
}

// Loading reports whether the node has entered a ring whose tables it has not yet received
// in full. Its ring may lack members until then.
func (g *Gossip) Loading() bool { return g.load.from != "" }

// BeginLoad records that the node has accepted a Welcome, before it merges that.
func (g *Gossip) BeginLoad(now time.Time, from string) {
	g.load, g.transfer = load{from: from, fresh: g.replica.Size <= 1}, transfer{}
	g.syncAt, g.synced = now, time.Time{}
}

// FirstLoad reports whether the items from a node are the first load of a new member, which
// holds only items that all other members already know.
func (g *Gossip) FirstLoad(from string) bool { return g.load.fresh && from == g.load.from }

// tickLoad asks for the tables, and repeats that once a Period.
func (g *Gossip) tickLoad(now time.Time, out *effect.Output) {
	g.syncAt = now.Add(g.period)
	linked := func(p *mesh.Peer) bool { return p.Member() && !g.absent.Has(p.ID) }
	p := g.mesh.Peer(g.load.from)
	if !linked(p) {
		// A peer without an entry is in another epoch, so it ignores the request. It may also be waiting
		// for this load to end; see [mesh.Mesh.InEpoch].
		p = g.mesh.Pick(func(p *mesh.Peer) bool { return linked(p) && g.replica.Entry(p.ID) != nil })
	}
	if p == nil {
		if g.absent.Has(g.load.from) || !g.replica.Present(g.load.from) || g.mesh.Foreign(g.load.from) {
			g.load = load{} // nobody is left to ask
		}
		return
	}
	// A Sync with equal hashes gets no reply, so send one that cannot match.
	m := &message.Sync{Placement: g.replica.Table.Sums(), Liveness: g.replica.Detector.Records().Sums()}
	m.Placement[0]++
	g.synced = now
	g.mesh.Send(p.ID, m, out)
}

// HandleBranches starts to exchange the buckets that differ.
func (g *Gossip) HandleBranches(now time.Time, from string, m *message.Branches, out *effect.Output) {
	if g.replica.Alone() || g.transfer.active(now) {
		return
	}
	g.transfer = transfer{peer: from}
	g.transfer.placement, g.transfer.liveness = g.replica.BucketsOf(m)
	g.nextPage(now, out)
}

// HandleGot sends the next page, if the acknowledgment is that of the last one.
func (g *Gossip) HandleGot(now time.Time, from string, ack message.Ticket, out *effect.Output) {
	if g.transfer.peer == from && g.transfer.ack == ack {
		g.nextPage(now, out)
	}
}

// LinkDown abandons a transfer with a node whose link has ended.
func (g *Gossip) LinkDown(node string) {
	if g.transfer.peer == node {
		g.transfer = transfer{}
	}
}

// nextPage sends the items of the next buckets, or ends the transfer if none remain.
func (g *Gossip) nextPage(now time.Time, out *effect.Output) {
	t := &g.transfer
	if len(t.placement)+len(t.liveness) == 0 {
		g.transfer, g.load = transfer{}, load{}
		return
	}
	var entries, recs []uint8
	left := PageBuckets
	entries, t.placement, left = message.Cut(t.placement, left)
	recs, t.liveness, _ = message.Cut(t.liveness, left)
	for _, m := range g.replica.Items(entries, recs) {
		g.mesh.Send(t.peer, m, out)
	}
	if len(t.placement)+len(t.liveness) == 0 && !g.Loading() {
		g.transfer = transfer{}
		return
	}
	// The peer replies to Items only if it has something to add. The Got for an empty Rumor
	// follows all such replies, from every version of the protocol.
	t.ack, t.until = g.tickets.Next(), now.Add(pageTimeout*g.period)
	g.mesh.Send(t.peer, &message.Rumor{Ring: g.replica.Ring, Self: g.replica.Own(), Ack: uint64(t.ack)}, out)
}

// Lacking returns the items that the sender of m asks for. The caller must merge m afterward,
// and then call [Gossip.SendItems].
func (g *Gossip) Lacking(m *message.Items) ([]*placement.Entry, []*liveness.Rec) {
	if !m.Want {
		return nil, nil
	}
	return lacking(&g.replica.Table.Map, m.Placement, m.Entries), lacking(g.replica.Detector.Records(), m.Liveness, m.Recs)
}

// SendItems sends entries and records, in as many messages as they need.
func (g *Gossip) SendItems(to string, entries []*placement.Entry, recs []*liveness.Rec, out *effect.Output) {
	for len(entries)+len(recs) > 0 {
		part, left := &message.Items{Ring: g.replica.Ring, Self: g.replica.Own()}, 0
		part.Entries, entries, left = message.Cut(entries, message.MaxItems)
		part.Recs, recs, _ = message.Cut(recs, left)
		g.mesh.Send(to, part, out)
	}
}

// lacking returns the items of some buckets that are not among those given.
func lacking[V merkle.Item](m *merkle.Map[V], at []uint8, given []V) (items []V) {
	there := make(map[uint64]bool, len(given))
	for _, v := range given {
		there[v.Hash()] = true
	}
	for _, i := range at {
		for _, v := range m.Bucket(i) {
			if !there[v.Hash()] {
				items = append(items, v)
			}
		}
	}
	return items
}
