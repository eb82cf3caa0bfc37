package main

import (
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"

	"github.com/clusterluck/clusterluck/cmd/ringbench/internal/cli"
	"github.com/clusterluck/clusterluck/cmd/ringbench/internal/compare"
	"github.com/clusterluck/clusterluck/cmd/ringbench/internal/report"
	"github.com/clusterluck/clusterluck/cmd/ringbench/internal/result"
	"github.com/clusterluck/clusterluck/internal/escape"
)

// compareTable prints the warning, the table and the summary of a comparison, for a
// terminal or as Markdown.
func (e *env) compareTable(c *compareCommand, res *compare.Result) error {
	p := &printer{w: e.stdout}
	text := func(s string) { p.line("%s", report.Wrap(escape.Terminal(s), cli.Width(e.stdout, 100))) }
	grid := compareGrid(res, c)
	grid.Color = cli.Color(e.stdout, e.color, e.getenv)
	write, title := grid.Write, "Summary"
	if c.output == "md" {
		text = func(s string) { p.line("- %s", escape.Markdown(s)) }
		write, title = grid.Markdown, "## Summary\n"
	}
	if warning := compareWarning(res); warning != "" {
		text(warning)
		p.line("")
	}
	if len(grid.Rows) > 1 && p.err == nil {
		p.err = write(e.stdout)
		p.line("")
	}
	if notes := compareNotes(res); c.verbose && len(notes) > 0 {
		for _, note := range notes {
			text(note)
		}
		p.line("")
	}
	p.line("%s", title)
	for _, line := range compareSummary(res) {
		text(line)
	}
	return p.err
}

// unchanged reports whether a row is equal in both files, or within noise.
func unchanged(r *compare.Row) bool {
	return r.Exact && r.Delta == 0 || r.Verdict == compare.Same && r.Why == ""
}

// notJudged reports whether a row has no verdict. Moved keys have no better
// direction, so they lack one only if they changed.
func notJudged(r *compare.Row) bool {
	return r.Why != "" && (r.Better != result.NearOne || r.Delta != 0)
}

// compareGrid lays out the rows that changed or could not be judged, and the others
// if the flags ask for them.
func compareGrid(res *compare.Result, c *compareCommand) *report.Grid {
	grid := &report.Grid{Align: "lrrrl"}
	grid.Add("benchmark", "old", "new", "change", "verdict")
	if c.verbose {
		grid.Align += "lll"
		grid.Rows[0] = append(grid.Rows[0], "95 % interval", "p (Holm)", "reason")
	}
	for _, row := range res.Rows {
		if unchanged(&row) && !c.all && (row.Exact || !c.verbose) {
			continue
		}
		change, verdict := delta(row.Delta), string(row.Verdict)
		if row.Old == 0 && row.New != 0 {
			change = "from 0"
		}
		switch {
		case notJudged(&row):
			verdict = "not judged"
		case unchanged(&row):
			verdict = "no change"
		case row.Verdict == compare.Better:
			grid.Mark(len(grid.Rows), 2)
		default:
			grid.Mark(len(grid.Rows), 1)
		}
		cells := []string{row.Config + " " + row.Metric, report.Value(row.Old, row.Unit), report.Value(row.New, row.Unit), change, verdict}
		if c.verbose {
			interval, p := "exact", ""
			if !row.Exact {
				interval = delta(row.Low) + " to " + delta(row.High)
			}
			if !row.Exact && row.Why == "" {
				p = pText(row.Holm)
			}
			cells = append(cells, interval, p, row.Why)
		}
		grid.Add(cells...)
	}
	return grid
}

func pText(p float64) string {
	if p < 0.001 {
		return "<0.001"
	}
	return strconv.FormatFloat(p, 'f', 3, 64)
}

// compareWarning returns one line about the rows that could not be judged, or "".
func compareWarning(res *compare.Result) string {
	times, blindTimes := res.Times()
	numbers, blindNumbers := res.Numbers()
	var counts, reasons []string
	if blindTimes > 0 {
		counts = append(counts, fmt.Sprintf("%d of %s", blindTimes, plural(times, "timing")))
	}
	if blindNumbers > 0 {
		counts = append(counts, fmt.Sprintf("%d of %s", blindNumbers, plural(numbers, "exact number")))
	}
	if len(counts) == 0 {
		return ""
	}
	for _, r := range res.Rows {
		if r.Why != "" && r.Better != result.NearOne && !slices.Contains(reasons, r.Why) {
			reasons = append(reasons, r.Why)
		}
	}
	return fmt.Sprintf("Warning: %s could not be judged: %s.", strings.Join(counts, " and "), strings.Join(reasons, ", "))
}

// compareNotes returns the notes that --verbose adds.
func compareNotes(res *compare.Result) []string {
	limit := 0.0
	for _, r := range res.Rows {
		if !r.Exact && r.Why == "" {
			limit = max(limit, r.Limit)
		}
	}
	notes := slices.Clone(res.Notes)
	if limit > 0.1 {
		notes = append(notes, fmt.Sprintf("The noisiest timing would have to change by %s to be significant.", percent(math.Expm1(limit))))
	}
	return notes
}

// compareSummary returns at most four lines, of which the last is a recommendation.
func compareSummary(res *compare.Result) []string {
	counts := make(map[compare.Verdict]int)
	largest := make(map[compare.Verdict]compare.Row)
	unjudged := 0
	for _, r := range res.Rows {
		if notJudged(&r) {
			unjudged++
			continue
		}
		if top := largest[r.Verdict]; counts[r.Verdict] == 0 || r.Change() > top.Change() {
			largest[r.Verdict] = r
		}
		counts[r.Verdict]++
	}
	better, worse := counts[compare.Better], counts[compare.Worse]
	first := fmt.Sprintf("%s: %d better, %d worse, %d unchanged", plural(len(res.Rows), "row"), better, worse, counts[compare.Same])
	if unjudged > 0 {
		first += fmt.Sprintf(", %d not judged", unjudged)
	}
	if res.Unmatched > 0 {
		first += fmt.Sprintf("; %d more are in one file only", res.Unmatched)
	}
	lines := []string{first + "."}
	if r := largest[compare.Worse]; worse > 0 {
		lines = append(lines, fmt.Sprintf("Largest regression: %s %s, %s.", r.Config, r.Metric, change(&r)))
	}
	if r := largest[compare.Better]; better > 0 {
		lines = append(lines, fmt.Sprintf("Largest improvement: %s %s, %s.", r.Config, r.Metric, change(&r)))
	}
	scope := "."
	if res.Unmatched > 0 {
		scope = " in the shared rows."
	}
	advice := "either version will do; no difference is significant" + scope
	switch {
	case worse > 0:
		advice = "investigate " + plural(worse, "regression") + " before adopting the new version."
	case compareWarning(res) != "":
		advice = "measure both versions again, with the same flags on one idle machine."
	case better > 0:
		advice = "adopt the new version; nothing is significantly worse" + scope
	}
	return append(lines, "Recommendation: "+advice)
}
