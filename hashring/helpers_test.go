package hashring_test

import (
	"strconv"
	"testing"

	"github.com/clusterluck/clusterluck/hashring"
	"github.com/clusterluck/clusterluck/internal/testenv"
)

// newRing returns a ring, or fails the test.
func newRing(t testing.TB, o hashring.Options, nodes ...hashring.Node) *hashring.Ring {
	t.Helper()
	r, err := hashring.New(o, nodes...)
	if err != nil {
		t.Fatal(err)
	}
	return r
}

// ring returns a ring of n nodes of the given weight, with the default options.
func ring(t testing.TB, n, weight int) *hashring.Ring {
	t.Helper()
	nodes := numbered(n)
	for i := range nodes {
		nodes[i].Weight = weight
	}
	return newRing(t, hashring.Options{}, nodes...)
}

// snapshotOf returns the snapshot of a new ring, or fails the test.
func snapshotOf(t *testing.T, o hashring.Options, nodes ...hashring.Node) *hashring.Snapshot {
	t.Helper()
	return newRing(t, o, nodes...).Snapshot()
}

// numbered returns n nodes with the IDs n0, n1 and so on.
func numbered(n int) []hashring.Node {
	nodes := make([]hashring.Node, n)
	for i := range nodes {
		nodes[i] = hashring.Node{ID: "n" + strconv.Itoa(i), Weight: 1}
	}
	return nodes
}

// distinct reports whether ids has no duplicates.
func distinct(ids []string) bool {
	seen := make(map[string]bool, len(ids))
	for _, id := range ids {
		seen[id] = true
	}
	return len(seen) == len(ids)
}

// rounds returns how many of n rounds to run: a tenth, or all with -long.
func rounds(n int) int { return testenv.Size(max(n/10, 1), n, n) }

// skipShort skips a slow scale or statistics test under -short. Smaller tests cover
// correctness.
func skipShort(t *testing.T) {
	t.Helper()
	if testing.Short() {
		t.Skip("long")
	}
}

// splitMix returns output i of the SplitMix64 generator seeded with seed.
func splitMix(seed, i uint64) uint64 { return splitMixFinish(seed + (i+1)*splitMixStep) }

const splitMixStep = 0x9e3779b97f4a7c15

func splitMixFinish(x uint64) uint64 {
	x ^= x >> 30
	x *= 0xbf58476d1ce4e5b9
	x ^= x >> 27
	x *= 0x94d049bb133111eb
	x ^= x >> 31
	return x
}
