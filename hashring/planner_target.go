package hashring

import (
	"math"
	"slices"

	"github.com/zeebo/xxh3"
)

// loadPlan sets the target of each shard from the stored plan, and reports whether that plan
// was made for the present inputs.
func (s *survey) loadPlan() bool {
	id := s.planID(s.tables)
	if slices.ContainsFunc(s.tables, func(a Assignment) bool { return a.PlanID != id }) {
		return false
	}

	for i := range s.shards {
		sh := &s.shards[i]
		switch {
		case len(sh.holders) == 0:
			// The partition could not be created, and so stores no target. Any row shows whether
			// it can be now, in which case Next makes a new plan.
			sh.target = s.anyRow(s.shapes[sh.table])
		case len(sh.state.Target) > 0:
			sh.target = s.live(sh.state.Target)
		default:
			// A target is not stored once the active holders have reached it.
			sh.target = without(sh.holders, s.draining)
		}
	}
	return true
}

// anyRow returns the first active nodes that form a row of the given shape.
func (s *survey) anyRow(shape rowShape) (row []int32) {
	for node := range int32(s.active) {
		if s.extends(row, shape, node) {
			row = append(row, node)
		}
	}
	return row
}

// planID returns a nonzero checksum of the targets and of everything that they depend on.
// It does not change when a copy ends, unless that restores a partition.
func (s *survey) planID(tables []Assignment) uint64 {
	var sum uint64
	add := func(values ...uint64) {
		for _, v := range values {
			sum = mix64(sum+golden) ^ v
		}
	}

	// The nodes and the tables.
	add(uint64(s.active), uint64(len(s.unavailable)), math.Float64bits(s.planner.Tolerance))
	for i, n := range s.nodes {
		add(xxh3.HashString(n.id), uint64(n.weight), uint64(s.zones[i]), uint64(s.capacities[i]))
	}
	for _, table := range tables {
		add(uint64(table.Replicas), uint64(len(table.Partitions)))
	}

	// Each shard's size, nodes, owner and target.
	for i := range s.shards {
		sh := &s.shards[i]
		state := &tables[sh.table].Partitions[sh.partition]
		owner := uint64(0)
		if len(state.Holders) > 0 {
			owner = xxh3.HashString(state.Holders[0])
		}
		add(uint64(sh.size), state.sumOfNodes(), owner)
		for _, id := range state.Target {
			add(xxh3.HashString(id))
		}
	}
	return max(sum, 1)
}

// sumOfNodes returns the sum of the hashes of the holders, and of the destinations of all copies,
// failed or not. Complete and Fail only move a node between these lists, which preserves the sum.
func (s *PartitionState) sumOfNodes() (sum uint64) {
	for _, id := range s.Holders {
		sum += xxh3.HashString(id)
	}
	for _, c := range s.Copies {
		sum += xxh3.HashString(c.To)
	}
	for _, c := range s.Failures {
		sum += xxh3.HashString(c.To)
	}
	return sum
}

// makePlan sets the target of each shard. It ignores absences and failed copies, which are
// temporary: the steps work around them.
func (s *survey) makePlan() {
	replicas := s.placeReplicas()
	owners := s.placeOwners(replicas)
	for p, row := range replicas.rows {
		if len(row) > 0 {
			moveToFront(row, owners.rows[p][0])
		}
		s.shards[p].target = row
	}
}

