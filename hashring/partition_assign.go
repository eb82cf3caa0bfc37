package hashring

import (
	"cmp"
	"slices"
)

// How a partition table is assigned
//
// Six nodes in the zones A and B hold four partitions, with three replicas each:
//
//	              place 0 (owner)   place 1   place 2
//	partition 0   a1                b1        a2         <- a row
//	partition 1   b2                a3        b3
//	partition 2   a2                b3        b1
//	partition 3   a3                b2        noNode     <- a vacancy
//
// The zone rule has level 1 and remainder 1 here: each zone has one replica of a partition, and one
// zone has a second. Each node has a quota of 12/6 replicas, so a1 should fill the vacancy.
//
//	newShares   computes the zone rule and the quotas              (partition_shares.go)
//	solve       keeps the old replicas, and fills the vacancies    (this file)
//	balance     moves replicas until every load meets its quota    (partition_balance.go)
//	spread      spreads the new replicas over the partitions       (partition_spread.go, only in Reassign)
//
// The owners are then chosen by solving the same problem again, with one replica per partition.
//
// Terms:
//
//   - row: the nodes that hold one partition. A place is an index into a row. A row fills from
//     the left, so its vacancies come last.
//   - zone rule: each zone has level replicas of a partition, or one per node if it has fewer
//     nodes. The remainder is the number of zones that have one more.
//   - load: the number of replicas on a node.
//   - quota: a node's share of the replicas, rounded down (lo) and up (hi).
//   - group: nodes whose shares add up to a whole number. Its ceils count the nodes that have yet
//     to round up, and are negative if too many have.
//   - score: the pseudorandom preference of a partition for a node. Lower is better.
//   - new replica: a replica on a node that did not hold the partition before. Its cost is 1.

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

// owners returns the first place of each row, or rows of width 0 if r has that width.
func (r rows) owners(partitions int) rows {
	owners := newRows(partitions, min(r.width, 1))
	for p := range owners.nodes {
		owners.nodes[p] = r.row(p)[0]
	}
	return owners
}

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

	// Each row starts with its owner, and the other nodes follow in order of score.
	for p, owner := range assignOwners(nodes, partitions, held, was.owners(partitions)) {
		row := held.row(p)
		moveToFront(row, owner)
		slices.SortFunc(row[1:], func(x, y int32) int {
			return cmp.Or(cmp.Compare(a.score(p, x), a.score(p, y)), cmp.Compare(x, y))
		})
	}
	return held
}

// assignOwners returns the owner of each partition, which is one of its nodes in among. That is
// an assignment with one replica, which changes as few of the previous owners as it can.
func assignOwners(nodes []placedNode, partitions int, among, previous rows) []int32 {
	a := newAssigner(nodes, noZone, partitions, 1, previous)
	a.among = among
	return a.solve().nodes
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
	a.keepPrevious()

	// Fill the vacancies from the nodes below their quotas, and then the rest from any node.
	vacant := func(p int) bool { return a.now.row(p)[a.now.width-1] == noNode }
	a.greedy(greedyPass{pending: vacant, place: a.vacancy, belowQuota: true})
	a.greedy(greedyPass{pending: vacant, place: a.vacancy})

	// That may have overloaded some nodes, so pass their new replicas on.
	hasSurplus := func(p int) bool { return a.surplus(p, noNode) >= 0 }
	a.greedy(greedyPass{pending: hasSurplus, place: a.surplus, belowQuota: true})

	a.balance()
	return a.now
}

// keepPrevious puts each previous holder back into its row, as far as the zone rule allows.
func (a *assigner) keepPrevious() {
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
}

// A greedyPass describes one run of [assigner.greedy].
type greedyPass struct {
	pending    func(p int) bool            // reports whether p needs another node
	place      func(p int, node int32) int // returns the place that node would take in p, or -1
	belowQuota bool                        // only the nodes below their quotas are eligible
}

// eligiblePlace returns the place that a node would take in p, or -1 if the pass excludes it.
func (a *assigner) eligiblePlace(pass *greedyPass, p int, node int32) int {
	if pass.belowQuota && !a.open(node) {
		return -1
	}
	return pass.place(p, node)
}

// greedy takes the pairs of a pending partition and an eligible node in ascending order of score,
// and puts each node in its place.
func (a *assigner) greedy(pass greedyPass) {
	// Each pending partition chooses its best node, and waits in a min-heap. An entry has the
	// score of that node in its high bits, and the partition in the low ones.
	var heap []uint64
	choices := make([]int32, a.partitions)
	choose := func(p int) (entry uint64, ok bool) {
		if !pass.pending(p) {
			return 0, false
		}
		node, score := a.lowestScoring(&pass, p)
		choices[p] = node
		return score<<slotBits | uint64(p), node != noNode
	}
	for p := range a.partitions {
		if entry, ok := choose(p); ok {
			heap = append(heap, entry)
		}
	}
	slices.Sort(heap) // a sorted list is a heap

	for len(heap) > 0 {
		// The chosen node may have reached its quota while the partition waited.
		p := int(heap[0] & slotMask)
		if at := a.eligiblePlace(&pass, p, choices[p]); at >= 0 {
			a.put(p, at, choices[p])
		}

		// The partition chooses again, or leaves the heap, whose last entry then replaces it.
		entry, ok := choose(p)
		if !ok {
			entry = heap[len(heap)-1]
			heap = heap[:len(heap)-1]
		}
		if len(heap) > 0 {
			replaceLeast(heap, entry)
		}
	}
}

// lowestScoring returns the eligible node with the lowest [assigner.score] for p, and that score. The
// result is noNode if there is none.
func (a *assigner) lowestScoring(pass *greedyPass, p int) (best int32, least uint64) {
	best, least = noNode, 1<<PositionBits
	key, seeds := partitionKey(p), a.seeds
	if a.unweighted && a.among.width == 0 {
		// Most partitions get their first choice, which has a faster scan.
		first := leastDraw(seeds, key)
		if node := int32(first & slotMask); a.eligiblePlace(pass, p, node) >= 0 {
			return node, first >> slotBits
		}
	}

	// A score is draw/weight. Comparing with a product spares most nodes the division.
	weights := a.weights[:len(seeds)]
	for _, node := range a.candidates(p) {
		draw := mixFinish(key^seeds[node]) >> slotBits
		if draw < least*weights[node] && a.eligiblePlace(pass, p, node) >= 0 {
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
	if at < 0 {
		return -1
	}

	holders := row[:at]
	if slices.Contains(holders, node) || !a.rule.admits(holders, a.zones, a.zones[node]) {
		return -1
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
func (a *assigner) inZone(row []int32, node int32) int {
	return countInZone(row, a.zones, a.zones[node])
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
