package core

import (
	"cmp"
	"maps"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/clusterluck/clusterluck/membership/internal/liveness"
	"github.com/clusterluck/clusterluck/membership/internal/merkle"
	"github.com/clusterluck/clusterluck/membership/internal/placement"
)

// A client counts time in ticks, one per Period, so that a pause of its own process is not
// taken for the silence of its sources.
const (
	lateTicks    = 2  // without progress, after which another source is preferred
	dismissTicks = 4  // without progress, after which a source is replaced
	leadTicks    = 2  // for which a source must report more live members to be preferred
	exploreTicks = 5  // between attempts to reach the other side of a partition
	staleTicks   = 10 // without any source, after which the ring must not be used
)

const (
	sourcesWanted = 2 // one that is followed, and one in reserve
	dialsPerTick  = 4 // also the number of members that a client without a source tries at once
)

// A Machine is the protocol state machine of a member, a [Node], or of a [Client].
type Machine interface {
	LinkUp(now time.Time, node string, out *Output)
	LinkDown(now time.Time, node string, hard bool, out *Output)
	DialFailed(now time.Time, node string, refused bool, out *Output)
	Receive(now time.Time, from string, m Message, out *Output)
	Tick(now time.Time, out *Output)
	Deadline() time.Time
	Rejoin(now time.Time, node string, out *Output) Ticket
	Greet(to string, out *Output)
	End(now time.Time, out *Output)
	Loading() bool
	Isolated() bool
	Searching() bool
	SeedFilter() SeedFilter
}

// A Client follows a ring without being in it. It mirrors the tables of a few members, its
// sources, and publishes those of one. It does not merge them: the two sides of a partition
// declare each other down, so their union would have no live member.
//
// Its methods must be called by one goroutine at a time, with times that do not go back.
type Client struct {
	tables      *Node // holds the published tables, and gets no input
	pinned      Identity
	sources     []*source
	current     *source // nil if none is usable
	last        *source // the one whose tables are published, even if it was dismissed
	links       map[string]bool
	seeds       map[string]int // by node: the tick at which it last answered at a seed address
	next        time.Time      // of the next tick
	ticks       int
	silent      int // ticks without a current source
	dials       int // remaining until the next tick
	memberStats memberStats
}

// NewClient returns a client with the given ID, which must start with [ClientPrefix]. If ring is
// not empty, the client follows only rings of that name.
func NewClient(now time.Time, c Config, id, ring string, rng *rand.Rand) *Client {
	n := New(now, c, State{Ring: ring, Rec: liveness.Rec{Node: id}}, rng, new(Output))
	*n.Records() = merkle.Map[*liveness.Rec]{}
	return &Client{
		tables: n, links: make(map[string]bool), seeds: make(map[string]int), next: now.Add(n.cfg.Period), silent: staleTicks, dials: dialsPerTick,
	}
}

// Tables returns a node that holds the client's ring, for reading only. It is standalone until
// the first ring has arrived.
func (c *Client) Tables() *Node { return c.tables }

// Loading reports whether the client has no ring, or one that no member has confirmed recently.
func (c *Client) Loading() bool { return c.silent >= staleTicks }

// Isolated reports whether the client follows no member at the moment.
func (c *Client) Isolated() bool { return c.current == nil }

// Searching reports whether the client should look up its seeds at short intervals: while it
// follows no member, a standalone node, or a member that may be on the smaller side of a partition.
func (c *Client) Searching() bool {
	return c.current == nil || len(c.pinned.RingIDs) == 0 || c.memberStats.of(c.tables.Entries(), c.tables.Records()).minority()
}

// SeedFilter returns the filter for the client's current state.
func (c *Client) SeedFilter() SeedFilter {
	switch {
	case c.current == nil:
		return SeedFilter{}
	case !c.Searching():
		return SeedFilter{staysOut: true}
	}
	return c.tables.liveSeeds()
}

// Rejoin makes a node that answered at a seed address a source. It ends once the node's tables
// have arrived.
func (c *Client) Rejoin(_ time.Time, node string, out *Output) Ticket {
	t, s := c.tables.ticket(), c.source(node)
	if s == nil {
		s = c.enlist(node, out)
	}
	c.seeds[node] = c.ticks
	if s.seed = true; s.loaded {
		c.tables.done(t, nil, out)
	} else {
		s.tickets = append(s.tickets, t)
	}
	return t
}

