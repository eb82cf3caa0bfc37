package hashring

import (
	"cmp"
	"slices"
)

// noNode marks a vacant place in a row.
const noNode = -1

// rows lists the same number of nodes for each partition.
type rows struct {
	nodes []int32
	width int
}

func newRows(partitions, width int) rows {
	return rows{slices.Repeat([]int32{noNode}, partitions*width), width}
}

func (r rows) row(p int) []int32 { return r.nodes[p*r.width : (p+1)*r.width] }

// An assigner holds a partition table under construction. Its nodes are numbered in
// the order that [newPartitionTable] returns.
//
// Every choice in this file and in partition_balance.go is part of the frozen placement
// of [NewPartitionTable], including the order in which candidates are tried.
type assigner struct {
	shares
	partitions int
	seeds      []uint64 // by node, after mixStart
	weights    []uint64
	unweighted bool    // every weight is 1
	all        []int32 // every node
	among      rows    // the nodes that may hold each partition; all of them if the width is 0
	was, now   rows
	loads      []int32
}

// assign returns the replicas of each partition, owner first, with the fewest replicas
// that are not in was. The number of replicas is at least 1 and at most len(nodes).
func assign(nodes []placedNode, zoneOf func(int) string, partitions, replicas int, was rows) rows {
	if replicas == 1 {
		return newAssigner(nodes, noZone, partitions, 1, was).solve()
	}
	a := newAssigner(nodes, zoneOf, partitions, replicas, was)
	held := a.solve()

	// Choosing the owners is the same problem again, with one replica that must be
	// among those just placed.
	ownedBy := newRows(partitions, min(was.width, 1))
	for p := range ownedBy.nodes {
		ownedBy.nodes[p] = was.row(p)[0]
	}
	b := newAssigner(nodes, noZone, partitions, 1, ownedBy)
	b.among = held
	for p, owner := range b.solve().nodes {
		row := held.row(p)
		row[slices.Index(row, owner)], row[0] = row[0], owner
		slices.SortFunc(row[1:], func(x, y int32) int {
			return cmp.Or(cmp.Compare(a.score(p, x), a.score(p, y)), cmp.Compare(x, y))
		})
	}
	return held
}

func noZone(int) string { return "" }

func newAssigner(nodes []placedNode, zoneOf func(int) string, partitions, replicas int, was rows) *assigner {
	a := &assigner{
		shares: newShares(nodes, zoneOf, partitions, replicas), partitions: partitions,
		seeds: make([]uint64, len(nodes)), weights: make([]uint64, len(nodes)), all: make([]int32, len(nodes)),
		was: was, now: newRows(partitions, replicas), loads: make([]int32, len(nodes)),
		unweighted: evenWeights(nodes) && nodes[0].weight == 1,
	}
	for i, n := range nodes {
		a.seeds[i], a.weights[i], a.all[i] = mixStart(mix64(n.seed)), uint64(n.weight), int32(i)
	}
	return a
}

// solve keeps the previous replicas that the zone rule allows, fills the vacancies, and
// balances the loads. The greedy passes leave little to the exact search, whose choices
// would differ widely between two similar sets of nodes.
func (a *assigner) solve() rows {
	for p := range a.partitions {
		for _, node := range a.was.row(p) {
			if node == noNode || !a.allowed(p, node) {
				continue
			}
			if at := a.vacancy(p, node); at >= 0 {
				a.put(p, at, node)
			}
		}
	}
	vacant := func(p int) bool { return a.now.row(p)[a.now.width-1] == noNode }
	a.greedy(vacant, true, a.vacancy)
	a.greedy(vacant, false, a.vacancy)
	a.greedy(func(p int) bool { return a.surplus(p, noNode) >= 0 }, true, a.surplus)
	a.balance()
	return a.now
}

// greedy takes the pairs of a partition and a node in ascending order of score, and puts
// the node in the place that place returns, unless that is -1. It considers only the
// partitions that are pending and, if limited is set, only the nodes below their quota.
func (a *assigner) greedy(pending func(p int) bool, limited bool, place func(p int, node int32) int) {
	var heap []uint64 // score<<slotBits | partition
	choices := make([]int32, a.partitions)
	choose := func(p int) (entry uint64, ok bool) {
		if !pending(p) {
			return 0, false
		}
		choices[p], entry = a.lowestScoring(p, limited, place)
		return entry<<slotBits | uint64(p), choices[p] != noNode
	}
	for p := range a.partitions {
		if entry, ok := choose(p); ok {
			heap = append(heap, entry)
		}
	}
	slices.Sort(heap)
	for len(heap) > 0 {
		p := int(heap[0] & slotMask)
		if node := choices[p]; !limited || a.open(node) {
			if at := place(p, node); at >= 0 {
				a.put(p, at, node)
			}
		}
		entry, ok := choose(p)
		if !ok {
			entry, heap = heap[len(heap)-1], heap[:len(heap)-1]
		}
		if len(heap) > 0 {
			replaceLeast(heap, entry)
		}
	}
}

