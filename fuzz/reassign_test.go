package fuzz_test

import (
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/clusterluck/clusterluck/hashring"
	"github.com/clusterluck/clusterluck/internal/testenv"
	"github.com/leanovate/gopter"
	"github.com/leanovate/gopter/gen"
	"github.com/leanovate/gopter/prop"
)

// survivors returns the nodes that hold partition p in both tables.
func survivors(was, now *hashring.PartitionTable, p int) []string {
	old := was.AppendReplicas(nil, p)
	return slices.DeleteFunc(now.AppendReplicas(nil, p), func(id string) bool { return !slices.Contains(old, id) })
}

// arrivals returns the number of new replicas of each partition.
func arrivals(was, now *hashring.PartitionTable) []int {
	counts := make([]int, was.Partitions())
	for p := range counts {
		counts[p] = len(now.AppendReplicas(nil, p)) - len(survivors(was, now, p))
	}
	return counts
}

// disruption is the cost of a partition with n new replicas. Summed over at most 15
// partitions, it orders tables by their new replicas in total, then by the number of
// partitions with the most new replicas, and so on. In hexadecimal, digit n from the right
// counts the partitions with n new replicas.
func disruption(n int) int { return n<<20 + 1<<(4*n) }

// drawGrowth returns two lists of at most eight nodes. The second has several nodes that
// the first lacks, so that the moves compete for partitions.
func drawGrowth(rng *rand.Rand) (from, to []hashring.Node) {
	zones, weights := 1+rng.IntN(4), 1+rng.IntN(2)
	nodes := make([]hashring.Node, 5+rng.IntN(4))
	for i := range nodes {
		nodes[i] = hashring.Node{ID: fmt.Sprint("n", i), Weight: 1 + rng.IntN(weights), Zone: fmt.Sprint(rng.IntN(zones))}
	}
	return nodes[:len(nodes)-2-rng.IntN(2)], nodes[rng.IntN(2):]
}

// drawSmallChange returns a table and its next nodes, small enough for an exhaustive search.
func drawSmallChange(seed uint64) (was *hashring.PartitionTable, nodes []hashring.Node) {
	rng := rand.New(rand.NewPCG(seed, 0))
	from, nodes := drawGrowth(rng)
	if rng.IntN(2) == 0 {
		from = drawNodes(rng, 7)
		nodes = changed(rng, from, 7)
	}
	return testenv.Must(hashring.NewSeededPartitionTable(from, 1+rng.IntN(7), 1+rng.IntN(4), rng.Uint64N(3))), nodes
}

func TestReassignSpreadsTheFewestMoves(t *testing.T) {
	props := gopter.NewProperties(propertyParams(1000, 8))
	props.Property("against an exhaustive search", prop.ForAll(func(seed uint64) string {
		was, nodes := drawSmallChange(seed)
		now, _, err := was.Reassign(nodes)
		got := 0
		for _, n := range arrivals(was, testenv.Must(now, err)) {
			got += disruption(n)
		}
		if want := leastCost(was, nodes, disruption); got != want {
			return fmt.Sprintf("%v to %v: disruption %#x, want %#x", was, nodes, got, want)
		}
		return ""
	}, gen.UInt64()))
	props.TestingRun(t)
}

// matchMoves returns the size of a maximum matching between moves, each of which is the ID
// of a node that must give up a replica, and the partitions that those nodes hold in was.
func matchMoves(was *hashring.PartitionTable, donors []string) (matched int) {
	donorOf := make(map[int]string)
	var augment func(donor string, visited map[string]bool) bool
	augment = func(donor string, visited map[string]bool) bool {
		if visited[donor] {
			return false
		}
		visited[donor] = true
		for _, p := range was.PartitionsOf(donor) {
			if other, taken := donorOf[p]; !taken || augment(other, visited) {
				donorOf[p] = donor
				return true
			}
		}
		return false
	}
	for _, donor := range donors {
		if augment(donor, make(map[string]bool)) {
			matched++
		}
	}
	return matched
}

// With one replica in each zone, a new node can take any partition from an old node of its
// zone. The moves then fit into distinct partitions exactly if a matching exists. This
// reaches tables that are too large for the exhaustive search.
func TestGrowthMovesOneReplicaIfAMatchingExists(t *testing.T) {
	props := gopter.NewProperties(propertyParams(1000, 8))
	props.Property("against a bipartite matching", prop.ForAll(func(seed uint64) string {
		rng := rand.New(rand.NewPCG(seed, 0))
		zones, weights := 2+rng.IntN(4), 1+rng.IntN(3)
		old := zones + rng.IntN(30)

		// Growth by 1/(zones-1) needs about as many moves as there are partitions.
		nodes := make([]hashring.Node, old+max(1, old/(zones-1)-rng.IntN(2)))
		for i := range nodes {
			nodes[i] = hashring.Node{ID: fmt.Sprint("n", i), Weight: 1 + rng.IntN(weights), Zone: fmt.Sprint(i % zones)}
		}
		was := testenv.Must(hashring.NewSeededPartitionTable(nodes[:old], 1+rng.IntN(200), zones, seed))
		now, moves, err := was.Reassign(nodes)
		var donors []string
		for _, m := range testenv.Must(moves, err) {
			donors = append(donors, m.From)
		}
		if most := slices.Max(arrivals(was, now)); most > 1 && matchMoves(was, donors) == len(moves) {
			return fmt.Sprintf("%v to %v: a partition moves %d replicas, but the moves fit into distinct partitions", was, nodes, most)
		}
		return ""
	}, gen.UInt64()))
	props.TestingRun(t)
}

