package sim

import (
	"iter"
	"maps"
	"time"

	"github.com/clusterluck/clusterluck/membership/internal/core"
	"github.com/clusterluck/clusterluck/membership/internal/effect"
	"github.com/clusterluck/clusterluck/membership/internal/liveness"
	"github.com/clusterluck/clusterluck/membership/internal/merkle"
	"github.com/clusterluck/clusterluck/membership/internal/message"
	"github.com/clusterluck/clusterluck/membership/internal/placement"
	"github.com/clusterluck/clusterluck/membership/internal/sim/world"
)

// A view is a node's state after its last step, and the state that its events imply.
type view struct {
	node       *core.Node
	entries    merkle.Map[*placement.Entry]
	recs       merkle.Map[*liveness.Rec]
	epoch      *message.Epoch
	entriesSum uint64
	recsSum    uint64
	ring       map[string]uint16
	status     map[string]liveness.Status
	waiting    map[message.Ticket]Step
	last       effect.Done // of its commands
	policy     placement.Policy
	clashed    bool          // it has detected a duplicate
	others     int           // members that it leaves behind in this step
	exits      int           // how often it came out of a ring
	exited     time.Duration // when it last did
	greeted    time.Duration // when it first received a Hello from a member on its side
	hailed     time.Duration // when it first received one from any member
	ringIDs    []uint64
	writing    bool       // it was waiting for its disk
	owed       []*written // the operations that it had before it reloaded the ring
	links      map[string]bool
	heard      map[uint64]bool // broadcasts, by their numbers
	founding   founding

	opponents map[string]uint64 // by ID: the epoch of a peer's record at its last exchange of a Fork with the node
}

// changed yields the items that differ between two states of a table, in a deterministic
// order. One of each pair is nil if the item was added or deleted.
func changed[V merkle.Item](old, cur *merkle.Map[V]) iter.Seq2[V, V] {
	return func(yield func(V, V) bool) {
		before, after := old.Sums(), cur.Sums()
		for b := range merkle.Fanout {
			if before[b] == after[b] {
				continue
			}
			was, is := old.Branch(b), cur.Branch(b)
			for i := range merkle.Fanout {
				if was[i] != is[i] && !changedBucket(old.Bucket(uint8(b*merkle.Fanout+i)), cur.Bucket(uint8(b*merkle.Fanout+i)), yield) {
					return
				}
			}
		}
	}
}

// changedBucket is like changed for two buckets, whose items are sorted by key.
func changedBucket[V merkle.Item](old, cur []V, yield func(V, V) bool) bool {
	var none V
	for len(old) > 0 || len(cur) > 0 {
		switch {
		case len(cur) == 0 || len(old) > 0 && old[0].Key() < cur[0].Key():
			if !yield(old[0], none) {
				return false
			}
			old = old[1:]
		case len(old) == 0 || cur[0].Key() < old[0].Key():
			if !yield(none, cur[0]) {
				return false
			}
			cur = cur[1:]
		default:
			if old[0].Hash() != cur[0].Hash() && !yield(old[0], cur[0]) {
				return false
			}
			old, cur = old[1:], cur[1:]
		}
	}
	return true
}

// watch checks each step of a node, before its output is executed.
func (r *Run) watch(h *world.Host, c *world.Cause, out *effect.Output) {
	if h == r.client.host {
		r.watchClient(out)
		r.followSearch(h, c, out.Done)
		return
	}
	v := &r.views[h.Index]
	r.noteCause(h, v, c)
	n := v.node // after noteCause, because a boot replaces it
	r.explain(h, c, out)

	// The checks compare the node with v, which still has the tables of the previous step.
	for _, s := range out.Sends {
		r.checkSaid(h, s)
		if s.To == clientID {
			r.checkServed(h, s.Msg)
		}
	}
	if m, ok := c.Msg.(*message.Fork); ok {
		r.checkYield(h, v, m)
	}
	v.noteOpponents(c, out)
	r.watchResets(h, v, out.Events)
	r.watchEpoch(h, v)
	r.checkFounding(h, v, c)
	if out.Save != nil {
		r.checkSave(h, v, out.Save)
	}
	if n.Entries().Sum() != v.entriesSum {
		r.changed = r.world.Now()
		r.checkFence(h, v, c)
		r.checkTable(h, v)
	}
	if n.Records().Sum() != v.recsSum {
		r.checkRecords(h, v)
	}

	// Act as the node's program: consume its events and results, and serve its lease request.
	if len(out.Events) > 0 {
		r.follow(h, v, out.Events)
	}
	for _, d := range out.Done {
		r.ended(h, v, d)
	}
	if out.Lease {
		r.world.Wake(r.world.Now(), alarm(h.Index, leases))
	}

	v.advance()
	r.followSearch(h, c, out.Done)
}

// noteCause records the input of a node's step.
func (r *Run) noteCause(h *world.Host, v *view, c *world.Cause) {
	r.cause = c
	switch {
	case c.What == world.Boot:
		r.booted(h, v)
		if r.hasSeeds(h) {
			r.startSearch(h, v.node, v.node)
		}
	case c.What == world.LinkUp || c.What == world.LinkDown:
		v.links[c.Node] = c.What == world.LinkUp
	case c.What == world.Saved && c.Err != nil:
		r.ledger.annul(h.Index, h.Boots())
	}
	if m, ok := c.Msg.(*message.Hello); ok && m.Self != nil {
		r.noteGreeting(h, v, c.Node)
	}
}

