package hashring_test

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/clusterluck/clusterluck/hashring"
	"github.com/clusterluck/clusterluck/internal/testenv"
	"github.com/zeebo/xxh3"
)

// The laws of partition tables are tested in the module fuzz.

func partitionTable(t testing.TB, nodes []hashring.Node, partitions, replicas int) *hashring.PartitionTable {
	t.Helper()
	return testenv.Must(hashring.NewPartitionTable(nodes, partitions, replicas))
}

// zoned returns n nodes whose zones and weights repeat after the given numbers of nodes.
func zoned(n, zones, weights int) []hashring.Node {
	nodes := make([]hashring.Node, n)
	for i := range nodes {
		nodes[i] = hashring.Node{ID: fmt.Sprint("n", i), Weight: 1 + i%weights, Zone: fmt.Sprint("z", i%zones)}
	}
	return nodes
}

func TestPartitionTableLookupsAgree(t *testing.T) {
	nodes := zoned(12, 3, 2) // not sorted by ID
	table, dst := partitionTable(t, nodes, 271, 3), make([]string, 0, 3)
	for i := range 1000 {
		key := fmt.Sprint("user:", i)
		owner, ok := table.Owner(key)
		replicas := table.AppendReplicas(nil, table.Partition(key))
		if located := nodes[table.Locate(xxh3.HashString(key))].ID; !ok || owner != located || owner != replicas[0] {
			t.Fatalf("key %q: Owner is %q, Locate %q, and the replicas are %v", key, owner, located, replicas)
		}
		p := table.Partition(key)
		if id, ok := table.PartitionOwner(p); !ok || id != owner || !slices.Contains(table.PartitionsOwnedBy(owner), p) {
			t.Fatalf("partition %d: PartitionOwner is %q, want %q, which owns %v", p, id, owner, table.PartitionsOwnedBy(owner))
		}
	}
	for _, p := range []int{-1, 271} {
		if id, ok := table.PartitionOwner(p); ok {
			t.Errorf("the missing partition %d has the owner %q", p, id)
		}
	}
	if got := table.PartitionsOwnedBy("absent"); got != nil {
		t.Errorf("a missing node owns %v", got)
	}
	if got := table.AppendReplicas(table.AppendReplicas(nil, -1), 271); got != nil || table.PartitionsOf("absent") != nil {
		t.Errorf("a missing partition has replicas %v, and a missing node has partitions %v", got, table.PartitionsOf("absent"))
	}
	rendezvous, top := testenv.Must(hashring.NewRendezvous(nodes)), make([]int, 0, 3)
	if n := testing.AllocsPerRun(100, func() {
		table.Owner("key")
		table.PartitionOwner(1)
		table.AppendReplicas(dst, table.Partition("key"))
		rendezvous.AppendTop(top, 1, 3)
	}); n != 0 {
		t.Errorf("lookups allocate %v times, want 0", n)
	}
}

// A table keeps its replication factor while it has too few nodes, or none.
func TestPartitionTableGrowsFromNothing(t *testing.T) {
	table := partitionTable(t, nil, 2, 2)
	if _, ok := table.Owner("key"); ok || table.Locate(1) != -1 || new(hashring.PartitionTable).Locate(1) != -1 {
		t.Error("a table without nodes has an owner")
	}
	if _, ok := table.PartitionOwner(0); ok || table.PartitionsOwnedBy("a") != nil {
		t.Error("a partition has an owner in a table without nodes")
	}
	for _, step := range []struct{ ids, moves string }{
		{"a", "[{0  a} {1  a}]"},
		{"a b", "[{0  b} {1  b}]"},
		{"c b", "[{0 a c} {1 a c}]"},
		{"c", "[{0 b } {1 b }]"},
		{"", "[{0 c } {1 c }]"},
	} {
		next, moves, err := table.Reassign(hashring.NodesOf(strings.Fields(step.ids)...))
		if err != nil || fmt.Sprint(moves) != step.moves {
			t.Fatalf("Reassign to %q = %v, %v; want %s", step.ids, moves, err, step.moves)
		}
		table = next
	}
}

func TestPartitionTableRejectsInvalidArguments(t *testing.T) {
	for _, c := range [][2]int{{0, 1}, {-1, 1}, {hashring.MaxPartitions + 1, 1}, {1, -1}, {1, hashring.MaxReplicas + 1}} {
		if _, err := hashring.NewPartitionTable(nil, c[0], c[1]); !errors.Is(err, hashring.ErrOptions) {
			t.Errorf("%d partitions of %d replicas: got %v, want ErrOptions", c[0], c[1], err)
		}
	}
	table := partitionTable(t, nil, 4, 0)
	if _, _, err := table.Reassign(hashring.NodesOf("a", "a")); !errors.Is(err, hashring.ErrDuplicate) {
		t.Errorf("Reassign with a duplicate = %v, want ErrDuplicate", err)
	}
	if _, _, err := new(hashring.PartitionTable).Reassign(nil); !errors.Is(err, hashring.ErrOptions) {
		t.Errorf("Reassign of the zero table = %v, want ErrOptions", err)
	}
	if _, err := table.Moves(partitionTable(t, nil, 5, 1)); !errors.Is(err, hashring.ErrOptions) {
		t.Errorf("Moves to a table of another size = %v, want ErrOptions", err)
	}
}

