package main

import (
	"bytes"
	"context"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/clusterluck/clusterluck/cmd/ringbench/internal/result"
	"github.com/clusterluck/clusterluck/internal/testenv"
)

// A full run prints the seed, a table row for each operation and a summary, and
// writes a file that records the settings and the machine.
func TestClockMeasuresAndWrites(t *testing.T) {
	testenv.SkipUnderRace(t, "slow; the tests of run cover the same goroutines")
	workFolder(t)
	stdout, stderr := expect(t, 0, "clock --entries 3,1e2 --seed 7 -o out.json"+quick)
	if !strings.HasPrefix(afterWarning(stdout), "seed      7\n") {
		t.Errorf("the seed is not printed first:\n%s", stdout)
	}
	for _, want := range []string{
		"(seed 7)\n", "\noperation ", "  3 entries", "  100 entries", "\nincrement ", "\ncompare-concurrent ", "\nmerge-others ", "\nclone-write ",
		"\ndecode ", "\nentry size (B) ", "allocations", "Summary for 100 entries", "Slowest operation: ", "Growth from 3 entries: ",
		"Encoded size: ", "Recommendation: ", "too few samples",
	} {
		if !strings.Contains(strings.Join(strings.Fields(stdout), " "), strings.Join(strings.Fields(want), " ")) {
			t.Errorf("the report lacks %q:\n%s", want, stdout)
		}
	}
	if strings.Contains(stdout, "nodes") || strings.Contains(stdout, "keys") {
		t.Errorf("the report mentions nodes or keys:\n%s", stdout)
	}
	if !strings.Contains(stderr, "wrote out.json") {
		t.Errorf("stderr says %q", stderr)
	}
	f, err := result.Load("out.json")
	if err != nil {
		t.Fatal(err)
	}
	if m := f.Machine; m.CPU == "" || m.Cores == 0 || m.Go == "" || m.Seed != 7 || !slices.Equal(m.Command[:2], []string{"ringbench", "clock"}) {
		t.Errorf("machine block %+v", m)
	}
	if f.Clocks == nil || f.Clocks.Digest == "" || f.Clocks.CountMax != 1_000_000 || f.Clocks.Span != 24*time.Hour || f.Clocks.Actors != "UUID" {
		t.Errorf("clocks block %+v", f.Clocks)
	}
	if len(f.Words) == 0 || f.Settings.Passes != 1 || f.Settings.Time != time.Millisecond || f.Settings.Seconds <= 0 || len(f.Rows) != 2*21 {
		t.Errorf("settings %+v, words %q, %d rows", f.Settings, f.Words, len(f.Rows))
	}
	// The compare and report commands accept the file.
	if stdout, _ := expect(t, 0, "compare --all out.json out.json"); !strings.Contains(stdout, "vectorclock entries=100 clock-encode ") || !strings.Contains(stdout, "0 better, 0 worse") {
		t.Errorf("compared with itself:\n%s", stdout)
	}
	if stdout, _ := expect(t, 0, "report out.json --output bench"); !strings.Contains(stdout, "BenchmarkClockEncode/algo=vectorclock/entries=100 ") {
		t.Errorf("as a benchmark:\n%s", stdout)
	}
}

func TestClockOutputFormats(t *testing.T) {
	testenv.SkipUnderRace(t, "slow; the tests of run cover the same goroutines")
	workFolder(t)
	f := expectFormats(t, "clock --entries 4 --only clone"+quick)
	var got []string
	for i := range f.Rows {
		got = append(got, f.Rows[i].Name())
	}
	want := []string{
		"vectorclock entries=4 clock-clone", "vectorclock entries=4 clock-clone-allocs",
		"vectorclock entries=4 clock-clone-write", "vectorclock entries=4 clock-clone-write-allocs",
	}
	if !slices.Equal(got, want) {
		t.Errorf("--only clone measures %q, want %q", got, want)
	}
}

func TestClockBudget(t *testing.T) {
	if testing.Short() {
		t.Skip("too slow for -short")
	}
	testenv.SkipUnderRace(t, "slow; the tests of run cover the same goroutines")
	workFolder(t)
	writeFiles(t, map[string]string{
		"kept.json":       `{"limits": [{"metric": "clock-compare-*-allocs", "max": 0}, {"algo": "vectorclock", "metric": "clock-bytes", "entries": 8, "max": 99}]}`,
		"broken.json":     `{"limits": [{"metric": "clock-bytes", "entries": 8, "max": 9}]}`,
		"impossible.json": `{"limits": [{"metric": "clock-encode", "max": 0}]}`,
		"other.json":      `{"limits": [{"metric": "lookup", "max": 50}]}`,
		"size.json":       `{"limits": [{"metric": "clock-bytes", "entries": 10, "max": 50}]}`,
		"nodes.json":      `{"limits": [{"metric": "clock-bytes", "nodes": 8, "max": 50}]}`,
		"nothing.json":    `{"limits": [{"metric": "clock-compare-concurrent", "entries": 1, "max": 50}]}`,
	})
	line := "clock --entries 1,8 --only encode,compare" + quick + " --budget "
	expect(t, 0, line+"kept.json")
	stdout, stderr := expect(t, 8, line+"broken.json")
	if !strings.Contains(stderr, "vectorclock entries=8 clock-bytes: ") || !strings.Contains(stderr, "exceeded by ") || strings.Contains(stderr, "entries=1 ") {
		t.Errorf("stderr does not say which row and by how much: %q", stderr)
	}
	if !strings.Contains(stdout, "8 entries") {
		t.Error("the report of a run over its budget is lost")
	}
	for file, says := range map[string]string{
		"impossible.json": "cannot be met",
		"other.json":      `does not measure metric "lookup"; it measures clock-compare-equal, `,
		"size.json":       "does not measure 10 entries; it measures [1 8]",
		"nodes.json":      "does not measure 8 nodes; clocks have no nodes: use entries",
	} {
		if stdout, stderr := expect(t, 2, line+file); !strings.Contains(stderr, says) || stdout != "" {
			t.Errorf("%s: stdout %q, stderr %q, want %q", file, stdout, stderr, says)
		}
	}
	if _, stderr := expect(t, 8, line+"nothing.json"); !strings.Contains(stderr, "matches no row") {
		t.Errorf("stderr %q", stderr)
	}
}

