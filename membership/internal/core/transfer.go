package core

import (
	"slices"
	"time"

	"github.com/clusterluck/clusterluck/membership/internal/liveness"
	"github.com/clusterluck/clusterluck/membership/internal/merkle"
)

const (
	// pageBuckets is the number of buckets that two nodes compare at a time. Of a full table
	// that is under 2 MB, which fits into the flow-control window of a link.
	pageBuckets = 64

	// pageTimeout is the number of Periods after which a transfer whose page is not
	// acknowledged is abandoned. The items that have arrived are kept.
	pageTimeout = 4
)

// A transfer is an exchange of items that takes several pages, or whose end matters. A node
// runs one at a time, and compares its tables with no other peer meanwhile: each would send
// the same items.
type transfer struct {
	peer                string  // empty if there is no transfer
	placement, liveness []uint8 // the buckets that remain
	ack                 Ticket  // of the page in flight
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
func (n *Node) Loading() bool { return n.load.from != "" }

// tickLoad asks for the tables, and repeats that once a Period.
func (n *Node) tickLoad(now time.Time, out *Output) {
	n.syncAt = now.Add(n.cfg.Period)
	linked := func(p *peer) bool { return p != nil && p.up && !p.unidentified && !n.absent.has(p.id) }
	p := n.peers.get(n.load.from)
	if !linked(p) {
		p = n.pick(linked)
	}
	if p == nil {
		if n.absent.has(n.load.from) || !n.present(n.load.from) || slices.Contains(n.foreignIDs, n.load.from) {
			n.load = load{} // nobody is left to ask
		}
		return
	}
	// A Sync with equal hashes gets no reply, so send one that cannot match.
	m := &Sync{n.table.Sums(), n.det.Records().Sums()}
	m.Placement[0]++
	n.synced = now
	n.send(p.id, m, out)
}

// handleBranches starts to exchange the buckets that differ.
func (n *Node) handleBranches(now time.Time, from string, m *Branches, out *Output) {
	if n.Alone() || n.transfer.active(now) {
		return
	}
	n.transfer = transfer{
		peer:      from,
		placement: slices.Collect(buckets(&n.table.Map, m.Placement)),
		liveness:  slices.Collect(buckets(n.det.Records(), m.Liveness)),
	}
	n.nextPage(now, out)
}

// nextPage sends the items of the next buckets, or ends the transfer if none remain.
func (n *Node) nextPage(now time.Time, out *Output) {
	t := &n.transfer
	if len(t.placement)+len(t.liveness) == 0 {
		n.transfer, n.load = transfer{}, load{}
		return
	}
	var entries, recs []uint8
	left := pageBuckets
	entries, t.placement, left = cut(t.placement, left)
	recs, t.liveness, _ = cut(t.liveness, left)
	n.sendBuckets(t.peer, entries, recs, out)
	if len(t.placement)+len(t.liveness) == 0 && !n.Loading() {
		n.transfer = transfer{}
		return
	}
	// The peer replies to Items only if it has something to add. The Got for an empty Rumor
	// follows all such replies, from every version of the protocol.
	t.ack, t.until = n.ticket(), now.Add(pageTimeout*n.cfg.Period)
	n.send(t.peer, &Rumor{Ring: n.ring, Self: n.entry(n.id), Ack: uint64(t.ack)}, out)
}

// sendBuckets sends this node's items in some buckets, and asks for those that it lacks.
func (n *Node) sendBuckets(to string, entries, recs []uint8, out *Output) {
	fresh := func() *Items { return &Items{Ring: n.ring, Self: n.entry(n.id), Want: true} }
	m := fresh()
	flush := func(least int) {
		if len(m.Placement)+len(m.Liveness) > 0 && len(m.Entries)+len(m.Recs) >= least {
			n.send(to, m, out)
			m = fresh()
		}
	}
	for _, at := range entries {
		m.Placement = append(m.Placement, at)
		m.Entries = append(m.Entries, n.table.Bucket(at)...)
		flush(itemsMax)
	}
	for _, at := range recs {
		m.Liveness = append(m.Liveness, at)
		m.Recs = append(m.Recs, n.det.Records().Bucket(at)...)
		flush(itemsMax)
	}
	flush(0)
}

// handleItems merges a peer's items, and replies with those that the peer lacks.
func (n *Node) handleItems(now time.Time, from string, m *Items, out *Output) {
	if !n.admit(now, from, m.Ring, m.Self, m.Entries, PassFew, out) {
		return
	}
	n.agree(now, from)
	reply := Items{}
	if m.Want {
		reply.Entries = lacking(&n.table.Map, m.Placement, m.Entries)
		reply.Recs = lacking(n.det.Records(), m.Liveness, m.Recs)
	}
	n.mergeItems(now, from, m, out)
	for len(reply.Entries)+len(reply.Recs) > 0 {
		part, left := &Items{Ring: n.ring, Self: n.entry(n.id)}, 0
		part.Entries, reply.Entries, left = cut(reply.Entries, itemsMax)
		part.Recs, reply.Recs, _ = cut(reply.Recs, left)
		n.send(from, part, out)
	}
}

// mergeItems merges items that came from a peer's tables, and gossips those that other
// members may urgently lack. That excludes the remains of former members that this node
// never knew: a ring may have thousands, and anti-entropy spreads them too.
func (n *Node) mergeItems(now time.Time, from string, m *Items, out *Output) {
	// A new member's first load holds only items that all other members already know.
	known := n.load.fresh && from == n.load.from
	for _, e := range m.Entries {
		if e.Key() != n.id && (known || n.entry(e.Key()) == nil && !e.Present(n.settings.Policy)) {
			n.merge(now, e, out)
		} else {
			n.take(now, e, PassFew, from, out)
		}
	}
	for _, r := range m.Recs {
		if known || r.Status >= liveness.Down && !n.seen(r.Node) && !n.present(r.Node) {
			n.mergeRec(now, r, out)
		} else {
			n.learn(now, r, PassFew, from, out)
		}
	}
}

// buckets yields the buckets whose hashes differ from those of a peer.
func buckets[V merkle.Item](m *merkle.Map[V], theirs []Branch) func(func(uint8) bool) {
	return func(yield func(uint8) bool) {
		for _, b := range theirs {
			if b.Index >= merkle.Fanout {
				continue
			}
			for i, sum := range m.Branch(int(b.Index)) {
				if sum != b.Sums[i] && !yield(b.Index*merkle.Fanout+uint8(i)) {
					return
				}
			}
		}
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
