package main

import (
	"fmt"
	"math"
	"math/rand/v2"
	"regexp"
	"runtime"
	"slices"
	"strings"
	"testing"

	"github.com/clusterluck/clusterluck/internal/testenv"
)

// randomTraces returns a trace with counts, and the same trace with each row repeated. Its times
// are relative milliseconds, slightly out of order.
func randomTraces(rng *rand.Rand) (counted, repeated string) {
	counted, repeated = "key,ms,n\n", "key,ms,n\n"
	for i := range 60 {
		n := rng.IntN(4)
		if rng.IntN(8) == 0 {
			n = rng.IntN(400)
		}
		row := fmt.Sprintf("k%d,%d,", rng.IntN(25), 1000*i+rng.IntN(5000))
		counted += fmt.Sprintln(row, n)
		repeated += strings.Repeat(row+"1\n", n)
	}
	return counted, repeated
}

// Every command must treat a count as that many rows, also where a window or an event divides them.
func TestCountsEqualRepeatedRows(t *testing.T) {
	t.Chdir(t.TempDir())
	for seed := range uint64(testenv.Size(2, 30, 300)) {
		rng := rand.New(rand.NewPCG(seed, 1))
		counted, repeated := randomTraces(rng)
		churn := fmt.Sprintf(`{"at":%d,"op":"add","id":"e"}`+"\n"+`{"at":%d,"op":"remove","id":"a"}`+"\n"+`{"at":"%ds","op":"weight","id":"b","weight":3}`,
			rng.IntN(600), rng.IntN(1200), rng.IntN(60))
		writeFiles(t, map[string]string{"old.txt": "a\nb\nc 2\nd\n", "new.txt": "a\nb\n", "churn.ndjson": churn})

		replay := "replay --trace trace.csv --time-field ms:ms --topology old.txt --churn churn.ndjson --json "
		bounded := fmt.Sprintf(" --bounded %.2f --in-flight %d", 1+rng.Float64(), 1+rng.IntN(40))
		for _, command := range []string{
			replay, replay + "--window 10s", replay + "--window 97" + bounded, replay + "--window 10s" + bounded,
			"plan --from old.txt --to new.txt --keys trace.csv --json",
			"run --algo ring,bounded --nodes 4 --only balance --keys trace.csv --output csv",
			"gen --keys trace.csv",
		} {
			command += " --format csv:key"
			writeFiles(t, map[string]string{"trace.csv": repeated})
			want, _ := expect(t, 0, command)
			writeFiles(t, map[string]string{"trace.csv": counted})
			got, _ := expect(t, 0, command+" --count-field n")

			// Only the counted trace has rows to skip, those with a count of 0.
			if got, want := withoutLines(got, "skipped"), withoutLines(want, "skipped"); got != want {
				t.Fatalf("seed %d: %s: got\n%s\nwant\n%s", seed, command, got, want)
			}
		}
	}
}

// The rows of a table of totals have no order, so its figures must be those of mixed requests.
// Unmixed, the rows of the coldest keys come last, and level the loads.
func TestRunMixesATableOfTotalsForBounded(t *testing.T) {
	t.Chdir(t.TempDir())
	var table strings.Builder
	var requests []string
	for i := range 2000 {
		n := 20000/(i+1) + 1
		fmt.Fprintf(&table, "k%d,%d\n", i, n)
		requests = append(requests, slices.Repeat([]string{fmt.Sprintf("k%d,1\n", i)}, n)...)
	}
	rand.New(rand.NewPCG(1, 1)).Shuffle(len(requests), func(i, j int) { requests[i], requests[j] = requests[j], requests[i] })

	peak := func(rows string) (peak float64) {
		writeFiles(t, map[string]string{"keys.csv": "key,n\n" + rows})
		stdout, _ := expect(t, 0, "run --nodes 10 --algo bounded --only balance --keys file:keys.csv --format csv:key --count-field n")
		_, row, _ := strings.Cut(stdout, "\nbounded (160 points) ")
		if _, err := fmt.Sscan(regexp.MustCompile(`\d+\.\d+`).FindString(row), &peak); err != nil {
			t.Fatalf("%v in:\n%s", err, stdout)
		}
		return peak
	}
	if got, want := peak(table.String()), peak(strings.Join(requests, "")); got < want-0.02 || got > want+0.02 {
		t.Errorf("the totals give a peak of %v, and their mixed requests %v", got, want)
	}
}

