package main

import (
	"encoding/json"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

func TestCommand(t *testing.T) {
	tests := []struct {
		name string
		args string
		code int
		want string // regular expression for stdout and stderr combined
	}{
		{"many seeds end with a table", "-from 0 -n 3 -workers 1", 0, `(?s)^repeat this range with -from 0 -n 3\n3 seeds in .*node hours.*messages sent`},
		{"a range is drawn unless it is given", "-n 0", 0, `(?s)-from [1-9]\d{9,} -n 0.* [1-9]\d{9,}  first seed`},
		{"one seed ends with its plan and its hash", "-seed 0", 0, `(?s)^h0 is n00.*  0 .*meet at.*run [0-9a-f]{16}\n$`},
		{"some steps of a plan, and what came of them", "-seed 0 -steps 0 -log", 0, `(?s)meet at h1 h2.*event entered`},
		{"one large cluster", "-nodes 20", 0, `^20 nodes for 1m0s: .* 5 crashes`},
		{"a step that is not there", "-seed 0 -steps 999", 2, `^sim: invalid step "999"`},
		{"a plan that is not there", "-plan missing.json", 2, `^sim: open missing.json`},
		{"a flag that is not there", "-x", 2, `flag provided but not defined`},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			var out strings.Builder
			if code := run(strings.Fields(tt.args), &out, &out); code != tt.code {
				t.Errorf("exit %d, want %d", code, tt.code)
			}
			if !regexp.MustCompile(tt.want).MatchString(out.String()) {
				t.Errorf("output does not match %s:\n%.500s", tt.want, out.String())
			}
		})
	}
}

func TestSavedPlanRepeatsItsRun(t *testing.T) {
	for _, family := range []string{"faults", "orchestrated", "seeds", "forks", "database"} {
		file := filepath.Join(t.TempDir(), "plan.json")
		var drawn, loaded strings.Builder
		if code := run([]string{"-family", family, "-seed", "3", "-save", file}, &drawn, &drawn); code != 0 {
			t.Fatalf("%s: exit %d: %s", family, code, drawn.String())
		}
		run([]string{"-plan", file}, &loaded, &loaded)
		if loaded.String() != drawn.String() {
			t.Errorf("%s: the saved plan prints\n%s\nwant\n%s", family, loaded.String(), drawn.String())
		}
	}
}

func TestInvalidPlanIsRejected(t *testing.T) {
	for text, want := range map[string]string{
		`{"Hosts": [`:                  "unexpected EOF",
		`{"Nodes": []}`:                `unknown field "Nodes"`,
		`{"Steps": [{"Do": "greet"}]}`: `unknown verb "greet"`,
		`{"Steps": [{"Do": "meet"}]}`:  "invalid host in step 0",
	} {
		file := filepath.Join(t.TempDir(), "plan.json")
		if err := os.WriteFile(file, []byte(text), 0o644); err != nil {
			t.Fatal(err)
		}
		var out strings.Builder
		if code := run([]string{"-plan", file}, &out, &out); code != 2 || !strings.Contains(out.String(), want) {
			t.Errorf("%s: got exit %d and %q, want 2 and %q", text, code, out.String(), want)
		}
	}
}

// Other programs read the totals, so they must be a flat object of numbers.
func TestTotalsAsJSON(t *testing.T) {
	file := filepath.Join(t.TempDir(), "totals.json")
	var out strings.Builder
	if code := run([]string{"-from", "7", "-n", "3", "-json", file}, &out, &out); code != 0 {
		t.Fatalf("exit %d: %s", code, out.String())
	}
	data, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	var totals map[string]uint64
	if err := json.Unmarshal(data, &totals); err != nil {
		t.Fatal(err)
	}
	for _, key := range []string{"node_hours", "violations", "restarts", "crashes", "partitions", "messages_lost", "one_way_cuts"} {
		if _, ok := totals[key]; !ok {
			t.Errorf("no %q in %s", key, data)
		}
	}
	if totals["first_seed"] != 7 {
		t.Errorf("got first seed %d, want 7", totals["first_seed"])
	}
	if totals["seeds"] != 3 || totals["messages_sent"] == 0 {
		t.Errorf("%d seeds and %d messages, want 3 and some", totals["seeds"], totals["messages_sent"])
	}
	if code := run([]string{"-n", "0", "-json", filepath.Join(file, "x")}, &out, &out); code != 2 {
		t.Errorf("exit %d though the file cannot be written, want 2", code)
	}
}
