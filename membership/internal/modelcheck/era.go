package modelcheck

import (
	"cmp"
	"slices"

	"github.com/clusterluck/clusterluck/membership/internal/placement"
)

// An era is core.Era. The book numbers them, and 0 is the first of every ring.
type era struct {
	count  uint8  // of collections
	by     uint8  // the collector, which stands for the random part of the ID
	parent uint16 // the number of the era before
	tomb   eid    // the entry that was deleted
}

// An envelope is a message with the era of its sender.
type envelope struct {
	message
	era uint16
}

// later reports whether era x has a greater ID than era y.
func (b *book) later(x, y uint16) bool {
	p, q := b.eras[x], b.eras[y]
	return cmp.Or(cmp.Compare(p.count, q.count), cmp.Compare(p.by, q.by), cmp.Compare(x, y)) > 0
}

func (b *book) supersedes(e, o eid) bool { return b.entries[e].Supersedes(b.entries[o]) }

// binds is core's function of that name.
func (b *book) binds(tomb eid, tombEra uint16, own eid, ownEra uint16) bool {
	return b.eras[tombEra].count+1 >= b.eras[ownEra].count || b.supersedes(tomb, own)
}

// collected returns the deleted entry that covers an operation, in an era or its ancestors.
func (b *book) collected(era uint16, id rid) (tomb eid) {
	for ; era != 0; era = b.eras[era].parent {
		if t := b.eras[era].tomb; b.covers(t, id) && (tomb == 0 || !b.shows(t, id)) {
			tomb = t
		}
	}
	return tomb
}

// collect has node i delete the tombstone of k, if all members have voted. Any node may
// collect, at any age of the tombstone.
func (w *world) collect(i, k uint8) bool {
	n := &w.s.node[i]
	if !w.entries[n.table[k]].Collectable() {
		return false
	}
	for j := range uint8(nodes) {
		if j != i && w.lists(i, j) && !w.voted(j, n) {
			return false
		}
	}
	w.advance(i, number(w.eraOf, &w.eras, era{w.eras[n.era].count + 1, i, n.era, n.table[k]}))
	return true
}

// voted reports whether the vote of j can have reached a node: j has been in the node's era,
// and the node has all that j had then. The vote survives a crash of j.
func (w *world) voted(j uint8, n *node) bool {
	if o := &w.s.node[j]; w.calm {
		return o.era == n.era && o.table == n.table
	}
next:
	for _, id := range w.s.views[:w.s.nviews] {
		v := &w.views[id]
		if v.from != j || v.era != n.era || v.ringIDs&n.ringIDs == 0 || v.table[j] == 0 {
			continue
		}
		for k, e := range v.table {
			if w.merge(n.table[k], e) != n.table[k] {
				continue next
			}
		}
		return true
	}
	return false
}

// advance is core's function of that name.
func (w *world) advance(i uint8, next uint16) {
	n, tomb := &w.s.node[i], w.eras[next].tomb
	k := w.facts[tomb].key
	if n.table[k] != 0 {
		w.take(i, tomb)
	}
	if n.table[k] == tomb && k != i {
		n.table[k] = 0
		n.met &^= 1 << k
	}
	n.era, w.changed = next, true
	w.judge(i, k)
}

// receive is what a node does with a message from any era.
func (w *world) receive(e envelope) {
	n := &w.s.node[e.to]
	alone, before := w.alone(e.to), n.era
	switch {
	case alone:
		n.era = e.era
		w.handle(e.message)
	case e.kind == farewell:
		if mine := n.table[e.from]; (mine != 0 || n.era == 0) && w.binds(e.entry, e.era, mine, n.era) {
			w.handle(e.message)
		}
	case e.era == n.era:
		w.handle(e.message)
	default:
		w.acrossEras(e)
	}
	w.settle(e.to)
	if w.alone(e.to) {
		n.era = 0
	} else if alone || n.era != before {
		n.restored = n.restored || w.outdated(n.era)
	}
}

// outdated reports whether any node is, or has been, in a later era.
func (w *world) outdated(era uint16) bool {
	return slices.ContainsFunc(w.s.node[:], func(o node) bool { return w.later(o.era, era) }) ||
		slices.ContainsFunc(w.s.views[:w.s.nviews], func(v vid) bool { return w.later(w.views[v].era, era) })
}

