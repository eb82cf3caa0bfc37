package hashring

import "slices"

// balanceCounts brings every load within its quota at the lowest total price. All sizes
// must be 0 or 1, and the scheme must have the lowest price for its present loads.
//
// It is the successive shortest path algorithm for a minimum-cost flow, like
// [assigner.balance], whose choices are frozen. It differs in having prices and rows of
// any width, and in treating the nodes of a zone together, so that the time of a round
// does not depend on the number of nodes.
//
// The quotas can always be met, unless the demands are closed. In that case it stops when
// no path is left.
func (s *scheme) balanceCounts() {
	for s.augment(func(node int32) int64 { return s.loads[node] - s.quotas[node].hi }) {
	}
	for s.augment(s.excess) {
	}
}

// priceUnit is the length of an edge per unit of price. Each edge adds 1 to that, so that
// the shortest of the cheapest paths wins. Such a path never has two edges that exclude
// each other.
const priceUnit = 1 << slotBits

// A flowRound moves replicas along the cheapest paths from nodes with a surplus to nodes
// with a deficit. An edge leads from one node to another that can take over one of its
// replicas, and costs the difference in price.
type flowRound struct {
	*scheme
	surplus  func(node int32) int64
	held     [][]int32 // by node: the demands that it has yet to offer
	distance []int64   // by node, from the nearest node with a surplus

	// These fields serve to measure the distances.
	queue       []int32
	queued      []bool  // by node
	farthest    []int64 // by zone: an upper bound on its distances
	farthestAll int64   // an upper bound on all distances

	// These fields serve to move the replicas.
	cheapest int64            // the cost of the cheapest path to a deficit
	tiers    map[tier][]int32 // the nodes that may still lead to a deficit
}

// A tier is the set of nodes at one distance, in one zone or in anyZone.
type tier struct {
	zone     int32
	distance int64
}

// augment runs one round of the successive shortest path algorithm, and reports whether it moved a
// replica. It measures the distances from the nodes whose surplus is positive, and then moves one replica
// along each shortest path that it finds to a node whose surplus is negative.
func (s *scheme) augment(surplus func(node int32) int64) (moved bool) {
	sources := slices.DeleteFunc(slices.Clone(s.all), func(node int32) bool { return surplus(node) <= 0 })
	if len(sources) == 0 || !slices.ContainsFunc(s.all, func(node int32) bool { return surplus(node) < 0 }) {
		return false
	}
	r := flowRound{scheme: s, surplus: surplus, held: s.holdings()}
	r.measure(sources)
	r.sortIntoTiers()
	if r.cheapest == unreached {
		return false
	}
	// The sources take turns, so that each destination receives from many of them.
	for len(sources) > 0 {
		remaining := sources[:0]
		for _, node := range sources {
			if r.distance[node] == 0 && surplus(node) > 0 && r.push(node) {
				moved = true
				remaining = append(remaining, node)
			}
		}
		sources = remaining
	}
	return moved
}

// measure computes the distances by the Bellman-Ford algorithm.
func (r *flowRound) measure(sources []int32) {
	r.distance = slices.Repeat([]int64{unreached}, r.active)
	r.queued = make([]bool, r.active)
	r.farthest = slices.Repeat([]int64{unreached}, len(r.members))
	r.farthestAll = unreached
	for _, node := range sources {
		r.reach(node, 0)
	}
	for len(r.queue) > 0 {
		from := r.queue[0]
		r.queue = r.queue[1:]
		r.queued[from] = false
		for _, p := range r.held[from] {
			r.relax(int(p), from)
		}
	}
}

// reach lowers the distance of a node, and queues it so that its edges are followed.
func (r *flowRound) reach(node int32, distance int64) {
	r.distance[node] = distance
	if !r.queued[node] {
		r.queued[node] = true
		r.queue = append(r.queue, node)
	}
}

// departure returns the distance at which the replica of p on from reaches a node whose
// price is 0.
func (r *flowRound) departure(p int, from int32) int64 {
	return r.distance[from] + 1 - r.price(p, from).length()
}

func (p price) length() int64 { return int64(p) * priceUnit }

