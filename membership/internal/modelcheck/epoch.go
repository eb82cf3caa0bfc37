package modelcheck

import (
	"cmp"
	"slices"

	"github.com/clusterluck/clusterluck/membership/internal/placement"
)

// An epoch is core.Era. The book numbers them, and 0 is the first of every ring.
type epoch struct {
	count  uint8  // of collections
	by     uint8  // the collector, which stands for the random part of the ID
	parent uint16 // the number of the epoch before
	tomb   eid    // the entry that was deleted
}

// An adoption is core's type of that name, for the rings with the given IDs.
type adoption struct{ ringIDs, from, to uint16 }

// An envelope is a message with the epoch of its sender.
type envelope struct {
	message
	epoch uint16
}

// later reports whether epoch x has a greater ID than epoch y.
func (b *book) later(x, y uint16) bool {
	p, q := b.epochs[x], b.epochs[y]
	return cmp.Or(cmp.Compare(p.count, q.count), cmp.Compare(p.by, q.by), cmp.Compare(x, y)) > 0
}

func (b *book) supersedes(e, o eid) bool { return b.entries[e].Supersedes(b.entries[o]) }

// binds is core's function of that name.
func (b *book) binds(tomb eid, tombEpoch uint16, own eid, ownEpoch uint16) bool {
	return b.epochs[tombEpoch].count+1 >= b.epochs[ownEpoch].count || b.supersedes(tomb, own)
}

