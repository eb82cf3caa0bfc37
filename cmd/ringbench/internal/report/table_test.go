package report_test

import (
	"encoding/csv"
	"strings"
	"testing"
	"unicode/utf8"

	"github.com/clusterluck/clusterluck/cmd/ringbench/internal/report"
	"github.com/clusterluck/clusterluck/cmd/ringbench/internal/result"
	"github.com/clusterluck/clusterluck/internal/escape"
)

// squeeze replaces each run of white space with one space.
func squeeze(s string) string { return strings.Join(strings.Fields(s), " ") }

func TestBestValuesAreMarked(t *testing.T) {
	moves := func(algo string, v float64) result.Row { return exact(algo, 10, "moved-add", "x optimum", v) }
	for _, tt := range []struct {
		name, format string
		f            *result.File
		want         string
	}{
		{"ties within noise", "table", sample(), "ring 20.0 ns * \u00b11.0 % 1.20 0 * jump 40.0 ns \u00b11.0 % 1.02 maglev 20.0 ns * \u00b11.0 % 1.01 * 12"},
		{"clear winners", "table", sample(), "ring 22.0 ns \u00b11.0 % 1.30 jump 60.0 ns \u00b11.0 % 1.10 * maglev 12.0 ns * \u00b11.0 % 1.20"},
		{"unreliable", "table", with(sample(), busy), "ring ~22.0 ns * \u00b11.0 % 1.30 jump ~60.0 ns \u00b11.0 % 1.10 * maglev ~12.0 ns *"},
		{"nearest to 1", "table", file(moves("a", 0.5), moves("b", 0.98), moves("c", 1.02)), "a 0.50 b 0.98 * c 1.02 *"},
		{"nothing to compare", "table", file(timed("ring", 10, "lookup", 20)), "10 nodes algorithm lookup error ring 20.0 ns \u00b11.0 %"},
		{"Markdown", "md", sample(), "| jump | 60.0 ns | \u00b11.0 % | **1.10** |"},
		{"HTML", "html", sample(), "<td>60.0 ns</td><td>\u00b11.0 %</td><td><mark>1.10</mark></td>"},
	} {
		if got := write(t, tt.format, tt.f); !strings.Contains(squeeze(got), tt.want) {
			t.Errorf("%s: output lacks %q:\n%.4000s", tt.name, tt.want, got)
		}
	}
}

func TestTableOrder(t *testing.T) {
	lines := strings.Split(strings.TrimSpace(write(t, "table", with(sample(), busy))), "\n")
	if !strings.HasPrefix(lines[0], "Warning: ") || !strings.HasPrefix(lines[len(lines)-1], "Recommendation: ") {
		t.Errorf("the output does not run from the warning to the recommendation: %q", lines)
	}
}

func TestPageOrder(t *testing.T) {
	rest := write(t, "html", sample())
	for _, part := range []string{"<h1>", "<table>", "Recommendation: ", "<figure>", "Lower is better", "<dl>"} {
		if before, _, ok := strings.Cut(rest, part); !ok || part == "<table>" && strings.Contains(before, "<p") {
			t.Fatalf("%q is missing or out of order", part)
		}
		_, rest, _ = strings.Cut(rest, part)
	}
}

func TestVerboseShowsEverythingAtAnyWidth(t *testing.T) {
	f := sample()
	f.Words = []string{"An old finding."}
	f.Rows = append(f.Rows, exact("ring", 10, "chi2", "x freedom", 7.77), exact("ring", 10, "bytes", "B", 555), timed("ring", 10, "build", 888))
	for _, width := range []int{44, 60, 100} {
		brief, verbose := table(t, f, report.Style{Width: width}), table(t, f, report.Style{Width: width, Verbose: true})
		for _, want := range []string{"7.77", "peak load: load of the busiest", "Lower is better", "An old finding."} {
			if !strings.Contains(squeeze(verbose), want) || strings.Contains(squeeze(brief), want) {
				t.Errorf("width %d: %q must appear only with Verbose:\n%s\n%s", width, want, brief, verbose)
			}
		}
		if !strings.Contains(verbose, "555 B") || !strings.Contains(verbose, "888 ns") || !strings.Contains(brief, "--verbose") {
			t.Errorf("width %d: a column is hidden silently:\n%s\n%s", width, brief, verbose)
		}
		for line := range strings.SplitSeq(brief+verbose, "\n") {
			if utf8.RuneCountInString(line) > width && !strings.HasPrefix(line, "keys ") && !strings.HasPrefix(line, "machine ") {
				t.Errorf("width %d: %q is too long", width, line)
			}
		}
	}
}

func TestResultTextStaysText(t *testing.T) {
	const evil = "=cmd()\x1b]0;x\a\r\nBenchmarkX 1 1 ns/op\u202e [a](http://example.com) `|"
	f := with(sample(), func(r *result.Row) { r.Weights = "@SUM(1)" })
	f.Rows[len(f.Rows)-1].Unit = "+[a](http://example.com)"
	f.Words, f.Version, f.Keys.Source, f.Keys.Format = []string{evil}, evil, evil, evil
	f.Machine = result.Machine{CPU: evil, OS: evil, Arch: evil, Go: evil, Commit: evil, Command: []string{evil}}
	for _, format := range []string{"table", "md", "csv", "bench", "html"} {
		var b strings.Builder
		if err := report.Write(&b, format, []report.Named{{Name: evil, File: f}, {Name: evil, File: f}}, report.Style{Verbose: true}); err != nil {
			t.Fatal(err)
		}
		got := b.String()
		if !escape.Printable(strings.ReplaceAll(got, "\n", "")) || format == "bench" && strings.Contains(got, "\nBenchmarkX") {
			t.Errorf("%s contains a control character from the file", format)
		}
		if format == "md" && (strings.Contains(got, "[a](") || strings.Contains(got, "http://")) {
			t.Errorf("Markdown contains a link:\n%s", got)
		}
		if format != "csv" {
			continue
		}
		rows, err := csv.NewReader(strings.NewReader(got)).ReadAll()
		if err != nil {
			t.Fatal(err)
		}
		for _, row := range rows {
			for _, cell := range row {
				if strings.IndexAny(cell, "=+@") == 0 {
					t.Errorf("CSV cell %q is a formula", cell)
				}
			}
		}
	}
}
