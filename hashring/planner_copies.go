package hashring

import (
	"cmp"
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
	replicas := s.replicas(sh)
	if len(s.needs)+len(sh.target) > cap(s.needs) {
		s.needs = slices.Grow(s.needs, len(s.shards)) // fewer copies than append would make
	}
	for _, node := range sh.target {
		if s.lacks(sh, node) {
			open := s.obstacle(sh, node) == ""
			s.needs = append(s.needs, need{int32(p), node, s.urgency(p, replicas), open && s.capacities[node] == unlimited})
			if open {
				replicas++
			}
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

// urgency ranks a copy for a shard that has the given number of replicas without it,
// complete or not. Repairs come first, the fewest replicas first. Then come partitions
// that already take extra space, then drains, and then the other moves. Within each class,
// partitions with failed copies come last. Ties are shuffled, but keep the copies of a
// partition together.
func (s *stepper) urgency(p, replicas int) uint32 {
	sh := &s.shards[p]
	wanted := s.tables[sh.table].Replicas
	rank := MaxReplicas + 2
	switch {
	case replicas < wanted:
		rank = replicas
	case s.replicas(sh) > wanted:
		rank = MaxReplicas
	case slices.ContainsFunc(sh.holders, s.draining):
		rank = MaxReplicas + 1
	}
	failed := min(len(s.next(sh).Failures), 1)
	return uint32(2*rank+failed)<<24 | uint32(partitionKey(p)>>40)
}

// startCopies starts the most urgent copies that the limits allow, and reports the obstacles.
func (s *stepper) startCopies() {
	// Plain numbers sort several times faster than the needs themselves.
	order := make([]uint64, len(s.needs))
	for i, n := range s.needs {
		order[i] = uint64(n.urgency)<<32 | uint64(i)
	}
	slices.Sort(order)
	var waiting []need // for space that other moves will free
	for _, key := range order {
		n := s.needs[uint32(key)]
		sh := &s.shards[n.shard]
		var obstacle ObstacleKind
		if !n.certain { // most needs only wait for the limits, and reading their shards misses the cache
			obstacle = s.obstacle(sh, n.node)
		}
		switch {
		case obstacle == "":
			s.startCopy(sh, n.node)
		case s.replicas(sh) < len(sh.target): // a repair waits for nothing
			s.divert(sh, n.node)
		case obstacle == ObstacleAway:
			s.report(sh, n.node)
		case obstacle == ObstacleFull && s.usage[n.node].planned <= s.capacities[n.node]:
			waiting = append(waiting, n)
		default:
			s.divert(sh, n.node)
		}
	}
	if s.inFlight == 0 { // those other moves are stuck as well
		for _, n := range waiting {
			s.divert(&s.shards[n.shard], n.node)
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
