package modelcheck

import (
	"fmt"
	"strconv"

	"github.com/clusterluck/clusterluck/membership/internal/admission"
	"github.com/clusterluck/clusterluck/membership/internal/placement"
)

// A world executes steps on a state. Package admission makes every decision, and a world
// executes the verdicts as package core does, on its own small tables.
type world struct {
	*book
	scope     *Scope
	s         *state
	changed   bool
	senderIDs uint16     // the ring IDs of the message being delivered
	knownIDs  uint16     // those that its receiver had before, and has not discarded since
	senderOwn eid        // its sender's own entry
	fault     string     // the first violation found
	calm      bool       // messages are delivered immediately
	seeded    bool       // the nodes search their seed; see Scope.Seeded
	queue     []envelope // the undelivered messages, while calm
}

func (w *world) flaw(format string, args ...any) {
	if w.fault == "" {
		w.fault = fmt.Sprintf(format, args...)
	}
}

func (w *world) alone(i uint8) bool { return w.s.node[i].table == table{} }

func (w *world) present(e eid) bool { return w.facts[e].present }

// lists reports whether node i has j as a member.
func (w *world) lists(i, j uint8) bool { return w.present(w.s.node[i].table[j]) }

// send sends a message that is not implied by the node's view.
func (w *world) send(m packet) {
	e := envelope{m, w.s.node[m.from].epoch}
	if m.kind == farewell {
		e.epoch = w.s.node[m.from].pastEpoch
	}
	if w.calm {
		w.queue = append(w.queue, e)
	} else if _, added := put(w.s.messages[:], &w.s.nmessages, w.message(e)); added {
		w.changed = true
	}
}

// dull reports whether a gossip message would change nothing. Most would not, and the check
// avoids a copy of the state.
func (w *world) dull(m packet) bool {
	n := &w.s.node[m.to]
	e := n.table[m.from]
	return n.ringIDs&m.ringIDs != 0 && !w.alone(m.to) && n.met&(1<<m.from) != 0 && !w.fenced(e, m.self) && w.merge(e, m.self) == e &&
		(e == m.self || w.present(e)) &&
		n.ringIDs|m.ringIDs == n.ringIDs && (m.entry == 0 || w.merge(n.table[w.facts[m.entry].key], m.entry) == n.table[w.facts[m.entry].key])
}

// removed reports whether j was removed or evicted from the ring of node i.
func (w *world) removed(i, j uint8) bool {
	e := w.s.node[i].table[j]
	return e != 0 && !w.present(e) && w.facts[e].reason != placement.Left
}

// take merges an entry into a node's table, and notifies a node that the entry puts out.
func (w *world) take(i uint8, e eid) {
	if e == 0 {
		return
	}
	k := w.facts[e].key
	n := &w.s.node[i]
	old := n.table[k]
	cur := w.merge(old, e)
	if cur == old {
		return
	}
	n.table[k] = cur
	w.changed = true
	w.judge(i, k)
	if k < nodes && k != i && w.present(old) && !w.present(cur) {
		w.fence(i, k, cur)
	}
}

// settle makes a node standalone if its own entry is a tombstone. An evicted node then starts
// a meeting.
func (w *world) settle(i uint8) {
	n := &w.s.node[i]
	own := n.table[i]
	if own == 0 || n.leaving || w.present(own) {
		return
	}
	host := uint8(0)
	action := w.factsOf(i).Out(false).Action
	if action == admission.Rejoin {
		for j := range uint8(nodes) {
			if host == 0 && j != i && w.lists(i, j) {
				host = 1 << j
			}
		}
	}
	w.reset(i)
	n.staysOut = w.seeded && action == admission.StayOut
	if host != 0 {
		n.asks, n.fresh = host, w.newRingID()
	}
}

func (w *world) reset(i uint8) {
	n := &w.s.node[i]
	n.past, n.left = w.merge(n.past, n.table[i]), n.left|n.ringIDs
	n.table, n.ringIDs, n.met, n.asks, n.fresh, n.leaving, n.heard = table{}, 0, 0, 0, 0, false, 0
	n.epoch, n.pastEpoch, n.unshared = 0, n.epoch, 0
	n.arrival, n.staysOut = admission.ByCommand, false
	w.reborn(i)
	w.changed = true
}

// reborn gives a node a new author, unless its author has written nothing.
func (w *world) reborn(i uint8) {
	if n := &w.s.node[i]; n.count > 0 {
		n.life, n.count, n.home = n.life+1, 0, 0
	}
}

// found creates a ring if the node is standalone.
func (w *world) found(i uint8) {
	if w.alone(i) {
		w.s.node[i].ringIDs = w.newRingID()
		w.write(i, i, 0, 0, placement.Founded)
	}
}

// newRingID returns a ring ID that no ring has.
func (w *world) newRingID() uint16 {
	if w.s.rings == ringsMax {
		panic("modelcheck: the scope is too large: too many rings")
	}
	w.s.rings++
	return 1 << (w.s.rings - 1)
}

// write makes node i perform an operation on key k that supersedes the entry on.
// In a meeting, told is the other side's entry for the node. Otherwise it is 0.
func (w *world) write(i, k uint8, on, told eid, reason placement.Reason) {
	n := &w.s.node[i]
	if tomb := w.epochs[n.epoch].tomb; tomb != 0 && w.facts[tomb].key == k {
		on = w.merge(on, tomb)
	}
	if n.restored {
		w.noteWritten(i, k, reason)
	}
	if n.count == 0 {
		admitted := n.table[i]
		if admitted == 0 && reason == placement.Met {
			admitted = w.senderOwn
		}
		home := admission.Homes(w.identity(n.ringIDs, 0).RingIDs).Of(w.entries[admitted])
		id, _ := strconv.ParseUint(string(home), 16, 8)
		n.home = uint8(id)
	}
	e := w.book.write(writing{i, n.life, n.count, n.home, k, reason, on, w.latest(i)})
	n.count++
	r := record{i, n.life, n.count, n.home, k, reason, e, n.table[i], told}
	if r.own == 0 {
		r.own = e
	}
	w.unique(r)
	w.s.addRecord(w.record(r))
	w.take(i, e)
}

// latest returns the time of the latest operation that a node knows of.
func (w *world) latest(i uint8) uint64 {
	n := &w.s.node[i]
	last := w.facts[n.past].latest
	for _, e := range n.table {
		last = max(last, w.facts[e].latest)
	}
	return last
}

// full reports whether a node's table has reached its limit of IDs.
func (w *world) full(i uint8) bool {
	known := 0
	for _, e := range w.s.node[i].table {
		known += int(bit(e != 0))
	}
	return w.scope.Room > 0 && known >= w.scope.Room
}