// acrossEras is what a member does with a message from another era.
func (w *world) acrossEras(e envelope) {
	m, n := e.message, &w.s.node[e.to]
	switch asked := n.asks&(1<<m.from) != 0; {
	case m.kind == gossip && n.ringIDs&m.ringIDs == 0:
		w.reunite(m)
	case m.kind == gossip:
		if w.fenced(n.table[m.from], m.self) {
			w.handle(m)
		}
	case m.kind == refusal:
		if w.calm && w.later(n.era, e.era) {
			n.asks &^= 1 << m.from // the meeting cannot succeed, and times out
		}
		if w.binds(m.entry, e.era, n.table[m.to], n.era) {
			w.handle(m)
		}
	case m.kind == asking || m.kind == rejoining:
		if w.later(n.era, e.era) {
			m.self, m.entry = 0, 0
			w.handle(m)
		} else if w.accepts(m) && w.catchUp(e, true, m.kind == asking) {
			w.handle(m)
		}
	case w.later(n.era, e.era):
	case m.kind == rejoined:
		if n.left&m.ringIDs == 0 && w.catchUp(e, true, asked) && !n.leaving {
			w.enter(m)
			w.take(m.to, m.self)
		}
	case w.catchUp(e, m.kind == welcome && asked, asked):
		w.handle(m)
	}
	if !w.alone(m.to) {
		for _, carried := range n.carried {
			if !w.supersedes(w.eras[n.era].tomb, carried) || w.facts[w.eras[n.era].tomb].key != w.facts[carried].key {
				w.take(m.to, carried)
			}
		}
	}
	if w.alone(m.to) { // core keeps them until it is in a ring again
		w.s.lost |= w.knows(&memory{table: n.carried})
	}
	n.carried = table{}
}

// catchUp is core's function of that name, for a member of an earlier era.
func (w *world) catchUp(e envelope, meeting, explicit bool) bool {
	n := &w.s.node[e.to]
	mine, next := w.eras[n.era], w.eras[e.era]
	switch {
	case n.ringIDs&e.ringIDs == 0:
		return meeting && w.discard(e, func(k uint8) bool { return w.facts[n.table[k]].reason == placement.Removed }, true)
	case w.fenced(n.table[e.from], e.self) && w.binds(n.table[e.from], n.era, e.self, e.era):
		w.send(message{refusal, e.to, e.from, n.ringIDs, 0, n.table[e.from]})
		return false
	case next.parent == n.era:
	case n.era != 0 && next.parent == mine.parent:
		n.era = mine.parent
		w.take(e.to, mine.tomb)
	case w.present(e.entry):
		// A member falls this far behind only through an outdated disk or message.
		return w.discard(e, func(k uint8) bool { return n.unshared&(1<<k) != 0 }, n.restored)
	case explicit:
		return w.discard(e, func(uint8) bool { return false }, true)
	default:
		if !n.leaving {
			w.excuse(n, table{})
			if w.changed = true; e.entry != 0 {
				n.table[e.to] = e.entry
			} else {
				w.write(e.to, e.to, n.table[e.to], 0, placement.Evicted)
			}
		}
		return false
	}
	w.advance(e.to, e.era)
	return true
}

// discard is core's function of that name. If excused is set, operations may be lost by it.
func (w *world) discard(e envelope, carries func(k uint8) bool, excused bool) bool {
	n := &w.s.node[e.to]
	if n.leaving {
		return false
	}
	for k := range uint8(keys) {
		if carries(k) {
			n.carried[k] = n.table[k]
		}
	}
	if excused {
		w.excuse(n, n.carried)
	}
	before := *n
	w.reset(e.to)
	n.past, n.pastEra, n.left, n.asks, n.era = before.past, before.pastEra, before.left, before.asks, e.era
	return true
}

// excuse allows the loss of the operations that a node has, except those that it keeps.
func (w *world) excuse(n *node, kept table) {
	w.s.lost |= w.knows(&n.memory) &^ w.knows(&memory{table: kept})
}

// noteWritten marks a change as unshared if no other member of the ring would merge it.
func (w *world) noteWritten(i, k uint8, reason placement.Reason) {
	n := &w.s.node[i]
	for j := range uint8(nodes) {
		if o := &w.s.node[j]; j != i && (o.ringIDs&n.ringIDs == 0 || !w.later(o.era, n.era)) {
			n.unshared = 0
			return
		}
	}
	if k != i && (reason == placement.Inserted || reason == placement.Updated || reason == placement.Removed) {
		n.unshared |= 1 << k
	}
}
