package report_test

import (
	"encoding/csv"
	"slices"
	"strings"
	"testing"

	"github.com/clusterluck/clusterluck/cmd/ringbench/internal/result"
)

// moved returns a result whose moves were counted on a sample of its 1000 keys.
func moved(keys, trials, needless float64) *result.File {
	m := exact("ring", 10, "moved-add", "x optimum", 1)
	m.Better, m.Detail = result.NearOne, map[string]float64{"keys": keys, "trials": trials}
	return file(m, exact("ring", 10, "needless-add", "keys", needless))
}

// The note that lower is better must mention the exception for moved keys, but only
// if the result has that metric.
func TestOutputsStateWhichDirectionIsBetter(t *testing.T) {
	for _, format := range []string{"md", "html"} {
		const plain = "Lower is better in every column."
		const but = "Lower is better in every column except for keys moved, where 1.00 is ideal."
		if got := write(t, format, sample()); !strings.Contains(got, plain) {
			t.Errorf("%s of no moves does not say %q", format, plain)
		}
		if got := write(t, format, moved(200, 4, 80)); !strings.Contains(got, but) || strings.Contains(got, plain) {
			t.Errorf("%s of moves does not say %q alone", format, but)
		}
	}
	if got := write(t, "bench", moved(200, 4, 80)); !strings.Contains(got, "Unit moved-add assume=exact\n") && !strings.Contains(got, "Unit x-optimum assume=exact\n") {
		t.Errorf("the benchmark format gives moved keys a direction:\n%s", got)
	}
}

func TestNotesStateTheSampleOfMoves(t *testing.T) {
	for want, f := range map[string]*result.File{
		"on all 1,000 keys, in up to 4 trials":                    moved(1000, 4, 0),
		"on a sample of 200 of the 1,000 keys, in up to 1 trial ": moved(200, 1, 0),
	} {
		if got := write(t, "md", f); !strings.Contains(got, want) {
			t.Errorf("the notes lack %q:\n%s", want, got)
		}
	}
}

func TestUnreliableTimingsAreMarkedAndExplained(t *testing.T) {
	few, busy := timed("ring", 10, "lookup", 20), timed("ring", 10, "lookup", 20)
	few.Few, busy.Busy = true, true
	for _, format := range []string{"table", "md", "html"} {
		for _, row := range []result.Row{timed("ring", 10, "lookup", 20), few, busy} {
			got, want := write(t, format, file(row)), row.Few || row.Busy
			if strings.Contains(got, "~20.0 ns") != want || strings.Contains(got, "are unreliable") != want {
				t.Errorf("%s: want a mark and a warning: %v, in\n%s", format, want, got)
			}
		}
	}
	rows, err := csv.NewReader(strings.NewReader(write(t, "csv", file(few)))).ReadAll()
	if err != nil {
		t.Fatal(err)
	}
	if at := slices.Index(rows[0], "few"); at < 0 || rows[1][at] != "true" {
		t.Errorf("CSV does not say that samples are few: %q", rows)
	}
}

// Every detailed format includes the 99th percentile of batch times.
func TestTailsOfBatches(t *testing.T) {
	f := sample()
	rows, err := csv.NewReader(strings.NewReader(write(t, "csv", f))).ReadAll()
	if err != nil {
		t.Fatal(err)
	}
	at := slices.Index(rows[0], "p99")
	if at < 0 || rows[1][at] != "60" || rows[len(rows)-1][at] != "" {
		t.Errorf("CSV has no p99 of 60 for a time and none for a count: %q", rows)
	}
	for format, cells := range map[string][]string{
		"md":   {"| lookup | lookup p99 | peak", "| 20.0 ns \u00b11.0 % | 60.0 ns | 1.20 |"},
		"html": {`<th scope="col">lookup p99</th>`, "<td>60.0 ns</td>"},
	} {
		got := write(t, format, f)
		for _, want := range append(cells, "p99 is the 99th percentile of the mean time per operation in a batch") {
			if !strings.Contains(got, want) {
				t.Errorf("%s lacks %q", format, want)
			}
		}
		if got := write(t, format, file(exact("ring", 10, "peak", "x mean", 1))); strings.Contains(got, "p99") {
			t.Errorf("%s explains p99 where there is none", format)
		}
	}
	if got := write(t, "table", f); strings.Contains(got, "p99") {
		t.Error("the terminal table includes p99")
	}
}
