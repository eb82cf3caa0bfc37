package sim

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/clusterluck/clusterluck/membership/internal/effect"
	"github.com/clusterluck/clusterluck/membership/internal/message"
	"github.com/clusterluck/clusterluck/membership/internal/placement"
	"github.com/clusterluck/clusterluck/membership/internal/replica"
	"github.com/clusterluck/clusterluck/membership/internal/sim/world"
)

// The pace of a seed search, as in packages discovery and membership.
const (
	lookMin     = second / 2  // the first pause between lookups while [core.Node.Searching] holds
	lookMax     = 10 * second // up to which that pause doubles
	lookLater   = 60 * second // the pause otherwise
	seedStagger = 50 * time.Millisecond
)

// A search drives a node as package membership does for Config.Join. It supplies the
// timers and the dials; the node decides when to hurry and which addresses to dial.
type search struct {
	rng      *rand.Rand
	number   int           // of the current alarm; earlier ones are ignored; 0 if the host has no seeds
	hurry    bool          // the last result of Searching
	pause    time.Duration // after the next lookup, while in a hurry
	due      time.Duration // of the next lookup
	queue    []string      // addresses of the last lookup that are not dialed yet
	recheck  bool          // the last lookup may still dial an address that has led to a live member
	referral string        // the address that a seed has named last
	attempts []*attempt
	contacts map[string]replica.Contact // by address
}

// An attempt is a dial of a seed address, and the meeting that follows it.
type attempt struct {
	addr   string
	to     *world.Host    // nil if the address is silent
	until  time.Duration  // when the dial times out
	ticket message.Ticket // of the meeting; 0 until there is a link
}

// asked reports whether t is a meeting that the search has in flight.
func (s *search) asked(t message.Ticket) bool {
	return t != 0 && slices.ContainsFunc(s.attempts, func(a *attempt) bool { return a.ticket == t })
}

// postpone sets the time of the next lookup.
func (s *search) postpone(now time.Duration) {
	pause := lookLater
	if s.hurry {
		pause = s.pause
		s.pause = min(2*s.pause, lookMax)
	}
	s.due = now + pause/2 + time.Duration(s.rng.Int64N(int64(pause)))
}

// seeks begins the search of a process that was started.
func (r *Run) seeks(h *world.Host, v *view) {
	s := &r.searches[h.Index]
	if len(r.plan.Hosts[h.Index].Join) == 0 && !r.plan.Platform.hasDNS() {
		return
	}
	rng := rand.New(rand.NewPCG(r.plan.Seed, uint64(h.Index)<<32|uint64(h.Boots())))
	*s = search{rng: rng, number: s.number, hurry: v.node.Searching(), pause: lookMin, contacts: make(map[string]replica.Contact)}
	r.wakeSearch(h, 0)
}

// wakeSearch replaces the alarm of a search.
func (r *Run) wakeSearch(h *world.Host, after time.Duration) {
	s := &r.searches[h.Index]
	s.number++
	r.world.Wake(r.world.Now()+after, alarm(s.number*len(r.plan.Hosts)+h.Index, looks))
}

// lookUp returns the seed addresses of a host. In a deployment they may be outdated.
func (r *Run) lookUp(h *world.Host) (addrs []string) {
	if r.plan.Platform.hasDNS() {
		return r.otherPods(h)
	}
	if r.plan.Seeding == VirtualSeed {
		return []string{virtualAddr}
	}
	for _, slot := range r.plan.Hosts[h.Index].Join {
		addr := r.slots[slot].Addr
		if r.published != nil {
			addr = r.published[slot]
		}
		if addr != h.Addr {
			addrs = append(addrs, addr)
		}
	}
	return addrs
}

// search runs the lookups, dials and meetings that are due in a host's search.
func (r *Run) search(arg int) {
	h := r.world.Hosts()[arg%len(r.plan.Hosts)]
	s := &r.searches[h.Index]
	if s.number != arg/len(r.plan.Hosts) || !h.Running() {
		return
	}
	if h.Stalled() {
		r.wakeSearch(h, second)
		return
	}
	now := r.world.Now()
	if now >= s.due {
		s.queue, s.recheck = r.lookUp(h), true
		s.rng.Shuffle(len(s.queue), func(i, j int) { s.queue[i], s.queue[j] = s.queue[j], s.queue[i] })
		s.postpone(now)
	}
	s.attempts = slices.DeleteFunc(s.attempts, func(a *attempt) bool { return a.ticket == 0 && now >= a.until })
	r.dialSeed(h, s)
	for _, a := range slices.Clone(s.attempts) {
		if v := &r.views[h.Index]; a.ticket == 0 && a.to != nil && v.links[a.to.Node] {
			r.world.Do(h, func(_ world.Process, now time.Time, out *effect.Output) {
				r.world.Logf("%s tries to join through seed %s", h.Node, a.to.Node)
				r.Stats.Searches++
				a.ticket = v.node.Rejoin(now, a.to.Node, out)
			})
		}
	}
	wait := max(s.due-now, 0)
	if len(s.queue) > 0 {
		wait = min(wait, seedStagger)
	}
	r.wakeSearch(h, wait)
}