// advance copies the node's current state, as the baseline for the checks of its next step.
func (v *view) advance() {
	n := v.node
	v.others = 0
	if n.Entries().Sum() != v.entriesSum || n.Records().Sum() != v.recsSum {
		v.entries, v.recs = n.Entries().Clone(), n.Records().Clone()
		v.entriesSum, v.recsSum = v.entries.Sum(), v.recs.Sum()
	}
	v.policy, v.epoch, v.writing = n.Settings().Policy, n.Epoch(), n.Writing()
	v.ringIDs = n.Identity().RingIDs
}

// noteGreeting records that a node has received the Hello of a member.
func (r *Run) noteGreeting(h *world.Host, v *view, from string) {
	if v.hailed == 0 {
		v.hailed = r.world.Now()
	}
	if v.greeted == 0 && r.onSideOf(h, from) {
		v.greeted = r.world.Now()
	}
}

// watchResets checks the events by which a node drops its tables, and empties its view.
func (r *Run) watchResets(h *world.Host, v *view, events []effect.Event) {
	for _, e := range events {
		switch e.Kind {
		case effect.Configured:
			v.policy = e.Settings.Policy
			continue
		case effect.Ousted, effect.Left:
			r.note(h, e.Entry, true)
			r.checkOut(h, v, e)
			r.checkExpulsion(h, v, e)
			r.ledger.noteExit(e.Entry, v.policy)
			v.owed = nil
			clear(v.opponents)
		case effect.Reloaded:
			r.watchReload(h, v)
		default:
			continue
		}
		v.entries, v.recs, v.entriesSum, v.recsSum = merkle.Map[*placement.Entry]{}, merkle.Map[*liveness.Rec]{}, 0, 0
	}
}

// booted initializes the view of a new process. Restored state produces no events.
func (r *Run) booted(h *world.Host, v *view) {
	n := h.Process().(*core.Node)
	*v = view{
		node:      n,
		ring:      ringOf(n),
		status:    make(map[string]liveness.Status),
		waiting:   make(map[message.Ticket]Step),
		links:     make(map[string]bool),
		heard:     make(map[uint64]bool),
		opponents: make(map[string]uint64),
	}
	for rec := range n.Records().All() {
		v.status[rec.Node] = rec.Status
	}
	r.checkRestored(h, n)
}

// ringOf returns the weights of all nodes that are in a node's ring.
func ringOf(n *core.Node) map[string]uint16 {
	ring := make(map[string]uint16)
	for e := range n.Entries().All() {
		if _, op := e.Winner(n.Settings().Policy); placement.IsNode(e.Key()) && op.Kind == placement.Present {
			ring[e.Key()] = op.Weight
		}
	}
	return ring
}

// follow applies events to the view, as a user of the node would, and checks that the result
// matches the node's ring (I14).
func (r *Run) follow(h *world.Host, v *view, events []effect.Event) {
	told := false
	for _, e := range events {
		told = told || e.Kind <= effect.Left
		switch e.Kind {
		case effect.Entered, effect.Reweighted:
			v.ring[e.Node] = e.Weight
		case effect.Exited:
			delete(v.ring, e.Node)
		case effect.Ousted, effect.Left:
			v.others = len(v.ring)
			v.exits, v.exited = v.exits+1, r.world.Now()
			clear(v.ring)
			clear(v.status)
		case effect.Reloaded:
			r.Stats.Reloads++
			r.fork.merged = r.world.Now()
			clear(v.ring)
			clear(v.status)
		case effect.Up, effect.Suspected, effect.Down, effect.Departed:
			v.status[e.Node] = e.Rec.Status
			if e.Kind == effect.Down {
				r.checkDown(h, e)
			}
		case effect.Heard:
			r.recordDelivery(h, v, e)
		case effect.Clash:
			v.clashed = true
			r.Stats.Clashes++
		}
	}
	if !told && v.node.Entries().Sum() == v.entriesSum {
		return // no ring event, and no change of the table
	}
	if want := ringOf(v.node); !maps.Equal(v.ring, want) {
		r.fail(Events, "the events of %s describe the ring %v, but it has %v", h.Node, v.ring, want)
	}
}

// ended records and checks the result of a command.
func (r *Run) ended(h *world.Host, v *view, d effect.Done) {
	step, ok := v.waiting[d.Ticket]
	if !ok && !r.searches[h.Index].asked(d.Ticket) {
		r.fail(Answered, "%s completed command %d, which is unknown or already complete", h.Node, d.Ticket)
	}
	if ok && step.Do == Leave && d.Err == nil && d.Acks == 0 && v.others > 0 {
		r.fail(NothingLost, "%s left, but none of the %d other members acknowledged it", h.Node, v.others)
	}
	if ok {
		v.last = d
	}
	delete(v.waiting, d.Ticket)
	r.Stats.Answers++
	if d.Err != nil {
		r.Stats.Refusals++
	}
}
