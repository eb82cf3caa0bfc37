package search

import (
	"cmp"
	"maps"
	"slices"

	"github.com/clusterluck/clusterluck/membership/internal/replica"
)

// A Lookup is the result of looking up one seed.
type Lookup struct {
	Seed     string
	Addrs    []string // in random order
	Complete bool     // the first lookup of every seed has ended
	Resolved bool     // the latest lookup of every seed has succeeded
}

// A seed holds the result of its latest lookup.
type seed struct {
	addrs     []*address
	rechecked bool // one of them has had a recheck since that lookup
}

// An address is one address of a seed, or one that a referral has named.
type address struct {
	addr    string
	seed    *seed           // nil for a referral
	listed  bool            // the seed's latest lookup has returned it
	dialed  uint64          // the number of the last attempt that has started
	ended   uint64          // the greatest number of an attempt that has ended
	self    bool            // that attempt has led to this node, or has failed after an earlier one had
	contact replica.Contact // the last member that it has led to
}

// Found replaces the addresses of a seed, and queues them. They go first, so that a seed with many dead
// addresses does not delay the others.
func (m *Machine) Found(l Lookup) {
	m.complete, m.resolved = l.Complete, l.Resolved
	s := m.seeds[l.Seed]
	if s == nil {
		s = new(seed)
		m.seeds[l.Seed] = s
	}
	s.list(l.Addrs)
	m.sampling.aliases = slices.DeleteFunc(m.sampling.aliases, func(a *address) bool { return !a.listed })

	others := slices.DeleteFunc(m.queue, func(a *address) bool { return a.seed == s })
	m.queue = slices.Concat(s.addrs, others)
	m.filter = nil
}

// list replaces the seed's addresses, and keeps the history of those that remain. The least recently
// dialed go first, because the next lookup may end before all have had their turn.
func (s *seed) list(addrs []string) {
	known := make(map[string]*address, len(s.addrs))
	for _, a := range s.addrs {
		a.listed = false
		known[a.addr] = a
	}

	s.addrs = make([]*address, len(addrs))
	for i, addr := range addrs {
		a := known[addr]
		if a == nil {
			a = &address{addr: addr, seed: s}
		}
		a.listed = true
		s.addrs[i] = a
	}
	slices.SortStableFunc(s.addrs, func(a, b *address) int { return cmp.Compare(a.dialed, b.dialed) })
	s.rechecked = false
}

// queueAll queues the addresses of all seeds.
func (m *Machine) queueAll() {
	for _, name := range slices.Sorted(maps.Keys(m.seeds)) {
		for _, a := range m.seeds[name].addrs {
			if !slices.Contains(m.queue, a) {
				m.queue = append(m.queue, a)
			}
		}
	}
	m.filter = nil
}