// Greet sends a Hello, to which the receiver replies with its own.
func (c *Client) Greet(to string, out *Output) {
	c.tables.send(to, &Hello{Ring: Identity{Name: c.tables.ring.Name}}, out)
}

// End does nothing, because no member tracks a client.
func (c *Client) End(time.Time, *Output) {}

// Saved does nothing, because a client saves no state.
func (c *Client) Saved(time.Time, uint64, error, *Output) {}

// LinkUp reports a new link to a node.
func (c *Client) LinkUp(_ time.Time, node string, out *Output) {
	c.links[node] = true
	if s := c.source(node); s != nil {
		c.open(s, out)
	}
}

// LinkDown reports that the link to a node has ended.
func (c *Client) LinkDown(_ time.Time, node string, _ bool, out *Output) {
	delete(c.links, node)
	c.dismiss(c.source(node), ErrNoAnswer, out)
	c.tend(out)
}

// DialFailed reports that a node could not be reached.
func (c *Client) DialFailed(_ time.Time, node string, _ bool, out *Output) {
	if !c.links[node] {
		c.dismiss(c.source(node), ErrNoAnswer, out)
		c.tend(out)
	}
}

// Receive handles a message from a node. It ignores all but the replies of sources.
func (c *Client) Receive(_ time.Time, from string, m Message, out *Output) {
	s := c.source(from)
	if s == nil {
		return
	}
	var err error
	switch m := m.(type) {
	case *Hello:
		if len(m.Ring.RingIDs) > 0 || c.tables.foreign(m.Ring.Name) {
			err = c.check(s, m.Ring)
		}
	case *Probe:
		if _, ok := m.Body.(*liveness.Ack); ok {
			err = s.handleAck(m.Digest, out)
		}
	case *Branches:
		s.handleBranches(m, out)
	case *Items:
		if err = c.check(s, m.Ring); err == nil {
			s.handleItems(m, out)
		}
	}
	if err != nil {
		c.dismiss(s, err, out)
	}
	c.tend(out)
	if s.loaded {
		c.finish(s, nil, out)
	}
}

// Deadline returns when [Client.Tick] must be called next.
func (c *Client) Deadline() time.Time { return c.next }

// Tick polls the sources, and replaces those that are silent or redundant.
func (c *Client) Tick(now time.Time, out *Output) {
	if now.Before(c.next) {
		return
	}
	c.next, c.dials = now.Add(c.tables.cfg.Period), dialsPerTick
	c.ticks++
	maps.DeleteFunc(c.seeds, func(_ string, at int) bool { return c.ticks-at > staleTicks })
	for _, s := range slices.Clone(c.sources) {
		if s.lead++; c.current == nil || !s.usable() || s.rank() <= c.current.rank() {
			s.lead = 0
		}
		switch s.idle++; {
		case s.idle >= dismissTicks:
			c.dismiss(s, ErrNoAnswer, out)
		case c.links[s.id]:
			s.poll(out)
		}
	}
	if c.tend(out); c.current == nil {
		if c.silent++; c.Loading() {
			c.tables.ring.RingIDs = nil // so that the driver lets the ring of a seed through
		}
		return
	}
	c.trim(out)
	if c.ticks%exploreTicks == 0 && c.Searching() {
		c.recruit(func(s liveness.Status) bool { return s == liveness.Down }, out)
	}
}

func (c *Client) source(id string) *source {
	if i := slices.IndexFunc(c.sources, func(s *source) bool { return s.id == id }); i >= 0 {
		return c.sources[i]
	}
	return nil
}

// enlist adds a source. Its mirrors start from the published tables, so only differences are sent.
func (c *Client) enlist(id string, out *Output) *source {
	s := &source{id: id, ring: c.pinned, stated: c.pinned, entries: newMirror(c.tables.Entries()), recs: newMirror(c.tables.Records())}
	_, s.seed = c.seeds[id] // a failed dial to its former address may have dismissed it since
	if c.sources = append(c.sources, s); c.links[id] {
		c.open(s, out)
	}
	return s
}

// open starts the exchange with a source on a new link.
func (c *Client) open(s *source, out *Output) {
	c.Greet(s.id, out)
	s.ping(out)
	s.subscribe(out)
}

