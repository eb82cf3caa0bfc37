package report_test

import (
	"bytes"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/clusterluck/clusterluck/bench/internal/measure"
	"github.com/clusterluck/clusterluck/bench/internal/report"
)

func series(name string, xs ...float64) measure.Series {
	return measure.Series{Name: name, Samples: xs}
}

// The exit status of compare depends on these verdicts.
func TestRowVerdicts(t *testing.T) {
	ours := series("ours", 10, 20, 10)
	tests := []struct {
		name  string
		judge func(*report.Row)
		want  report.Status
	}{
		{"7x is at least 7x", func(r *report.Row) {
			r.Against(7, ours, []measure.Series{series("slow", 900, 900, 900), series("fast", 70, 140, 70)})
		}, report.Met},
		{"6.9x is not", func(r *report.Row) { r.Against(7, ours, []measure.Series{series("a", 69, 138, 69)}) }, report.Missed},
		{"a rival was not built", func(r *report.Row) {
			r.Without([]string{"b"}, "gone")
			r.Against(7, ours, []measure.Series{series("a", 70, 140, 70)})
		}, report.MetInPart},
		{"missed all the same", func(r *report.Row) {
			r.Without([]string{"b"}, "gone")
			r.Against(8, ours, []measure.Series{series("a", 70, 140, 70)})
		}, report.Missed},
		{"no rival, no verdict", func(r *report.Row) { r.Against(7, ours, []measure.Series{series("a")}) }, report.Skipped},
		{"at the limit of the floor", func(r *report.Row) { r.AtMost(2, "lower bound", ours, series("lower bound", 5, 10, 5)) }, report.Met},
		{"above the floor", func(r *report.Row) { r.AtMost(1.9, "lower bound", ours, series("lower bound", 5, 10, 5)) }, report.Missed},
		{"no base, no verdict", func(r *report.Row) { r.AtMost(2, "lower bound", ours, series("lower bound")) }, report.Skipped},
		{"none of ours, no verdict", func(r *report.Row) { r.AtMost(2, "lower bound", series("ours"), ours) }, report.Skipped},
		{"value at its limit", func(r *report.Row) { r.Below(15, 15) }, report.Met},
		{"value above", func(r *report.Row) { r.Below(15, 15.01) }, report.Missed},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			r := report.NewRow("work", "ns")
			tt.judge(&r)
			if r.Status != tt.want {
				t.Errorf("status is %q, want %q (row %+v)", r.Status, tt.want, r)
			}
		})
	}
}

func TestAgainstTakesTheBestRival(t *testing.T) {
	r := report.NewRow("w", "us")
	r.Against(2, series("ours", 1000, 1000), []measure.Series{series("slow", 9000, 9000), series("fast", 4000, 6000), series("none")})
	if !slices.Equal(r.Ratios, []report.Num{4, 6}) {
		t.Errorf("ratios by round are %v, want 4 and 6", r.Ratios)
	}
	if r.Rival != "fast" || r.RivalValue != 5 || r.Ours != 1 || r.Ratio != 5 || r.RatioLow != 4 || r.RatioHigh != 6 {
		t.Errorf("row is %+v, want fast, 5 us against 1 us, 5x (4-6)", r)
	}
}

func TestOneRatioHasNoRange(t *testing.T) {
	for want, rival := range map[string][]float64{"4x  ": {4}, "5x (4-6)": {4, 6}} {
		r := report.NewRow("w", "ns")
		r.Against(2, series("ours", slices.Repeat([]float64{1}, len(rival))...), []measure.Series{series("alternative", rival...)})
		var out strings.Builder
		if err := (report.Report{Rows: []report.Row{r}}).Text(&out); err != nil || !strings.Contains(out.String(), want) {
			t.Errorf("printed\n%s\nand ended with %v; want %q in it", out.String(), err, want)
		}
	}
}

