package main

import (
	"bytes"
	"context"
	"encoding/json"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/clusterluck/clusterluck/cmd/ringbench/internal/result"
	"github.com/clusterluck/clusterluck/internal/testenv"
)

// quick holds the flags for the shortest possible run.
const quick = " --count 1 --time 1ms --patience 0s"

// expect runs a command line and fails unless it exits with code.
func expect(t *testing.T, code int, line string) (stdout, stderr string) {
	t.Helper()
	stdout, stderr, got := ringbench(t, line)
	if got != code {
		t.Fatalf("ringbench %s: exit %d, want %d\nstdout: %s\nstderr: %s", line, got, code, stdout, stderr)
	}
	return stdout, stderr
}

// Machine-independent output must match the golden file exactly.
func TestRunPrintsTheSameNumbersEverywhere(t *testing.T) {
	nodes, golden := "5", "testdata/run_exact_small.golden"
	if testenv.Long() {
		nodes, golden = "5,20", "testdata/run_exact.golden"
	}
	want, err := os.ReadFile(golden)
	if err != nil && !*updateTranscripts {
		t.Fatal(err)
	}
	path, err := filepath.Abs(golden)
	if err != nil {
		t.Fatal(err)
	}
	workFolder(t)
	stdout, _ := expect(t, 0, "run --algo all --nodes "+nodes+" --points 40 --keys seq:n=5000 --weights 1,2 --only balance,moved")
	got := regexp.MustCompile(`(?m)^machine .*$`).ReplaceAllString(stdout, "machine   (masked)")
	if *updateTranscripts {
		if err := os.WriteFile(path, []byte(got), 0o644); err != nil {
			t.Fatal(err)
		}
		return
	}
	if got != string(want) {
		t.Errorf("printed\n%s\nwant\n%s", got, want)
	}
}

// afterWarning returns a report without the noise warning on its first line.
func afterWarning(report string) string {
	if first, rest, _ := strings.Cut(report, "\n"); strings.HasPrefix(first, "Warning") {
		return rest
	}
	return report
}

func TestNoiseWarningComesFirst(t *testing.T) {
	workFolder(t)
	stdout, _ := expect(t, 0, "run --algo jump --nodes 3 --only lookup --keys seq:n=9 --count 1 --time 1ms --patience 0")
	if rest := afterWarning(stdout); rest == stdout || !strings.HasPrefix(rest, "seed      1\n") {
		t.Errorf("want a warning about too few samples, then the seed:\n%s", stdout)
	}
}

// A full run prints the seed, a table row for each placement and a summary, and
// writes a file that records the settings and the machine.
func TestRunMeasuresAndWrites(t *testing.T) {
	workFolder(t)
	stdout, stderr := expect(t, 0, "run --algo ring,jump --nodes 4,8 --keys log.txt --seed 7 -o out.json"+quick+" --keys file:log.txt")
	if !strings.HasPrefix(afterWarning(stdout), "seed      7\n") {
		t.Errorf("the seed is not printed first:\n%s", stdout)
	}
	for _, want := range []string{"\n4 nodes\n", "\n8 nodes\n", "\nring (160 points, 2 probes) ", "\njump ", "lookup", "needless moves", "Fastest lookup: ", "\nRecommendation: "} {
		if !strings.Contains(stdout, want) {
			t.Errorf("the report lacks %q:\n%s", want, stdout)
		}
	}
	if !strings.Contains(stderr, "wrote out.json") {
		t.Errorf("stderr says %q", stderr)
	}
	f, err := result.Load("out.json")
	if err != nil {
		t.Fatal(err)
	}
	m := f.Machine
	if m.CPU == "" || m.Cores == 0 || m.Go == "" || m.Seed != 7 || m.Command[0] != "ringbench" || !slices.Contains(m.Command, "ring,jump") {
		t.Errorf("machine block %+v", m)
	}
	if f.Keys.Count == 0 || f.Keys.Format == "" || f.Keys.Digest == "" || len(f.Words) == 0 || f.Settings.Passes != 1 || f.Settings.Seconds <= 0 {
		t.Errorf("keys %+v, settings %+v, words %q", f.Keys, f.Settings, f.Words)
	}
	for i := range f.Rows {
		if r := &f.Rows[i]; r.Unit == "" || r.Better == "" || r.Exact == r.Timed() {
			t.Errorf("row %s: %+v", r.Name(), r)
		}
	}
}

