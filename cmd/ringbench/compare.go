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
	"github.com/clusterluck/clusterluck/internal/escape"
)

const compareLong = `Compare reports the differences between two results of ringbench run, or two results
of ringbench clock.

A timing differs only if the change is statistically significant (Mann-Whitney U test
with Holm correction) and exceeds the noise between identical runs, which each result
records. Fewer than 1 in 100 comparisons is expected to show a false positive. Exact
numbers differ whenever they are unequal. The table marks the better value with *.

Small regressions can go undetected. With --time 700ms on a shared host, 10% more work
per lookup was detected in about half of the rows, and rarely for rings of 1000 nodes.
A quieter machine may detect more.

Some rows are shown but not judged better or worse:
  - timings, if the machine was busy, the CPUs differ, or there are too few samples;
  - lookup times and all exact numbers except bytes, if the keys differ (the times
    to build, add and remove are still judged);
  - all rows, if the topologies, the node weights or the generated clocks differ;
  - keys moved relative to the optimum, where neither direction is better (needless
    moves are judged).

With --fail-on 5%, compare exits 8 if any row is more than 5% worse. It exits 1 if the
comparison is inconclusive because no row, or no timing, could be judged.

`

const compareExample = `  ringbench run -o old.json
  ringbench run -o new.json
  ringbench compare old.json new.json
  ringbench compare --fail-on 5% old.json new.json`

// A compareCommand holds the flags of compare.
type compareCommand struct {
	failOn  string
	all     bool
	verbose bool
	output  string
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
	flags.BoolVar(&c.all, "all", false, "also list the rows that did not change")
	flags.BoolVar(&c.verbose, "verbose", false, "also show every timing, confidence intervals, p-values and notes")
	flags.StringVar(&c.output, "output", "table", "output format: table, json, csv or md")
	checkChoice(flags, "output", "table", "json", "csv", "md")
	return cmd
}

// share parses a fraction written as 5% or 0.05.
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

// compare runs the compare command.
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

// unjudged returns an error if --fail-on is set and no row, or no timing, could be
// judged. If only some could not, it prints a note on stderr.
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

// change formats the relative change of a row, or its new value if the old one was 0.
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
	words := compareSummary(res)
	if warning := compareWarning(res); warning != "" {
		words = append([]string{warning}, words...)
	}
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
	return e.compareTable(c, res)
}

func (e *env) compareCSV(res *compare.Result) error {
	w := csv.NewWriter(e.stdout)
	number := func(v float64) string { return strconv.FormatFloat(v, 'g', 6, 64) }
	// The writer retains its first error, which Error reports.
	_ = w.Write([]string{"config", "metric", "unit", "better", "old", "new", "delta", "low", "high", "p", "p_holm", "limit", "exact", "verdict", "why"})
	for _, r := range res.Rows {
		_ = w.Write(escape.Record([]string{
			r.Config, r.Metric, r.Unit, r.Better, number(r.Old), number(r.New), number(r.Delta), number(r.Low), number(r.High),
			number(r.P), number(r.Holm), number(r.Limit), strconv.FormatBool(r.Exact), string(r.Verdict), r.Why,
		}))
	}
	w.Flush()
	return w.Error()
}
