package main

import (
	"encoding/csv"
	"fmt"
	"math"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"github.com/clusterluck/clusterluck/cmd/ringbench/internal/cli"
	"github.com/clusterluck/clusterluck/cmd/ringbench/internal/compare"
	"github.com/clusterluck/clusterluck/cmd/ringbench/internal/report"
)

const compareLong = `Compare reports the differences between two results of ringbench run, or two results
of ringbench clock. A timing differs only if the change is statistically significant
(Mann-Whitney U test with Holm correction) and exceeds the noise between identical
runs, which each result records. Other timings are marked "~". Exact numbers differ
whenever they are unequal.

Small regressions can go undetected. With --time 700ms on a shared host, 10% more work
per lookup was detected in about half of the rows, and rarely for rings of 1000 nodes
(measured by internal/aatest). A quieter machine may detect more.

Some rows are shown but not judged better or worse:
  - timings, if the machine was busy, the CPUs differ, or there are too few samples;
  - lookup times and all exact numbers except bytes, if the keys differ (the times
    to build, add and remove are still judged);
  - all rows, if the node weights or the generated clocks differ;
  - keys moved relative to the optimum, where neither direction is better (needless
    moves are judged).

With --fail-on 5%, compare exits 8 if any row is more than 5% worse. It exits 1 if the
comparison is inconclusive because no row, or no timing, could be judged.

`

const compareExample = `  ringbench run -o old.json
  ringbench run -o new.json
  ringbench compare old.json new.json
  ringbench compare --fail-on 5% old.json new.json`

// A compareCommand is the flags of compare.
type compareCommand struct {
	failOn string
	all    bool
	output string
}

func newCompareCommand(e *env) *cobra.Command {
	c := &compareCommand{}
	cmd := &cobra.Command{
		Use:     "compare OLD NEW",
		Short:   "compare two results and report significant differences",
		Long:    compareLong,
		Example: compareExample,
		Args:    cobra.ExactArgs(2),
		RunE:    func(_ *cobra.Command, args []string) error { return e.compare(c, args[0], args[1]) },
	}
	flags := cmd.Flags()
	flags.StringVar(&c.failOn, "fail-on", "", "exit 8 if any row is worse by more than this threshold, such as 5% or 0.05")
	flags.BoolVar(&c.all, "all", false, "also list exact numbers that did not change")
	flags.StringVar(&c.output, "output", "table", "output format: table, json, csv or md")
	checkChoice(flags, "output", "table", "json", "csv", "md")
	return cmd
}

// share reads 5% or 0.05.
func share(text string) (float64, error) {
	digits, percent := strings.CutSuffix(strings.TrimSpace(text), "%")
	v, err := strconv.ParseFloat(strings.TrimSpace(digits), 64)
	if err != nil || math.IsNaN(v) || math.IsInf(v, 0) || v < 0 {
		return 0, fmt.Errorf("invalid threshold %q; use a value such as 5%% or 0.05", text)
	}
	if percent {
		v /= 100
	}
	return v, nil
}

// compare is the compare command.
func (e *env) compare(c *compareCommand, oldPath, newPath string) error {
	limit := math.Inf(1)
	if c.failOn != "" {
		var err error
		if limit, err = share(c.failOn); err != nil {
			return cli.Usagef("--fail-on: %w", err)
		}
	}
	before, err := loadResult(oldPath)
	if err != nil {
		return err
	}
	after, err := loadResult(newPath)
	if err != nil {
		return err
	}
	res, err := compare.Files(before, after)
	if err != nil {
		return cli.Usagef("%s, %s: %w", oldPath, newPath, err)
	}
	if err := e.printCompare(c, oldPath, newPath, res); err != nil {
		return err
	}
	worse := res.Regressions(limit)
	if len(worse) == 0 {
		return e.unjudged(c, res)
	}
	lines := make([]string, len(worse))
	for i, row := range worse {
		lines[i] = fmt.Sprintf("%s %s: %s", row.Config, row.Metric, change(&row))
	}
	return cli.BudgetFailed("%s worse by more than %s:\n  %s", plural(len(worse), "row"), c.failOn, strings.Join(lines, "\n  "))
}

// unjudged returns an error if --fail-on asks for a verdict and there is none on any
// row, or on any time. If there is one on some, it says so on stderr.
func (e *env) unjudged(c *compareCommand, res *compare.Result) error {
	if c.failOn == "" {
		return nil
	}
	times, blindTimes := res.Times()
	numbers, blindNumbers := res.Numbers()
	none := ""
	switch {
	case blindTimes == times && blindNumbers == numbers:
		none = plural(len(res.Rows), "row")
	case blindTimes == times && times > 0:
		none = plural(times, "time")
	}
	if none != "" {
		return cli.Failedf("--fail-on %s: none of %s could be judged, so the comparison is inconclusive", c.failOn, none)
	}
	if blindTimes > 0 {
		e.note("--fail-on %s: %d of %s could not be judged", c.failOn, blindTimes, plural(times, "time"))
	}
	if blindNumbers > 0 {
		e.note("--fail-on %s: %d of %s could not be judged", c.failOn, blindNumbers, plural(numbers, "exact number"))
	}
	return nil
}

// delta formats a relative difference with its sign.
func delta(d float64) string { return fmt.Sprintf("%+.1f %%", 100*d) }

// change says how a row changed: by what fraction, or from 0 to what.
func change(r *compare.Row) string {
	if r.Old == 0 && r.New != 0 {
		return "from 0 to " + report.Value(r.New, r.Unit)
	}
	return delta(r.Delta)
}

