package main

import (
	"bytes"
	"cmp"
	"context"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/clusterluck/clusterluck/internal/testenv"
)

func TestCountsAreAddedUp(t *testing.T) {
	tests := []struct {
		name, output string
		want         counts
	}{
		{"attributes of tests", "=== RUN   TestA\n=== ATTR  TestA power-cuts 2000\n    === ATTR  TestA/b power-cuts 5\nok", counts{{"power cuts", 2005}}},
		{"an attribute that is no number", "=== ATTR  TestA mode fast\n", nil},
		{"an object", `{"seeds":3,"node_hours":7.5,"by_kind":{"crash":1},"name":"x","violations":0}`, counts{{"seeds", 3}, {"node hours", 7.5}, {"violations", 0}}},
		{"an object of many lines", "{\n\t\"seeds\": 3,\n\t\"crashes\": 4\n}\n3 seeds", counts{{"seeds", 3}, {"crashes", 4}}},
		{"half an object", `{"seeds":3,"node_`, nil},
		{"laws", "+ merge is commutative: OK, passed 200 tests.\n! merge is associative: Falsified after 3 passed tests.\n+ x: OK, passed 100 tests.\n", counts{{"laws", 2}, {"cases", 300}}},
		{
			"fuzz targets tell their executions so far",
			"-- go -C . test -run '^$' -fuzz '^FuzzA$' -fuzztime 9x x\nfuzz: elapsed: 3s, execs: 5 (1/sec), new\nfuzz: elapsed: 4s, execs: 9 (1/sec), new\n" +
				"-- go -C . test -run '^$' -fuzz '^FuzzB$' -fuzztime 9x x\nfuzz: elapsed: 0s, execs: 10 (1/sec), new\n",
			counts{{"fuzz targets", 2}, {"executions", 19}},
		},
		{
			"a fuzz target that is started again",
			"-- go -C . test -run '^$' -fuzz '^FuzzA$' -fuzztime 9s x\nfuzz: elapsed: 0s, gathering baseline coverage: 0/12 completed\n" +
				"fuzz: elapsed: 1s, execs: 1500 (1/sec), new\nfuzz: elapsed: 0s, gathering baseline coverage: 0/12 completed\n" +
				"fuzz: elapsed: 0s, gathering baseline coverage: 12/12 completed, now fuzzing with 2 workers\nfuzz: elapsed: 2s, execs: 6000 (1/sec), new\n",
			counts{{"fuzz targets", 1}, {"executions", 7500}},
		},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			var got counts
			if err := got.read(strings.NewReader(tt.output), func(string) {}); err != nil {
				t.Fatal(err)
			}
			if !reflect.DeepEqual(got, tt.want) {
				t.Errorf("counted %v, want %v", got, tt.want)
			}
		})
	}
}

func TestExitCodes(t *testing.T) {
	t.Chdir(t.TempDir()) // outside a clone, so that no check can start
	for args, want := range map[string]int{"-h": 0, "-list": 0, "-page": 1, "-what": 2, "-only nothing": 2, "power": 2} {
		if got := run(t.Context(), strings.Fields(args), io.Discard, io.Discard); got != want {
			t.Errorf("%s ends with %d, want %d", args, got, want)
		}
	}
}

func TestOnlyAcceptsNamesAndAliases(t *testing.T) {
	for _, c := range checks {
		for _, name := range []string{c.name, cmp.Or(c.alias, c.name)} {
			if got, err := choose(name); err != nil || !slices.Equal(got, []check{c}) {
				t.Errorf("-only %s selects %v, %v; want %s", name, got, err, c.name)
			}
		}
	}
	if got, err := choose("soak,"); err == nil {
		t.Errorf("an empty name selects %v, want an error", got)
	}
}