// Different seeds generate different clocks, so their timings cannot be compared.
func TestCompareDoesNotJudgeDifferentClocks(t *testing.T) {
	testenv.SkipUnderRace(t, "slow; the tests of run cover the same goroutines")
	workFolder(t)
	line := "clock --entries 4 --only encode" + quick
	expect(t, 0, line+" -o one.json")
	expect(t, 0, line+" -o two.json --seed 2")
	stdout, _ := expect(t, 0, "compare --all --verbose one.json two.json")
	if n := strings.Count(stdout, "  other clocks\n"); n != 3 || !strings.Contains(stdout, "The files used different clocks") {
		t.Errorf("%d rows are marked as other clocks, want 3:\n%s", n, stdout)
	}
	if _, stderr := expect(t, 2, "compare one.json result_a.json"); !strings.Contains(stderr, "no rows in common") {
		t.Errorf("stderr %q", stderr)
	}
}

// Global settings that are meant for run must not affect clock, but its own
// settings must.
func TestSettingsOfClock(t *testing.T) {
	testenv.SkipUnderRace(t, "slow; the tests of run cover the same goroutines")
	workFolder(t)
	writeFiles(t, map[string]string{
		"run.json":    `{"limits": [{"metric": "lookup", "max": 50}]}`,
		"config.json": `{"only": "memory", "clock": {"entries": [5, 7], "only": ["clone", "encode"]}}`,
		"bad.json":    `{"clock": {"only": "memory"}}`,
	})
	t.Setenv("RINGBENCH_ONLY", "memory")
	t.Setenv("RINGBENCH_BUDGET", "run.json")
	t.Setenv("RINGBENCH_NODES", "3")
	line := "clock --config config.json" + quick
	stdout, stderr := expect(t, 0, line)
	if stderr != "" || !strings.Contains(strings.Join(strings.Fields(stdout), " "), "5 entries 7 entries") || !strings.Contains(stdout, "\nclone ") || !strings.Contains(stdout, "\nencode ") || strings.Contains(stdout, "\nincrement ") {
		t.Errorf("stderr %q, printed\n%s", stderr, stdout)
	}
	t.Setenv("RINGBENCH_CLOCK_ENTRIES", "6")
	if stdout, _ := expect(t, 0, line); !strings.Contains(stdout, "6 entries") || strings.Contains(stdout, "7 entries") {
		t.Errorf("the environment variable of clock does not override its section:\n%s", stdout)
	}
	if stdout, _ := expect(t, 0, line+" --entries 9"); !strings.Contains(stdout, "9 entries") || strings.Contains(stdout, "6 entries") {
		t.Errorf("a flag does not override the environment:\n%s", stdout)
	}
	if _, stderr := expect(t, 2, "clock --config bad.json"); !strings.Contains(stderr, `unknown metric group "memory"`) {
		t.Errorf("stderr %q", stderr)
	}
	t.Setenv("RINGBENCH_CLOCK_BUDGET", "run.json")
	if _, stderr := expect(t, 2, line); !strings.Contains(stderr, `does not measure metric "lookup"`) {
		t.Errorf("stderr %q", stderr)
	}
}

func TestInterruptedClockLeavesNoFile(t *testing.T) {
	workFolder(t)
	before := folder(t)
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	var out, errs bytes.Buffer
	e := &env{
		stdin: strings.NewReader(""), stdout: &out, stderr: &errs, getenv: os.Getenv, now: time.Now,
		args: strings.Fields("clock --count 1000 --time 1h -o out.json"),
	}
	if code := e.run(ctx); code != 130 {
		t.Errorf("exit %d, want 130; stderr %s", code, errs.String())
	}
	if after := folder(t); after != before {
		t.Errorf("the directory has %s, want %s", after, before)
	}
}

// Every report format accepts a clock result.
func TestReportsOfClocks(t *testing.T) {
	workFolder(t)
	for name, want := range map[string]string{
		"c.html": "<h3>Merge and clone</h3>", "c.md": "## Time per operation", "c.csv": ",clock-encode,",
		"c.bench": "BenchmarkClockEncode/", "c.json": `"clocks": {`,
	} {
		expect(t, 0, "report clock_a.json -o "+name)
		text, err := os.ReadFile(name)
		if err != nil || !strings.Contains(string(text), want) || strings.Contains(string(text), "placement") {
			t.Errorf("%s lacks %q, or speaks of placements, %v:\n%.2000s", name, want, err, text)
		}
	}
	expect(t, 0, "report clock_a.json --plot clock-encode -o c.png")
	if svg, _ := expect(t, 0, "report clock_a.json --output svg"); !strings.Contains(svg, ">clock-encode</text>") {
		t.Errorf("the default plot of clocks is not clock-encode:\n%.2000s", svg)
	}
	both, _ := expect(t, 0, "report clock_a.json result_a.json --output md")
	if !strings.Contains(both, "## Time per operation") || !strings.Contains(both, "## 100 nodes") {
		t.Errorf("a report of both kinds lacks one:\n%s", both)
	}
}
