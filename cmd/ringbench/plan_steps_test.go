package main

import (
	"encoding/json"
	"slices"
	"strings"
	"testing"

	"github.com/clusterluck/clusterluck/cmd/ringbench/internal/plan"
	"github.com/clusterluck/clusterluck/hashring"
)

func migrationOf(t *testing.T, args string) *plan.Migration {
	t.Helper()
	stdout, _ := expect(t, 0, "plan --steps --json "+args)
	m := new(plan.Migration)
	if err := json.Unmarshal([]byte(stdout), m); err != nil {
		t.Fatal(err)
	}
	return m
}

func stepsFolder(t *testing.T) {
	workFolder(t)
	writeFiles(t, map[string]string{
		"two": "a 1 x\nb 1 y\n", "three": "a 1 x\nb 1 y\nc 1 x\n", "four": "a 1 x\nb 1 y\nc 1 x\nd 1 y\n",
	})
	expect(t, 0, "plan --from four --to four --partitions 24 --rf 2 --write v1.json")
}

func TestStepsCountTheCopiesOfAChange(t *testing.T) {
	stepsFolder(t)
	for _, tt := range []struct {
		args                     string
		copies, crossings, drops int
	}{
		{"--from v1.json --to four", 0, 0, 0},
		{"--from two --to four --partitions 24 --rf 2", 24, 0, 24},
		{"--from v1.json --to three", 12, 0, 12},
		{"--from v1.json --to four --drain d", 12, 0, 12},
		{"--from v1.json --to three --dead d", 12, 12, 0},
		{"--from v1.json --to four --to-rf 3", 24, 0, 0},
		{"--from v1.json --to four --to-partitions 96", 0, 0, 0},
	} {
		if got := migrationOf(t, tt.args).Total; got.Copies != tt.copies || got.Crossings != tt.crossings || got.Drops != tt.drops {
			t.Errorf("%s: got %+v, want %+v", tt.args, got, tt)
		}
	}
}

// An operator who executes the listed actions must end with the table that plan writes.
func TestStepsLeadToTheWrittenTable(t *testing.T) {
	stepsFolder(t)
	m := migrationOf(t, "--from v1.json --to three --to-partitions 48 --max-copies 5 --write v2.json")
	var before, after hashring.PartitionTable
	for name, table := range map[string]*hashring.PartitionTable{"v1.json": &before, "v2.json": &after} {
		if err := json.Unmarshal([]byte(readFile(t, name)), table); err != nil {
			t.Fatal(err)
		}
	}
	holders := make([][]string, 48)
	for p := range holders {
		holders[p] = before.AppendReplicas(nil, p/2)
	}
	for _, step := range m.Steps {
		if step.Copies > 5 {
			t.Errorf("a step has %d copies, want at most 5", step.Copies)
		}
		for _, a := range step.Actions {
			row := slices.DeleteFunc(holders[a.Partition], func(id string) bool { return id == a.Node })
			switch a.Kind {
			case hashring.ActionCopy:
				row = append(row, a.Node)
			case hashring.ActionPromote:
				row = slices.Insert(row, 0, a.Node)
			}
			holders[a.Partition] = row
		}
	}
	for p, got := range holders {
		if want := after.AppendReplicas(nil, p); !slices.Equal(got, want) {
			t.Errorf("the actions leave partition %d on %v, want %v", p, got, want)
		}
	}
}

func TestStepsExplainTheirProblems(t *testing.T) {
	stepsFolder(t)
	const same = "plan --from v1.json --to four "
	for _, tt := range []struct {
		code       int
		line, want string
	}{
		{0, same + "--steps", "No step is needed"},
		{0, same + "--steps --dead a,b,c", "no live node holds 12 partitions"},
		{0, same + "--steps --dead a,b,c,d", "No step is possible"},
		{0, same + "--steps --drain a,b,c", "warning: cannot drain"},
		{0, same + "--steps --to-rf 5", "only 4 nodes for a replication factor of 5"},
		{0, same + "--steps --drain c", `node "a" holds 24 partitions, but its weight calls for 16`},
		{1, same + "--steps --dead a,b,c --write v2.json", "does not leave a complete table"},
		{2, same + "--steps --dead nobody", `"nobody"`},
		{2, same + "--steps --to-partitions 72", "power of two"},
		{2, same + "--steps --to-partitions 12", "power of two"},
		{2, same + "--steps --keys words", "cannot be combined with --steps"},
		{2, same + "--steps --to-scheme nginx", "cannot be combined with a scheme"},
		{2, same + "--max-copies 3", "add --steps"},
		{2, same + "--rf 3", "--to-rf"},
		{2, "plan --from two --to four --steps", "add --partitions"},
	} {
		if stdout, stderr := expect(t, tt.code, tt.line); !strings.Contains(stdout+stderr, tt.want) {
			t.Errorf("%s: want %q in:\n%s%s", tt.line, tt.want, stdout, stderr)
		}
	}
}

func TestStepsStartFromAStoredAssignment(t *testing.T) {
	stepsFolder(t)
	const failure = `{"from":"a","to":"b"}`
	for partitions, copies := range map[string]int{
		`{"holders":["a"],"size":30},{"holders":["b"],"size":10},{"holders":["b"],"size":10},{"holders":["b"],"size":10}`:  0,
		`{"holders":["a"]},{"holders":["b"]},{"holders":["b"]},{"holders":["b"]}`:                                          1,
		`{"holders":["a"]},{"holders":["a"],"copies":[{"from":"a","to":"b","id":1}]}`:                                      0,
		`{"holders":["a"]},{},{"target":["b"]}`:                                                                            0,
		`{"holders":["a"]},{"holders":["a"],"target":["b"],"failures":[` + strings.Repeat(failure+",", 2) + failure + `]}`: 1,
	} {
		writeFiles(t, map[string]string{"state.json": `{"replicas":1,"partitions":[` + partitions + `]}`})
		if got := migrationOf(t, "--from state.json --to two").Total.Copies; got != copies {
			t.Errorf("%s: got %d copies, want %d", partitions, got, copies)
		}
	}
	writeFiles(t, map[string]string{"none.json": `{"replicas":1,"partitions":[]}`, "typo.json": `{"replicas":1,"partitions":[{"holder":["a"]}]}`})
	writeFiles(t, map[string]string{"new.json": `{"replicas":1,"partitions":[{}]}`, "seed.json": `{"replicas":1,"seed":7,"partitions":[]}`})
	for line, want := range map[string]string{
		"plan --from seed.json --to two --steps":         "string",
		"plan --from state.json --to two":                "--steps as --from",
		"plan --from two --to state.json --steps":        "--steps as --from",
		"run --topology state.json":                      "--steps as --from",
		"plan --from state.json --to two --steps --rf 2": "--to-rf",
		"plan --from none.json --to two --steps":         "got 0 partitions",
		"plan --from typo.json --to two --steps":         `unknown field "holder"`,
		"plan --from new.json --to two --steps":          "no data to move",
	} {
		if _, stderr := expect(t, 2, line); !strings.Contains(stderr, want) {
			t.Errorf("%s: got %s, want %q in it", line, stderr, want)
		}
	}
}