// relax lowers the distance of each node that is reached sooner by taking over the replica of p on
// from. There are three kinds of such nodes, by price: the bidders, the other nodes in zones that
// have a source, and all the rest. The nodes of a zone share the last two prices.
func (r *flowRound) relax(p int, from int32) {
	d := &r.demands[p]
	departure := r.departure(p, from)

	// The bidders.
	for _, b := range d.bids {
		distance := departure + b.price.length()
		if distance < r.distance[b.node] && r.canTransfer(p, from, b.node) {
			r.reach(b.node, distance)
		}
	}
	if d.closed {
		return
	}

	// A new copy from within the zone.
	for _, zone := range d.sources {
		r.relaxZone(p, from, zone, departure+priceLocal.length())
	}

	// A new copy from another zone. This also visits the nodes above, but cannot improve on them.
	remote := departure + priceRemote.length()
	switch {
	case remote >= r.farthestAll:
		// Every node is already that near.
	case r.canLeave(p, from):
		for zone := range r.members {
			r.relaxZone(p, from, int32(zone), remote)
		}
		r.farthestAll = slices.Max(r.farthest)
	default:
		r.relaxZone(p, from, r.zones[from], remote)
	}
}

// relaxZone lowers the distances in a zone to the given one, for the nodes that can take over the
// replica of p on from. It also recomputes the zone's bound, by which most calls return at once.
func (r *flowRound) relaxZone(p int, from, zone int32, distance int64) {
	if distance >= r.farthest[zone] || !r.canEnter(p, from, zone) {
		return
	}
	r.farthest[zone] = -unreached
	for _, node := range r.members[zone] {
		if distance < r.distance[node] && !slices.Contains(r.rows[p], node) {
			r.reach(node, distance)
		}
		r.farthest[zone] = max(r.farthest[zone], r.distance[node])
	}
}

// sortIntoTiers sets tiers and cheapest from the distances.
func (r *flowRound) sortIntoTiers() {
	r.cheapest = unreached
	r.tiers = make(map[tier][]int32)
	for _, node := range r.all {
		if r.distance[node] == unreached {
			continue
		}
		if r.surplus(node) < 0 {
			r.cheapest = min(r.cheapest, r.cost(node))
		}
		for _, zone := range []int32{r.zones[node], anyZone} {
			t := tier{zone, r.distance[node]}
			r.tiers[t] = append(r.tiers[t], node)
		}
	}
}

// cost returns the distance of a node without the number of edges.
func (r *flowRound) cost(node int32) int64 { return r.distance[node] &^ (priceUnit - 1) }

// absorbs reports whether a path may end at a node.
func (r *flowRound) absorbs(node int32) bool {
	return r.surplus(node) < 0 && r.cost(node) == r.cheapest
}

// push moves one replica from a node along a shortest path, and reports whether there is
// such a path.
func (r *flowRound) push(from int32) bool {
	for len(r.held[from]) > 0 {
		if r.offer(r.takeRandom(&r.held[from]), from) {
			return true
		}
	}
	return false
}

// offer is like push, for the replica of p. It tries the three kinds of receiver that
// [flowRound.relax] has measured, cheapest first. A receiver is on a shortest path only if its
// distance is the departure plus its price, which identifies its tier.
func (r *flowRound) offer(p int, from int32) bool {
	// The bidders.
	d := &r.demands[p]
	for _, b := range d.bids {
		if r.follow(p, from, b.node) {
			return true
		}
	}
	if d.closed {
		return false
	}

	// A new copy from within the zone.
	departure := r.departure(p, from)
	for _, zone := range d.sources {
		local := tier{zone, departure + priceLocal.length()}
		if r.canEnter(p, from, zone) && r.offerTo(p, from, local) {
			return true
		}
	}

	// A new copy from another zone.
	remote := tier{r.zones[from], departure + priceRemote.length()}
	if r.canLeave(p, from) {
		remote.zone = anyZone
	}
	return r.offerTo(p, from, remote)
}

// offerTo tries the nodes of a tier in random order, and removes the dead ends from it. The
// rest of the path has more edges, so it cannot visit the same tier.
func (r *flowRound) offerTo(p int, from int32, t tier) bool {
	// The nodes before the index tried have failed for this replica, but may take another.
	nodes := r.tiers[t]
	for tried := 0; tried < len(nodes); {
		at := tried + r.random.IntN(len(nodes)-tried)
		to := nodes[at]
		deadEnd := len(r.held[to]) == 0 && !r.absorbs(to) // it can neither pass a replica on nor keep one
		if deadEnd {
			nodes = slices.Delete(nodes, at, at+1)
			r.tiers[t] = nodes
			continue
		}
		if r.follow(p, from, to) {
			return true
		}
		nodes[at], nodes[tried] = nodes[tried], to
		tried++
	}
	return false
}

// follow transfers a replica if that edge is on a shortest path, and completes the path.
// If it fails, the rows are unchanged.
func (r *flowRound) follow(p int, from, to int32) bool {
	if !r.canTransfer(p, from, to) || r.distance[to] != r.departure(p, from)+r.price(p, to).length() {
		return false
	}
	arrived := r.absorbs(to)
	r.transfer(p, from, to)
	if arrived || r.push(to) {
		return true
	}
	r.transfer(p, to, from)
	return false
}