// Stdout carries only the result, in the format of --output.
func TestRunOutputFormats(t *testing.T) {
	workFolder(t)
	only := testenv.Size(" --only lookup", "", "")
	expectFormats(t, "run --algo ring --nodes 4 --keys seq:n=500"+only+quick)
}

// expectFormats fails unless a command line prints its result in each format. It returns
// the result.
func expectFormats(t *testing.T, line string) (f result.File) {
	t.Helper()
	line += " --output "
	stdout, stderr := expect(t, 0, line+"json")
	if err := json.Unmarshal([]byte(stdout), &f); err != nil || f.Schema != result.Schema {
		t.Errorf("--output json printed %.80q: %v", stdout, err)
	}
	if !strings.HasPrefix(stderr, "ringbench: seed 1\n") {
		t.Errorf("the seed is not the first of stderr: %q", stderr)
	}
	for output, start := range map[string]string{"csv": "file,algo,", "md": "# ringbench\n", "bench": "goos: "} {
		if stdout, _ := expect(t, 0, line+output); !strings.HasPrefix(stdout, start) {
			t.Errorf("--output %s printed %.80q", output, stdout)
		}
	}
	return f
}

func TestBudget(t *testing.T) {
	workFolder(t)
	writeFiles(t, map[string]string{
		"kept.json":       `{"limits": [{"metric": "needless-*", "max": 0}, {"algo": "ring", "metric": "peak", "max": 9}]}`,
		"broken.json":     `{"limits": [{"algo": "ring", "metric": "peak", "nodes": 8, "max": 1.0001}]}`,
		"impossible.json": `{"limits": [{"metric": "peak", "max": 0.5}]}`,
		"other.json":      `{"limits": [{"metric": "lookup", "max": 50}]}`,
		"weights.json":    `{"limits": [{"metric": "weight-error", "max": 9}]}`,
		"nothing.json":    `{"limits": [{"algo": "jump", "metric": "moved-weight", "max": 50}]}`,
	})
	line := "run --algo ring,jump --nodes 4,8 --keys seq:n=500 --only balance,moved --budget "
	expect(t, 0, line+"kept.json")
	stdout, stderr := expect(t, 8, line+"broken.json")
	if !strings.Contains(stderr, "ring nodes=8 points=160 probes=1 peak: ") || !strings.Contains(stderr, "exceeded by ") {
		t.Errorf("stderr does not say which row and by how much: %q", stderr)
	}
	if !strings.Contains(stdout, "8 nodes") {
		t.Error("the report of a run over its budget is lost")
	}
	if _, stderr := expect(t, 2, line+"impossible.json"); !strings.Contains(stderr, "cannot be met") {
		t.Errorf("stderr %q", stderr)
	}
	stdout, stderr = expect(t, 2, line+"other.json")
	if !strings.Contains(stderr, `does not measure metric "lookup"`) || strings.Contains(stdout, "nodes") {
		t.Errorf("a budget of what is not measured: stdout %q, stderr %q", stdout, stderr)
	}
	// With equal weights, the run does not measure weight-error.
	for _, weights := range []string{"", " --weights 2"} {
		if stdout, _ := expect(t, 2, line+"weights.json"+weights); strings.Contains(stdout, "nodes") {
			t.Errorf("a budget of weights that are all equal was found after the run:\n%s", stdout)
		}
	}
	expect(t, 0, line+"weights.json --weights 1,2")
	expect(t, 0, line+"weights.json --algo weighted-rendezvous")
	if _, stderr := expect(t, 8, line+"nothing.json"); !strings.Contains(stderr, "matches no row") {
		t.Errorf("stderr %q", stderr)
	}
}

