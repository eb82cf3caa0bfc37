package hashring

import (
	"cmp"
	"iter"
	"slices"
)

// The planner has no clock to back off with, so it limits the attempts instead.
const (
	attemptsPerNode      = 3
	attemptsPerPartition = 64
)

// A need is a replica of the target whose copy has yet to start.
type need struct {
	shard   int32
	node    int32
	urgency uint32 // lower is more urgent
	certain bool   // no obstacle can arise in this step
}

// listNeeds lists the copies that a shard lacks.
func (s *stepper) listNeeds(p int) {
	sh := &s.shards[p]
	if len(s.needs)+len(sh.target) > cap(s.needs) {
		s.needs = slices.Grow(s.needs, len(s.shards)) // in fewer steps than append would take
	}

	replicas := s.replicas(sh)
	for _, node := range sh.target {
		if !s.lacks(sh, node) {
			continue
		}
		// Of all obstacles, only a full node can arise later in the step, as other copies start.
		unblocked := s.obstacle(sh, node) == ""
		certain := unblocked && s.capacities[node] == unlimited
		s.needs = append(s.needs, need{shard: int32(p), node: node, urgency: s.urgency(p, replicas), certain: certain})

		// A copy that can start makes the shard's next one less urgent.
		if unblocked {
			replicas++
		}
	}
}

// replicas counts the replicas of a shard, complete or not.
func (s *stepper) replicas(sh *shard) int { return len(sh.holders) + len(s.next(sh).Copies) }

// lacks reports whether a node neither holds nor receives a shard.
func (s *stepper) lacks(sh *shard, node int32) bool {
	toNode := func(c PartitionCopy) bool { return c.To == s.nodes[node].id }
	return !slices.Contains(sh.holders, node) && !slices.ContainsFunc(s.next(sh).Copies, toNode)
}

// urgency ranks a copy for a shard; lower is more urgent. The argument replicas counts the shard's
// replicas, complete or not, and its needs that precede this one.
func (s *stepper) urgency(p, replicas int) uint32 {
	sh := &s.shards[p]
	wanted := s.tables[sh.table].Replicas
	var class int
	switch {
	case replicas < wanted:
		class = replicas // a repair: the fewest replicas first
	case s.replicas(sh) > wanted:
		class = MaxReplicas // a move that has begun, and already takes extra space
	case slices.ContainsFunc(sh.holders, s.draining):
		class = MaxReplicas + 1 // a drain
	default:
		class = MaxReplicas + 2 // any other move
	}

	// Within a class, the shards with failed copies come last. Ties are shuffled by 24 bits
	// that depend only on the shard, which keeps its copies together.
	failed := min(len(s.next(sh).Failures), 1)
	shuffle := partitionKey(p) >> 40
	return uint32(class)<<25 | uint32(failed)<<24 | uint32(shuffle)
}

// startCopies starts the most urgent copies that the limits allow, and reports the obstacles.
func (s *stepper) startCopies() {
	var waiting []need // for space that other moves will free
	for n := range s.needsByUrgency() {
		sh := &s.shards[n.shard]
		var obstacle ObstacleKind
		if !n.certain { // most needs only wait for the limits, and reading their shards misses the cache
			obstacle = s.obstacle(sh, n.node)
		}

		switch {
		case obstacle == "":
			s.startCopy(sh, n.node)
		case s.replicas(sh) < len(sh.target):
			// The shard is a replica short, and a repair waits for nothing.
			s.divert(sh, n.node)
		case obstacle == ObstacleAway:
			// A move waits for the node to return.
			s.report(sh, n.node)
		case obstacle == ObstacleFull && s.usage[n.node].planned <= s.capacities[n.node]:
			// The replica will fit once the plan has moved others off the node.
			waiting = append(waiting, n)
		default:
			// The node stays full, or its copies keep failing.
			s.divert(sh, n.node)
		}
	}

	// Without a copy in flight, no move will free the space.
	if s.inFlight == 0 {
		for _, n := range waiting {
			s.divert(&s.shards[n.shard], n.node)
		}
	}
}

// needsByUrgency yields the needs, the most urgent first, and otherwise in their order.
func (s *stepper) needsByUrgency() iter.Seq[need] {
	return func(yield func(need) bool) {
		// A key has the urgency above the index. Numbers sort several times faster than needs.
		keys := make([]uint64, len(s.needs))
		for i, n := range s.needs {
			keys[i] = uint64(n.urgency)<<32 | uint64(i)
		}
		slices.Sort(keys)
		for _, key := range keys {
			if !yield(s.needs[uint32(key)]) {
				return
			}
		}
	}
}

func limitReached(count, limit int) bool { return limit > 0 && count >= limit }