// An ownerChoice holds the candidates for each partition's owner, and rates a choice.
type ownerChoice struct {
	candidates [][]string     // by partition
	weights    map[string]int // of the nodes that share the ownership
	total      int            // of those weights
}

func newOwnerChoice(was, now *hashring.PartitionTable) ownerChoice {
	c := ownerChoice{weights: make(map[string]int)}
	for p := range now.Partitions() {
		ids := survivors(was, now, p)
		if len(ids) == 0 {
			ids = now.AppendReplicas(nil, p)
		}
		c.candidates = append(c.candidates, ids)
	}
	eligible := slices.Concat(c.candidates...)
	for _, n := range now.Nodes() {
		if slices.Contains(eligible, n.ID) || len(now.PartitionsOf(n.ID)) == 0 {
			c.weights[n.ID] = n.Weight
			c.total += n.Weight
		}
	}
	return c
}

// cost orders choices by their distance from the rounded shares, then by changed owners.
func (c ownerChoice) cost(previous, owners []string) int {
	distance, changes := 0, 0
	for id, weight := range c.weights {
		owned := 0
		for _, owner := range owners {
			if owner == id {
				owned++
			}
		}
		share := weight * len(owners)
		distance += max(0, share/c.total-owned, owned-(share+c.total-1)/c.total)
	}
	for p, owner := range owners {
		if owner != previous[p] {
			changes++
		}
	}
	return 100*distance + changes
}

// least returns the least cost of any choice that starts with the given owners.
func (c ownerChoice) least(previous, owners []string) int {
	if len(owners) == len(c.candidates) {
		return c.cost(previous, owners)
	}
	least := math.MaxInt
	for _, id := range c.candidates[len(owners)] {
		least = min(least, c.least(previous, append(owners, id)))
	}
	return least
}

func ownersOf(t *hashring.PartitionTable) []string {
	owners := make([]string, t.Partitions())
	for p := range owners {
		owners[p], _ = t.PartitionOwner(p)
	}
	return owners
}

func TestReassignChoosesTheBestSurvivors(t *testing.T) {
	props := gopter.NewProperties(propertyParams(2000, 8))
	props.Property("against an exhaustive search", prop.ForAll(func(seed uint64) string {
		was, nodes := drawSmallChange(seed)
		now, _, err := was.Reassign(nodes)
		choice := newOwnerChoice(was, testenv.Must(now, err))
		if got, want := choice.cost(ownersOf(was), ownersOf(now)), choice.least(ownersOf(was), nil); got != want {
			return fmt.Sprintf("%v to %v: the owners %v cost %d, want %d", was, nodes, ownersOf(now), got, want)
		}
		return ""
	}, gen.UInt64()))
	props.TestingRun(t)
}

// reassignFault returns the first guarantee that a call of Reassign breaks, or "".
func reassignFault(was, now *hashring.PartitionTable, moves []hashring.PartitionMove, active []hashring.Node) string {
	if fault := movesFault(was, now, moves); fault != "" {
		return fault
	}
	for p := range now.Partitions() {
		ids, kept := now.AppendReplicas(nil, p), survivors(was, now, p)
		if !slices.Equal(ids[:len(kept)], kept) {
			return fmt.Sprintf("partition %d is on %v, which does not start with the survivors %v", p, ids, kept)
		}
	}

	// The second step evens out the owners, and a third changes nothing.
	second, moves, err := now.Reassign(active)
	if fault := tableFault(testenv.Must(second, err)); fault != "" || len(moves) > 0 {
		return fmt.Sprintf("the second step has the moves %v: %s", moves, fault)
	}
	third, _, err := second.Reassign(active)
	if testenv.Must(third, err).Fingerprint() != second.Fingerprint() {
		return "the third step changes the table"
	}
	return ""
}

// The guarantees hold after any history, with any seed and with drained nodes, and the
// order of the nodes never matters.
func TestReassignKeepsDataAvailable(t *testing.T) {
	props := gopter.NewProperties(propertyParams(800, 8))
	props.Property("over several changes", prop.ForAll(func(seed uint64) string {
		rng := rand.New(rand.NewPCG(seed, 0))
		nodes := drawNodes(rng, 20)
		was := testenv.Must(hashring.NewSeededPartitionTable(nodes, 1+rng.IntN(1<<rng.IntN(9)), 1+rng.IntN(7), rng.Uint64N(3)))
		if fault := tableFault(was); fault != "" {
			return fault
		}
		for range 4 {
			nodes = changed(rng, changed(rng, nodes, 20), 20)
			var drain []string
			active := nodes
			for len(active) > was.Replicas() && rng.IntN(3) == 0 {
				drain = append(drain, active[0].ID)
				active = active[1:]
			}
			now, moves, err := was.Reassign(nodes, drain...)
			if fault := reassignFault(was, testenv.Must(now, err), moves, active); fault != "" {
				return fault
			}
			reversed := slices.Clone(nodes)
			slices.Reverse(reversed)
			other, _, err := was.Reassign(reversed, drain...)
			if testenv.Must(other, err).Fingerprint() != now.Fingerprint() {
				return "the order of the nodes changes the table"
			}
			was = now
		}
		return ""
	}, gen.UInt64()))
	props.TestingRun(t)
}
