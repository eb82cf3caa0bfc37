package modelcheck

import "github.com/clusterluck/clusterluck/membership/internal/placement"

// A Step is one transition. A is a node and B is a key: 0, 1 and 2 are the nodes a, b and c,
// and 3 and 4 are IDs without a running node.
type Step struct {
	Do   Do
	A, B uint16
}

// A Do is the kind of a [Step].
type Do uint8

// The kinds of step: commands, node events and message deliveries.
const (
	Insert  Do = iota // A inserts B
	Update            // A changes the weight of B
	Remove            // A removes B
	Evict             // like Remove, but B rejoins automatically
	Leave             // A begins to leave
	Meet              // A starts a meeting with B
	Collect           // A deletes the tombstone of B, and begins an epoch
	Seek              // A searches its seed B

	Depart  // A finishes leaving, whether or not any member knows
	Save    // A writes to its disk
	Restart // A crashes, and restarts with its current state
	Restore // A crashes, and restarts from an older disk
	Forget  // A crashes, and loses its disk

	deliver // delivers message A
	tell    // delivers key B%keys of view A to node B/keys%nodes; B/keys/nodes is the kind of message
)

// do executes a step, and reports whether the state changed.
func (w *world) do(x Step) bool {
	w.changed = false
	i, k := uint8(x.A), uint8(x.B)
	switch x.Do {
	case deliver:
		w.receive(w.messages[x.A])
	case tell:
		w.receive(w.told(x))
	case Depart:
		w.reset(i)
	case Save:
		w.s.node[i].disk, w.changed = w.s.node[i].memory, true
		w.s.saves--
	case Restart, Restore, Forget:
		w.crash(x.Do, i)
	default:
		w.command(x.Do, i, k)
	}
	if w.changed && !w.calm {
		if w.s.falls == 0 {
			for i := range w.s.node {
				w.s.node[i].disk = memory{} // no crash remains that could read it
			}
		}
		for i := range uint8(nodes) {
			w.spread(i)
		}
	}
	return w.changed
}

// told returns the message that a tell step delivers.
func (w *world) told(x Step) envelope {
	v := &w.views[x.A]
	return envelope{v.message(x), v.epoch}
}

func (v *view) message(x Step) packet {
	to, k := uint8(x.B/keys%nodes), x.B%keys
	if x.B >= 2*keys*nodes {
		return packet{inviting, v.from, to, v.ringIDs, v.table[v.from], v.table[to]}
	}
	if x.B >= keys*nodes {
		return packet{asking, v.from, to, v.ringIDs, v.table[v.from], v.table[to]}
	}
	if k == uint16(v.from) { // every message carries the sender's entry
		return packet{gossip, v.from, to, v.ringIDs, v.table[v.from], 0}
	}
	return packet{gossip, v.from, to, v.ringIDs, v.table[v.from], v.table[k]}
}

// command executes a user's command, unless it would have no effect.
// Node i executes it, and k is the node or key that it names.
func (w *world) command(what Do, i, k uint8) {
	n := &w.s.node[i]
	neverLeft := n.past == 0
	mayOnlyLeave := w.scope.Apart && !w.calm && neverLeft // see Scope.Apart; the setup is exempt
	if n.leaving || mayOnlyLeave && what != Leave {
		return
	}

	// A standalone node founds a ring before it writes. That changes its table, so Insert and
	// Update read the entry again.
	known := n.table[k]
	room := known != 0 || !w.full(i) // only a new ID needs capacity
	switch {
	case what == Meet && i != k && n.asks&(1<<k) == 0:
		n.asks |= 1 << k
		if w.alone(i) && n.fresh == 0 {
			n.fresh = w.newRingID()
		}
	case (what == Insert || what == Update) && i == k && w.alone(i):
		w.found(i) // this writes the node's own entry
	case what == Insert && !w.present(known) && room:
		w.found(i)
		w.write(i, k, n.table[k], 0, placement.Inserted)
	case what == Update && room:
		w.found(i)
		w.write(i, k, n.table[k], 0, placement.Updated)
	case what == Remove && i != k && w.present(known):
		w.write(i, k, known, 0, placement.Removed)
	case what == Evict && i != k && w.present(known):
		w.write(i, k, known, 0, placement.Evicted)
	case what == Leave && !w.alone(i):
		w.write(i, i, n.table[i], 0, placement.Left)
		n.leaving = true
	case what == Seek:
		w.seek(i)
	case what == Collect && w.collect(i, k):
		// collect has deleted the tombstone.
	default:
		return
	}

	// Only a command with an effect counts toward Scope.Ops.
	w.s.ops--
	w.changed = true
}