// collected returns the deleted entry that covers an operation, in an epoch or its ancestors.
func (b *book) collected(epoch uint16, id rid) (tomb eid) {
	for ; epoch != 0; epoch = b.epochs[epoch].parent {
		if t := b.epochs[epoch].tomb; b.covers(t, id) && (tomb == 0 || !b.shows(t, id)) {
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
	w.advance(i, number(w.epochOf, &w.epochs, epoch{w.epochs[n.epoch].count + 1, i, n.epoch, n.table[k]}))
	return true
}

// voted reports whether the vote of j can have reached a node: j has been in the node's epoch,
// and the node has all that j had then. The vote survives a crash of j.
func (w *world) voted(j uint8, n *node) bool {
	if o := &w.s.node[j]; w.calm {
		return o.epoch == n.epoch && o.table == n.table
	}
next:
	for _, id := range w.s.views[:w.s.nviews] {
		v := &w.views[id]
		if v.from != j || v.epoch != n.epoch || v.ringIDs&n.ringIDs == 0 || v.table[j] == 0 {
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
	n, tomb := &w.s.node[i], w.epochs[next].tomb
	k := w.facts[tomb].key
	if n.table[k] != 0 {
		w.take(i, tomb)
	}
	if n.table[k] == tomb && k != i {
		n.table[k] = 0
		n.met &^= 1 << k
	}
	n.epoch, w.changed = next, true
	w.judge(i, k)
}

// receive handles a message from any epoch.
func (w *world) receive(e envelope) {
	n := &w.s.node[e.to]
	alone, epochBefore, ringsBefore := w.alone(e.to), n.epoch, n.ringIDs
	switch {
	case alone:
		n.epoch = e.epoch
		w.handle(e.message)
	case e.kind == farewell:
		if mine := n.table[e.from]; (mine != 0 || n.epoch == 0) && w.binds(e.entry, e.epoch, mine, n.epoch) {
			w.handle(e.message)
		}
	case e.epoch == n.epoch:
		w.handle(e.message)
	default:
		w.acrossEpochs(e)
	}
	w.settle(e.to)
	if w.alone(e.to) {
		n.epoch = 0
		return
	}

	// A node that enters a past epoch of a ring is as outdated as one that was restored to it. All
	// rings share their first epoch, so a merge can do that without a change of epoch.
	entered := n.ringIDs &^ ringsBefore
	if alone || n.epoch != epochBefore {
		entered = n.ringIDs
	}
	n.restored = n.restored || w.outdated(entered, n.epoch)
}

// outdated reports whether a node with one of the ring IDs is, or has been, in a later epoch.
func (w *world) outdated(ringIDs, epoch uint16) bool {
	if ringIDs == 0 {
		return false
	}
	isAhead := func(o node) bool { return o.ringIDs&ringIDs != 0 && w.later(o.epoch, epoch) }
	wasAhead := func(v vid) bool { return w.views[v].ringIDs&ringIDs != 0 && w.later(w.views[v].epoch, epoch) }
	return slices.ContainsFunc(w.s.node[:], isAhead) || slices.ContainsFunc(w.s.views[:w.s.nviews], wasAhead)
}

// acrossEpochs handles a member's message from another epoch.
func (w *world) acrossEpochs(e envelope) {
	m, n := e.message, &w.s.node[e.to]
	switch asked := n.asks&(1<<m.from) != 0; {
	case m.kind == gossip && n.ringIDs&m.ringIDs == 0:
		w.reunite(m)
	case m.kind == gossip:
		if w.fenced(n.table[m.from], m.self) {
			w.handle(m)
		}
	case m.kind == refusal:
		if w.calm && w.later(n.epoch, e.epoch) {
			n.asks &^= 1 << m.from // the meeting cannot succeed, and times out
		}
		if w.binds(m.entry, e.epoch, n.table[m.to], n.epoch) {
			w.handle(m)
		}
	case m.kind == asking || m.kind == rejoining:
		if w.later(n.epoch, e.epoch) {
			if m.self = 0; n.ringIDs&m.ringIDs != 0 {
				m.entry = 0
			}
			w.handle(m)
		} else if w.accepts(m) && w.catchUp(e, true, m.kind == asking) {
			w.handle(m)
		}
	case w.later(n.epoch, e.epoch):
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
			if !w.supersedes(w.epochs[n.epoch].tomb, carried) || w.facts[w.epochs[n.epoch].tomb].key != w.facts[carried].key {
				w.take(m.to, carried)
			}
		}
	}
	if w.alone(m.to) { // core keeps them until it is in a ring again
		w.s.lost |= w.knows(&memory{table: n.carried})
	}
	n.carried = table{}
}

// catchUp is core's function of that name, for a member of an earlier epoch.
func (w *world) catchUp(e envelope, meeting, explicit bool) bool {
	n := &w.s.node[e.to]
	mine, next := w.epochs[n.epoch], w.epochs[e.epoch]
	switch {
	case n.ringIDs&e.ringIDs == 0:
		if !meeting || n.leaving {
			return false
		}
		w.recordAdoption(adoption{n.ringIDs, n.epoch, e.epoch})
		w.adoptEpoch(e)
		return true
	case w.fenced(n.table[e.from], e.self) && w.binds(n.table[e.from], n.epoch, e.self, e.epoch):
		w.send(message{refusal, e.to, e.from, n.ringIDs, 0, n.table[e.from]})
		return false
	case w.adopted(e):
		w.adoptEpoch(e)
		return true
	case next.parent == n.epoch:
	case n.epoch != 0 && next.parent == mine.parent:
		n.epoch = mine.parent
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
	w.advance(e.to, e.epoch)
	return true
}

// recordAdoption adds an adoption to the state, where it stands for the operation that core sends
// with the ring IDs. If there is no room, the other members reload the ring instead.
func (w *world) recordAdoption(a adoption) {
	if i := slices.Index(w.s.adoptions[:], adoption{}); i >= 0 && !slices.Contains(w.s.adoptions[:], a) {
		w.s.adoptions[i] = a
	}
}

// adopted is core's function of that name, for a single adoption per ring ID.
func (w *world) adopted(e envelope) bool {
	n := &w.s.node[e.to]
	var adopters uint16
	for _, a := range w.s.adoptions {
		covers := w.later(a.to, n.epoch) && w.epochs[a.from].count <= w.epochs[n.epoch].count+1
		if covers && (e.epoch == a.to || w.epochs[e.epoch].parent == a.to) {
			adopters |= a.ringIDs
		}
	}

	// Every common ring ID needs an adoption: the history of any other may include real collections.
	common := n.ringIDs & e.ringIDs
	return common != 0 && common&^adopters == 0
}

// adoptEpoch is core's function of that name.
func (w *world) adoptEpoch(e envelope) {
	n := &w.s.node[e.to]
	own := w.epochs[n.epoch]
	n.epoch = own.parent
	w.take(e.to, own.tomb)
	tomb := w.epochs[e.epoch].tomb
	if mine := n.table[w.facts[tomb].key]; mine == tomb || w.supersedes(tomb, mine) {
		w.advance(e.to, e.epoch)
	}
	n.epoch, w.changed = e.epoch, true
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
	n.past, n.pastEpoch, n.left, n.asks, n.epoch = before.past, before.pastEpoch, before.left, before.asks, e.epoch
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
		if o := &w.s.node[j]; j != i && (o.ringIDs&n.ringIDs == 0 || !w.later(o.epoch, n.epoch)) {
			n.unshared = 0
			return
		}
	}
	if k != i && (reason == placement.Inserted || reason == placement.Updated || reason == placement.Removed) {
		n.unshared |= 1 << k
	}
}