// startCopy starts a copy to a node, if the limits allow it.
func (s *stepper) startCopy(sh *shard, to int32) {
	busy := func(node int32) bool { return limitReached(s.usage[node].busy, s.planner.MaxCopiesPerNode) }
	if limitReached(s.inFlight, s.planner.MaxCopies) || busy(to) {
		return
	}
	from := s.source(sh, to)
	if busy(from) {
		return
	}
	table := &s.result.Assignments[sh.table]
	table.LastCopyID++
	c := PartitionCopy{From: s.nodes[from].id, To: s.nodes[to].id, ID: table.LastCopyID}
	s.next(sh).Copies = append(s.next(sh).Copies, c)
	s.countCopy(sh, c, 1)
	s.actOnCopy(sh, ActionCopy, c)
}

// source returns the holder whose copies have failed least. Among those, it prefers one in the
// zone of to, and then the least busy.
func (s *stepper) source(sh *shard, to int32) int32 {
	remote := func(node int32) bool { return s.zones[node] != s.zones[to] }
	return slices.MinFunc(without(sh.holders, s.away), func(a, b int32) int {
		return cmp.Or(
			cmp.Compare(s.failures(sh, a, to), s.failures(sh, b, to)),
			cmp.Compare(s.failures(sh, a, noNode), s.failures(sh, b, noNode)),
			falseFirst(remote(a), remote(b)),
			cmp.Compare(s.usage[a].busy, s.usage[b].busy),
		)
	})
}

// failures counts the failed copies of a shard between two nodes; noNode stands for any.
func (s *stepper) failures(sh *shard, from, to int32) (n int) {
	for _, c := range s.next(sh).Failures {
		if (from == noNode || c.From == s.nodes[from].id) && (to == noNode || c.To == s.nodes[to].id) {
			n++
		}
	}
	return n
}

// obstacle returns the reason why a node cannot receive a shard, or "".
func (s *stepper) obstacle(sh *shard, to int32) ObstacleKind {
	switch {
	case s.away(to):
		return ObstacleAway
	case sh.size > 0 && sh.size > s.capacities[to]-s.usage[to].load:
		return ObstacleFull
	case len(sh.state.Failures) > 0 && s.givenUp(sh, to):
		return ObstacleFailed
	}
	return ""
}

// givenUp reports whether a shard has used up its attempts to reach a node.
func (s *stepper) givenUp(sh *shard, to int32) bool {
	if len(s.next(sh).Failures) >= attemptsPerPartition {
		return true
	}
	untried := func(from int32) bool { return !s.away(from) && s.failures(sh, from, to) == 0 }
	return s.failures(sh, noNode, to) >= attemptsPerNode && !slices.ContainsFunc(sh.holders, untried)
}

// report lists a node as an obstacle.
func (s *stepper) report(sh *shard, node int32) {
	o := Obstacle{Kind: s.obstacle(sh, node), Table: sh.table, Partition: sh.partition, Node: s.nodes[node].id}
	s.result.Stuck = append(s.result.Stuck, o)
}

// divert reports a destination as an obstacle, and copies to a substitute if one is needed.
func (s *stepper) divert(sh *shard, blocked int32) {
	s.report(sh, blocked)
	if limitReached(s.inFlight, s.planner.MaxCopies) {
		return
	}
	if to := s.substitute(sh, s.attainable(sh)); to != noNode {
		s.startCopy(sh, to)
	}
}

// attainable returns the target of a shard without the nodes that cannot receive it. Other
// nodes that hold or receive it take their places, as far as the zone rule allows.
func (s *stepper) attainable(sh *shard) []int32 {
	row := without(sh.target, func(node int32) bool { return s.obstacle(sh, node) != "" && s.lacks(sh, node) })
	if len(row) == len(sh.target) {
		return row
	}
	others := slices.Clone(sh.holders)
	for _, c := range s.next(sh).Copies {
		others = append(others, s.number(c.To))
	}
	for _, node := range others {
		if !s.draining(node) && s.extends(row, s.shapes[sh.table], node) {
			row = append(row, node)
		}
	}
	return row
}

// substitute returns a node that can fill a vacancy in an attainable row, or noNode. It prefers
// the node with the fewest failed copies, and then the emptiest for its weight.
func (s *stepper) substitute(sh *shard, row []int32) int32 {
	if len(row) == len(sh.target) {
		return noNode
	}
	fill := func(node int32) float64 { return float64(s.usage[node].load) / float64(s.nodes[node].weight) }
	compare := func(a, b int32) int {
		return cmp.Or(
			cmp.Compare(s.usage[a].failures, s.usage[b].failures),
			cmp.Compare(fill(a), fill(b)),
			cmp.Compare(s.usage[a].replicas, s.usage[b].replicas),
		)
	}
	best := int32(noNode)
	for node := range int32(s.active) {
		eligible := s.extends(row, s.shapes[sh.table], node) && s.obstacle(sh, node) == ""
		if eligible && (best == noNode || compare(node, best) < 0) {
			best = node
		}
	}
	return best
}