// dismiss removes a source, which may be nil. The link to a member stays open until it is idle,
// because calls may be using it.
func (c *Client) dismiss(s *source, why error, out *Output) {
	if s == nil {
		return
	}
	c.sources = slices.DeleteFunc(c.sources, func(o *source) bool { return o == s })
	if c.finish(s, why, out); c.current == s {
		c.current = nil
	}
	if !c.tables.present(s.id) || why == ErrOtherRing {
		out.Links = append(out.Links, LinkOp{Op: Drop, Node: s.id})
	}
}

// finish ends the calls of Rejoin that wait for a source.
func (c *Client) finish(s *source, err error, out *Output) {
	for _, t := range s.tickets {
		c.tables.done(t, err, out)
	}
	s.tickets = nil
}

// check returns an error unless a source may be followed in the given ring. The client adopts
// an unrelated ring only as a restart would: from a seed, and when it has no current one.
func (c *Client) check(s *source, ring Identity) error {
	switch {
	case c.tables.foreign(ring.Name):
	case c.pinned.sharesID(ring), s.seed && (c.Loading() || len(c.pinned.RingIDs) == 0):
		return nil
	case len(c.pinned.RingIDs) == 0 && c.tables.present(s.id):
		// The client follows a standalone node, and s is that node.
		return nil
	}
	return ErrOtherRing
}

// ousted reports whether a source is out of the ring without knowing it, so that it would still
// claim keys. If two sources have removed each other, neither is. The published tables stop
// counting once they are stale and most of the source's own members are live, because the cluster
// may have been restored from a backup.
func (c *Client) ousted(s *source) bool {
	by := func(o *source) bool { return o.id != s.id && c.excludes(o, s) && !c.excludes(s, o) }
	if c.last != nil && by(c.last) && (!c.Loading() || s.memberStats.of(&s.entries.whole, &s.recs.whole).minority()) {
		return true
	}
	return slices.ContainsFunc(c.sources, func(o *source) bool { return o.usable() && by(o) })
}

// excludes reports whether the ring of o has removed or forgotten s since s last heard of it.
func (c *Client) excludes(o, s *source) bool {
	ahead := cmp.Compare(Collections(o.ring.Era), Collections(s.ring.Era))
	if ahead < 0 || !o.ring.sharesID(s.ring) {
		return false
	}
	e, listed := o.entries.whole.Get(s.id)
	if !listed {
		return ahead > 0 && len(c.tables.cfg.Operators) == 0 // signatures do not cover epochs
	}
	own, _ := s.entries.whole.Get(s.id)
	config, _ := o.entries.whole.Get(placement.Config)
	return placement.Fenced(e, own) && !e.Member(settingsOf(config).Policy) && c.tables.authorized(e)
}

// tend chooses the source to follow, publishes its tables, and recruits the missing sources.
func (c *Client) tend(out *Output) {
	if c.current != nil && !c.current.usable() {
		c.current = nil
	}
	for _, s := range slices.Clone(c.sources) {
		if s.loaded && c.ousted(s) {
			c.dismiss(s, ErrRemoved, out)
		}
	}
	kept := c.current
	for _, s := range slices.Clone(c.sources) {
		if err := c.check(s, s.ring); s.loaded && err != nil {
			c.dismiss(s, err, out)
		} else if s.usable() && (c.current == nil || (kept == nil || s.lead >= leadTicks) && s.rank() > c.current.rank()) {
			c.current = s
		}
	}
	wanted, eligible := sourcesWanted, func(s liveness.Status) bool { return s < liveness.Down }
	if c.current != nil {
		c.silent = 0
		c.publish(c.current, out)
	} else if wanted = dialsPerTick; c.silent > 0 && c.ticks%2 == 0 {
		eligible = func(liveness.Status) bool { return true } // any member may have restarted
	}
	for len(c.sources) < wanted && c.recruit(eligible, out) {
	}
}

