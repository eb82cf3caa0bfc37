package hashring_test

import (
	"crypto/sha256"
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/clusterluck/clusterluck/hashring"
	"github.com/clusterluck/clusterluck/internal/testenv"
	"github.com/zeebo/xxh3"
)

func shardIDs(r *hashring.Ring, tenant string, n int) []string {
	var ids []string
	for _, node := range r.ShuffleShard(tenant, n) {
		ids = append(ids, node.ID)
	}
	return ids
}

func randomShardNode(rng *rand.Rand, id int) hashring.Node {
	return hashring.Node{ID: fmt.Sprint("n", id), Weight: 1 + rng.IntN(4), Zone: []string{"", "a", "a", "b", "c"}[rng.IntN(5)]}
}

func randomShardNodes(rng *rand.Rand, n int) []hashring.Node {
	nodes := make([]hashring.Node, n)
	for i := range nodes {
		nodes[i] = randomShardNode(rng, i)
	}
	return nodes
}

func TestShuffleShardIsEvenOverZones(t *testing.T) {
	rng := rand.New(rand.NewPCG(1, 1))
	for range rounds(2000) {
		nodes := randomShardNodes(rng, rng.IntN(14))
		r, tenant := newRing(t, hashring.Options{Points: 1}, nodes...), fmt.Sprint(rng.Int())
		all := shardIDs(r, tenant, math.MaxInt)
		if len(all) != len(nodes) || !distinct(all) {
			t.Fatalf("the largest shard of %v is %v", nodes, all)
		}
		for n := -1; n <= len(nodes); n++ {
			ids := shardIDs(r, tenant, n)
			if !slices.Equal(ids, all[:max(n, 0)]) {
				t.Fatalf("the shard of %d nodes is %v, want a prefix of %v", n, ids, all)
			}
			inZone, most := map[string]int{}, 0
			for _, node := range r.ShuffleShard(tenant, n) {
				inZone[node.Zone]++
				most = max(most, inZone[node.Zone])
			}
			for _, node := range nodes {
				if !slices.Contains(ids, node.ID) && inZone[node.Zone] < most-1 {
					t.Fatalf("shard %v has the zone counts %v, but leaves out %v", ids, inZone, node)
				}
			}
		}
	}
}

// referenceShard implements the documentation of ShuffleShard literally.
func referenceShard(nodes []hashring.Node, tenant string, n int) []hashring.Node {
	order := testenv.Must(hashring.NewRendezvous(nodes)).AppendTop(nil, xxh3.HashString("shuffle/"+tenant), len(nodes))
	round, taken := make([]int, len(nodes)), make(map[string]int)
	for _, i := range order {
		round[i] = taken[nodes[i].Zone]
		taken[nodes[i].Zone]++
	}
	slices.SortStableFunc(order, func(i, j int) int { return round[i] - round[j] })

	var shard []hashring.Node
	for _, i := range order[:min(n, len(nodes))] {
		shard = append(shard, nodes[i])
	}
	return shard
}

// ShuffleShard ranks only as many nodes as it needs. A rare zone makes it rank more.
func TestShuffleShardMatchesReference(t *testing.T) {
	rng := rand.New(rand.NewPCG(3, 3))
	for range rounds(1000) {
		nodes := numbered(2 + rng.IntN(300))
		weights, zones, rare := 1+rng.IntN(2), 1+rng.IntN(4), rng.IntN(3)
		for i := range nodes {
			nodes[i].Weight, nodes[i].Zone = 1+rng.IntN(weights), strings.Repeat("z", rng.IntN(zones))
			if i < rare*rare {
				nodes[i].Zone = "rare"
			}
		}
		r := newRing(t, hashring.Options{Points: 1}, nodes...)
		r.Remove(nodes[len(nodes)-1].ID) // leaves a free slot
		nodes = nodes[:len(nodes)-1]

		tenant, n := fmt.Sprint(rng.Int()), 1+rng.IntN(12)
		if got, want := r.ShuffleShard(tenant, n), referenceShard(nodes, tenant, n); !slices.Equal(got, want) {
			t.Fatalf("the shard of %d from %d nodes is %v, want %v", n, len(nodes), got, want)
		}
	}
}

