package hashring_test

import (
	"errors"
	"fmt"
	"slices"
	"testing"

	"github.com/clusterluck/clusterluck/hashring"
	"github.com/clusterluck/clusterluck/internal/testenv"
)

func reassigned(t testing.TB, table *hashring.PartitionTable, nodes []hashring.Node, drain ...string) (*hashring.PartitionTable, []hashring.PartitionMove) {
	t.Helper()
	next, moves, err := table.Reassign(nodes, drain...)
	if err != nil {
		t.Fatal(err)
	}
	return next, moves
}

// checkOwnersHaveData checks that every owner in next held its partition in was.
func checkOwnersHaveData(t *testing.T, was, next *hashring.PartitionTable) {
	t.Helper()
	for p := range was.Partitions() {
		if owner, _ := next.PartitionOwner(p); !slices.Contains(was.AppendReplicas(nil, p), owner) {
			t.Fatalf("partition %d was on %v, and is now owned by %s", p, was.AppendReplicas(nil, p), owner)
		}
	}
}

// checkOwnersEven checks that nodes, which have equal weights, share the ownership evenly.
func checkOwnersEven(t *testing.T, table *hashring.PartitionTable, nodes []hashring.Node) {
	t.Helper()
	least := table.Partitions() / len(nodes)
	for _, n := range nodes {
		if owned := len(table.PartitionsOwnedBy(n.ID)); owned != least && owned != least+1 {
			t.Errorf("%s owns %d partitions, want %d or %d", n.ID, owned, least, least+1)
		}
	}
}

func TestReassignPromotesASurvivor(t *testing.T) {
	nodes := zoned(9, 3, 1)
	table := partitionTable(t, nodes, 271, 3)
	for gone := range nodes {
		left := slices.Delete(slices.Clone(nodes), gone, gone+1)
		next, _ := reassigned(t, table, left)
		checkOwnersHaveData(t, table, next)
		checkOwnersEven(t, next, left)
	}
}

func TestNewNodesBecomeOwnersInTheSecondStep(t *testing.T) {
	nodes := zoned(12, 3, 1)
	table := partitionTable(t, nodes[:9], 271, 3)
	copying, _ := reassigned(t, table, nodes)
	checkOwnersHaveData(t, table, copying)
	checkOwnersEven(t, copying, nodes[:9])

	final, moves := reassigned(t, copying, nodes)
	if len(moves) > 0 {
		t.Errorf("the second step has the moves %v, want none", moves)
	}
	checkOwnersEven(t, final, nodes)
}

func TestDrainedNodeStaysListed(t *testing.T) {
	nodes := zoned(6, 3, 1)
	table := partitionTable(t, nodes, 60, 3)
	next, moves := reassigned(t, table, nodes, "n0", "n0")
	if held := next.PartitionsOf("n0"); len(held) > 0 || !slices.Equal(next.Nodes(), nodes) {
		t.Errorf("%v keeps the partitions %v on the drained node", next, held)
	}
	if want := len(table.PartitionsOf("n0")); len(moves) != want {
		t.Errorf("got %d moves, want %d", len(moves), want)
	}
	checkOwnersHaveData(t, table, next)

	var decoded hashring.PartitionTable
	testenv.Must(0, decoded.UnmarshalBinary(testenv.Must(next.MarshalBinary())))
	if _, moves := reassigned(t, &decoded, nodes, "n0"); len(moves) > 0 {
		t.Errorf("draining the node again has the moves %v, want none", moves)
	}
	if refilled, _ := reassigned(t, &decoded, nodes); len(refilled.PartitionsOf("n0")) != 30 {
		t.Errorf("the node holds %v once it is no longer drained, want 30 partitions", refilled.PartitionsOf("n0"))
	}
}

func TestReassignRejectsInvalidArguments(t *testing.T) {
	nodes := zoned(3, 3, 1)
	table := partitionTable(t, nodes, 8, 2)
	for _, c := range []struct {
		name  string
		table *hashring.PartitionTable
		nodes []hashring.Node
		drain []string
		want  error
	}{
		{"duplicate node", table, hashring.NodesOf("a", "a"), nil, hashring.ErrDuplicate},
		{"unlisted drained node", table, nodes[1:], []string{"n0"}, hashring.ErrUnknown},
		{"fewer nodes than replicas", table, nodes, []string{"n0", "n1"}, hashring.ErrOptions},
		{"zero table", new(hashring.PartitionTable), nodes, nil, hashring.ErrOptions},
	} {
		if _, _, err := c.table.Reassign(c.nodes, c.drain...); !errors.Is(err, c.want) {
			t.Errorf("%s: got %v, want %v", c.name, err, c.want)
		}
	}
}

// Each change needs fewer moves than there are partitions, some only just.
func TestGrowthKeepsAMajorityInPlace(t *testing.T) {
	for _, c := range []struct{ partitions, zones, weights, from, to int }{
		{271, 3, 1, 9, 12}, {271, 3, 1, 8, 12}, {271, 4, 1, 8, 12}, {271, 1, 1, 8, 12}, {1024, 5, 3, 16, 22}, {4096, 3, 1, 100, 150},
	} {
		nodes := zoned(c.to, c.zones, c.weights)
		_, moves := reassigned(t, partitionTable(t, nodes[:c.from], c.partitions, 3), nodes)
		for i := 1; i < len(moves); i++ {
			if moves[i].Partition == moves[i-1].Partition {
				t.Errorf("%+v: partition %d moves two replicas", c, moves[i].Partition)
				break
			}
		}
	}
}

// The fingerprints pin whole assignments. Each table grows, evens out its owners, and then
// loses one node while another is drained.
func TestReassignGolden(t *testing.T) {
	var out []byte
	for _, c := range []struct{ partitions, replicas, from, to, zones, weights int }{
		{32, 1, 8, 10, 1, 1}, {5, 2, 30, 40, 1, 1}, {271, 3, 9, 12, 3, 1}, {271, 3, 8, 12, 3, 1}, {271, 3, 8, 12, 4, 1},
		{271, 3, 6, 13, 1, 2}, {1024, 3, 16, 24, 5, 3}, {1024, 5, 7, 9, 3, 7}, {100, 4, 3, 7, 2, 1}, {97, 7, 15, 20, 6, 20},
	} {
		for _, seed := range []uint64{0, 1} {
			nodes := zoned(c.to, c.zones, c.weights)
			table := seededTable(t, nodes[:c.from], c.partitions, c.replicas, seed)
			grown, added := reassigned(t, table, nodes)
			evened, _ := reassigned(t, grown, nodes)
			shrunk, removed := reassigned(t, evened, nodes[1:], "n1")
			out = fmt.Appendf(out, "%+v seed=%d new=%x grown=%x evened=%x shrunk=%x moves=%d,%d\n", c, seed,
				table.Fingerprint(), grown.Fingerprint(), evened.Fingerprint(), shrunk.Fingerprint(), len(added), len(removed))
		}
	}
	goldenFile(t, "reassign_v1.txt", out)
}

// A caller that applies the moves one at a time must keep a replica in every zone.
func TestMovesStayWithinZones(t *testing.T) {
	nodes := inZones(6, 3)
	_, moves, err := testenv.Must(hashring.NewPartitionTable(nodes[:3], 60, 3)).Reassign(nodes[3:])
	if err != nil || len(moves) != 180 {
		t.Fatalf("got %d moves, %v; want 180", len(moves), err)
	}
	successors := map[string]string{"n0": "n3", "n1": "n4", "n2": "n5"}
	for _, m := range moves {
		if m.To != successors[m.From] {
			t.Fatalf("%+v leaves its zone", m)
		}
	}
}
