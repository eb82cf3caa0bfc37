package hashring_test

import (
	"math"
	"math/big"
	"testing"

	"github.com/clusterluck/clusterluck/hashring"
	"github.com/clusterluck/clusterluck/internal/testenv"
	"github.com/zeebo/xxh3"
)

// referenceRendezvous implements the documentation of Rendezvous literally, without
// optimizations.
func referenceRendezvous(nodes []hashring.Node, hash uint64) int {
	best := -1
	var bestScore *big.Rat
	for _, i := range placementByID(nodes) {
		x := splitMixFinish(hash^splitMixFinish(xxh3.HashString(nodes[i].ID))) >> 20
		score := big.NewRat(1, int64(placementWeight(nodes[i])))
		score.Mul(score, new(big.Rat).SetInt(referenceRendezvousLog(x)))
		if best < 0 || score.Cmp(bestScore) < 0 {
			best, bestScore = i, score
		}
	}
	return best
}

// referenceRendezvousLog returns 58 fractional bits of -log2(1 - x/2^44).
func referenceRendezvousLog(x uint64) *big.Int {
	one := new(big.Int).Lsh(big.NewInt(1), 63)
	two := new(big.Int).Lsh(one, 1)
	z := new(big.Int).Lsh(new(big.Int).SetUint64(1<<44-x), 19) // 1 - x/2^44
	log := new(big.Int)
	for ; z.Cmp(one) < 0; z.Lsh(z, 1) {
		log.Add(log, big.NewInt(1<<58))
	}
	for bit := int64(1 << 57); bit > 0; bit >>= 1 {
		z.Rsh(z.Mul(z, z), 63)
		if z.Cmp(two) >= 0 {
			z.Rsh(z, 1)
			log.Sub(log, big.NewInt(bit))
		}
	}
	return log
}

func TestRendezvousMatchesReference(t *testing.T) {
	tests := []struct {
		name    string
		nodes   int
		weights []int
		keys    uint64
	}{
		{"even", 7, nil, 1000},
		{"even, beyond the run without branches", 200, []int{3}, 100},
		{"two nodes", 2, []int{1, 2}, 3000},
		{"two nodes, far apart", 2, []int{1, hashring.MaxWeight}, 3000},
		{"few nodes", 5, []int{5, 4, 9}, 2000},
		{"some nodes", 20, []int{1, 1, 1, 1000}, 400},
		{"all but one even", 64, append(make([]int, 63), 2), 150},
		{"one more than few", 65, []int{1, 2, 4, 8, 16}, 150},
		{"too few nodes to search by weight", 47, []int{1, 2}, 150},
		{"just enough nodes to search by weight", 48, []int{1, 2}, 150},
		{"many nodes", 300, []int{1, 10, 100}, 50},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			nodes := placementNodes(tt.nodes, tt.weights...)
			r, err := hashring.NewRendezvous(nodes)
			if err != nil {
				t.Fatal(err)
			}
			for i := range uint64(rounds(int(tt.keys))) {
				hash := splitMix(30, i)
				if got, want := r.Locate(hash), referenceRendezvous(nodes, hash); got != want {
					t.Fatalf("hash %#x is on node %d, want %d", hash, got, want)
				}
			}
		})
	}
}

// A lookup estimates scores, and compares them exactly only if the estimates are
// close. The test covers keys whose two best scores are within 0.1%, and keys,
// found by search, whose estimates are in the wrong order.
func TestRendezvousDecidesCloseScores(t *testing.T) {
	tests := []struct {
		nodes   int // small and large clusters use different code paths
		weights []int
		wrong   []uint64
	}{
		{3, []int{3, 5, 7}, []uint64{
			0x810a7d83bee388c9, 0xad6f14a692e4a2f4, 0x6150ab7bfef01aa4, 0xdffc584b9f1b8508,
			0xc5a666c76caf2ae0, 0xba4a6a302fc25f50, 0xadd75868b7946309, 0x4f3b590737f99fa7,
		}},
		{100, []int{3, 5, 7}, []uint64{0xa3b3df8a8f49898f}},
		{4, []int{40_000, 50_000, 60_000, hashring.MaxWeight}, []uint64{ // products of more than 64 bits
			0x1305036f5c6f789d, 0x44261d8fb807234c, 0x23ef711c5d691c7e, 0xa3a0538c9f8d7971, 0x38b91d36c61dbf7d,
		}},
	}
	for _, tt := range tests {
		nodes := placementNodes(tt.nodes, tt.weights...)
		r, err := hashring.NewRendezvous(nodes)
		if err != nil {
			t.Fatal(err)
		}
		seeds := make([]uint64, len(nodes))
		for i, node := range nodes {
			seeds[i] = splitMixFinish(xxh3.HashString(node.ID))
		}
		hashes := tt.wrong
		for i := uint64(0); len(hashes) < max(rounds(60), 20); i++ {
			hash, first, second := splitMix(31, i), math.Inf(1), math.Inf(1)
			for j, node := range nodes {
				x := float64(splitMixFinish(hash^seeds[j])>>20) / (1 << 44)
				score := -math.Log1p(-x) / float64(node.Weight)
				first, second = min(first, score), max(first, min(second, score))
			}
			if second < first*1.001 {
				hashes = append(hashes, hash)
			}
		}
		for _, hash := range hashes {
			if got, want := r.Locate(hash), referenceRendezvous(nodes, hash); got != want {
				t.Errorf("hash %#x is on node %d of %d, want %d", hash, got, tt.nodes, want)
			}
		}
	}
}