func sample() report.Report {
	met, missed := report.NewRow("owner", "ns"), report.NewRow("top", "ns")
	met.Group, missed.Group = "ring", "ring"
	met.Below(15, 14.25)
	met.Add("ring", "its note", series("alternative", 3, 1, 2))
	missed.Below(15, 16)
	missed.Note = "why"
	part := report.NewRow("build", "ns")
	part.Group = "ring"
	part.Without([]string{"slowest"}, "not built in time")
	part.Below(15, 14)
	return report.Report{Command: "go run it", Count: 5, Rows: []report.Row{met, missed, part}}
}

func TestTextNamesEveryRow(t *testing.T) {
	var b bytes.Buffer
	if err := sample().Text(&b); err != nil {
		t.Fatal(err)
	}
	for _, want := range []string{"14.2 ns", "ours <= 15 ns", "met", "missed", "note: top: why", "1 of 3 goals met, 1 in part", "slowest"} {
		if !strings.Contains(b.String(), want) {
			t.Errorf("text lacks %q:\n%s", want, b.String())
		}
	}
}

// JSON has no NaN: a missing number must be null, or the whole report is lost.
func TestJSONWritesMissingNumbersAsNull(t *testing.T) {
	var b bytes.Buffer
	if err := sample().JSON(&b); err != nil {
		t.Fatal(err)
	}
	var back struct {
		Rows []struct {
			Status string
			Ours   *float64
			Floor  *float64
		}
	}
	if err := json.Unmarshal(b.Bytes(), &back); err != nil {
		t.Fatal(err)
	}
	if len(back.Rows) != 3 || back.Rows[0].Floor != nil || *back.Rows[0].Ours != 14.25 || back.Rows[1].Status != "missed" {
		t.Errorf("read back %+v", back)
	}
}

// A ratio on a page is the quotient of the values beside it, even where the median of
// the rounds' ratios differs, as it does in the first case (2x).
func TestMarkdownRatiosAgreeWithTheirValues(t *testing.T) {
	ours, fast := series("ours", 1, 2, 5), series("fast", 2, 8, 10)
	for want, compare := range map[string]func(*report.Row){
		"| 2 ns | fast 8 ns | 4.0x lower (2.0-4.0) |":  func(r *report.Row) { r.Against(7, ours, []measure.Series{fast}) },
		"| 2 ns | idle 8 ns | 4.0x lower (2.0-4.0) |":  func(r *report.Row) { r.AtMost(7, "idle", ours, fast) },
		"| 8 ns | idle 2 ns | 4.0x higher (2.0-4.0) |": func(r *report.Row) { r.AtMost(7, "idle", fast, ours) },
		"| 1 ns | few 266 ns | - |": func(r *report.Row) {
			r.Against(7, series("ours", 1, 1), []measure.Series{series("few", 232, 300)})
		},
		"| 2 ns | negative -2 ns | - |": func(r *report.Row) {
			r.AtMost(7, "negative", ours, series("negative", -1, -2, -3))
		},
		"| 2 ns | once negative 2 ns | - |": func(r *report.Row) {
			r.AtMost(7, "once negative", ours, series("once negative", -1, 2, 3))
		},
	} {
		row := report.NewRow("owner", "ns")
		compare(&row)
		text := report.Report{Rows: []report.Row{row}}.Markdown("")
		if !strings.Contains(text, "| owner "+want+"\n") {
			t.Errorf("page lacks %q:\n%s", want, text)
		}
		for _, unwanted := range []string{"goal", row.Goal, string(row.Status)} {
			if strings.Contains(text, unwanted) {
				t.Errorf("page contains %q:\n%s", unwanted, text)
			}
		}
	}
}

