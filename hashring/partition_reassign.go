package hashring

import (
	"cmp"
	"fmt"
	"slices"
)

// Reassign returns a table with the same parameters over a new list of nodes, and the
// moves that lead to it; see [PartitionTable.Moves]. It does not change t.
//
// Reassign assumes that every replica in t is complete, and treats a drained node like a
// failed one. An owner can therefore lack the data after a drain, or after a change during
// the copies. In rare cases, one node's change also replaces several replicas of a partition
// at once. A [Planner] has none of these limits: it completes each copy before it drops one.
//
// The new table follows the rules for zones and replica shares of a [PartitionTable].
// Within those rules, Reassign has these goals, in order of priority:
//
//  1. It creates as few new replicas as possible.
//  2. It spreads the new replicas over the partitions, so that a partition moves only one
//     replica wherever the same number of moves allows it. The search for such a table is
//     bounded; [the ring format] describes its limits.
//  3. The owner of a partition is a node that held it in t, unless none of them holds it
//     any longer. The other such nodes precede the new replicas.
//  4. Ownership is as even as the third goal allows, and changes as little as possible.
//
// A node that has just joined therefore owns no partition that another node can serve.
// Once the moves are complete, call Reassign on the new table with the same arguments.
// That second call moves no replicas, and gives each node its share of the ownership.
//
// The nodes whose IDs are listed in drain receive no partitions, but remain in
// [PartitionTable.Nodes] with their indexes and metadata. The table does not record the
// list: pass it to every call for as long as the nodes should stay empty.
//
// The result depends only on t, the set of nodes and the set of drained nodes. Compute it
// in one place and distribute it, or have every process apply the same changes in the
// same order. It takes O(partitions * replicas * nodes) time on average.
//
// The errors are those of [NewPartitionTable]. In addition, the error wraps [ErrUnknown]
// if a drained ID is not in nodes, and [ErrOptions] if draining would leave fewer nodes
// than replicas.
//
// [the ring format]: https://github.com/clusterluck/clusterluck/blob/main/docs/internals/ring-format.md
func (t *PartitionTable) Reassign(nodes []Node, drain ...string) (*PartitionTable, []PartitionMove, error) {
	next, sorted, err := newPartitionTable(nodes, t.partitions, t.replicas, t.seed)
	if err != nil {
		return nil, nil, fmt.Errorf("hashring: reassign: %w", err)
	}
	active, err := withoutDrained(sorted, drain, t.replicas)
	if err != nil {
		return nil, nil, fmt.Errorf("hashring: reassign: %w", err)
	}
	if len(active) > 0 {
		was := t.renumbered(len(active), func(i int) string { return active[i].id })
		zoneOf := func(i int) string { return next.nodes[active[i].index].Zone }
		next.held = reassign(active, zoneOf, t.partitions, next.held.width, was)
		for i, node := range next.held.nodes {
			next.held.nodes[i] = active[node].index
		}
	}
	moves, err := t.Moves(next)
	return next, moves, err
}

// withoutDrained removes the drained nodes from nodes, in place.
func withoutDrained(nodes []placedNode, drain []string, replicas int) ([]placedNode, error) {
	if len(drain) == 0 {
		return nodes, nil
	}
	drained := make(map[string]bool, len(nodes))
	for _, n := range nodes {
		drained[n.id] = false
	}
	for _, id := range drain {
		if _, listed := drained[id]; !listed {
			return nil, fmt.Errorf("drained node %q is not in the list of nodes: %w", id, ErrUnknown)
		}
		drained[id] = true
	}
	active := slices.DeleteFunc(nodes, func(n placedNode) bool { return drained[n.id] })
	if len(active) < replicas {
		return nil, fmt.Errorf("draining leaves %d of %d nodes, fewer than the replication factor of %d: %w", len(active), len(nodes), replicas, ErrOptions)
	}
	return active, nil
}

// reassign is like [assign], with the goals of [PartitionTable.Reassign]. Every choice
// that it makes is part of a frozen placement.
func reassign(nodes []placedNode, zoneOf func(int) string, partitions, replicas int, was rows) rows {
	if replicas == 1 {
		// There is nothing to spread, and no choice of owner.
		return assign(nodes, zoneOf, partitions, replicas, was)
	}
	a := newAssigner(nodes, zoneOf, partitions, replicas, was)
	a.solve()
	a.spread()
	for p, owner := range a.promote(nodes) {
		row := a.now.row(p)
		moveToFront(row, owner)
		slices.SortFunc(row[1:], func(x, y int32) int {
			return cmp.Or(cmp.Compare(a.cost(p, x), a.cost(p, y)), cmp.Compare(a.score(p, x), a.score(p, y)), cmp.Compare(x, y))
		})
	}
	return a.now
}

// promote returns the owner of each partition, which is one of its [assigner.eligibleOwners].
func (a *assigner) promote(nodes []placedNode) []int32 {
	among := a.eligibleOwners()
	eligible := make([]bool, len(nodes))
	for _, node := range among.nodes {
		eligible[node] = true
	}

	// A node that is waiting for all its data gets no share. It could not fill that share,
	// and the quotas of the other nodes would be too low to keep them even.
	var sharing []placedNode
	var fromSharing []int32                                 // by index into sharing: the index into nodes
	toSharing := slices.Repeat([]int32{noNode}, len(nodes)) // the inverse; noNode for a waiting node
	for node, n := range nodes {
		waiting := a.loads[node] > 0 && !eligible[node]
		if !waiting {
			toSharing[node] = int32(len(sharing))
			sharing = append(sharing, n)
			fromSharing = append(fromSharing, int32(node))
		}
	}

	// Solve the problem for the sharing nodes alone, and translate the result back.
	previous := a.was.owners(a.partitions)
	renumber(previous.nodes, toSharing)
	renumber(among.nodes, toSharing)
	owners := assignOwners(sharing, a.partitions, among, previous)
	renumber(owners, fromSharing)
	return owners
}

// renumber replaces each node of a list with numbers[node], and leaves the vacancies.
func renumber(list, numbers []int32) {
	for i, node := range list {
		if node != noNode {
			list[i] = numbers[node]
		}
	}
}

// eligibleOwners returns the surviving replicas of each partition, or all its replicas if
// none survives. A survivor is repeated to fill the row.
func (a *assigner) eligibleOwners() rows {
	eligible := rows{slices.Clone(a.now.nodes), a.now.width}
	for p := range a.partitions {
		row := eligible.row(p)
		survivor := slices.IndexFunc(row, func(node int32) bool { return a.cost(p, node) == 0 })
		if survivor < 0 {
			continue
		}
		for at, node := range row {
			if a.cost(p, node) == 1 {
				row[at] = row[survivor]
			}
		}
	}
	return eligible
}