// The result must match standard weighted rendezvous hashing, where the greatest
// -w/ln(u) wins. Two scores are within floating-point error for about one key in
// 10^12, so not in this test.
func TestRendezvousIsGreatestWeightOverLog(t *testing.T) {
	nodes := placementNodes(12, 1, 2, 50)
	r, err := hashring.NewRendezvous(nodes)
	if err != nil {
		t.Fatal(err)
	}
	for i := range uint64(50_000) {
		hash, best, bestScore := splitMix(32, i), -1, math.Inf(-1)
		for j, n := range nodes {
			x := splitMixFinish(hash^splitMixFinish(xxh3.HashString(n.ID))) >> 20
			u := 1 - float64(x)/(1<<44)
			if score := -float64(n.Weight) / math.Log(u); score > bestScore {
				best, bestScore = j, score
			}
		}
		if got := r.Locate(hash); got != best {
			t.Fatalf("hash %#x is on node %d, but node %d has the greatest -w/ln(u)", hash, got, best)
		}
	}
}

// With many nodes, the smallest draws are tiny, and the bound for skipping a node
// is very close to its score. For these keys, a slightly low bound would skip the
// winner.
func TestRendezvousNeverSkipsTheWinner(t *testing.T) {
	nodes := placementNodes(1000, 3, 5, 7)
	r, err := hashring.NewRendezvous(nodes)
	if err != nil {
		t.Fatal(err)
	}
	for _, hash := range []uint64{0xc8e191cb0c189108, 0xf9f915356013f7ac, 0x92b130d35bab1f49, 0x5e62573616ef2f55} {
		if got, want := r.Locate(hash), referenceRendezvous(nodes, hash); got != want {
			t.Errorf("hash %#x is on node %d, want %d", hash, got, want)
		}
	}
}

// A node of weight 1 must still get its share next to a node of weight 65536.
func TestRendezvousExtremeWeights(t *testing.T) {
	skipShort(t)
	const keys, light = 2_000_000, 1.0 / (1 + hashring.MaxWeight)
	r, err := hashring.NewRendezvous([]hashring.Node{{ID: "light", Weight: 1}, {ID: "heavy", Weight: hashring.MaxWeight}})
	if err != nil {
		t.Fatal(err)
	}
	count := 0
	for i := range uint64(keys) {
		if r.Locate(splitMix(33, i)) == 0 {
			count++
		}
	}
	// The count is nearly Poisson with mean 31; 5 standard deviations are 28.
	mean := keys * light
	if math.Abs(float64(count)-mean) > 5*math.Sqrt(mean) {
		t.Errorf("the node of weight 1 has %d keys of %d, want %.0f +- %.0f", count, keys, mean, 5*math.Sqrt(mean))
	}
}

// Equal weights are not stored, so a node takes 12 bytes instead of 24.
func TestRendezvousWithEqualWeightsIsSmall(t *testing.T) {
	size := func(nodes []hashring.Node) uint64 {
		return testenv.Allocated(func() {
			if _, err := hashring.NewRendezvous(nodes); err != nil {
				t.Fatal(err)
			}
		})
	}
	if even, uneven := size(placementNodes(1000, 2)), size(placementNodes(1000, 2, 3)); even+12*1000 > uneven {
		t.Errorf("1000 nodes of one weight take %d bytes, of two weights %d", even, uneven)
	}
}
