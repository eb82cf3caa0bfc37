package modelcheck

import (
	"slices"

	"github.com/clusterluck/clusterluck/membership/internal/admission"
	"github.com/clusterluck/clusterluck/membership/internal/placement"
)

// An epoch stands for a [message.Epoch]. The book numbers them, and 0 is the first of every ring.
type epoch struct {
	count  uint8  // of collections
	by     uint8  // the collector, which stands for the random part of the ID
	parent uint16 // the number of the epoch before
	tomb   eid    // the entry that was deleted
}

// An adoption stands for an [admission.Adoption] for the rings with the given IDs.
type adoption struct{ ringIDs, from, to uint16 }

// An envelope is a message with the epoch of its sender.
type envelope struct {
	packet
	epoch uint16
}

// later reports whether epoch x has a greater ID than epoch y.
func (b *book) later(x, y uint16) bool { return b.epochID(x) > b.epochID(y) }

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

// advance enters the next epoch, and deletes its tombstone.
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

// outdated reports whether a node with one of the ring IDs is, or has been, in a later epoch.
func (w *world) outdated(ringIDs, epoch uint16) bool {
	if ringIDs == 0 {
		return false
	}
	isAhead := func(o node) bool { return o.ringIDs&ringIDs != 0 && w.later(o.epoch, epoch) }
	wasAhead := func(v vid) bool { return w.views[v].ringIDs&ringIDs != 0 && w.later(w.views[v].epoch, epoch) }
	return slices.ContainsFunc(w.s.node[:], isAhead) || slices.ContainsFunc(w.s.views[:w.s.nviews], wasAhead)
}

// catchUp executes the verdict of CatchUp, and reports whether the node is in the epoch of the invitation.
func (w *world) catchUp(e envelope, v admission.Verdict, in admission.Invitation) bool {
	n, f := &w.s.node[e.to], w.factsOf(e.to)
	switch v.Action {
	case admission.Accept:
	case admission.Assume:
		n.epoch = e.epoch
	case admission.Adopt:
		if n.ringIDs&e.ringIDs == 0 {
			w.recordAdoption(adoption{n.ringIDs, n.epoch, e.epoch})
		}
		w.join(e.to, e.ringIDs)
		w.undoCollection(e.to)
		if w.factsOf(e.to).Shared(in.Epoch.Tombs[0]) {
			w.advance(e.to, e.epoch)
		}
		n.epoch, w.changed = e.epoch, true
	case admission.Switch:
		w.undoCollection(e.to)
		w.advance(e.to, e.epoch)
	case admission.Advance:
		w.advance(e.to, e.epoch)
	case admission.Reload, admission.Salvage:
		return w.reload(e, v.Action, in)
	case admission.Discard:
		return w.discard(e, table{}, n.restored || !w.present(e.entry))
	case admission.DropOut:
		w.dropOut(e)
		return false
	case admission.Fence:
		w.fence(e.to, e.from, w.entry(f.LastEntry(in.From)))
		return false
	default:
		return false
	}
	return true
}

func (w *world) undoCollection(i uint8) {
	n := &w.s.node[i]
	own := w.epochs[n.epoch]
	n.epoch = own.parent
	w.take(i, own.tomb)
}

func (w *world) dropOut(e envelope) {
	n := &w.s.node[e.to]
	if n.leaving {
		return
	}
	isExit := func(id rid) bool { return w.records[id].key == e.to && w.records[id].reason >= placement.Removed }
	if merged := n.ringIDs&(n.ringIDs-1) != 0; merged && !n.restored && !slices.ContainsFunc(w.s.records[:w.s.nrecords], isExit) {
		w.flaw("%s is put out of the ring, although its own has only merged with outdated nodes", keyName(e.to))
	}
	w.excuse(n, table{})
	w.changed = true
	if e.entry != 0 {
		n.table[e.to] = e.entry
	} else {
		w.write(e.to, e.to, n.table[e.to], 0, placement.Evicted)
	}
}

// deliverCarried merges the entries that survived a discard.
func (w *world) deliverCarried(i uint8) {
	if n := &w.s.node[i]; w.alone(i) { // core keeps them until it is in a ring again
		w.s.lost |= w.knows(&memory{table: n.carried})
		n.carried, n.carriedIDs = table{}, 0
	}
	w.mergeCarried(i)
}

func (w *world) mergeCarried(i uint8) {
	n := &w.s.node[i]
	w.join(i, n.carriedIDs)
	for _, e := range n.carried {
		if e != 0 && w.factsOf(i).Survives(w.entries[e]) {
			w.take(i, e)
		}
	}
	n.carried, n.carriedIDs = table{}, 0
}

// reload drops a node's tables, except its unshared changes and the unaffected operations.
func (w *world) reload(e envelope, how admission.Action, in admission.Invitation) bool {
	n, unaffected := &w.s.node[e.to], w.factsOf(e.to).Unaffected(in)
	if n.leaving {
		return false
	}
	if len(unaffected) > 0 {
		a := adoption{from: n.epoch, to: e.epoch}
		for _, id := range unaffected {
			a.ringIDs |= 1 << id
		}
		w.recordAdoption(a)
		w.undoCollection(e.to)
	}
	carried := n.table
	for k, entry := range carried {
		carried[k] = w.entry(w.factsOf(e.to).Salvaged(in, unaffected, w.entries[entry]))
	}
	for _, id := range w.s.records[:w.s.nrecords] {
		// A node keeps an unshared change as it wrote it, without what it has merged since.
		if r := w.records[id]; r.node == e.to && r.life == n.life && n.unshared&(1<<r.key) != 0 && w.shows(n.table[r.key], id) {
			carried[r.key] = w.merge(carried[r.key], r.entry)
		}
	}
	n.carriedIDs = n.ringIDs
	// A member falls this far behind only through an outdated disk or message.
	w.discard(e, carried, n.restored)
	if how == admission.Salvage {
		w.join(e.to, e.ringIDs)
		w.mergeCarried(e.to)
	}
	return true
}

// recordAdoption adds an adoption to the state, where it stands for the operation that core sends
// with the ring IDs. If there is no room, the other members reload the ring instead.
func (w *world) recordAdoption(a adoption) {
	if i := slices.Index(w.s.adoptions[:], adoption{}); i >= 0 && !slices.Contains(w.s.adoptions[:], a) {
		w.s.adoptions[i] = a
	}
}

// discard drops a node's tables, except the carried entries. If excused is set,
// operations may be lost by it.
func (w *world) discard(e envelope, carried table, excused bool) bool {
	n := &w.s.node[e.to]
	if n.leaving {
		return false
	}
	n.carried = carried
	if excused {
		w.excuse(n, n.carried)
	}
	before := *n
	w.reset(e.to)
	w.knownIDs = 0 // as in core, the node gains its ring IDs again, and then applies its exit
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