func TestMarkdownDescribesEachContenderOnce(t *testing.T) {
	var r report.Report
	for i, note := range []string{"uses a tree", "uses a tree", "stopped early"} {
		row := report.NewRow(fmt.Sprint("row", i), "ns")
		row.Group = "ring"
		row.Ours, row.Note = 1, "warm cache"
		row.Add("ours", "this project", series("ring", 1, 1, 3))
		row.Add("plain", note, series("lib", 4, 5, 6))
		row.Add("alternative", "uses a tree; TLS", series("lib tls", 7))
		r.Rows = append(r.Rows, row)
	}
	dir := t.TempDir()
	if err := r.WriteData(dir); err != nil {
		t.Fatal(err)
	}
	data, err := os.ReadFile(filepath.Join(dir, "data", "ring.csv"))
	if err != nil {
		t.Fatal(err)
	}
	text := r.Markdown("ring") + string(data)
	for _, want := range []string{
		"this project", "uses a tree", "as lib; TLS", "- row0; row1; row2: warm cache.",
		"| row0 | 1 ns (1-3) | - | - |", "(data/ring.csv)", "row0,lib,5,4,6,ns,\nrow0,lib tls,7,7,7,ns,\n", "row2,lib,5,4,6,ns,stopped early\n",
	} {
		if n := strings.Count(text, want); n != 1 {
			t.Errorf("the page and its data have %q %d times, want once:\n%s", want, n, text)
		}
	}
}

// Text outside the generated blocks must survive every run.
func TestSpliceKeepsWhatIsOutsideTheMarkers(t *testing.T) {
	r := sample()
	doc, err := r.Splice("# Title\n\nBy hand.\n")
	if err != nil {
		t.Fatal(err)
	}
	doc += "\nProfile, by hand.\n"
	r.Rows[1].Note = "another reason"
	again, err := r.Splice(doc)
	if err != nil {
		t.Fatal(err)
	}
	for _, want := range []string{"# Title\n\nBy hand.\n", "\nProfile, by hand.\n", "another reason", "| owner | ", ".csv)"} {
		if !strings.Contains(again, want) {
			t.Errorf("document lacks %q:\n%s", want, again)
		}
	}
	if strings.Contains(again, "why") || strings.Count(again, "Machine:") != 1 {
		t.Errorf("the old block is still there:\n%s", again)
	}
	if same, err := r.Splice(again); err != nil || same != again {
		t.Errorf("a second run changed the document (error %v)", err)
	}
}

// Each table must name the commit at which its own rows were measured.
func TestSpliceKeepsTheOtherTablesOfAGroup(t *testing.T) {
	r := sample()
	r.Machine.Commit = "earlier"
	r.Rows[1].Table = "part"
	doc, err := r.Splice("")
	if err != nil {
		t.Fatal(err)
	}
	r.Machine.Commit = "later"
	r.Rows = r.Rows[1:2]
	again, err := r.Splice(doc)
	if err != nil {
		t.Fatal(err)
	}
	main, part, _ := strings.Cut(doc, ".part: begin")
	if want := main + ".part: begin" + strings.Replace(part, "commit earlier", "commit later", 1); again != want {
		t.Errorf("got\n%s\nwant\n%s", again, want)
	}
}

func TestSpliceRefusesALoneMarker(t *testing.T) {
	doc, err := sample().Splice("# Title\n")
	if err != nil {
		t.Fatal(err)
	}
	begin := doc[strings.Index(doc, "<!--") : strings.Index(doc, "-->")+3]
	end := doc[strings.LastIndex(doc, "<!--") : strings.LastIndex(doc, "-->")+3]
	for _, lone := range []string{begin, end} {
		if out, err := sample().Splice("# Title\n" + lone + "\ntext\n"); err == nil || out != "" {
			t.Errorf("a lone %q gave error %v and document %q, want an error and no document", lone, err, out)
		}
	}
}

// A group can replace the default caveats, which apply only to single-process benchmarks.
func TestGroupHasItsOwnCaveats(t *testing.T) {
	r := report.Report{Rows: []report.Row{report.NewRow("a", "ns"), report.NewRow("b", "ns")}, Caveats: map[string]string{"two": "Caveats: of two.\n"}}
	r.Rows[0].Group, r.Rows[1].Group = "one", "two"
	one, two := r.Markdown("one"), r.Markdown("two")
	if !strings.Contains(one, "collector is off") || strings.Contains(one, "of two") {
		t.Errorf("the group without caveats of its own has not the common ones:\n%s", one)
	}
	if !strings.Contains(two, "of two") || strings.Contains(two, "collector is off") {
		t.Errorf("the group with caveats of its own has others:\n%s", two)
	}
}
