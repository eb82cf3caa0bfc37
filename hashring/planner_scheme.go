package hashring

import (
	"math/rand/v2"
	"slices"
)

// How a plan is chosen
//
// Planning is a minimum-cost assignment of replicas to nodes. [scheme.populate] makes the cheapest
// assignment, which ignores the loads. A solver then transfers replicas until the loads are even:
// exactly if all sizes are equal (planner_counts.go), and otherwise greedily (planner_sizes.go).
//
// Terms:
//
//   - demand: a partition, as the number and size of the replicas that it needs.
//   - row: the nodes that are assigned to one demand.
//   - scheme: an assignment, with one row for each demand.
//   - price: the cost of assigning a replica to a node, which is that of copying its data there.
//   - bid: an explicit price for one node, such as 0 for a node that has the data. Every node
//     without a bid costs a new copy.
//   - closed: only the nodes with a bid may be assigned to the demand.
//   - excess: a node's load minus its share.

// A price ranks the nodes that could hold a replica. Each level is a thousand times the one
// below, so the sum of prices along a chain of nodes counts new copies first, then copies
// between zones, and then unfinished copies.
type price int32

const (
	priceHeld     price = 0
	priceInFlight price = 1
	priceCrossing price = 1 << 10
	priceLocal    price = 1 << 21 // a new copy from the same zone
	priceRemote   price = priceLocal + priceCrossing
)

// A demand is a partition as the solvers see it.
type demand struct {
	rowShape
	size    int64
	bids    []bid   // the nodes with a price of their own, cheapest first
	closed  bool    // no other node is eligible
	sources []int32 // the zones in which a new copy is local
}

// A bid is the price of a replica on one node.
type bid struct {
	node  int32
	price price
}

// A scheme is a candidate for the target of a plan. Once populated, its rows always follow
// the zone rule; the solvers transfer replicas between nodes until the loads are even.
type scheme struct {
	*fleet
	demands []demand
	quotas  []loadQuota // by active node
	rows    [][]int32   // by demand
	loads   []int64     // by active node
	all     []int32     // the active nodes, shuffled
	random  *rand.Rand
}

func newScheme(f *fleet, demands []demand, quotas []loadQuota, seed uint64) *scheme {
	s := &scheme{
		fleet: f, demands: demands, quotas: quotas,
		rows: make([][]int32, len(demands)), loads: make([]int64, f.active),
		random: rand.New(rand.NewPCG(seed, golden)),
	}
	for _, node := range s.random.Perm(f.active) {
		s.all = append(s.all, int32(node))
	}
	return s
}

// populate fills each row with its preferred nodes, if any, and then with the cheapest
// ones. The zone rule is a matroid, so without preferences the result has the lowest
// price of all schemes, balanced or not.
func (s *scheme) populate(preferred func(p int) []int32) {
	for p, d := range s.demands {
		s.rows[p] = make([]int32, 0, d.width)
		if preferred != nil {
			for _, node := range preferred(p) {
				s.add(p, node)
			}
		}
		for _, b := range d.bids {
			s.add(p, b.node)
		}
	}
	// The vacancies come second, because their choice depends on the loads.
	for p, d := range s.demands {
		for _, zone := range d.sources {
			for s.addAny(p, s.members[zone], zone) {
			}
		}
		for s.addAny(p, s.all, anyZone) {
		}
	}
}

// anyZone stands for all zones.
const anyZone = -1

// addAny adds the emptier of two random candidates to a row, and reports whether the row
// admits any. The candidates are the active nodes of zone.
func (s *scheme) addAny(p int, candidates []int32, zone int32) bool {
	full := len(s.rows[p]) == s.demands[p].width
	if full || len(candidates) == 0 {
		return false
	}
	if zone != anyZone && !s.demands[p].rule.admits(s.rows[p], s.zones, zone) {
		return false
	}

	first := s.draw(p, candidates)
	if first == noNode {
		return false
	}
	second := s.draw(p, candidates)
	// Empty partitions change no load, so they would all prefer the same nodes.
	if s.demands[p].size > 0 && s.excess(second) < s.excess(first) {
		first = second
	}
	s.add(p, first)
	return true
}