// lowestScoring returns the eligible node with the lowest [assigner.score] for p, and that score. A node
// is eligible if place returns an index for it and, if limited is set, it is below its quota. The
// result is noNode if there is none.
func (a *assigner) lowestScoring(p int, limited bool, place func(p int, node int32) int) (best int32, least uint64) {
	best, least = noNode, 1<<PositionBits
	key, seeds := partitionKey(p), a.seeds
	if a.unweighted && a.among.width == 0 {
		// Most partitions get their first choice, which has a faster scan.
		first := leastDraw(seeds, key)
		if node := int32(first & slotMask); (!limited || a.open(node)) && place(p, node) >= 0 {
			return node, first >> slotBits
		}
	}

	// A score is draw/weight. Comparing with a product spares most nodes the division.
	weights := a.weights[:len(seeds)]
	for _, node := range a.candidates(p) {
		draw := mixFinish(key^seeds[node]) >> slotBits
		if draw < least*weights[node] && (!limited || a.open(node)) && place(p, node) >= 0 {
			best, least = node, draw/weights[node]
		}
	}
	return best, least
}

func partitionKey(p int) uint64 { return mixStart(mix64(uint64(p+1) * golden)) }

// score returns the rendezvous score of a node for p. Lower is better.
func (a *assigner) score(p int, node int32) uint64 {
	return mixFinish(partitionKey(p)^a.seeds[node]) >> slotBits / a.weights[node]
}

func (a *assigner) candidates(p int) []int32 {
	if a.among.width > 0 {
		return a.among.row(p)
	}
	return a.all
}

func (a *assigner) allowed(p int, node int32) bool {
	return a.among.width == 0 || slices.Contains(a.among.row(p), node)
}

// open reports whether a node can take another replica.
func (a *assigner) open(node int32) bool {
	q, load := a.quotas[node], a.loads[node]
	return load < q.lo || load < q.hi && a.ceils[q.group] > 0
}

// vacancy returns the first vacant place of p, or -1 if there is none or node must not
// take it.
func (a *assigner) vacancy(p int, node int32) int {
	row := a.now.row(p)
	at := slices.Index(row, noNode)
	if at <= 0 {
		return at
	}
	row = row[:at]
	inZone := a.inZone(row, node)
	if inZone > a.rule.level || slices.Contains(row, node) {
		return -1
	}
	if inZone == a.rule.level {
		remainder := a.rule.remainder
		for i, other := range row {
			if a.inZone(row[:i], other) == a.rule.level {
				remainder--
			}
		}
		if remainder == 0 {
			return -1
		}
	}
	return at
}

// surplus returns the place in p of a new replica on an overloaded node that node can
// take over, or -1. If node is noNode, it returns the place of any such replica.
func (a *assigner) surplus(p int, node int32) int {
	row := a.now.row(p)
	for at, holder := range slices.Backward(row) {
		q, load := a.quotas[holder], a.loads[holder]
		overloaded := load > q.hi || load > q.lo && a.ceils[q.group] < 0
		if overloaded && a.cost(p, holder) == 1 && (node == noNode || a.canReplace(row, holder, node)) {
			return at
		}
	}
	return -1
}

// canReplace reports whether a full row still follows the zone rule, and has distinct
// nodes, when to replaces from.
func (a *assigner) canReplace(row []int32, from, to int32) bool {
	return !slices.Contains(row, to) &&
		(a.zones[from] == a.zones[to] || a.inZone(row, to) == a.rule.level && a.inZone(row, from) > a.rule.level)
}

// inZone counts the nodes of row that are in the zone of node.
func (a *assigner) inZone(row []int32, node int32) (n int) {
	for _, other := range row {
		if a.zones[other] == a.zones[node] {
			n++
		}
	}
	return n
}

// cost returns 1 if a replica of p on node is new, and 0 if it was there before.
func (a *assigner) cost(p int, node int32) int64 {
	if slices.Contains(a.was.row(p), node) {
		return 0
	}
	return 1
}

// put puts a node in a place of p, and counts down the ceils of its group.
func (a *assigner) put(p, at int, node int32) {
	row := a.now.row(p)
	if old := row[at]; old != noNode {
		if a.loads[old]--; a.loads[old] == a.quotas[old].lo {
			a.ceils[a.quotas[old].group]++
		}
	}
	if a.loads[node] == a.quotas[node].lo {
		a.ceils[a.quotas[node].group]--
	}
	a.loads[node]++
	row[at] = node
}