type compareJSON struct {
	Command string `json:"command"`
	Version int    `json:"version"`
	Old     string `json:"old"`
	New     string `json:"new"`
	*compare.Result
	Words []string          `json:"words"`
	Units map[string]string `json:"units"`
}

func (e *env) printCompare(c *compareCommand, oldPath, newPath string, res *compare.Result) error {
	words := compareWords(res)
	switch c.output {
	case "json":
		return writeJSON(e.stdout, compareJSON{"compare", 1, oldPath, newPath, res, words, map[string]string{
			"delta":   "change as a fraction of old, or 1 for an increase from 0; timings are adjusted for machine speed; better gives the good direction",
			"p":       "p-value of this row alone",
			"p_holm":  "p-value with Holm correction for the number of rows",
			"limit":   "noise threshold for the logarithm of the ratio of two timings",
			"verdict": "better, worse or ~",
			"why":     "reason that a row is not judged; its verdict is then ~ and has no meaning",
		}})
	case "csv":
		return e.compareCSV(res)
	}
	grid, hidden := compareGrid(res, c.all)
	write := grid.Write
	if c.output == "md" {
		write = grid.Markdown
	}
	if err := write(e.stdout); err != nil {
		return err
	}
	p := &printer{w: e.stdout}
	if hidden > 0 {
		words = append(words, fmt.Sprintf("%s did not change; --all lists them.", plural(hidden, "exact number")))
	}
	for _, w := range append(words, res.Notes...) {
		p.line("")
		if c.output == "table" {
			w = report.Wrap(w, cli.Width(e.stdout, 100))
		}
		for line := range strings.SplitSeq(w, "\n") {
			p.line("%s", line)
		}
	}
	return p.err
}

// compareGrid lays the rows out, without exact numbers that are the same unless
// all is set.
func compareGrid(res *compare.Result, all bool) (grid *report.Grid, hidden int) {
	grid = &report.Grid{Align: "lrrrlll"}
	grid.Add("row", "old", "new", "delta", "95 % interval", "p (Holm)", "verdict")
	for _, row := range res.Rows {
		if row.Exact && row.Delta == 0 && !all {
			hidden++
			continue
		}
		change, interval, p, verdict := delta(row.Delta), delta(row.Low)+" to "+delta(row.High), pText(row.Holm), string(row.Verdict)
		if row.Exact {
			interval, p = "exact", ""
			if row.Delta == 0 {
				change = "0"
			} else if row.Old == 0 {
				change = "from 0"
			}
		}
		if row.Why != "" {
			verdict += " (" + row.Why + ")"
			p = ""
		}
		grid.Add(row.Config+" "+row.Metric, report.Value(row.Old, row.Unit), report.Value(row.New, row.Unit), change, interval, p, verdict)
	}
	return grid, hidden
}

func pText(p float64) string {
	if p < 0.001 {
		return "<0.001"
	}
	return strconv.FormatFloat(p, 'f', 3, 64)
}

func (e *env) compareCSV(res *compare.Result) error {
	w := csv.NewWriter(e.stdout)
	number := func(v float64) string { return strconv.FormatFloat(v, 'g', 6, 64) }
	// The writer keeps its first error for Error.
	_ = w.Write([]string{"config", "metric", "unit", "better", "old", "new", "delta", "low", "high", "p", "p_holm", "limit", "exact", "verdict", "why"})
	for _, r := range res.Rows {
		_ = w.Write([]string{
			r.Config, r.Metric, r.Unit, r.Better, number(r.Old), number(r.New), number(r.Delta), number(r.Low), number(r.High),
			number(r.P), number(r.Holm), number(r.Limit), strconv.FormatBool(r.Exact), string(r.Verdict), r.Why,
		})
	}
	w.Flush()
	return w.Error()
}

// compareWords says what follows from a comparison.
func compareWords(res *compare.Result) []string {
	var better, worse, unjudged int
	var largest compare.Row
	limits := 0.0
	for _, r := range res.Rows {
		switch r.Verdict {
		case compare.Better:
			better++
		case compare.Worse:
			worse++
		}
		if r.Verdict != compare.Same && r.Change() > largest.Change() {
			largest = r
		}
		if r.Exact && r.Why != "" && r.Delta != 0 {
			unjudged++
		}
		if !r.Exact && r.Why == "" {
			limits = max(limits, r.Limit)
		}
	}
	times, blind := res.Times()
	var words []string
	if blind > 0 {
		words = append(words, fmt.Sprintf("%d of %s could not be judged.", blind, plural(times, "time")))
	}
	if unjudged > 0 {
		words = append(words, fmt.Sprintf("%s changed but cannot be judged better or worse.", plural(unjudged, "exact number")))
	}
	rest := len(res.Rows) - blind - unjudged
	switch {
	case better+worse > 0:
		words = append(words, fmt.Sprintf("Of %s, %d are better and %d worse. The largest difference is %s, in %s %s. Fewer than 1 in 100 comparisons is expected to show a false positive.",
			plural(len(res.Rows), "row"), better, worse, change(&largest), largest.Config, largest.Metric))
	case rest == 0:
	case len(words) > 0:
		words = append(words, fmt.Sprintf("No other significant differences in %s, including %s.", plural(rest, "row"), plural(times-blind, "timing")))
	default:
		words = append(words, fmt.Sprintf("No significant differences in %s, including %s. All changes are within measurement noise.", plural(rest, "row"), plural(times, "timing")))
	}
	if len(words) > 1 {
		words = []string{strings.Join(words, " ")}
	}
	if limits > 0.1 {
		words = append(words, fmt.Sprintf("The noisiest timing would have to change by %s to be significant.", percent(math.Expm1(limits))))
	}
	return words
}
