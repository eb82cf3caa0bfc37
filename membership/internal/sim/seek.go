package sim

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/clusterluck/clusterluck/membership/internal/core"
	"github.com/clusterluck/clusterluck/membership/internal/placement"
	"github.com/clusterluck/clusterluck/membership/internal/sim/world"
)

// Pauses between two looks of a node for members, as in package discovery: while it is
// alone they double, and later they are all the same.
const (
	lookMin   = second / 2
	lookMax   = 10 * second
	lookLater = 60 * second
)

// A search is what package membership does with the names in Config.Join: one process
// asks one after the other of the hosts that they lead to, wherever those are now.
type search struct {
	rng    *rand.Rand
	number int           // of the only alarm that counts; 0: the host looks for nobody
	alone  bool          // when it was last called
	pause  time.Duration // after the next look, while it is alone
	due    time.Duration // when to look again
	todo   []int         // hosts that are to be asked yet
	dialed *world.Host   // there is to be a link to it, and then it is asked
	ticket core.Ticket   // of the meeting that is under way
}

// seeks begins the search of a process that was started.
func (r *Run) seeks(h *world.Host, v *view) {
	old := &r.searches[h.Index]
	if len(r.plan.Hosts[h.Index].Join) == 0 {
		return
	}
	rng := rand.New(rand.NewPCG(r.plan.Seed, uint64(h.Index)<<32|uint64(h.Boots())))
	*old = search{rng: rng, number: old.number, alone: v.node.Alone(), pause: lookMin}
	r.wakeSearch(h, 0)
}

// wakeSearch has a search go on after some time, and not before.
func (r *Run) wakeSearch(h *world.Host, after time.Duration) {
	s := &r.searches[h.Index]
	s.number++
	r.world.Wake(r.world.Now()+after, alarm(s.number*len(r.plan.Hosts)+h.Index, looks))
}

// rested puts off the next look.
func (s *search) rested(now time.Duration) {
	pause := lookLater
	if s.alone {
		pause = s.pause
		s.pause = min(2*s.pause, lookMax)
	}
	s.due = now + pause/2 + time.Duration(s.rng.Int64N(int64(pause)))
}

// search goes on with the search of a host.
func (r *Run) search(arg int) {
	h := r.world.Hosts()[arg%len(r.plan.Hosts)]
	s, v := &r.searches[h.Index], &r.views[h.Index]
	if s.number != arg/len(r.plan.Hosts) || !h.Running() {
		return
	}
	if h.Stalled() {
		r.wakeSearch(h, second)
		return
	}
	now := r.world.Now()
	if len(s.todo) == 0 && s.dialed == nil && now >= s.due {
		s.todo = slices.Clone(r.plan.Hosts[h.Index].Join)
		s.rng.Shuffle(len(s.todo), func(i, j int) { s.todo[i], s.todo[j] = s.todo[j], s.todo[i] })
		s.rested(now)
	}
	if v.node.StaysOut() {
		s.todo, s.dialed = nil, nil
	}
	if to := s.dialed; to != nil && v.links[to.Node] {
		s.dialed = nil
		r.world.Do(h, func(_ world.Process, now time.Time, out *core.Output) {
			r.world.Logf("%s looks for a ring at %s", h.Node, to.Node)
			r.Stats.Searches++
			s.ticket = v.node.Rejoin(now, to.Node, out)
		})
		return
	}
	s.dialed = nil
	for len(s.todo) > 0 {
		to := r.world.Hosts()[s.todo[0]]
		s.todo = s.todo[1:]
		if r.knows(v.node, to) {
			continue
		}
		s.dialed = to
		if v.links[to.Node] {
			r.wakeSearch(h, 0)
			return
		}
		r.wakeSearch(h, 6*second) // it may never hear what became of it
		r.world.Connect(h, to)
		return
	}
	r.wakeSearch(h, max(s.due-now, 0))
}

// knows reports whether a node has a member at the address of a host.
func (r *Run) knows(n *core.Node, to *world.Host) bool {
	if n.Alone() {
		return false
	}
	for rec := range n.Records().All() {
		if e, _ := n.Entries().Get(rec.Node); rec.Addr == to.Addr && e.Present(n.Settings().Policy) {
			return true
		}
	}
	return false
}

// followSearch has a search go on when something happened that it waits for.
func (r *Run) followSearch(h *world.Host, v *view, c *world.Cause, done []core.Done) {
	s := &r.searches[h.Index]
	if s.number == 0 {
		return
	}
	if alone := v.node.Alone(); alone != s.alone {
		s.alone, s.pause = alone, lookMin
		if s.due = r.world.Now(); !alone {
			s.rested(s.due)
		}
		if s.ticket == 0 && s.dialed == nil && len(s.todo) == 0 {
			r.wakeSearch(h, s.due-r.world.Now())
		}
	}
	if s.dialed != nil && c.Node == s.dialed.Node && (c.What == world.LinkUp || c.What == world.DialFailed) {
		r.wakeSearch(h, 0)
	}
	for _, d := range done {
		if d.Ticket == s.ticket && s.ticket != 0 {
			s.ticket = 0
			r.wakeSearch(h, 0)
		}
	}
}

// checkReturn sees that a search brings nobody back who was removed (I7): a node that
// replaces its removal by its own word was met because somebody asked for that.
func (r *Run) checkReturn(h *world.Host, c *world.Cause, w *written) {
	if w.op.Reason != placement.Met || w.key != h.Node {
		return
	}
	switch m := c.Msg.(type) {
	case *core.Meet:
		if !m.Auto {
			return
		}
	case *core.Welcome:
		if m.Ticket != r.searches[h.Index].ticket || m.Ticket == 0 {
			return
		}
	default:
		return
	}
	last := r.ledger.lasting(w.key, func(o *written) bool { return w.before.has(o.index) })
	for _, p := range [...]placement.Policy{placement.Latest, placement.AddWins, placement.RemoveWins} {
		if len(last) == 0 || !r.expelled(winner(last, p).op) {
			return
		}
	}
	r.fail(Fence, "%s comes back by a search, though it knows of %v", h.Node, last)
}

// expelled reports whether an operation puts a node out that must not come back by itself.
func (r *Run) expelled(op placement.Op) bool {
	return op.Reason == placement.Removed || op.Reason == placement.Evicted && !r.plan.Core.AutoReadmit
}

// astray returns a node that looks for members and is alone, though one of those that it
// asks runs; empty if there is none.
func (r *Run) astray() string {
	for _, h := range r.world.Hosts() {
		v := &r.views[h.Index]
		if !h.Running() || !v.node.Alone() || v.node.StaysOut() {
			continue
		}
		for _, i := range r.plan.Hosts[h.Index].Join {
			to := r.world.Hosts()[i]
			if to == h || !to.Running() || r.views[i].node.StaysOut() || r.hadDuplicate(to) || r.hadDuplicate(h) {
				continue
			}
			if o := r.views[i].node; o.Ring() == "" || v.node.Ring() == "" || o.Ring() == v.node.Ring() {
				return fmt.Sprintf("%s is alone, though it looks for %s", h.Node, to.Node)
			}
		}
	}
	return ""
}
