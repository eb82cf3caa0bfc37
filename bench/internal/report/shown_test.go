package report_test

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/clusterluck/clusterluck/bench/internal/measure"
	"github.com/clusterluck/clusterluck/bench/internal/report"
)

func TestLost(t *testing.T) {
	for _, tt := range []struct {
		work, unit, against string
		ours, theirs        report.Num
		want                bool
	}{
		{"a longer time", "ns", "lib", 2, 1, true},
		{"a shorter time", "ns", "lib", 1, 2, false},
		{"equal as printed", "ns", "lib", 100.4, 100.2, false},
		{"a lower rate", "k/s", "lib", 1, 2, true},
		{"a higher rate", "MB/s", "lib", 2, 1, false},
		{"fewer calls, per CPU second", "", "lib", 1, 2, true},
		{"more CPU per second per node", "ms", "lib", 2, 1, true},
		{"broadcasts of 100 that reach all, 64 nodes", "", "lib", 100, 96, false},
		{"above the lower bound", "ns", "lower bound", 2, 1, false},
		{"slower than at rest", "ns", "idle", 2, 1, false},
		{"no counterpart", "ns", "", 2, report.None(), false},
	} {
		row := report.NewRow(tt.work, tt.unit)
		row.Ours, row.Rival, row.RivalValue = tt.ours, tt.against, tt.theirs
		if got := row.Lost(); got != tt.want {
			t.Errorf("%s: Lost() = %t, want %t", tt.work, got, tt.want)
		}
	}
}

func TestPageShowsHeadlinesAndLosses(t *testing.T) {
	r := report.Report{Headline: func(table, row string) bool { return table == "ring" && row == "headline" }}
	for work, scale := range map[string]float64{"headline": 1, "won": 1, "lost": 4} {
		ours, lib := series("ours", scale, 2*scale, 3*scale), series("lib", 2, 4, 6)
		row := report.NewRow(work, "ns")
		row.Group, row.Note = "ring", "the note of "+work
		row.Add("ours", "", ours)
		row.Add("ring", "", lib)
		row.Add("ring", "", series("slow", 20, 30, 40))
		row.Against(0, ours, []measure.Series{lib})
		r.Rows = append(r.Rows, row)
	}

	page := r.Markdown("ring")
	for _, want := range []string{"| headline | ", "| lost | ", "the note of lost", "(data/ring.csv)"} {
		if !strings.Contains(page, want) {
			t.Errorf("the page lacks %q:\n%s", want, page)
		}
	}
	if strings.Contains(page, "won") {
		t.Errorf("the page has a row that is neither a headline nor lost:\n%s", page)
	}

	dir := t.TempDir()
	if err := r.WriteData(dir); err != nil {
		t.Fatal(err)
	}
	data, err := os.ReadFile(filepath.Join(dir, "data", "ring.csv"))
	if err != nil {
		t.Fatal(err)
	}
	const want = "won,clusterluck,2,1,3,ns,the note of won\nwon,lib,4,2,6,ns,clusterluck is 2.0x lower (2.0-2.0)\nwon,slow,30,20,40,ns,\n"
	if !strings.Contains(string(data), want) || strings.Contains(string(data), "lost,clusterluck") {
		t.Errorf("got the data\n%s\nwant our value only in these lines:\n%s", data, want)
	}
}