// dialSeed dials the next queued address that the node considers worth it.
func (r *Run) dialSeed(h *world.Host, s *search) {
	if len(s.queue) == 0 {
		return
	}
	filter := r.views[h.Index].node.SeedFilter()
	for len(s.queue) > 0 {
		addr := s.queue[0]
		s.queue = s.queue[1:]
		if !filter.WorthDialing(addr) || slices.ContainsFunc(s.attempts, func(a *attempt) bool { return a.addr == addr }) {
			continue
		}
		if filter.Live(s.contacts[addr]) {
			if !s.recheck {
				continue
			}
			s.recheck = false
		}
		backend := r.resolve(addr, s.rng)
		if !filter.WorthDialing(backend) {
			continue // the handshake shows a live member
		}
		to, silent := r.world.At(h, backend)
		if to == nil && !silent || to != nil && to.Node == h.Node {
			continue // refused at once
		}
		s.attempts = append(s.attempts, &attempt{addr: addr, to: to, until: r.world.Now() + r.world.DialTimeout})
		if to == nil {
			return
		}
		// A link to a node of another ring never keeps out the member with that ID.
		displaced := r.plan.Slots > 0 && !r.plan.Hosts[to.Index].Foreign && r.world.Displace(h, to)
		if displaced || !r.views[h.Index].links[to.Node] {
			r.world.Connect(h, to)
		}
		return
	}
}

// followSearch updates the search of a host after a step of its node.
func (r *Run) followSearch(h *world.Host, v *view, c *world.Cause, done []effect.Done) {
	s := &r.searches[h.Index]
	if s.number == 0 {
		return
	}
	wake := false
	if hurry := v.node.Searching(); hurry != s.hurry {
		s.hurry, s.pause, s.due, wake = hurry, lookMin, r.world.Now(), true
		if !hurry {
			s.postpone(s.due)
		}
	}
	s.attempts = slices.DeleteFunc(s.attempts, func(a *attempt) bool {
		if a.to != nil && a.ticket == 0 && c.Node == a.to.Node {
			wake = wake || c.What == world.LinkUp
			return c.What == world.DialFailed
		}
		i := slices.IndexFunc(done, func(d effect.Done) bool { return d.Ticket == a.ticket })
		if i < 0 {
			return false
		}
		if referral, ok := errors.AsType[*effect.Referral](done[i].Err); ok && a.addr != s.referral {
			s.referral, wake = referral.Addr, true
			s.queue = append(s.queue, referral.Addr)
		}
		if rec, ok := v.node.Records().Get(a.to.Node); ok && done[i].Err == nil {
			s.contacts[a.addr] = replica.Contact{Node: rec.Node, Epoch: rec.Epoch}
		}
		return true
	})
	if wake {
		r.wakeSearch(h, 0)
	}
}

// checkReturn checks that a seed search never readmits a removed node (I7). A node may
// supersede its own removal only in a meeting that an operator requested.
func (r *Run) checkReturn(h *world.Host, c *world.Cause, w *written) {
	if w.op.Reason != placement.Met || w.key != h.Node {
		return
	}
	switch m := c.Msg.(type) {
	case *message.Meet:
		if !m.Auto {
			return
		}
	case *message.Welcome:
		if !r.searches[h.Index].asked(m.Ticket) {
			return
		}
	default:
		return
	}
	last := r.ledger.lasting(w.key, func(o *written) bool { return w.before.has(o.index) })
	for _, p := range [...]placement.Policy{placement.Latest, placement.AddWins, placement.RemoveWins} {
		if len(last) == 0 || !r.expelled(winner(last, p).op) || r.collected(winner(last, p)) {
			return
		}
	}
	r.fail(Fence, "%s rejoined through a seed, although it has seen %v", h.Node, last)
}

// expelled reports whether an operation removes a node that must not rejoin automatically.
func (r *Run) expelled(op placement.Op) bool {
	return op.Reason == placement.Removed || op.Reason == placement.Evicted && !r.plan.Core.AutoReadmit
}

// astray describes a node that is standalone although one of its seeds is running, or returns
// "" if there is none.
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
				return fmt.Sprintf("%s is standalone, although it has the seed %s", h.Node, to.Node)
			}
		}
	}
	return ""
}