func TestRunMixesLargeTotalsInBoundedMemory(t *testing.T) {
	workFolder(t)
	writeFiles(t, map[string]string{"totals.csv": "key,count\na,20000000\nb,10000000\nc,5000000\n"})
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	expect(t, 0, "run --algo bounded --probes 1 --nodes 3 --only balance --keys file:totals.csv --format csv:key --count-field count")
	runtime.ReadMemStats(&after)
	if mb := (after.TotalAlloc - before.TotalAlloc) >> 20; mb > 120 {
		t.Errorf("the run allocated %d MB for 35 million requests", mb)
	}
}

func TestReplayMixesATableOfTotals(t *testing.T) {
	t.Chdir(t.TempDir())
	var table, huge, byDay, runs, shortRuns strings.Builder
	var requests []string
	for i := range 300 {
		n := 6000 / (i + 3)
		fmt.Fprintf(&table, "k%d,0,%d\n", i, n)
		fmt.Fprintf(&huge, "k%d,0,%d000\n", i, n)
		fmt.Fprintf(&byDay, "k%[1]d,1,%[2]d\nk%[1]d,2,%[2]d\n", i, n/2)
		fmt.Fprintf(&runs, "k%d,0,%d\n", i%150, n)
		fmt.Fprintf(&shortRuns, "k%d,0,%d\n", i%150, 1+i%3)
		requests = append(requests, slices.Repeat([]string{fmt.Sprintf("k%d,0,1\n", i)}, n)...)
	}
	rand.New(rand.NewPCG(1, 1)).Shuffle(len(requests), func(i, j int) { requests[i], requests[j] = requests[j], requests[i] })

	replay := func(rows, flags string) (peak float64, stdout, stderr string) {
		writeFiles(t, map[string]string{"nodes.txt": "a\nb\nc\nd\ne\nf\ng\nh\n", "trace.csv": "key,day,n\n" + rows})
		stdout, stderr = expect(t, 0, "replay --topology nodes.txt --trace trace.csv --format csv:key --count-field n"+flags)
		_, verdict, _ := strings.Cut(stdout, " had ")
		if _, err := fmt.Sscan(verdict, &peak); err != nil {
			t.Fatalf("%v in:\n%s", err, stdout)
		}
		return peak, stdout, stderr
	}

	for _, tt := range []struct{ name, rows, flags string }{
		{"per key", table.String(), ""},
		{"with a bound", table.String(), " --bounded 1.25 --in-flight 100"},
		{"in pieces", huge.String(), ""},
		{"per key and day", byDay.String(), " --time-field day:d"},
	} {
		want, _, _ := replay(strings.Join(requests, ""), tt.flags)
		got, stdout, stderr := replay(tt.rows, tt.flags)

		// A window has 2,800 requests, so the busiest node's share varies by about 4%.
		if math.Abs(got/want-1) > 0.1 || !strings.Contains(stdout, "were mixed") || strings.Contains(stderr, "warning") {
			t.Errorf("%s: the worst window has %.2f, want %.2f:\n%s%s", tt.name, got, want, stdout, stderr)
		}
	}

	if _, stdout, stderr := replay(runs.String(), ""); strings.Contains(stdout, "mixed") || !strings.Contains(stderr, "is one burst") {
		t.Errorf("long runs of repeated keys must keep their order, with a warning:\n%s%s", stdout, stderr)
	}
	if _, stdout, stderr := replay(shortRuns.String(), ""); strings.Contains(stdout, "mixed") || strings.Contains(stderr, "warning") {
		t.Errorf("short runs must keep their order, without a warning:\n%s%s", stdout, stderr)
	}
}

func withoutLines(text, word string) (kept string) {
	for line := range strings.Lines(text) {
		if !strings.Contains(line, word) {
			kept += line
		}
	}
	return kept
}

// A billion requests would take minutes, and gigabytes, if a count had a cost of its own.
func TestLargeCountsCostNothing(t *testing.T) {
	t.Chdir(t.TempDir())
	writeFiles(t, map[string]string{"old.txt": "a\nb\nc\n", "new.txt": "a\nb\n", "trace.csv": "key,n\nhot,999999999\ncold,7\nhot,1\n"})
	for command, want := range map[string]string{
		"replay --trace trace.csv --topology old.txt --json":                `"keys": 1000000007`,
		"replay --trace trace.csv --topology old.txt --json --bounded 1.25": `"keys": 1000000007`,
		"plan --from old.txt --to new.txt --keys trace.csv --json":          "1000000007",
		"run --algo ring,bounded --nodes 3 --only balance --keys trace.csv": "skipped bounded with 3 nodes: it places each request in turn",
	} {
		if stdout, stderr := expect(t, 0, command+" --format csv:key --count-field n"); !strings.Contains(stdout+stderr, want) {
			t.Errorf("%s: the output lacks %q:\n%s%s", command, want, stdout, stderr)
		}
	}
}
