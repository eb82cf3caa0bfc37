package report_test

import (
	"bytes"
	"encoding/csv"
	"strings"
	"testing"
	"time"

	"github.com/clusterluck/clusterluck/cmd/ringbench/internal/report"
	"github.com/clusterluck/clusterluck/cmd/ringbench/internal/result"
)

// clocked returns the timing row of a clock operation.
func clocked(entries int, op string, ns float64) result.Row {
	r := timed("vectorclock", 0, "clock-"+op, ns)
	r.Entries = entries
	return r
}

// loose returns a timing row with a 20% margin of error.
func loose(entries int, ns float64) result.Row {
	r := clocked(entries, "clone", ns)
	r.Low, r.High = 0.8*ns, 1.2*ns
	return r
}

func counted(entries int, metric, unit string, value float64) result.Row {
	r := exact("vectorclock", 0, "clock-"+metric, unit, value)
	r.Entries = entries
	return r
}

func clocksOf(rows ...result.Row) *result.File {
	f := file(rows...)
	f.Keys = result.Keys{}
	f.Clocks = &result.Clocks{Actors: "UUID", CountMax: 1_000_000, Span: 24 * time.Hour, Digest: "d"}
	f.Machine.Seed = 5
	f.Words = report.Words(f)
	return f
}

func sampleClocks() *result.File {
	return clocksOf(
		counted(3, "bytes", "B/entry", 39.88), counted(1200, "bytes", "B/entry", 27.25),
		clocked(3, "increment", 10), clocked(3, "encode", 50), clocked(3, "merge-others", 300), clocked(3, "clone", 2),
		clocked(1200, "increment", 11), clocked(1200, "encode", 5000), clocked(1200, "merge-others", 200_000), clocked(1200, "clone", 2),
		counted(3, "increment-allocs", "allocs/op", 0), counted(3, "merge-others-allocs", "allocs/op", 4), counted(3, "encode-allocs", "allocs/op", 0),
		counted(1200, "increment-allocs", "allocs/op", 0), counted(1200, "merge-others-allocs", "allocs/op", 5), counted(1200, "encode-allocs", "allocs/op", 0),
	)
}

// table renders f in the table format.
func table(t *testing.T, f *result.File, style report.Style) string {
	t.Helper()
	var b bytes.Buffer
	if err := report.Write(&b, "table", []report.Named{{File: f}}, style); err != nil {
		t.Fatal(err)
	}
	return b.String()
}

// The table has a row for each operation and a column for each clock size, and
// omits none at any width.
func TestClockTable(t *testing.T) {
	f := sampleClocks()
	got := table(t, f, report.Style{Width: 100})
	for _, want := range []string{
		"clocks    actors are UUIDs, counts up to 1,000,000, times within 24 hours (seed 5)\n",
		"operation       3 entries  1,200 entries   error  allocations\n",
		"increment       10.0 ns        11.0 ns    \u00b11.0 %            0\n",
		"merge-others     300 ns         200 us    \u00b11.0 %       4 to 5\n",
		"clone           2.00 ns *      2.00 ns *  \u00b11.0 %\n",
		"entry size (B)     39.9           27.2\n",
	} {
		if !strings.Contains(got, want) {
			t.Errorf("the table lacks %q:\n%s", want, got)
		}
	}
	if strings.Contains(got, "nodes") || strings.Contains(got, "\x1b") || strings.Contains(got, "~") {
		t.Errorf("the table mentions nodes or marks, or uses color:\n%s", got)
	}
	if strings.Index(got, "\nentry size (B)") < strings.Index(got, "\nclone ") {
		t.Errorf("the size row is among the operations:\n%s", got)
	}
	narrow := table(t, f, report.Style{Width: 40})
	for line := range strings.Lines(narrow) {
		if len([]rune(strings.TrimRight(line, "\n"))) > 40 && !strings.HasPrefix(line, "clocks ") && !strings.HasPrefix(line, "machine ") {
			t.Errorf("the line %q is too long", line)
		}
	}
	for _, want := range []string{"3 entries", "1,200 entries", "error", "allocations", "200 us", "4 to 5", "27.2"} {
		if !strings.Contains(narrow, want) {
			t.Errorf("the narrow table lacks %q:\n%s", want, narrow)
		}
	}
	f.Rows[2].Busy, f.Rows[3].Few = true, true // increment and encode
	if marked := table(t, f, report.Style{Width: 100, Color: true}); !strings.Contains(marked, "~10.0 ns") || !strings.Contains(marked, "~50.0 ns") ||
		!strings.Contains(marked, "(marked ~)") || !strings.Contains(marked, "\x1b[1mTime per operation") {
		t.Errorf("marks or colours are missing:\n%s", marked)
	}
}

