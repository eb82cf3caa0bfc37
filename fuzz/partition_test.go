package fuzz_test

import (
	"fmt"
	"maps"
	"math"
	"math/bits"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/clusterluck/clusterluck/hashring"
	"github.com/clusterluck/clusterluck/internal/testenv"
	"github.com/leanovate/gopter"
	"github.com/leanovate/gopter/gen"
	"github.com/leanovate/gopter/prop"
)

// drawNodes returns up to most nodes in random order. Their zones are of uneven sizes,
// and their weights are equal, similar or far apart.
func drawNodes(rng *rand.Rand, most int) []hashring.Node {
	zones, weights := 1+rng.IntN(5), []int{1, 1, 4, 100, hashring.MaxWeight}[rng.IntN(5)]
	nodes := make([]hashring.Node, 1+rng.IntN(most))
	for i, id := range rng.Perm(most + 1)[:len(nodes)] {
		nodes[i] = hashring.Node{ID: fmt.Sprint("n", id), Weight: 1 + rng.IntN(weights), Zone: "wxyz"[:rng.IntN(zones)]}
	}
	return nodes
}

// changed returns nodes after a few removals, additions and changes of weight or zone.
func changed(rng *rand.Rand, nodes []hashring.Node, most int) []hashring.Node {
	nodes = slices.Clone(nodes)
	for range 1 + rng.IntN(3) {
		n := drawNodes(rng, most)[0]
		switch i := slices.IndexFunc(nodes, func(o hashring.Node) bool { return o.ID == n.ID }); {
		case i < 0:
			nodes = append(nodes, n)
		case len(nodes) > 1 && rng.IntN(2) == 0:
			nodes = slices.Delete(nodes, i, i+1)
		default:
			nodes[i] = n
		}
	}
	return nodes
}

// zonesEven reports whether no zone has two replicas more than a zone with an unused node.
func zonesEven(nodes []hashring.Node, ids []string) bool {
	counts, most := make(map[string]int), 0
	for _, n := range nodes {
		if slices.Contains(ids, n.ID) {
			counts[n.Zone]++
			most = max(most, counts[n.Zone])
		}
	}
	return !slices.ContainsFunc(nodes, func(n hashring.Node) bool { return !slices.Contains(ids, n.ID) && counts[n.Zone] < most-1 })
}

// fairShares returns the fraction of the partitions that each node should hold. It finds
// them by bisection in floating point, unlike the package.
func fairShares(nodes []hashring.Node, replicas int) map[string]float64 {
	zones := make(map[string][]hashring.Node)
	for _, n := range nodes {
		zones[n.Zone] = append(zones[n.Zone], n)
	}
	sum := func(f func(zone []hashring.Node) float64) (total float64) {
		for _, name := range slices.Sorted(maps.Keys(zones)) {
			total += f(zones[name])
		}
		return total
	}
	want, level := float64(min(replicas, len(nodes))), 0.0
	for level < want && sum(func(z []hashring.Node) float64 { return min(float64(len(z)), level+1) }) <= want {
		level++
	}
	held := func(zone []hashring.Node, scale float64) (total float64) {
		for _, n := range zone {
			total += min(1, scale*float64(n.Weight))
		}
		return total
	}
	solve := func(f func(scale float64) float64, want float64) float64 {
		lo, hi := 0.0, 1.0
		for range 80 {
			if mid := (lo + hi) / 2; f(mid) < want {
				lo = mid
			} else {
				hi = mid
			}
		}
		return hi
	}
	bounded := func(z []hashring.Node, scale float64) float64 {
		return min(max(held(z, scale), min(float64(len(z)), level)), level+1)
	}
	all := solve(func(s float64) float64 { return sum(func(z []hashring.Node) float64 { return bounded(z, s) }) }, want)
	shares := make(map[string]float64)
	for _, z := range zones {
		scale := solve(func(s float64) float64 { return held(z, s) }, bounded(z, all))
		for _, n := range z {
			shares[n.ID] = min(1, scale*float64(n.Weight))
		}
	}
	return shares
}

// rounded reports whether count is share rounded up or down.
func rounded(count int, share float64) bool { return math.Abs(float64(count)-share) < 1-1e-9 }

// tableFault returns the first guarantee that a table breaks, or "".
func tableFault(t *hashring.PartitionTable) string {
	nodes, owned, total := t.Nodes(), make(map[string]int), 0
	for p := range t.Partitions() {
		ids := t.AppendReplicas(nil, p)
		if len(slices.Compact(slices.Sorted(slices.Values(ids)))) != len(ids) || len(ids) != min(t.Replicas(), len(nodes)) || !zonesEven(nodes, ids) {
			return fmt.Sprintf("partition %d is on %v of %v", p, ids, nodes)
		}
		owned[ids[0]]++
	}
	for _, n := range nodes {
		total += n.Weight
	}
	shares, proportional := fairShares(nodes, t.Replicas()), true
	for _, n := range nodes {
		if held, share := len(t.PartitionsOf(n.ID)), shares[n.ID]*float64(t.Partitions()); !rounded(held, share) {
			return fmt.Sprintf("%s of %v holds %d replicas, want %g", n.ID, nodes, held, share)
		}
		proportional = proportional && math.Abs(shares[n.ID]-float64(min(t.Replicas(), len(nodes))*n.Weight)/float64(total)) < 1e-9
	}
	for _, n := range nodes {
		if share := float64(t.Partitions()*n.Weight) / float64(total); proportional && !rounded(owned[n.ID], share) {
			return fmt.Sprintf("%s of %v owns %d partitions, want %g", n.ID, nodes, owned[n.ID], share)
		}
	}
	return ""
}