func TestChangeOfOneNodeReplacesAtMostOneOfAShard(t *testing.T) {
	rng := rand.New(rand.NewPCG(2, 2))
	for range rounds(20_000) {
		nodes := randomShardNodes(rng, 2+rng.IntN(12))
		changed := slices.Clone(nodes[1:]) // in reverse, this is an addition
		if rng.IntN(2) == 0 {
			changed = append(changed, randomShardNode(rng, 0))
		}
		tenant, n := fmt.Sprint(rng.Int()), 1+rng.IntN(len(nodes)-1)
		before := shardIDs(newRing(t, hashring.Options{Points: 1}, nodes...), tenant, n)
		after := shardIDs(newRing(t, hashring.Options{Points: 2}, changed...), tenant, n)
		lost := slices.DeleteFunc(slices.Clone(before), func(id string) bool { return slices.Contains(after, id) })
		removedOther := len(changed) < len(nodes) && !slices.Contains(before, "n0")
		if len(lost) > 1 || removedOther && len(lost) > 0 {
			t.Fatalf("the shard went from %v to %v when the nodes went from %v to %v", before, after, nodes, changed)
		}
	}
}

// Three zones of 16 nodes have 120^3 shards of six, so 1,000 independent draws are expected
// to give 0.29 equal pairs. A node is in 125 shards, with a standard deviation of 10.5.
func TestShuffleShardsAreIndependent(t *testing.T) {
	nodes := numbered(48)
	for i := range nodes {
		nodes[i].Zone = fmt.Sprint(i % 3)
	}
	r := newRing(t, hashring.Options{}, nodes...)
	shards, load := map[string]bool{}, map[string]int{}
	for tenant := range 1000 {
		ids := shardIDs(r, fmt.Sprint("tenant-", tenant), 6)
		slices.Sort(ids)
		shards[fmt.Sprint(ids)] = true
		for _, id := range ids {
			load[id]++
		}
	}
	t.Logf("%d distinct shards", len(shards))
	if len(shards) < 997 {
		t.Errorf("1000 tenants have %d distinct shards, want at least 997", len(shards))
	}
	for _, node := range nodes {
		if n := load[node.ID]; n < 125-42 || n > 125+42 {
			t.Errorf("node %s is in %d shards, want 125 within four standard deviations", node.ID, n)
		}
	}
}

// The standard deviation of the count is 27.
func TestShuffleShardFollowsWeights(t *testing.T) {
	r := newRing(t, hashring.Options{}, hashring.Node{ID: "light"}, hashring.Node{ID: "heavy", Weight: 3})
	heavy := 0
	for tenant := range 4000 {
		if r.ShuffleShard(fmt.Sprint(tenant), 1)[0].ID == "heavy" {
			heavy++
		}
	}
	if heavy < 2890 || heavy > 3110 {
		t.Errorf("the node with 3/4 of the weight serves %d of 4000 tenants, want about 3000", heavy)
	}
}

func TestShuffleShardsNeverChange(t *testing.T) {
	nodes := make([]hashring.Node, 20)
	for i := range nodes {
		nodes[i] = hashring.Node{ID: fmt.Sprint("n", i), Weight: 1 + i%4, Zone: fmt.Sprint(i % 3)}
	}
	r, sum := newRing(t, hashring.Options{}, nodes...), sha256.New()
	for tenant := range 500 {
		fmt.Fprintln(sum, shardIDs(r, fmt.Sprint(tenant), 7))
	}
	if got, want := fmt.Sprintf("%.8x", sum.Sum(nil)), "0c68a04868749eef"; got != want {
		t.Errorf("the shards have digest %s, want %s", got, want)
	}
}

func TestZeroRingHasNoShuffleShard(t *testing.T) {
	if got := new(hashring.Ring).ShuffleShard("tenant", 3); got != nil {
		t.Errorf("got %v, want no nodes", got)
	}
}

// A snapshot keeps the ranking of its first shard, and an update must not inherit it.
func TestShuffleShardKeepsItsRankingInTheSnapshot(t *testing.T) {
	const nodes = 200
	r := newRing(t, hashring.Options{Points: 1}, numbered(nodes)...)
	before := r.MemoryBytes()
	first := r.ShuffleShard("tenant", 3)[0]
	if got := r.MemoryBytes() - before; got != 12*nodes {
		t.Errorf("the ranking adds %d bytes to MemoryBytes, want %d", got, 12*nodes)
	}
	const runs = 100 // the count includes the runtime's own allocations, such as those for a new thread
	total := testenv.Allocated(func() {
		for range runs {
			r.ShuffleShard("tenant", 3)
		}
	})
	if got := total / runs; got > 1000 {
		t.Errorf("a further shard allocates %d bytes, want at most 1000", got)
	}

	r.Remove(first.ID)
	if shard := r.ShuffleShard("tenant", 3); shard[0].ID == "" || shard[0] == first {
		t.Errorf("got %v after the removal of %s", shard, first.ID)
	}
}
