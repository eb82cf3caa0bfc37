package hashring

import "slices"

// The search of [assigner.spread] is bounded by a number of steps rather than by time,
// so that its result is the same on every machine. Each value of the limit gets baseSteps,
// and stepsPerPair more for each pair of a replica and a node.
const (
	baseSteps    = 1 << 22
	stepsPerPair = 16

	// maxDepth limits the length of a chain, and with it the depth of the recursion.
	maxDepth = 1000
)

// A spreader rearranges a solved assignment so that its new replicas are spread over more
// partitions. The number of new replicas, the zone rule and the quotas are unaffected.
//
// It applies cycles in the flow network of [assigner.balance]. A cycle starts by
// undoing one move of a crowded partition, which leaves one node with a replica too many
// and another with one too few. A chain of transfers in other partitions then carries
// that replica from the first node to the second. If a transfer crowds its own partition,
// that partition is relieved in turn, as in an augmenting path of a bipartite matching.
//
// Every choice in this file is part of the frozen placement of [PartitionTable.Reassign].
type spreader struct {
	*assigner

	// slack is an extra vertex that stands for the rounding of quotas. A transfer to it
	// leaves a replica on a node that may round up, and a transfer from it takes one from
	// a node that may round down.
	slack int32

	// potentials are the dual variables of the flow, by vertex. A cycle preserves the
	// minimum cost exactly if each of its edges costs the difference of their potentials.
	potentials []int64

	offers   [][]int32 // by node: the partitions that it holds or held, in the order of trial
	arrivals []int     // by partition: the number of new replicas
	limit    int       // a partition with more arrivals than this is crowded
	steps    int64     // the remaining budget for this limit

	routes  map[[2]int32]*route // by source and destination; reset in each pass
	journal []transfer          // the transfers of the current attempt, for rollback
}

// A route is the progress of the search for a chain between two vertices. A candidate that
// has failed is not tried again in the same pass, which keeps a pass from taking
// exponential time.
type route struct {
	active bool // the search is on the stack
	next   int  // the first candidate that has not failed
}

// A transfer replaces one node with another in a partition.
type transfer struct {
	partition int
	from, to  int32
}

// spread lowers the largest number of new replicas in any partition, then the number of
// partitions that have that many, and so on down to one new replica per partition.
func (a *assigner) spread() {
	s := spreader{assigner: a, slack: int32(len(a.all)), arrivals: make([]int, a.partitions)}
	for i, node := range a.now.nodes {
		p := i / a.now.width
		s.arrivals[p] += int(a.cost(p, node))
	}
	for s.limit = slices.Max(s.arrivals) - 1; s.limit >= 1; s.limit-- {
		s.steps = baseSteps + stepsPerPair*int64(len(a.now.nodes))*int64(len(a.all))

		// Short chains are cheap to find, and relieve most partitions.
		for _, depth := range []int{1, 3, maxDepth} {
			for s.improvable() {
				if !s.pass(depth) {
					break
				}
			}
		}
	}
}

// improvable reports whether one partition is crowded and another can take a move.
func (s *spreader) improvable() bool {
	return s.steps > 0 && slices.Max(s.arrivals) > s.limit && slices.Min(s.arrivals) < s.limit
}

// pass tries to relieve each crowded partition with chains of at most depth transfers,
// and reports whether it relieved any.
func (s *spreader) pass(depth int) (relieved bool) {
	if s.potentials == nil {
		s.computePotentials()
	}
	s.listOffers()
	s.routes = make(map[[2]int32]*route)
	for p := range s.partitions {
		if s.arrivals[p] > s.limit && s.relieve(p, depth) {
			relieved = true
		}
		s.journal = s.journal[:0]
	}
	return relieved
}

// computePotentials sets each potential to the cost of the cheapest path that ends at its vertex.
// It is the Bellman-Ford algorithm from all vertices at once, which takes at most one round for each.
func (s *spreader) computePotentials() {
	s.potentials = make([]int64, s.slack+1)
	for range s.potentials {
		before := slices.Clone(s.potentials)
		for i, holder := range s.now.nodes {
			s.relaxTransfers(i/s.now.width, holder)
		}

		// An edge of cost 0 leads to the slack from each node that may round up, and from the slack
		// to each node that may round down.
		for _, node := range s.all {
			if s.loads[node] < s.quotas[node].hi {
				s.potentials[s.slack] = min(s.potentials[s.slack], s.potentials[node])
			}
			if s.loads[node] > s.quotas[node].lo {
				s.potentials[node] = min(s.potentials[node], s.potentials[s.slack])
			}
		}
		if slices.Equal(s.potentials, before) {
			return
		}
	}
}

// relaxTransfers lowers the potentials of the nodes that can take over p from its holder.
func (s *spreader) relaxTransfers(p int, holder int32) {
	base := s.potentials[holder] - s.cost(p, holder)
	candidates := s.all
	if base+1 >= 0 {
		// No potential is positive, so only an edge to a previous holder can lower one.
		candidates = s.was.row(p)
	}
	for _, node := range candidates {
		if node != noNode && base < s.potentials[node] && s.canReplace(s.now.row(p), holder, node) {
			s.potentials[node] = min(s.potentials[node], base+s.cost(p, node))
		}
	}
}