// placeReplicas returns the nodes that should hold each shard in the end.
//
// The plan converges because the amount of data whose copy has yet to start never grows:
// the previous target remains a candidate, and only a cheaper one replaces it.
func (s *survey) placeReplicas() *scheme {
	demands := make([]demand, len(s.shards))
	for i := range s.shards {
		demands[i] = s.replicaDemand(&s.shards[i])
	}
	quotas := s.divideLoad(demands, s.unit)
	sizesDiffer := slices.ContainsFunc(demands, func(d demand) bool { return d.size > 1 }) // equal sizes are 1 unit

	previous := s.resume(demands, quotas, sizesDiffer)
	if previous != nil && slices.Max(previous.volumes()) == 0 {
		return previous // it needs no further copies, so nothing is cheaper
	}

	// The other candidate starts from the cheapest rows, and ignores the stored targets.
	fresh := newScheme(s.fleet, demands, quotas, s.seed)
	if sizesDiffer {
		fresh.rankBids()
		fresh.populate(nil)
		allowed := newDrift(s.planner.Tolerance)
		if previous != nil {
			// A plan that is in progress must end well within the tolerance, or the next noise in
			// the sizes would start it again.
			allowed = drift{allowed.soft / 4, allowed.hard / 4}
		}
		fresh.balanceSizes(allowed)
	} else {
		fresh.populate(nil)
		fresh.balanceCounts()
	}
	if previous == nil || fresh.cheaperThan(previous) {
		return fresh
	}
	return previous
}

// resume returns a balanced scheme that follows the stored targets, or nil if there is none.
func (s *survey) resume(demands []demand, quotas []loadQuota, sizesDiffer bool) *scheme {
	if !slices.ContainsFunc(s.shards, func(sh shard) bool { return len(sh.state.Target) > 0 }) {
		return nil
	}
	previous := newScheme(s.fleet, demands, quotas, s.seed)
	previous.populate(func(p int) []int32 { return slices.DeleteFunc(s.live(s.shards[p].state.Target), s.draining) })
	if sizesDiffer {
		previous.balanceSizes(newDrift(s.planner.Tolerance))
	} else if !previous.withinQuotas() {
		return nil // balanceCounts is exact only from the cheapest rows
	}
	return previous
}

// replicaDemand returns the demand for the replicas of a shard. Each active node that holds or
// receives the shard has a bid. The zone of every holder is a source, even if that holder is draining.
func (s *survey) replicaDemand(sh *shard) demand {
	// The unit is 0 if all shards are empty. Each then counts as 1, which balances their numbers.
	d := demand{rowShape: s.shapes[sh.table], size: 1}
	if s.unit > 0 {
		d.size = sh.size / s.unit
	}
	d.bids = make([]bid, 0, len(sh.holders)+len(sh.state.Copies))
	for _, node := range sh.holders {
		if !s.draining(node) {
			d.bids = append(d.bids, bid{node, priceHeld})
		}
		if !slices.Contains(d.sources, s.zones[node]) {
			d.sources = append(d.sources, s.zones[node])
		}
	}
	for _, c := range sh.state.Copies {
		if to := s.number(c.To); s.viable(sh, c) && !s.draining(to) {
			d.bids = append(d.bids, bid{to, priceInFlight})
		}
	}
	return d
}

// placeOwners returns a scheme whose rows hold the node that should own each shard in the end.
// Choosing the owners is a second assignment problem (see planner_scheme.go): each shard needs one
// node among those of its row in replicas, and each node should own its share of the shards.
func (s *survey) placeOwners(replicas *scheme) *scheme {
	demands := make([]demand, len(s.shards))
	shape := s.shape(1)
	for p, sh := range s.shards {
		// Only the shard's replicas can own it, so the demand is closed, with a bid for each.
		d := demand{rowShape: shape, size: 1, closed: true}
		d.bids = make([]bid, len(replicas.rows[p]))
		for i, node := range replicas.rows[p] {
			d.bids[i] = bid{node, s.ownerPrice(&sh, node)}
		}
		slices.SortStableFunc(d.bids, func(a, b bid) int { return int(a.price - b.price) })
		demands[p] = d
	}
	owners := newScheme(s.fleet, demands, s.divideLoad(demands, 0), s.seed)
	owners.populate(nil)
	owners.balanceCounts()
	return owners
}

// ownerPrice ranks a change of owner like a copy, and prefers a node that can take over now.
func (s *survey) ownerPrice(sh *shard, node int32) price {
	switch {
	case !slices.Contains(sh.holders, node):
		return priceRemote
	case s.nodes[node].id == sh.state.Holders[0]:
		return priceHeld
	}
	return priceLocal
}