// crash restarts a node, with the disk that how selects.
func (w *world) crash(how Do, i uint8) {
	n := &w.s.node[i]
	before := n.memory
	switch how {
	case Restore:
		n.memory = n.disk
		n.life = before.life
	case Forget:
		n.memory = memory{life: before.life}
		n.disk = n.memory
	}
	n.asks, n.fresh, n.leaving, n.unshared = 0, 0, false, 0
	n.staysOut = false
	n.restored = n.restored || how != Restart && w.scope.collects()
	if own := n.table[i]; own != 0 && !w.present(own) {
		n.past, n.left = w.merge(n.past, own), n.left|n.ringIDs
		n.table, n.ringIDs, n.met, n.epoch, n.pastEpoch = table{}, 0, 0, 0, n.epoch
	}
	w.reborn(i)
	n.heard = w.knows(&n.memory)
	w.s.falls--
	w.changed = true
	for at, id := range w.s.records[:w.s.nrecords] {
		if w.remembers(&before, id) && !w.remembers(&n.memory, id) {
			w.s.lost |= 1 << at
		}
	}
}

// spread adds a node's current view to the network, from which its messages may be delivered
// at any later time, or never.
func (w *world) spread(i uint8) {
	n := &w.s.node[i]
	v := view{from: i, ringIDs: n.ringIDs, asks: n.asks, table: n.table, epoch: n.epoch}
	if w.alone(i) {
		v.ringIDs = n.fresh
	} else {
		v.to = w.links(i)
	}
	if v.to|v.asks != 0 || v.epoch != 0 {
		put(w.s.views[:], &w.s.nviews, w.view(v))
	}
}

// links returns a node's peers as a bitmap. Two nodes are linked if either lists the other. A
// node sends only its own entry to a peer that it does not list.
func (w *world) links(i uint8) (to uint8) {
	for j := range uint8(nodes) {
		if i != j && (w.lists(i, j) || w.lists(j, i)) {
			to |= 1 << j
		}
	}
	return to
}

// recordsExplored limits the operations of a state with several epochs from which the search continues.
// The rest of recordsMax is for those that the nodes write until they are quiescent.
const recordsExplored = 11

// steps appends the steps that are possible in the current state.
func (w *world) steps(dst []Step) []Step {
	s := w.s
	if len(w.epochs) > 1 && s.nrecords > recordsExplored {
		return dst // repeated messages of two epochs can make a node rejoin any number of times
	}

	for _, id := range s.views[:s.nviews] {
		dst = w.tellSteps(dst, id)
	}
	for _, m := range s.messages[:s.nmessages] {
		dst = append(dst, Step{deliver, m, 0})
	}
	if s.ops > 0 {
		dst = append(dst, w.scope.May...)
	}
	return w.nodeSteps(dst)
}

// tellSteps appends a step for each message that a view stands for. [view.message] decodes them.
func (w *world) tellSteps(dst []Step, id vid) []Step {
	const asks, invites = keys * nodes, 2 * keys * nodes // offsets in Step.B; gossip starts at 0
	v := &w.views[id]
	for to := range uint16(nodes) {
		if v.asks&(1<<to) != 0 {
			dst = append(dst, Step{tell, id, asks + keys*to})
		}
		n := &w.s.node[to]
		lags := n.ringIDs&v.ringIDs != 0 && w.later(v.epoch, n.epoch)
		if lags && to != uint16(v.from) {
			dst = append(dst, Step{tell, id, invites + keys*to})
		}

		// Gossip goes only to peers. A peer that is not a member gets only the sender's own entry.
		if v.to&(1<<to) == 0 {
			continue
		}
		member := w.present(v.table[to])
		for k, e := range v.table {
			x := Step{tell, id, keys*to + uint16(k)}
			sent := e != 0 && (member || k == int(v.from))
			if sent && !w.dull(v.message(x)) {
				dst = append(dst, x)
			}
		}
	}
	return dst
}

// nodeSteps appends the possible departures, saves and crashes of each node.
func (w *world) nodeSteps(dst []Step) []Step {
	s := w.s
	for i := range uint16(nodes) {
		n := &s.node[i]
		if n.leaving {
			dst = append(dst, Step{Depart, i, 0})
		}
		if s.saves > 0 && n.memory != n.disk {
			dst = append(dst, Step{Save, i, 0})
		}
		if s.falls == 0 {
			continue
		}
		for _, how := range w.scope.Falls {
			if how != Restore || n.memory != n.disk {
				dst = append(dst, Step{how, i, 0})
			}
		}
	}
	return dst
}