// movesFault applies moves to the replicas of was, which must give those of now.
func movesFault(was, now *hashring.PartitionTable, moves []hashring.PartitionMove) string {
	for p := range was.Partitions() {
		ids, want := was.AppendReplicas(nil, p), now.AppendReplicas(nil, p)
		for ; len(moves) > 0 && moves[0].Partition == p; moves = moves[1:] {
			m := moves[0]
			if m.From != "" && !slices.Contains(ids, m.From) || slices.Contains(want, m.From) || m.From == m.To {
				return fmt.Sprintf("move %v of a partition on %v", m, ids)
			}
			ids = slices.DeleteFunc(append(ids, m.To), func(id string) bool { return id == m.From || id == "" })
		}
		if !slices.Equal(slices.Sorted(slices.Values(ids)), slices.Sorted(slices.Values(want))) {
			return fmt.Sprintf("the moves put partition %d on %v, want %v", p, ids, want)
		}
	}
	if len(moves) > 0 {
		return fmt.Sprintf("moves out of order: %v", moves)
	}
	return ""
}

// Every table is balanced and follows the zone rule, whatever its history, and the order
// of the nodes never matters.
func TestPartitionTablesAreEven(t *testing.T) {
	props := gopter.NewProperties(propertyParams(800, 8))
	props.Property("new and reassigned", prop.ForAll(func(seed uint64) string {
		rng := rand.New(rand.NewPCG(seed, 0))
		nodes, partitions, replicas := drawNodes(rng, 20), 1+rng.IntN(1<<rng.IntN(9)), 1+rng.IntN(7)
		reversed := func() []hashring.Node {
			r := slices.Clone(nodes)
			slices.Reverse(r)
			return r
		}
		table, twin := testenv.Must(hashring.NewPartitionTable(nodes, partitions, replicas)), testenv.Must(hashring.NewPartitionTable(reversed(), partitions, replicas))
		for range 4 {
			if fault := tableFault(table); fault != "" {
				return fault
			}
			if table.Fingerprint() != twin.Fingerprint() {
				return "the order of the nodes changes the table"
			}
			if same, moves, _ := table.Reassign(reversed()); len(moves) > 0 || same.Fingerprint() != table.Fingerprint() {
				return fmt.Sprintf("reassigning over the same nodes changes the table: %v", moves)
			}
			nodes = changed(rng, nodes, 20)
			next, moves, err := table.Reassign(nodes)
			if fault := movesFault(table, testenv.Must(next, err), moves); fault != "" {
				return fault
			}
			// The second call evens out the owners.
			table, _, _ = next.Reassign(nodes)
			twin, _, _ = twin.Reassign(reversed())
			twin, _, _ = twin.Reassign(reversed())
		}
		return ""
	}, gen.UInt64()))
	props.TestingRun(t)
}

// leastCost returns the least total cost of any valid table over at most eight nodes, by
// dynamic programming over the loads. cost is given a partition's number of new replicas.
func leastCost(was *hashring.PartitionTable, nodes []hashring.Node, cost func(copies int) int) int {
	shares := fairShares(nodes, was.Replicas())
	share := func(i int) float64 { return shares[nodes[i].ID] * float64(was.Partitions()) }
	costs := map[[8]int8]int{{}: 0}
	for p := range was.Partitions() {
		old, next := was.AppendReplicas(nil, p), make(map[[8]int8]int)
		for set := range uint(1) << len(nodes) {
			if bits.OnesCount(set) != min(was.Replicas(), len(nodes)) {
				continue
			}
			var ids []string
			copies := 0
			for i, n := range nodes {
				if set>>i&1 == 1 {
					if ids = append(ids, n.ID); !slices.Contains(old, n.ID) {
						copies++
					}
				}
			}
			if !zonesEven(nodes, ids) {
				continue
			}
			for loads, total := range costs {
				possible := true
				for i := range nodes {
					loads[i] += int8(set >> i & 1)
					possible = possible && float64(loads[i]) < share(i)+1
				}
				if known, ok := next[loads]; possible && (!ok || total+cost(copies) < known) {
					next[loads] = total + cost(copies)
				}
			}
		}
		costs = next
	}
	least := math.MaxInt
	for loads, total := range costs {
		even := true
		for i := range nodes {
			even = even && rounded(int(loads[i]), share(i))
		}
		if even {
			least = min(least, total)
		}
	}
	return least
}