// draw returns a random candidate that a row admits, or noNode.
func (s *scheme) draw(p int, candidates []int32) int32 {
	start := s.random.IntN(len(candidates))
	for i := range candidates {
		if node := candidates[(start+i)%len(candidates)]; s.admits(p, node) {
			return node
		}
	}
	return noNode
}

// add appends a node to a row, if the row admits it.
func (s *scheme) add(p int, node int32) {
	if s.admits(p, node) {
		s.rows[p] = append(s.rows[p], node)
		s.loads[node] += s.demands[p].size
	}
}

func (s *scheme) admits(p int, node int32) bool {
	return s.extends(s.rows[p], s.demands[p].rowShape, node)
}

// canTransfer reports whether a complete row still follows the zone rule, and has distinct
// nodes, when to replaces from.
func (s *scheme) canTransfer(p int, from, to int32) bool {
	return s.canEnter(p, from, s.zones[to]) && !slices.Contains(s.rows[p], to)
}

// canEnter reports whether the zone rule lets the replica on from move to a zone.
func (s *scheme) canEnter(p int, from, zone int32) bool {
	return s.zones[from] == zone || s.canLeave(p, from) && s.inZone(s.rows[p], zone) == s.demands[p].rule.level
}

// canLeave reports whether the zone rule lets the replica on from move out of its zone.
func (s *scheme) canLeave(p int, from int32) bool {
	return s.inZone(s.rows[p], s.zones[from]) > s.demands[p].rule.level
}

func (s *scheme) transfer(p int, from, to int32) {
	row := s.rows[p]
	row[slices.Index(row, from)] = to
	s.loads[from] -= s.demands[p].size
	s.loads[to] += s.demands[p].size
}

func (s *scheme) price(p int, node int32) price {
	d := &s.demands[p]
	for _, b := range d.bids {
		if b.node == node {
			return b.price
		}
	}
	if slices.Contains(d.sources, s.zones[node]) {
		return priceLocal
	}
	return priceRemote
}

// excess returns the load of a node above its share.
func (s *scheme) excess(node int32) int64 { return s.loads[node] - s.quotas[node].lo }

// holdings returns the demands of each node's replicas, except the empty ones, whose
// transfer would balance nothing.
func (s *scheme) holdings() [][]int32 {
	held := make([][]int32, s.active)
	for p, row := range s.rows {
		if s.demands[p].size == 0 {
			continue
		}
		for _, node := range row {
			held[node] = append(held[node], int32(p))
		}
	}
	return held
}

// takeRandom removes a random element from a list that is not empty, and returns it. If
// nodes gave up their partitions in order, they would all give up the same ones.
func (s *scheme) takeRandom(list *[]int32) int {
	elements := *list
	at, last := s.random.IntN(len(elements)), len(elements)-1
	taken := elements[at]
	elements[at] = elements[last]
	*list = elements[:last]
	return int(taken)
}

func (s *scheme) withinQuotas() bool {
	for node, q := range s.quotas {
		if s.loads[node] < q.lo || s.loads[node] > q.hi {
			return false
		}
	}
	return true
}

// cheaperThan compares two schemes in the order of their prices.
func (s *scheme) cheaperThan(other *scheme) bool {
	return slices.Compare(s.volumes(), other.volumes()) < 0
}

// volumes returns the total sizes of the copies that have yet to start, of the remote ones
// among them, and of the copies in flight.
func (s *scheme) volumes() []int64 {
	var local, remote, inFlight int64
	for p, row := range s.rows {
		for _, node := range row {
			switch s.price(p, node) {
			case priceLocal:
				local += s.demands[p].size
			case priceRemote:
				remote += s.demands[p].size
			case priceInFlight:
				inFlight += s.demands[p].size
			}
		}
	}
	return []int64{local + remote, remote, inFlight}
}
