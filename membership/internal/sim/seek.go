package sim

import (
	"errors"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/clusterluck/clusterluck/membership/internal/core"
	"github.com/clusterluck/clusterluck/membership/internal/discovery"
	"github.com/clusterluck/clusterluck/membership/internal/effect"
	"github.com/clusterluck/clusterluck/membership/internal/liveness"
	"github.com/clusterluck/clusterluck/membership/internal/message"
	"github.com/clusterluck/clusterluck/membership/internal/replica"
	"github.com/clusterluck/clusterluck/membership/internal/search"
	"github.com/clusterluck/clusterluck/membership/internal/sim/world"
)

// errDial is the outcome of an attempt that gets no link.
var errDial = errors.New("the dial has failed")

// A searcher is a member or a client, as the seed search uses it.
type searcher interface {
	Isolated() bool
	Searching() bool
	SeedFilter() replica.SeedFilter
	Rejoin(now time.Time, node string, out *effect.Output) message.Ticket
}

// A seeker drives the seed search of a host, as package seeds does. It supplies the timers and the dials.
type seeker struct {
	host   *world.Host
	node   searcher
	tables *core.Node
	links  map[string]bool

	machine  *search.Machine // nil if the host has no seeds
	rng      *rand.Rand
	number   int // of the current alarm; earlier ones are ignored
	pace     *discovery.Pace
	hurry    bool          // the pace is the fast one
	due      time.Duration // of the next lookup
	attempts []*attempt
}

// An attempt is the execution of a [search.Attempt].
type attempt struct {
	search.Attempt
	to     *world.Host    // nil if the address is silent
	until  time.Duration  // when the dial times out
	ticket message.Ticket // of the meeting; 0 until there is a link
}

// asked reports whether t is a meeting that the search has in flight.
func (s *seeker) asked(t message.Ticket) bool {
	return t != 0 && slices.ContainsFunc(s.attempts, func(a *attempt) bool { return a.ticket == t })
}

// monotonic returns the time of the searches, which the skew of a host's clock does not affect.
func (r *Run) monotonic() time.Time { return time.Unix(0, int64(r.world.Now())) }

// hasSeeds reports whether the member of a host has any seeds.
func (r *Run) hasSeeds(h *world.Host) bool {
	return len(r.plan.Hosts[h.Index].Join) > 0 || r.plan.Platform.hasDNS()
}

// startSearch begins the search of a process that was started.
func (r *Run) startSearch(h *world.Host, node searcher, tables *core.Node) {
	rng := rand.New(rand.NewPCG(r.plan.Seed, uint64(h.Index)<<32|uint64(h.Boots())))
	config := search.Config{Addr: h.Addr, Newcomer: h != r.client.host && tables.Alone(), Period: second}

	s := &r.searches[h.Index]
	*s = seeker{
		host: h, node: node, tables: tables, links: make(map[string]bool),
		machine: search.New(r.monotonic(), config), rng: rng, number: s.number,
		pace: discovery.NewPace(discovery.Config{}, rng), hurry: true,
	}
	r.wakeSearch(h, 0)
}

// wakeSearch replaces the alarm of a search.
func (r *Run) wakeSearch(h *world.Host, after time.Duration) {
	s := &r.searches[h.Index]
	s.number++
	r.world.Wake(r.world.Now()+after, alarm(s.number*len(r.searches)+h.Index, looks))
}

