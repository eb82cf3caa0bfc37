package main

import (
	"bytes"
	"encoding/json"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/clusterluck/clusterluck/hashring"
)

func TestRun(t *testing.T) {
	const want = `step 1
  promote partition 3: fra-1 -> ams-2
  promote partition 5: fra-1 -> ams-1
  copy    partition 6: fra-1 -> fra-2
  copy    partition 5: fra-1 -> fra-2
  copy    partition 0: ams-2 -> ams-3
  copy    partition 4: ams-1 -> ams-3
failed: [ams-1]
step 2
  cancel  partition 4: ams-1 -> ams-3
  cancel  partition 0: ams-2 -> ams-3
  promote partition 1: ams-1 -> fra-2
  promote partition 4: ams-1 -> fra-2
  promote partition 5: ams-1 -> fra-1
step 3
  drop    partition 6: fra-1
  copy    partition 4: fra-2 -> ams-3
  copy    partition 1: fra-2 -> ams-3
step 4
  promote partition 1: fra-2 -> ams-3
  copy    partition 7: fra-2 -> ams-3
  copy    partition 5: fra-1 -> ams-3
  copy    partition 0: fra-1 -> fra-2
step 5
  drop    partition 0: fra-1
  promote partition 5: fra-1 -> ams-3
  drop    partition 5: fra-1
  copy    partition 3: fra-1 -> fra-2
step 6
  drop    partition 3: fra-1
drained: [fra-1]; all 499 keys were on their owners after every step
`
	var out, errs bytes.Buffer
	if code := run([]string{"-join", "ams-3", "-leave", "fra-1", "-fail", "ams-1", "keys.txt"}, nil, &out, &errs); code != 0 {
		t.Fatalf("exit %d: %s", code, errs.String())
	}
	if out.String() != want {
		t.Errorf("printed\n%s\nwant\n%s", out.String(), want)
	}
}

func TestRunDrainsDespiteARestartAndFailedCopies(t *testing.T) {
	state := filepath.Join(t.TempDir(), "state.json")
	var out bytes.Buffer
	run([]string{"-leave", "fra-1", "-restart", "ams-1", "-unreadable", "fra-1", "-state", state, "keys.txt"}, nil, &out, &out)
	for _, want := range []string{"restarted and caught up", "copy failed", "drained: [fra-1]; all 499 keys"} {
		if !strings.Contains(out.String(), want) {
			t.Errorf("printed %s, want %q in it", &out, want)
		}
	}
	var table hashring.Assignment
	data, _ := os.ReadFile(state)
	if err := json.Unmarshal(data, &table); err != nil || table.LastCopyID != 8 {
		t.Errorf("stored %s, %v; want two attempts for each of 4 replicas", data, err)
	}
}

// Node c replaces a failed node, but does not listen at first.
func TestControllerRepairsAfterAnOutage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		keys := []string{"x", "y", "z"}
		c, err := newController([]string{"a", "b"}, keys)
		if err != nil {
			t.Fatal(err)
		}
		listening := time.Now().Add(2 * retryDelay)
		c.fails = func(hashring.PartitionCopy) bool { return time.Now().Before(listening) }
		var out bytes.Buffer
		if err := c.apply(&out, keys, change{join: []string{"c"}, fail: []string{"b"}}, ""); err != nil {
			t.Fatalf("%v after\n%s", err, &out)
		}
		for p, state := range c.table.Partitions {
			if len(state.Holders) != 2 {
				t.Errorf("partition %d ends on %v, want 2 replicas", p, state.Holders)
			}
		}
	})
}

func TestRunRejectsBadInput(t *testing.T) {
	tests := []struct {
		name  string
		args  []string
		stdin string
		code  int
		says  string
	}{
		{"no file", []string{"-leave", "a"}, "", 2, "usage"},
		{"no change", []string{"keys.txt"}, "", 2, "usage"},
		{"an unknown flag", []string{"-x"}, "", 2, "-x"},
		{"a missing file", []string{"-leave", "a", "no.txt"}, "", 1, "no.txt"},
		{"an empty file", []string{"-leave", "a", "-"}, "\n \n", 1, "no keys"},
		{"an unknown node", []string{"-leave", "x", "-"}, "k\n", 1, `"x" is in Draining but not in Nodes`},
		{"no nodes", []string{"-nodes", "", "-leave", "a", "-"}, "k\n", 1, "not in Nodes"},
		{"a node given twice", []string{"-nodes", "a,a", "-leave", "a", "-"}, "k\n", 1, "duplicate id"},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			var out, errs bytes.Buffer
			if code := run(tt.args, strings.NewReader(tt.stdin), &out, &errs); code != tt.code {
				t.Errorf("exit %d, want %d", code, tt.code)
			}
			if !strings.Contains(errs.String(), tt.says) {
				t.Errorf("printed %q, want %q in it", errs.String(), tt.says)
			}
			if out.Len() > 0 {
				t.Errorf("printed %q on stdout", out.String())
			}
		})
	}
}

func TestRunReportsWhatNoPlanCanAchieve(t *testing.T) {
	for args, want := range map[string]string{
		"-nodes a -join b -unreadable a keys.txt": "stuck   partition 0: b (failed)",
		"-nodes a -join c -unreadable a keys.txt": "copies still fail after 5 retries",
		"-nodes a -leave a keys.txt":              "drained: []",
		"-nodes a,b -fail a,b keys.txt":           "no live node holds the partitions",
	} {
		var out bytes.Buffer
		synctest.Test(t, func(*testing.T) { run(strings.Fields(args), nil, &out, &out) })
		if !strings.Contains(out.String(), want) {
			t.Errorf("%s: printed %q, want %q in it", args, out.String(), want)
		}
	}
}
