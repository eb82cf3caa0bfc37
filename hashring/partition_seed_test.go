package hashring_test

import (
	"errors"
	"fmt"
	"math"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/clusterluck/clusterluck/hashring"
	"github.com/clusterluck/clusterluck/internal/testenv"
	"github.com/zeebo/xxh3"
)

func seededTable(t testing.TB, nodes []hashring.Node, partitions, replicas int, seed uint64) *hashring.PartitionTable {
	t.Helper()
	return testenv.Must(hashring.NewSeededPartitionTable(nodes, partitions, replicas, seed))
}

// checkCountsEven checks that each count is within five standard deviations of the mean, for
// independent draws.
func checkCountsEven(t *testing.T, what string, counts []int) {
	t.Helper()
	mean := 0.0
	for _, n := range counts {
		mean += float64(n) / float64(len(counts))
	}
	if math.Abs(float64(slices.Min(counts))-mean) > 5*math.Sqrt(mean) || float64(slices.Max(counts))-mean > 5*math.Sqrt(mean) {
		t.Errorf("%s: got the counts %v, want about %.0f each", what, counts, mean)
	}
}

func TestSeedsSpreadSmallTablesOverTheNodes(t *testing.T) {
	for _, c := range []struct{ partitions, replicas, zones int }{{6, 1, 1}, {2, 3, 1}, {3, 2, 5}, {7, 3, 5}} {
		nodes := zoned(10, c.zones, 1)
		held, owned := make([]int, len(nodes)), make([]int, len(nodes))
		for seed := range uint64(1000) {
			table := seededTable(t, nodes, c.partitions, c.replicas, seed)
			for i, n := range nodes {
				held[i] += len(table.PartitionsOf(n.ID))
				owned[i] += len(table.PartitionsOwnedBy(n.ID))
			}
		}
		checkCountsEven(t, fmt.Sprintf("replicas of %+v", c), held)
		checkCountsEven(t, fmt.Sprintf("owners of %+v", c), owned)
	}
}

// The keys of one node of an upper placement must reach all workers of a seeded table.
func TestSeededTableIsIndependentOfThePlacementAbove(t *testing.T) {
	nodes := zoned(8, 1, 1)
	for name, upper := range map[string]hashring.Placement{
		"table":        partitionTable(t, nodes, 8, 1),
		"seeded table": seededTable(t, nodes, 8, 1, 1),
		"anchor":       testenv.Must(hashring.NewAnchor(8, 8)),
		"jump":         testenv.Must(hashring.NewJump(8)),
		"maglev":       testenv.Must(hashring.NewMaglev(nodes, 0)),
		"multi-probe":  testenv.Must(hashring.NewMultiProbe(nodes, 0)),
		"rendezvous":   testenv.Must(hashring.NewRendezvous(nodes)),
	} {
		var hashes []uint64
		for i := range 16_000 {
			if hash := xxh3.HashString(fmt.Sprint("user:", i)); upper.Locate(hash) == 0 {
				hashes = append(hashes, hash)
			}
		}
		for _, seed := range []uint64{2, 3, 1 << 63, 1<<64 - 1} {
			lower, counts := seededTable(t, nodes, 8, 1, seed), make([]int, len(nodes))
			for _, hash := range hashes {
				counts[lower.Locate(hash)]++
			}
			checkCountsEven(t, fmt.Sprintf("seed %d below %s", seed, name), counts)
		}
	}
}

func TestDerivedTablesKeepTheSeed(t *testing.T) {
	nodes := zoned(5, 1, 1)
	table := seededTable(t, nodes[:4], 64, 2, 7)
	next, _ := reassigned(t, table, nodes)
	if next.Seed() != 7 || next.Partition("key") != table.Partition("key") {
		t.Errorf("%v has the key in partition %d, want %d", next, next.Partition("key"), table.Partition("key"))
	}
	if _, err := table.Moves(partitionTable(t, nodes, 64, 2)); !errors.Is(err, hashring.ErrOptions) {
		t.Errorf("Moves to a table with another seed = %v, want ErrOptions", err)
	}
}

func TestSeededEncodingsGolden(t *testing.T) {
	table := seededTable(t, zoned(11, 3, 2), 16, 3, 0xfedcba9876543210)
	goldenFile(t, "partitions_v2.bin", testenv.Must(table.MarshalBinary()))
	goldenFile(t, "partitions_v2.json", testenv.Must(table.MarshalJSON()))
	var fromBinary, fromJSON hashring.PartitionTable
	testenv.Must(0, fromBinary.UnmarshalBinary(testenv.Must(os.ReadFile("testdata/partitions_v2.bin"))))
	testenv.Must(0, fromJSON.UnmarshalJSON(testenv.Must(os.ReadFile("testdata/partitions_v2.json"))))
	for _, got := range []hashring.PartitionTable{fromBinary, fromJSON} {
		for i := range 100 {
			key := fmt.Sprint("user:", i)
			if got.Fingerprint() != table.Fingerprint() || got.Partition(key) != table.Partition(key) {
				t.Fatalf("decoded %v with %q in partition %d, want %v and %d", got, key, got.Partition(key), table, table.Partition(key))
			}
		}
	}
}

func TestDecodersRejectADamagedSeed(t *testing.T) {
	table := seededTable(t, hashring.NodesOf("a", "b"), 2, 2, 1)
	data, text := testenv.Must(table.MarshalBinary()), string(testenv.Must(table.MarshalJSON()))
	for i := range data {
		flipped := slices.Clone(data)
		flipped[i] ^= 1
		if sentinelOf(table.UnmarshalBinary(data[:i])) == nil || sentinelOf(table.UnmarshalBinary(flipped)) == nil {
			t.Errorf("an encoding that is cut or flipped at byte %d is accepted", i)
		}
	}
	for _, c := range []struct {
		old, new string
		want     error
	}{
		{`"version":2`, `"version":1`, hashring.ErrEncoding},
		{`"seed":"1",`, ``, hashring.ErrEncoding},
		{`"seed":"1"`, `"seed":1`, hashring.ErrEncoding},
		{`"seed":"1"`, `"seed":"0"`, hashring.ErrEncoding},
		{`"seed":"1"`, `"seed":"-1"`, hashring.ErrEncoding},
		{`"seed":"1"`, `"seed":"18446744073709551616"`, hashring.ErrEncoding},
		{`"seed":"1"`, `"seed":"2"`, hashring.ErrFingerprint},
	} {
		if err := table.UnmarshalJSON([]byte(strings.Replace(text, c.old, c.new, 1))); !errors.Is(err, c.want) {
			t.Errorf("%s in place of %s: got %v, want %v", c.new, c.old, err, c.want)
		}
	}
}