func TestReassignMovesTheMinimum(t *testing.T) {
	props := gopter.NewProperties(propertyParams(2000, 8))
	props.Property("against an exhaustive search", prop.ForAll(func(seed uint64) string {
		rng := rand.New(rand.NewPCG(seed, 0))
		was := testenv.Must(hashring.NewPartitionTable(drawNodes(rng, 5), 1+rng.IntN(9), 1+rng.IntN(4)))
		nodes := changed(rng, was.Nodes(), 5)
		_, moves, err := was.Reassign(nodes)
		copies := slices.DeleteFunc(testenv.Must(moves, err), func(m hashring.PartitionMove) bool { return m.To == "" })
		if want := leastCost(was, nodes, func(copies int) int { return copies }); len(copies) != want {
			return fmt.Sprintf("%v to %v: %d new replicas, want %d", was.Nodes(), nodes, len(copies), want)
		}
		return ""
	}, gen.UInt64()))
	props.TestingRun(t)
}

// Without the previous table, adding or removing a node moves at most twice that node's
// replicas on average. The means of these sizes are 1.05 to 1.7, and the standard error
// over the trials is below 0.07.
func TestNewPartitionTableMovesLittle(t *testing.T) {
	rng := rand.New(rand.NewPCG(uint64(*seed), 0))
	for _, c := range []struct{ partitions, nodes, replicas, zones, weights int }{
		{32, 8, 1, 1, 1}, {32, 8, 3, 3, 1}, {271, 10, 1, 1, 4}, {271, 10, 3, 4, 4}, {271, 10, 5, 3, 1}, {1024, 16, 2, 1, 1},
	} {
		moved, least := 0, 0
		for range max(4, 4000/c.partitions) {
			nodes := make([]hashring.Node, c.nodes+1)
			for i := range nodes {
				nodes[i] = hashring.Node{ID: fmt.Sprint(rng.Uint64()), Weight: 1 + rng.IntN(c.weights), Zone: fmt.Sprint(i % c.zones)}
			}
			without := testenv.Must(hashring.NewPartitionTable(nodes[:c.nodes], c.partitions, c.replicas))
			with := testenv.Must(hashring.NewPartitionTable(nodes, c.partitions, c.replicas))
			moved += len(testenv.Must(without.Moves(with)))
			least += len(with.PartitionsOf(nodes[c.nodes].ID))
		}
		if moved > 2*least {
			t.Errorf("%+v: %d replicas moved, want at most twice %d", c, moved, least)
		}
	}
}

// The balanced lookup takes the first node of each zone, then the second, and so on, also
// after a ring has changed.
func TestBalancedOwnersAreEven(t *testing.T) {
	props := gopter.NewProperties(propertyParams(1000, 9))
	props.Property("round by round", prop.ForAll(func(o hashring.Options, seed uint64, n int) string {
		rng := rand.New(rand.NewPCG(seed, 0))
		var r *hashring.Ring
		for range 2 {
			nodes := drawNodes(rng, 24)
			for i := range nodes {
				nodes[i].Weight = 1 + nodes[i].Weight%3
			}
			if r == nil {
				r = ring(o, nodes)
			}
			testenv.Must(0, r.Replace(nodes...))
		}
		for _, key := range salted(uint16(seed))[:10] {
			rounds, seen := make([][]string, r.Len()), make(map[string]int)
			for node := range r.Successors(key) {
				rounds[seen[node.Zone]] = append(rounds[seen[node.Zone]], node.ID)
				seen[node.Zone]++
			}
			want := slices.Concat(rounds...)[:min(n, r.Len())]
			if got := r.AppendBalancedOwners(nil, key, n); !slices.Equal(got, want) || !zonesEven(slices.Collect(r.Nodes()), got) {
				return fmt.Sprintf("%d nodes for %q are %v, want %v", n, key, got, want)
			}
		}
		return ""
	}, genOptions(), gen.UInt64(), gen.IntRange(0, 25)))
	props.TestingRun(t)
}

// Each of the top nodes is the owner once those before it are removed.
func TestRendezvousTopIsTheFailoverOrder(t *testing.T) {
	props := gopter.NewProperties(propertyParams(500, 9))
	props.Property("against Locate", prop.ForAll(func(seed uint64, n int) string {
		nodes := drawNodes(rand.New(rand.NewPCG(seed, 0)), 80)
		r := testenv.Must(hashring.NewRendezvous(nodes))
		for _, h := range hashes(uint16(seed))[:5] {
			top, left := r.AppendTop([]int{-7}, h, n), slices.Clone(nodes)
			if top[0] != -7 || len(top)-1 != max(0, min(n, len(nodes))) {
				return fmt.Sprintf("top %d of %d nodes: %v", n, len(nodes), top)
			}
			for _, node := range top[1:] {
				i := testenv.Must(hashring.NewRendezvous(left)).Locate(h)
				if left[i] != nodes[node] {
					return fmt.Sprintf("hash %#x: got %v, want %v", h, nodes[node], left[i])
				}
				left = slices.Delete(left, i, i+1)
			}
		}
		return ""
	}, gen.UInt64(), gen.IntRange(-1, 9)))
	props.TestingRun(t)
}