// lookUp returns the seed addresses of a host. In a deployment they may be outdated.
func (r *Run) lookUp(h *world.Host) (addrs []string) {
	if h == r.client.host && r.published != nil {
		return slices.Clone(r.published)
	}
	if h == r.client.host || r.plan.Platform.hasDNS() {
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

// search runs the lookup, the dial and the meetings that are due in a host's search.
func (r *Run) search(arg int) {
	s := &r.searches[arg%len(r.searches)]
	h := s.host
	if s.number != arg/len(r.searches) || !h.Running() {
		return
	}
	if h.Stalled() {
		r.wakeSearch(h, second)
		return
	}

	if r.world.Now() >= s.due {
		addrs := r.lookUp(h)
		s.rng.Shuffle(len(addrs), func(i, j int) { addrs[i], addrs[j] = addrs[j], addrs[i] })
		s.machine.Conclude(r.monotonic())
		s.machine.Found(search.Lookup{Addrs: addrs, Complete: true, Resolved: true})
		s.due = r.world.Now() + s.pace.Pause(r.monotonic())
	}

	now := r.monotonic()
	if s.machine.NeedsFilter(now) {
		s.machine.SetFilter(s.node.SeedFilter())
	}
	if next, ok := s.machine.Next(now); ok {
		r.dialSeed(h, next)
	}
	r.wakeSearch(h, r.searchPause(s))

	for _, a := range slices.Clone(s.attempts) {
		switch {
		case a.ticket != 0:
		case a.to != nil && s.links[a.to.Node]:
			r.meetSeed(h, a)
		case r.world.Now() >= a.until:
			r.endAttempt(h, a, search.Outcome{Err: errDial})
		}
	}
}

// searchPause returns the time until a search's next lookup, attempt or timeout.
func (r *Run) searchPause(s *seeker) time.Duration {
	pause := s.due - r.world.Now()
	if turn, ok := s.machine.Due(r.monotonic()); ok {
		pause = min(pause, turn.Sub(r.monotonic()))
	}
	for _, a := range s.attempts {
		if a.ticket == 0 {
			pause = min(pause, a.until-r.world.Now())
		}
	}
	return max(pause, 0)
}

// dialSeed starts an attempt.
func (r *Run) dialSeed(h *world.Host, next search.Attempt) {
	s := &r.searches[h.Index]
	to, silent := r.world.At(h, r.resolve(next.Addr, s.rng))
	a := &attempt{Attempt: next, to: to, until: r.world.Now() + r.world.DialTimeout}
	s.attempts = append(s.attempts, a)
	if silent {
		return
	}
	if to == nil || to.Node == h.Node {
		r.endAttempt(h, a, search.Outcome{Self: to == h, Err: errDial})
		return
	}

	// A link to a node of another ring never keeps out the member with that ID.
	mayDisplace := h == r.client.host || r.plan.Slots > 0 && !r.plan.Hosts[to.Index].Foreign
	displaced := mayDisplace && r.world.Displace(h, to)
	if displaced || !s.links[to.Node] {
		r.world.Connect(h, to)
	}

	// A client must know that a link is a seed's before the first message, which can arrive with the link.
	if h == r.client.host {
		r.meetSeed(h, a)
	}
}

// meetSeed continues an attempt whose address has led to a node.
func (r *Run) meetSeed(h *world.Host, a *attempt) {
	s := &r.searches[h.Index]
	rec, known := s.tables.Records().Get(a.to.Node)
	entry, _ := s.tables.Entries().Get(a.to.Node)
	liveMember := known && rec.Status == liveness.Alive && entry.Present(s.tables.Settings().Policy)
	if a.Recheck && liveMember {
		r.endAttempt(h, a, search.Outcome{Node: a.to.Node, Rec: rec})
		return
	}
	r.world.Do(h, func(_ world.Process, now time.Time, out *effect.Output) {
		r.world.Logf("%s tries to join through seed %s", h.Node, a.to.Node)
		r.Stats.Searches++
		a.ticket = s.node.Rejoin(now, a.to.Node, out)
	})
}

// endAttempt passes the outcome of an attempt to the search.
func (r *Run) endAttempt(h *world.Host, a *attempt, o search.Outcome) {
	s := &r.searches[h.Index]
	s.attempts = slices.DeleteFunc(s.attempts, func(other *attempt) bool { return other == a })
	s.machine.Finish(r.monotonic(), a.Attempt, o)
	r.wakeSearch(h, 0)
}

// followSearch updates the search of a host after a step of its node.
func (r *Run) followSearch(h *world.Host, c *world.Cause, done []effect.Done) {
	s := &r.searches[h.Index]
	if s.machine == nil {
		return
	}
	if c.What == world.LinkUp || c.What == world.LinkDown {
		s.links[c.Node] = c.What == world.LinkUp
	}
	if !s.machine.Reached() && !s.node.Isolated() {
		s.machine.NoteContact(r.monotonic())
		r.wakeSearch(h, 0)
	}
	if h == r.client.host && r.client.node.TakeLookup() {
		s.hurry = false // so that the fast pace begins again
	}
	if hurry := s.machine.Hurry(r.monotonic(), s.node.Searching()); hurry != s.hurry {
		s.hurry = hurry
		s.due = r.world.Now() + s.pace.Change(r.monotonic(), hurry)
		r.wakeSearch(h, 0)
	}

	for _, a := range slices.Clone(s.attempts) {
		dialed := a.to != nil && a.ticket == 0 && c.Node == a.to.Node
		i := slices.IndexFunc(done, func(d effect.Done) bool { return d.Ticket == a.ticket })
		switch {
		case dialed && c.What == world.LinkUp:
			r.wakeSearch(h, 0)
		case dialed && c.What == world.DialFailed:
			r.endAttempt(h, a, search.Outcome{Err: errDial})
		case a.ticket != 0 && i >= 0:
			rec, _ := s.tables.Records().Get(a.to.Node)
			r.endAttempt(h, a, search.Outcome{Node: a.to.Node, Rec: rec, Err: done[i].Err})
		}
	}
}
