package main

import (
	"encoding/json"
	"slices"
	"strings"
	"testing"

	"github.com/clusterluck/clusterluck/cmd/ringbench/internal/plan"
	"github.com/clusterluck/clusterluck/hashring"
)

func planOf(t *testing.T, args string) *plan.Plan {
	t.Helper()
	stdout, _ := expect(t, 0, "plan --json "+args)
	p := new(plan.Plan)
	if err := json.Unmarshal([]byte(stdout), p); err != nil {
		t.Fatal(err)
	}
	return p
}

// The tables that plan writes must be those that a program computes with the library.
func TestPlanWritesTheTablesOfTheLibrary(t *testing.T) {
	workFolder(t)
	writeFiles(t, map[string]string{"four": "a\nb\nc\nd\n", "five": "a\nb\nc\nd\ne\n"})
	five := hashring.NodesOf("a", "b", "c", "d", "e")
	first, err := hashring.NewSeededPartitionTable(five[:4], 60, 2, 7)
	if err != nil {
		t.Fatal(err)
	}
	second, moves, err := first.Reassign(five)
	if err != nil {
		t.Fatal(err)
	}
	created := planOf(t, "--from four --to four --partitions 60 --rf 2 --table-seed 7 --write v1.bin")
	var written hashring.PartitionTable
	if err := written.UnmarshalBinary([]byte(readFile(t, "v1.bin"))); err != nil || written.Fingerprint() != first.Fingerprint() || created.Moved != 0 {
		t.Fatalf("got the table %v, %v; want %v", written, err, first)
	}
	grown := planOf(t, "--from v1.bin --to five --write v2.json").Table
	if err := json.Unmarshal([]byte(readFile(t, "v2.json")), &written); err != nil || written.Fingerprint() != second.Fingerprint() {
		t.Fatalf("got the table %v, %v; want %v", written, err, second)
	}
	// The new node takes a fifth of 120 replicas, and later a fifth of 60 partitions.
	joined := plan.TableNode{ID: "e", ReplicasTo: 24, Receives: 24}
	if !slices.Equal(grown.Moves, moves) || grown.Copies != 24 || grown.EmptyOwners != 0 || grown.Nodes[4] != joined {
		t.Errorf("got %+v, want the moves %v and the node %+v", grown, moves, joined)
	}
	if compared := planOf(t, "--from v1.bin --to v2.json").Table; !slices.Equal(compared.Moves, moves) {
		t.Errorf("two tables give the moves %v, want %v", compared.Moves, moves)
	}
	settled := planOf(t, "--from v2.json --to five").Table
	if settled.Copies != 0 || settled.NewOwners != grown.LaterOwners || settled.Nodes[4].OwnedTo != 12 {
		t.Errorf("the second step is %+v, want no copies and %d new owners", settled, grown.LaterOwners)
	}
	if drained := planOf(t, "--from v2.json --to v2.json --drain a"); drained.To.Nodes != 5 || drained.Table.Nodes[0].ReplicasTo != 0 {
		t.Errorf("got %+v, want node a listed and empty", drained.Table.Nodes)
	}
}

func TestPlanCountsPartitionsThatLoseAllReplicas(t *testing.T) {
	workFolder(t)
	writeFiles(t, map[string]string{"ab": "a\nb\n", "cd": "c\nd\n"})
	p := planOf(t, "--from ab --to cd --partitions 8 --rf 2 --keys seq:n=100")
	c := p.Table
	if c.Copies != 16 || c.Changed != 8 || c.Several != 8 || c.NoSurvivor != 8 || c.EmptyOwners != 8 || p.Moved != 1 || p.Keys.Moved != 100 {
		t.Errorf("got %+v and %+v, want everything to move", c, p.Keys)
	}
}

func TestPartitionPlansExplainTheirProblems(t *testing.T) {
	workFolder(t)
	writeFiles(t, map[string]string{"lone": "a 1 x\nb 1 x\nc 1 x\nd 1 x\ne\n", "CLPT": "CLPT-1\n"})
	const lists = "plan --from old.txt --to new.txt "
	expect(t, 0, lists+"--partitions 8 --write t.json")
	expect(t, 0, lists+"--partitions 9 --write t.bin")
	expect(t, 0, "plan --from lone --to lone --partitions 60 --rf 2 --drain a --write drained.json")
	writeFiles(t, map[string]string{
		"edited.json": strings.Replace(readFile(t, "t.json"), `"weight":1`, `"weight":9`, 1),
		"cut.bin":     readFile(t, "t.bin")[:20],
	})
	for _, tt := range []struct {
		code       int
		line, want string
	}{
		{0, "plan --from lone --to lone --partitions 60 --rf 2", `warning: node "e" holds 60 partitions, but its weight calls for 24`},
		{0, lists + "--partitions 8 --rf 9", "for a replication factor of 9"},
		{0, "plan --from CLPT --to CLPT", `first node "CLPT-1"`},
		{0, "plan --from old.txt --from-scheme nginx --to t.json --keys seq:n=9", "8 partitions"},
		{0, "plan --from drained.json --to lone", `warning: node "a" is empty in drained.json`},
		{0, "plan --from drained.json --to lone --drain b", "with the same --to and --drain"},
		{2, lists + "--partitions 8 --write json", "--write names a file"},
		{2, lists + "--partitions 8 --write t.csv", "use .json or .bin"},
		{2, lists + "--table-seed 2", "add --partitions"},
		{2, lists + "--write x.json", "add --partitions"},
		{2, lists + "--partitions 8 --points 5", "only to a ring"},
		{2, lists + "--partitions 8 --drain nobody", "nobody"},
		{2, lists + "--partitions 8 --to-scheme nginx", "cannot be combined"},
		{2, "plan --from t.json --to new.txt --rf 2", "the table has --rf 3, which conflicts with --rf 2"},
		{2, "plan --from t.json --to t.bin", "divide the keys differently"},
		{2, "plan --from t.json --to new.txt --write t.json", "would overwrite the input"},
		{2, "plan --from edited.json --to new.txt", "a table cannot be edited"},
		{2, "plan --from cut.bin --to new.txt", "invalid partition table"},
		{2, "replay --trace seq:n=9 --topology t.json", "needs a ring"},
	} {
		if stdout, stderr := expect(t, tt.code, tt.line); !strings.Contains(stdout+stderr, tt.want) {
			t.Errorf("%s: want %q in:\n%s%s", tt.line, tt.want, stdout, stderr)
		}
	}
}