// listOffers lists the partitions that each node may pass on. The partitions that a node
// owned come last, because moving one also changes its owner.
func (s *spreader) listOffers() {
	s.offers = make([][]int32, len(s.all))
	owned := make([][]int32, len(s.all))
	for p := range s.partitions {
		for at, node := range s.was.row(p) {
			switch {
			case node == noNode:
			case at == 0:
				owned[node] = append(owned[node], int32(p))
			default:
				s.offers[node] = append(s.offers[node], int32(p))
			}
		}
		for _, node := range s.now.row(p) {
			if s.cost(p, node) == 1 {
				s.offers[node] = append(s.offers[node], int32(p))
			}
		}
	}
	for node := range s.offers {
		s.offers[node] = append(s.offers[node], owned[node]...)
	}
	s.steps -= int64(len(s.now.nodes))
}

// relieve undoes one move of p without crowding another partition. If it fails, it
// changes nothing.
func (s *spreader) relieve(p, depth int) bool {
	mark := len(s.journal)
	for _, previous := range s.was.row(p) {
		for _, holder := range s.now.row(p) {
			undo := transfer{p, holder, previous}
			if previous == noNode || s.cost(p, holder) == 0 || !s.admissible(undo) {
				continue
			}
			s.apply(undo)
			if s.carry(previous, holder, depth) {
				return true
			}
			s.rollback(mark)
		}
	}
	return false
}

// carry completes the open cycle with a chain of at most depth transfers, which moves one
// replica's worth of load between two vertices. If it fails, it changes nothing.
func (s *spreader) carry(from, to int32, depth int) bool {
	if from == to {
		return true
	}
	if depth == 0 {
		return false
	}
	key := [2]int32{from, to}
	r := s.routes[key]
	if r == nil {
		r = new(route)
		s.routes[key] = r
	}
	if r.active {
		return false
	}
	r.active = true
	defer func() { r.active = false }()
	if from == s.slack {
		return s.carryFromSlack(r, to, depth)
	}
	return s.carryFromNode(r, from, to, depth)
}

// carryFromNode continues a chain at a node that has a replica too many. It tries the shortest
// chains first. It makes two rounds over the node's offers, and r.next counts through both.
func (s *spreader) carryFromNode(r *route, from, to int32, depth int) bool {
	// First round: pass a replica directly to the destination.
	offers := s.offers[from]
	for ; r.next < len(offers) && s.steps > 0; r.next++ {
		direct := transfer{int(offers[r.next]), from, to}
		if s.extend(direct, to, 1) {
			return true
		}
	}

	// Keep the replica, if the node's quota allows it. Another node must then give one up.
	withinQuota := s.loads[from] <= s.quotas[from].hi
	preservesCost := s.potentials[from] == s.potentials[s.slack]
	if withinQuota && preservesCost && s.carry(s.slack, to, depth-1) {
		return true
	}

	// Second round: pass a replica to any node, and continue the chain there.
	if depth == 1 {
		return false
	}
	for ; r.next < 2*len(offers) && s.steps > 0; r.next++ {
		p := int(offers[r.next-len(offers)])
		for _, via := range s.all {
			if s.extend(transfer{p, from, via}, to, depth) {
				return true
			}
		}
	}
	return false
}

// carryFromSlack continues a chain at a node that may round its share down.
func (s *spreader) carryFromSlack(r *route, to int32, depth int) bool {
	// An edge from the slack costs 0, so it preserves the cost only between equal potentials.
	slackPotential := s.potentials[s.slack]
	if s.loads[to] >= s.quotas[to].lo && s.potentials[to] == slackPotential {
		// The destination has already given up its replica, and needs no replacement.
		return true
	}
	for ; r.next < len(s.all) && s.steps > 0; r.next++ {
		s.steps--
		node := s.all[r.next]
		maySpare := s.loads[node] > s.quotas[node].lo && s.potentials[node] == slackPotential
		if maySpare && s.carry(node, to, depth) {
			return true
		}
	}
	return false
}

// extend applies a transfer, completes the cycle from there, and then relieves the
// transfer's partition if it has become more crowded. If it fails, it changes nothing.
func (s *spreader) extend(t transfer, to int32, depth int) bool {
	if !s.admissible(t) {
		return false
	}
	mark := len(s.journal)
	tolerated := max(s.limit, s.arrivals[t.partition])
	s.apply(t)
	if s.carry(t.to, to, depth-1) {
		if s.arrivals[t.partition] <= tolerated {
			return true
		}
		if depth > 1 && s.relieve(t.partition, depth-1) {
			return true
		}
	}
	s.rollback(mark)
	return false
}

// admissible reports whether a transfer is possible, and can be part of a cycle that
// preserves the number of new replicas.
func (s *spreader) admissible(t transfer) bool {
	s.steps--
	row := s.now.row(t.partition)
	cost := s.cost(t.partition, t.to) - s.cost(t.partition, t.from)
	return cost == s.potentials[t.to]-s.potentials[t.from] && slices.Contains(row, t.from) && s.canReplace(row, t.from, t.to)
}

func (s *spreader) apply(t transfer) {
	s.replace(t.partition, t.from, t.to)
	s.journal = append(s.journal, t)
}

// rollback reverts transfers, newest first, until the journal has the length mark.
func (s *spreader) rollback(mark int) {
	for _, t := range slices.Backward(s.journal[mark:]) {
		s.replace(t.partition, t.to, t.from)
	}
	s.journal = s.journal[:mark]
}

func (s *spreader) replace(p int, from, to int32) {
	s.put(p, slices.Index(s.now.row(p), from), to)
	s.arrivals[p] += int(s.cost(p, to) - s.cost(p, from))
}