func TestSummary(t *testing.T) {
	c := check{shown: "{kills} kills, {memory:MB}"}
	found := counts{{"seed", 226916594501}, {"memory", 20385792}, {"kills", 1147}}
	if got, want := (entry{Counts: found}).summary(c), "1,147 kills, 20.4 MB"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
	found.add("misjudged_sides", 0)
	if got, want := (entry{Counts: found}).summary(c), "1,147 kills, 20.4 MB"; got != want {
		t.Errorf("with no misjudged side: got %q, want %q", got, want)
	}
	found.add("misjudged_sides", 3)
	if got, want := (entry{Counts: found}).summary(c), "1,147 kills, 20.4 MB; a node [misjudged its side](#misjudged-sides) in 3"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestViolations(t *testing.T) {
	tests := []struct {
		run  entry
		want string
	}{
		{entry{}, "0"},
		{entry{Failed: true}, "**FAILED**"},
		{entry{Failed: true, Counts: counts{{"violations", 0}}}, "**FAILED**"},
		{entry{Failed: true, Counts: counts{{"violations", 2}}}, "**FAILED**: 2"},
		{entry{Failed: true, Counts: counts{{"violations", 2}, {"not converged", 1}}}, "**FAILED**: 2, of which 1 did not converge"},
	}
	for _, tt := range tests {
		if got := tt.run.violations(); got != tt.want {
			t.Errorf("%+v: got %q, want %q", tt.run, got, tt.want)
		}
	}
}

func TestFailuresAreReported(t *testing.T) {
	testenv.SkipOnWindows(t, "the checks are commands for bash")
	t.Setenv("TMPDIR", t.TempDir())
	var stderr bytes.Buffer
	c := check{name: "x", command: `echo '{"seeds":3}'; exit 1`}
	found, err := c.run(context.Background(), t.TempDir(), &stderr)
	if err == nil {
		t.Fatal("the command failed, but no error was returned")
	}
	_, log, _ := strings.Cut(stderr.String(), "its output is in ")
	if said, err := os.ReadFile(strings.TrimSpace(log)); err != nil || !strings.Contains(string(said), "seeds") {
		t.Errorf("the output is lost: %v", err)
	}
	if page := (ledger{{Check: checks[0].name, Failed: true, Counts: found}}).markdown(); !strings.Contains(page, "3 clusters, ? node-hours, ? faults | **FAILED** |") {
		t.Errorf("the page does not say so:\n%s", page)
	}
	if _, err := (check{command: "true"}).run(context.Background(), t.TempDir(), &stderr); err != nil {
		t.Error(err)
	}
}

// A row names a commit, so a run must not be recorded if files changed during it,
// or if it did less than the row claims. Inputs saved by a failing fuzz target do
// not count as changes.
func TestRowsMatchTheirCommit(t *testing.T) {
	testenv.SkipOnWindows(t, "the checks are commands for bash")
	tests := []struct {
		name, command, needs string
		written              bool
	}{
		{"nothing changes", "true", "", true},
		{"a file changes", "echo y >a", "", false},
		{"a file is new", "echo y >b", "", false},
		{"another commit", "echo y >a && git commit -qam again", "", false},
		{"the ledger is committed", "echo [] >integration/reliability/ledger.json && git add . && git commit -qm ledger", "", true},
		{"a target fails", "mkdir -p sub/testdata/fuzz/FuzzA && echo y >sub/testdata/fuzz/FuzzA/1; exit 1", "", true},
		{"the run was as it must be", "echo '{\"network\":\"namespaces\"}'", "namespaces", true},
		{"the run was another one", "echo '{\"network\":\"loopback\"}'", "namespaces", false},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			t.Setenv("TMPDIR", t.TempDir())
			for _, name := range []string{"GIT_AUTHOR_NAME", "GIT_AUTHOR_EMAIL", "GIT_COMMITTER_NAME", "GIT_COMMITTER_EMAIL"} {
				t.Setenv(name, "test")
			}
			t.Setenv("GIT_CONFIG_GLOBAL", os.DevNull) // the user may sign commits, or have hooks
			top := t.TempDir()
			setup := exec.Command("bash", "-euc", "git init -q; mkdir -p integration/reliability; echo x >a; git add a; git commit -qm first")
			setup.Dir = top
			if out, err := setup.CombinedOutput(); err != nil {
				t.Fatalf("%v\n%s", err, out)
			}
			err := renew(t.Context(), check{name: "power", command: tt.command, needs: tt.needs}, top, io.Discard)
			l, readErr := readLedger(filepath.Join(top, ledgerFile))
			if readErr != nil || (len(l) == 1) != tt.written || err == nil && !tt.written {
				t.Errorf("%d rows are written, want one: %v; the run: %v, the ledger: %v", len(l), tt.written, err, readErr)
			}
		})
	}
}

// A new result replaces the old row, and the order of rows does not depend on the
// order of runs.
func TestRowsKeepTheirOrder(t *testing.T) {
	var l ledger
	for _, i := range []int{2, 0, 1, 0} {
		l = l.with(entry{Check: checks[i].name, Seconds: len(l)})
	}
	if len(l) != 3 || l[0].Check != checks[0].name || l[0].Seconds != 3 || l[2].Check != checks[2].name {
		t.Errorf("%+v", l)
	}
}

// The page must match the ledger, and the ledger's commands must match the current
// checks.
func TestPageMatchesLedger(t *testing.T) {
	top := filepath.Join("..", "..")
	l, err := readLedger(filepath.Join(top, ledgerFile))
	if err != nil {
		t.Fatal(err)
	}
	want, err := os.ReadFile(filepath.Join(top, page))
	if err != nil {
		t.Fatal(err)
	}
	if got := l.markdown(); got != string(want) {
		t.Errorf("%s does not match the ledger: regenerate it with go run ./integration/reliability -page\n%s", page, got)
	}
	if len(l) == 0 {
		t.Errorf("%s is empty", ledgerFile)
	}
	for _, e := range l {
		if n, _ := e.Counts.get("violations"); n > 0 && !e.Failed {
			t.Errorf("%s has %v violations, but its row passes", e.Check, n)
		}
		i := slices.IndexFunc(checks, func(c check) bool { return c.name == e.Check && c.command == e.Command })
		if i < 0 {
			t.Errorf("%s was recorded with the outdated command %q: remove its entry, run -page, commit, and rerun the check", e.Check, e.Command)
		} else if text := e.summary(checks[i]); !e.Failed && strings.Contains(text, "?") {
			t.Errorf("%s shows a count that its run did not report: %s", e.Check, text)
		}
	}
}

// An unreadable ledger must not cause the page to be overwritten.
func TestBrokenLedgerKeepsThePage(t *testing.T) {
	top := t.TempDir()
	if err := os.MkdirAll(filepath.Dir(filepath.Join(top, ledgerFile)), 0o777); err != nil {
		t.Fatal(err)
	}
	for name, text := range map[string]string{ledgerFile: "[{<<<<", page: "what was tried"} {
		if err := os.WriteFile(filepath.Join(top, name), []byte(text), 0o666); err != nil {
			t.Fatal(err)
		}
	}
	err := writeAgain(top)
	if got, _ := os.ReadFile(filepath.Join(top, page)); err == nil || string(got) != "what was tried" {
		t.Errorf("%v, and the page is now\n%s", err, got)
	}
}