// A run takes minutes, so an unwritable output file must be detected beforehand.
// The check must leave no file behind.
func TestRunChecksItsFileFirst(t *testing.T) {
	workFolder(t)
	if err := os.Mkdir("folder", 0o700); err != nil {
		t.Fatal(err)
	}
	before := folder(t)
	for out, says := range map[string]string{"none/out.json": missingDirectory(t), "folder": "it is a directory"} {
		stdout, stderr := expect(t, 1, "run --algo ring --nodes 4 --keys seq:n=500 --only balance -o "+out)
		if stdout != "" || !strings.Contains(stderr, "write "+out+": "+says) {
			t.Errorf("-o %s: stdout %q, stderr %q", out, stdout, stderr)
		}
	}
	expect(t, 2, "run --keys nowhere -o out.json") // the check passes, the run fails
	if after := folder(t); after != before {
		t.Errorf("the directory has %s, want %s", after, before)
	}
}

// If writing the file fails after the run, the report and the budget's verdict must
// still be printed.
func TestLateWriteErrorKeepsReportAndVerdict(t *testing.T) {
	workFolder(t)
	writeFiles(t, map[string]string{
		"kept.json":   `{"limits": [{"algo": "ring", "metric": "peak", "max": 9}]}`,
		"broken.json": `{"limits": [{"algo": "ring", "metric": "peak", "max": 1.0001}]}`,
	})
	for limits, verdict := range map[string]string{"kept.json": "kept.json: all limits met", "broken.json": "1 limit exceeded"} {
		if err := os.Mkdir("gone", 0o700); err != nil {
			t.Fatal(err)
		}
		calls := 0
		now := func() time.Time {
			if calls++; calls == 2 { // the end of the measurements
				if err := os.Remove("gone"); err != nil {
					t.Error(err)
				}
			}
			return time.Now()
		}
		var stdout, stderr bytes.Buffer
		e := &env{
			stdin: strings.NewReader(""), stdout: &stdout, stderr: &stderr, getenv: os.Getenv, now: now,
			args: strings.Fields("run --algo ring --probes 1 --nodes 4 --keys seq:n=500 --only balance -o gone/out.json --budget " + limits),
		}
		if code := e.run(t.Context()); code != 1 {
			t.Errorf("%s: exit %d, want 1", limits, code)
		}
		for text, in := range map[string]string{"ring (160 points)": stdout.String(), verdict: stderr.String(), "write gone/out.json: " + missingDirectory(t): stderr.String()} {
			if !strings.Contains(in, text) {
				t.Errorf("%s: %q is lost; printed %q", limits, text, in)
			}
		}
	}
}

// A failed report must leave the existing file intact.
func TestFailedReportKeepsTheOldOne(t *testing.T) {
	workFolder(t)
	writeFiles(t, map[string]string{"report.html": "old", "new.json": `{"schema": "ringbench-result/2.0"}`})
	for _, line := range []string{
		"report wrong.json -o report.html", "report new.json -o report.html", "report result_a.json none.json -o report.html",
		"report result_a.json --plot latency --output svg -o report.html",
	} {
		if _, _, code := ringbench(t, line); code == 0 {
			t.Errorf("ringbench %s: exit 0", line)
		}
		if got, err := os.ReadFile("report.html"); err != nil || string(got) != "old" {
			t.Errorf("after ringbench %s the report holds %q, %v", line, got, err)
		}
	}
	entries, err := os.ReadDir(".")
	if err != nil {
		t.Fatal(err)
	}
	for _, e := range entries {
		if strings.HasSuffix(e.Name(), ".tmp") {
			t.Errorf("%s was left behind", e.Name())
		}
	}
}