// For clocks, every format labels sizes as entries instead of nodes.
func TestClockFormats(t *testing.T) {
	f := sampleClocks()
	for format, wants := range map[string][]string{
		"md": {
			"- clocks: actors are UUIDs", "## Time per operation", "| operation | 3 entries | 3 p99 | 1,200 entries | 1,200 p99 |",
			"| encode | 50.0 ns \u00b11.0 % | 150 ns | 5.00 us \u00b11.0 % | 15.0 us |",
			"## Allocations per operation", "| merge-others | 4 | 5 |", "| entry size (B) | 39.9 | 27.2 |", "- Recommendation: ",
		},
		"html": {
			"<title>ringbench: clocks</title>", "<dt>Clocks</dt>", "<h3>Increment and compare</h3>", "<h3>Merge and clone</h3>",
			"<h3>Encode and decode</h3>", "<h3>Bytes per entry</h3>", `<th scope="col">1,200 entries</th>`,
			"Merge and clone for 2 operations at 3, 1,200 entries. At 1,200 entries the lowest is 2.00 ns (clone) and the highest is 200 us (merge-others).",
			"<caption>Allocations per operation</caption>", ">entries</text>",
		},
		"bench": {
			"pkg: github.com/clusterluck/clusterluck/vectorclock\n", "clocks: actors are", "Unit B/entry better=lower assume=exact\n",
			"BenchmarkClockMergeOthers/algo=vectorclock/entries=1200 10 ", "BenchmarkClockBytes/algo=vectorclock/entries=3 1 39.88 B/entry\n",
			"BenchmarkClockEncodeAllocs/algo=vectorclock/entries=3 1 0 allocs/op\n",
		},
		"json": {`"entries": 1200`, `"clocks": {`},
	} {
		got := write(t, format, f)
		for _, want := range wants {
			if !strings.Contains(got, want) {
				t.Errorf("%s lacks %q:\n%.3000s", format, want, got)
			}
		}
		for _, not := range []string{" nodes", "nodes=", `"nodes"`, "placement", "keys: "} {
			if strings.Contains(got, not) {
				t.Errorf("%s of clocks says %q", format, not)
			}
		}
	}
	rows, err := csv.NewReader(strings.NewReader(write(t, "csv", f))).ReadAll()
	if err != nil {
		t.Fatal(err)
	}
	const entries = 19 // later columns are only appended
	if rows[0][entries] != "entries" || rows[1][entries] != "3" || rows[2][entries] != "1200" || rows[1][2] != "" {
		t.Errorf("CSV has the rows %q", rows[:6])
	}
	if rows, err = csv.NewReader(strings.NewReader(write(t, "csv", sample()))).ReadAll(); err != nil || rows[1][2] != "10" || rows[1][entries] != "" {
		t.Errorf("CSV of placements has the row %q, %v", rows[1], err)
	}
}

// A single plot shows one operation against the number of entries.
func TestClockPlot(t *testing.T) {
	files := []report.Named{{Name: "c.json", File: sampleClocks()}}
	if err := report.CheckPlot("clock-encode", files); err != nil {
		t.Fatal(err)
	}
	var b bytes.Buffer
	if err := report.WritePlot(&b, "svg", "clock-encode", files); err != nil {
		t.Fatal(err)
	}
	for _, want := range []string{">entries</text>", ">1,200</text>", ">vectorclock</text>"} {
		if !strings.Contains(b.String(), want) {
			t.Errorf("the plot lacks %q", want)
		}
	}
	if err, want := report.CheckPlot("lookup", files), "use clock-bytes, clock-increment, clock-encode, clock-merge-others, clock-clone, clock-merge-others-allocs"; err == nil || !strings.Contains(err.Error(), want) {
		t.Errorf("CheckPlot of lookups = %v, want %q", err, want)
	}
	for want, f := range map[string]*result.File{
		"clock-encode": sampleClocks(), "clock-clone": clocksOf(clocked(3, "clone", 2), clocked(3, "merge-others", 9)), "lookup": sample(),
	} {
		if got := report.DefaultPlot([]report.Named{{File: f}}); got != want {
			t.Errorf("the plot by default is of %q, want %q", got, want)
		}
	}
}

// Two clock implementations in one file are reported separately.
func TestSeveralKindsOfClocks(t *testing.T) {
	other := clocked(3, "clone", 7)
	other.Algo = "other-clock"
	f := clocksOf(clocked(3, "clone", 2), other)
	got := table(t, f, report.Style{Width: 100})
	for _, want := range []string{"vectorclock clone  2.00 ns *", "other-clock clone  7.00 ns"} {
		if !strings.Contains(got, want) {
			t.Errorf("the table lacks %q:\n%s", want, got)
		}
	}
	if got := write(t, "html", f); !strings.Contains(got, "Merge and clone for 2 operations") {
		t.Error("the page does not plot both")
	}
}