// recruit dials a random member that has an eligible status and is no source yet. It reports
// false if there is none, or if this tick's dials are used up.
func (c *Client) recruit(eligible func(liveness.Status) bool, out *Output) bool {
	if c.dials == 0 {
		return false
	}
	n, picked, seen := c.tables, "", 0
	for e := range n.Members() {
		if r, ok := n.Records().Get(e.Key()); ok && eligible(r.Status) && c.source(r.Node) == nil {
			if seen++; n.rng.IntN(seen) == 0 {
				picked = r.Node
			}
		}
	}
	if picked == "" {
		return false
	}
	c.dials--
	c.enlist(picked, out)
	out.Links = append(out.Links, LinkOp{Op: Dial, Node: picked, Addr: n.addrOf(picked)})
	return true
}

// trim dismisses the usable sources beyond sourcesWanted, those with the lowest rank first.
func (c *Client) trim(out *Output) {
	reserves := slices.DeleteFunc(slices.Clone(c.sources), func(s *source) bool { return s == c.current || !s.usable() })
	slices.SortStableFunc(reserves, func(a, b *source) int { return b.rank() - a.rank() })
	for _, s := range reserves[min(sourcesWanted-1, len(reserves)):] {
		c.dismiss(s, nil, out)
	}
}

// publish makes the tables of a source the client's, and reports the differences as events.
func (c *Client) publish(s *source, out *Output) {
	n := c.tables
	related := c.pinned.sharesID(s.ring)
	name := cmp.Or(n.ring.Name, s.ring.Name)
	c.last, c.pinned, n.ring = s, s.ring, s.ring
	n.ring.Name = name
	if before := n.table.Clone(); before.Sum() != s.entries.whole.Sum() {
		if len(n.cfg.Operators) == 0 {
			n.table.Map = s.entries.whole
		} else {
			c.mergeSigned(s, related, out)
		}
		if before.Sum() != n.table.Sum() {
			c.announce(before, out)
		}
	}
	before := n.Records().Clone()
	*n.Records() = s.recs.whole
	for old, cur := range changes(before, s.recs.whole) {
		if cur == nil || !n.present(cur.Node) || old != nil && old.Status == cur.Status && cur.Restates(old) {
			continue
		}
		n.observe(liveness.Change{Old: old, New: cur, Why: "reported by " + s.id}, out)
		if old != nil && old.Addr != cur.Addr && c.links[cur.Node] && c.source(cur.Node) == nil {
			out.Links = append(out.Links, LinkOp{Op: Drop, Node: cur.Node}) // the old address may be silent
		}
	}
}

// mergeSigned merges the authorized entries of a source. Replacing the table would let a member
// undo an operator's change by omitting it.
func (c *Client) mergeSigned(s *source, related bool, out *Output) {
	n := c.tables
	if !related {
		n.table = placement.Table{}
	}
	for _, e := range changes(n.table.Map, s.entries.whole) {
		switch {
		case e == nil:
		case slices.Contains(n.refusals, e.Hash()): // spares checking its signatures again
		case n.authorized(e):
			n.table.Merge(e)
		default:
			n.refuse(e, out)
		}
	}
}

// announce updates the state that is derived from the table, and reports how the table differs
// from an earlier one.
func (c *Client) announce(before merkle.Map[*placement.Entry], out *Output) {
	n := c.tables
	settings := n.settings
	n.settings, n.index, n.members = settingsOf(n.entry(placement.Config)), nil, 0
	if n.settings != settings {
		out.Events = append(out.Events, Event{Kind: Configured, Settings: n.settings})
	}
	report := func(old, cur *placement.Entry) {
		was, is := old.Member(settings.Policy), cur.Member(n.settings.Policy)
		switch {
		case cur == nil && was:
			out.Events = append(out.Events, Event{Kind: Exited, Node: old.Key()})
		case cur != nil && cur.Key() == placement.Keys:
			n.rotated(cur, out)
		case was || is:
			n.announce(old, cur, was, is, out)
		}
		if was && !is && c.source(old.Key()) == nil {
			out.Links = append(out.Links, LinkOp{Op: Drop, Node: old.Key()})
		}
	}
	for old, cur := range changes(before, n.table.Map) {
		report(old, cur)
	}
	for e := range n.table.All() {
		is := e.Member(n.settings.Policy)
		if is {
			n.members++
		}
		if old, _ := before.Get(e.Key()); is != e.Member(settings.Policy) && old != nil && old.Hash() == e.Hash() {
			report(e, e) // the new policy selects another winner
		}
	}
}
