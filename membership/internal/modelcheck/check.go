package modelcheck

import "github.com/clusterluck/clusterluck/membership/internal/placement"

// outside checks the fence: a node accepts nothing new from a sender that it knows to be out,
// while the sender does not know that.
func (w *world) outside(m packet) {
	mine := w.s.node[m.to].table[m.from]
	for _, id := range w.s.records[:w.s.nrecords] {
		if w.records[id].reason >= placement.Removed && w.shows(mine, id) && !w.covers(m.self, id) && !w.dull(m) {
			w.flaw("%s accepted a change from %s, which is out of the ring: %s", keyName(m.to), keyName(m.from), w.showRecord(w.records[id]))
		}
	}
}

// unique checks that no two operations have the same dot.
func (w *world) unique(r record) {
	for _, id := range w.s.records[:w.s.nrecords] {
		if o := w.records[id]; o.node == r.node && o.life == r.life && o.count == r.count {
			w.flaw("two operations have the same dot: %s", w.showRecord(r))
		}
	}
}

func (w *world) remembers(m *memory, id rid) bool {
	return w.covers(m.table[w.records[id].key], id) || w.covers(m.past, id) || w.collected(m.epoch, id) != 0
}

// knows returns the operations that a member has seen, as a bitmap.
func (w *world) knows(m *memory) (bits uint32) {
	for at, id := range w.s.records[:w.s.nrecords] {
		if w.covers(m.table[w.records[id].key], id) {
			bits |= 1 << at
		}
	}
	return bits
}

// judge checks that a node's entry holds exactly the operations that the node has ever seen,
// except those that were superseded by one of them or collected.
func (w *world) judge(i, k uint8) {
	n := &w.s.node[i]
	n.heard |= w.knows(&n.memory)
	e, shown := n.table[k], 0
	all := w.s.records[:w.s.nrecords]
	for at, id := range all {
		if n.heard&(1<<at) == 0 || w.records[id].key != k {
			continue
		}
		tomb := w.collected(n.epoch, id)
		replaced := tomb != 0 && !w.shows(tomb, id)
		for at, o := range all {
			replaced = replaced || o != id && n.heard&(1<<at) != 0 && w.covers(w.records[o].entry, id)
		}
		switch shows := w.shows(e, id); {
		case shows && replaced:
			w.flaw("%s restored a superseded operation: %s", keyName(i), w.showRecord(w.records[id]))
		case !shows && !replaced && tomb == 0:
			w.flaw("%s lost an operation that was not superseded: %s", keyName(i), w.showRecord(w.records[id]))
		case shows:
			shown++
			w.judgeMeeting(e, id)
		}
	}
	if shown != w.facts[e].ops {
		w.flaw("%s has an operation that no node performed: %s", keyName(i), w.showEntry(e))
	}
}

// judgeMeeting checks that a node which rejoins through a peer supersedes any removal that the
// peer had seen. If the two operations were concurrent, a skewed clock could let the removal
// win, and undo the meeting.
func (w *world) judgeMeeting(e eid, removal rid) {
	if w.records[removal].reason < placement.Removed {
		return
	}
	for _, id := range w.s.records[:w.s.nrecords] {
		if w.shows(e, id) && w.covers(w.records[id].told, removal) {
			w.flaw("a removal is concurrent with a meeting whose peer had seen it: %s", w.showRecord(w.records[removal]))
		}
	}
}

// roundsMax limits the rounds of full exchanges before the nodes must be quiescent. They need
// about four.
const roundsMax = 16

// rest runs a reliable network without further commands until it is quiescent, and checks that
// the nodes have converged.
func (w *world) rest() {
	w.calm = true
	for round := 0; w.fault == ""; round++ {
		w.changed = false
		for i := range uint8(nodes) {
			w.seek(i)
			for j := range uint8(nodes) {
				if i != j {
					w.exchange(i, j)
				}
			}
		}
		switch {
		case w.changed && round == roundsMax:
			w.flaw("the nodes never become quiescent")
		case w.changed:
			continue
		}
		for i := range uint8(nodes) {
			if w.s.node[i].leaving {
				w.reset(i)
			}
		}
		if !w.changed {
			w.agree()
			w.united()
			w.remembered()
			return
		}
	}
}

// exchange delivers all messages from node i to node j, and all that result from them.
func (w *world) exchange(i, j uint8) {
	n := &w.s.node[i]
	if n.asks&(1<<j) != 0 {
		ringIDs := n.ringIDs
		if w.alone(i) {
			ringIDs = n.fresh
		}
		w.send(packet{asking, i, j, ringIDs, n.table[i], n.table[j]})
	}
	if !w.alone(i) && w.links(i)&(1<<j) != 0 {
		if o := &w.s.node[j]; o.ringIDs&n.ringIDs != 0 && w.later(n.epoch, o.epoch) {
			w.send(packet{inviting, i, j, n.ringIDs, n.table[i], n.table[j]})
		}
		w.send(packet{gossip, i, j, n.ringIDs, n.table[i], 0})
		for _, e := range n.table {
			if e != 0 && w.lists(i, j) {
				w.send(packet{gossip, i, j, n.ringIDs, n.table[i], e})
			}
		}
	}
	for at := 0; at < len(w.queue); at++ {
		if m := w.queue[at]; m.kind != gossip || !w.dull(m.packet) {
			w.receive(m)
		}
	}
	w.queue = w.queue[:0]
}

// agree checks that members have equal tables, and that every node that is out knows it.
func (w *world) agree() {
	if w.scope.Apart && (w.lists(1, 2) || w.lists(2, 1)) {
		w.flaw("the rings of b and c merged without a request")
	}
	for i := range uint8(nodes) {
		n := &w.s.node[i]
		if w.alone(i) {
			continue
		}
		if !w.lists(i, i) {
			w.flaw("%s is a member, but its own entry shows it as out", keyName(i))
		}
		if n.left&n.ringIDs != 0 && w.merge(n.table[i], n.past) != n.table[i] {
			w.flaw("%s is back in a ring that has no record of its departure", keyName(i))
		}
		for j := range uint8(nodes) {
			o := &w.s.node[j]
			switch {
			case !w.lists(i, j):
			case w.alone(j):
				w.flaw("%s lists %s, which is standalone", keyName(i), keyName(j))
			case n.ringIDs&o.ringIDs == 0 && (n.ringIDs&o.left != 0 || n.left&o.ringIDs != 0 || w.removed(j, i) || n.met&(1<<j) == 0):
				// Two rings are correct here: one node is out of the other's, or was never in
				// it.
			case n.table != o.table || n.epoch != o.epoch:
				w.flaw("%s lists %s, which has a different table", keyName(i), keyName(j))
			}
		}
	}
}

// remembered checks that no operation is lost, unless its author was out of the ring without
// knowing it, or the nodes that had it lost their state.
func (w *world) remembered() {
	all := w.s.records[:w.s.nrecords]
next:
	for at, id := range all {
		if w.s.lost&(1<<at) != 0 {
			continue
		}
		for i := range w.s.node {
			if w.remembers(&w.s.node[i].memory, id) {
				continue next
			}
		}
		r := w.records[id]
		for _, o := range all {
			if out := w.records[o]; o != id && out.key == r.node && out.reason >= placement.Removed && !w.covers(r.own, o) {
				continue next
			}
		}
		w.flaw("an operation was lost from all tables: %s", w.showRecord(r))
	}
}