func TestTune(t *testing.T) {
	workFolder(t)
	stdout, _ := expect(t, 0, "tune --nodes 6 --peak 1.3 --keys uuid:n=5000 --probes 1,2 --time 1ms --patience 0s")
	if !strings.HasPrefix(afterWarning(stdout), "seed      1\n") || !strings.Contains(stdout, "\n->  ") || !strings.Contains(stdout, "Cheapest by time: ") {
		t.Errorf("printed\n%s", stdout)
	}
	var rep tuneReport
	stdout, _ = expect(t, 0, "tune --nodes 6 --peak 1.3 --keys uuid:n=5000 --probes 1,2 --time 1ms --patience 0s --prefer memory --output json")
	if err := json.Unmarshal([]byte(stdout), &rep); err != nil {
		t.Fatal(err)
	}
	if rep.Best == nil || rep.Best.Worst > 1.3 || rep.Best.Bytes == 0 || rep.Best.Lookup == 0 || len(rep.Candidates) != 2 {
		t.Errorf("report %+v", rep)
	}
	for _, c := range rep.Candidates {
		if c.Reached && c.Bytes < rep.Best.Bytes {
			t.Errorf("%+v needs less memory than the best %+v", c, rep.Best)
		}
	}
	stdout, stderr := expect(t, 8, "tune --nodes 6 --peak 1.0001 --keys uuid:n=300 --time 1ms --patience 0s --probes 1 --max-points 16")
	if !strings.Contains(stdout, "too few or too skewed") || !strings.Contains(stderr, "no tested setting keeps the peak load at or below 1.0001") {
		t.Errorf("stdout %s\nstderr %s", stdout, stderr)
	}
}

func TestInterrupt(t *testing.T) {
	workFolder(t)
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	var out, errs bytes.Buffer
	e := &env{
		stdin: strings.NewReader(""), stdout: &out, stderr: &errs, getenv: os.Getenv, now: time.Now,
		args: []string{"run", "--keys", "seq:n=100", "-o", "out.json"},
	}
	if code := e.run(ctx); code != 130 {
		t.Errorf("exit %d, want 130; stderr %s", code, errs.String())
	}
	if _, err := os.Stat("out.json"); err == nil {
		t.Error("an interrupted run left a file")
	}
}

func TestCompletions(t *testing.T) {
	workFolder(t)
	for _, shell := range []string{"bash", "zsh", "fish", "powershell"} {
		if stdout, _ := expect(t, 0, "completion "+shell); !strings.Contains(stdout, "ringbench") {
			t.Errorf("completion %s printed %.80q", shell, stdout)
		}
	}
	if stdout, _ := expect(t, 0, "version"); !strings.HasPrefix(stdout, "ringbench ") || !strings.Contains(stdout, "go1.") {
		t.Errorf("version printed %q", stdout)
	}
}

// With 100 keys per node, luck hides the difference between a ring and jump hash. With
// enough keys, jump is the more even.
func TestNoiseIsNotRanked(t *testing.T) {
	for keys, ringTies := range map[string]bool{"1e4": true, "3e5": false} {
		stdout, _ := expect(t, 0, "run --algo ring,jump --nodes 100 --only balance --keys seq:n="+keys)
		starred := func(algo string) bool {
			return regexp.MustCompile(`(?m)^` + algo + `.*? +\d\.\d\d ?\*`).MatchString(stdout)
		}
		if !starred("jump") || starred("ring") != ringTies || strings.Contains(stdout, "too few keys to rank") != ringTies {
			t.Errorf("%s keys: want a tie: %v, got\n%s", keys, ringTies, stdout)
		}
	}
}

func TestReplicasThatCrowdAZoneAreReported(t *testing.T) {
	if testing.Short() {
		t.Skip("too slow for -short")
	}
	const run = "run --nodes 9 --only replicas --keys seq:n=2000" + quick
	for flags, crowded := range map[string]bool{" --algo ring --rf 5": true, " --algo ring --rf 4": false, " --algo partition --rf 5": false} {
		stdout, _ := expect(t, 0, run+flags)
		if !strings.Contains(stdout, "zone crowding") || strings.Contains(stdout, "puts over 2 replicas in one zone") != crowded {
			t.Errorf("%s: want crowding: %v, got\n%s", flags, crowded, stdout)
		}
	}
}