// goldenFile compares data with a file of testdata, or writes the file under -update.
func goldenFile(t *testing.T, name string, data []byte) {
	t.Helper()
	if *updateGolden {
		testenv.Must(0, os.WriteFile("testdata/"+name, data, 0o644))
	}
	if want := testenv.Must(os.ReadFile("testdata/" + name)); !bytes.Equal(data, want) {
		t.Errorf("%s differs: got\n%q\nwant\n%q", name, data, want)
	}
}

// The fingerprints pin whole assignments, including the cases that need the exact search.
func TestPartitionGolden(t *testing.T) {
	var out []byte
	for _, c := range [][5]int{
		{32, 1, 8, 1, 1}, {271, 1, 10, 1, 4}, {5, 1, 40, 1, 1}, {16384, 1, 100, 1, 1}, {271, 3, 4, 1, 1}, {271, 3, 10, 3, 1},
		{271, 3, 13, 4, 3}, {1024, 5, 7, 3, 7}, {64, 2, 30, 5, 2}, {100, 4, 3, 2, 1}, {97, 7, 20, 6, 20},
	} {
		nodes := zoned(c[2]+2, c[3], c[4])
		table := partitionTable(t, nodes[:c[2]], c[0], c[1])
		_, moves := reassigned(t, table, nodes[1:])
		out = fmt.Appendf(out, "partitions=%d replicas=%d nodes=%d zones=%d weights=%d new=%x moves=%d\n",
			c[0], c[1], c[2], c[3], c[4], table.Fingerprint(), len(moves))
	}
	goldenFile(t, "partitions_v1.txt", out)

	nodes := zoned(11, 3, 2)
	nodes[0].Meta, nodes[1].Meta = "10.0.0.1:7000", "\xff"
	table := partitionTable(t, nodes, 16, 3)
	goldenFile(t, "partitions_v1.bin", testenv.Must(table.MarshalBinary()))
	goldenFile(t, "partitions_v1.json", testenv.Must(table.MarshalJSON()))
	var fromBinary, fromJSON hashring.PartitionTable
	testenv.Must(0, fromBinary.UnmarshalBinary(testenv.Must(os.ReadFile("testdata/partitions_v1.bin"))))
	testenv.Must(0, fromJSON.UnmarshalJSON(testenv.Must(os.ReadFile("testdata/partitions_v1.json"))))
	for _, got := range []hashring.PartitionTable{fromBinary, fromJSON} {
		if got.Fingerprint() != table.Fingerprint() || !slices.Equal(got.Nodes(), nodes) {
			t.Errorf("decoded %v, want %v", got, table)
		}
	}
}

// A zone's only node holds every partition, as the documentation warns.
func TestLoneNodeOfAZoneHoldsEveryPartition(t *testing.T) {
	nodes := append(zoned(8, 2, 1), hashring.Node{ID: "unzoned"})
	if held := partitionTable(t, nodes, 64, 3).PartitionsOf("unzoned"); len(held) != 64 {
		t.Errorf("the node without a zone holds %d partitions, want 64", len(held))
	}
}

func TestPartitionDecodersRejectDamage(t *testing.T) {
	table := partitionTable(t, hashring.NodesOf("a", "b"), 2, 2)
	data, text := testenv.Must(table.MarshalBinary()), string(testenv.Must(table.MarshalJSON()))
	check := func(what string, err, want error) {
		t.Helper()
		if err == nil || sentinelOf(err) == nil || want != nil && !errors.Is(err, want) || !bytes.Equal(testenv.Must(table.MarshalBinary()), data) {
			t.Errorf("%s: got %v and %v, want %v and an unchanged table", what, err, table, want)
		}
	}
	check("a byte behind", table.UnmarshalBinary(append(slices.Clone(data), 0)), hashring.ErrEncoding)
	for i := range data {
		check(fmt.Sprint("cut at ", i), table.UnmarshalBinary(data[:i]), hashring.ErrEncoding)
		flipped := slices.Clone(data)
		flipped[i] ^= 1
		check(fmt.Sprint("flipped at ", i), table.UnmarshalBinary(flipped), nil)
	}
	for _, c := range []struct {
		old, new string
		want     error
	}{
		{`"version":1`, `"version":3`, hashring.ErrVersion},
		{`"version":1`, `"version":2`, hashring.ErrEncoding},
		{`"partitions":2`, `"partitions":3`, hashring.ErrEncoding},
		{`"replicas":2`, `"replicas":0`, hashring.ErrEncoding},
		{`"replicas":2`, `"replicas":33`, hashring.ErrOptions},
		{`"id":"b"`, `"id":"a"`, hashring.ErrDuplicate},
		{`[0,1]`, `[1,0]`, hashring.ErrFingerprint},
		{`[0,1]`, `[0,0]`, hashring.ErrEncoding},
		{`[0,1]`, `[0,2]`, hashring.ErrEncoding},
		{`[0,1]`, `[0,-1]`, hashring.ErrEncoding},
		{`[0,1]`, `[0],[1]`, hashring.ErrEncoding},
	} {
		check(c.new, table.UnmarshalJSON([]byte(strings.Replace(text, c.old, c.new, 1))), c.want)
	}
}
