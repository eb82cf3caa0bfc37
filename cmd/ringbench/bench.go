package main

import (
	"cmp"
	"context"
	"io"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/clusterluck/clusterluck/cmd/ringbench/internal/budget"
	"github.com/clusterluck/clusterluck/cmd/ringbench/internal/cli"
	"github.com/clusterluck/clusterluck/cmd/ringbench/internal/measure"
	"github.com/clusterluck/clusterluck/cmd/ringbench/internal/report"
	"github.com/clusterluck/clusterluck/cmd/ringbench/internal/result"
	"github.com/clusterluck/clusterluck/internal/atomicfile"
	"github.com/clusterluck/clusterluck/internal/buildinfo"
)

const verboseHelp = "also show every metric, the legend and notes on the method"

// A benchFlags holds the flags that run and clock share.
type benchFlags struct {
	only     string
	count    int
	time     time.Duration
	patience time.Duration
	budget   string
	out      string
	output   string
	verbose  bool
}

// add defines the flags. Each is the default of --time, and groups lists the values
// of --only for the help text.
func (b *benchFlags) add(cmd *cobra.Command, each time.Duration, groups string) {
	flags := cmd.Flags()
	flags.StringVar(&b.only, "only", "", "metric groups to measure, from: "+groups)
	flags.IntVar(&b.count, "count", 10, "number of passes; each takes two samples of every timing")
	flags.DurationVar(&b.time, "time", each, "measuring time per configuration, across all passes")
	flags.DurationVar(&b.patience, "patience", 5*time.Second, "maximum extra time for repeating passes when the machine is busy")
	flags.StringVar(&b.budget, "budget", "", "JSON `file` of limits; exit 8 if one is exceeded")
	flags.StringVarP(&b.out, "out", "o", "", "`file` to write the result to: JSON, or a report if the name ends in .csv, .md or .html")
	flags.StringVar(&b.output, "output", "table", "format of stdout: table, json, csv, md or bench")
	flags.BoolVar(&b.verbose, "verbose", false, verboseHelp)
	annotate(cmd, annotateOwn, "yes", "out")
	checkRange(flags, "count", 1, 1000)
	checkDuration(flags, "time", time.Millisecond)
	checkDuration(flags, "patience", 0)
	checkChoice(flags, "output", report.Formats()...)
}

// bench validates the budget and the output file, measures, publishes the result,
// and checks it against the budget.
func (e *env) bench(b *benchFlags, seed uint64, known budget.Known, measure func() (*result.File, error)) error {
	var limits *budget.Budget
	var err error
	if b.budget != "" {
		if limits, err = budget.Load(b.budget); err != nil {
			return fileError(b.budget, err)
		}
		if err := limits.Check(known); err != nil {
			return cli.Usagef("%s: %w", b.budget, err)
		}
	}
	if err := e.checkResultFile(b); err != nil {
		return err // fail before the long measurement
	}
	if b.output != "table" { // the table has its own line for the seed
		e.note("seed %d", seed)
	}
	f, err := measure()
	if err != nil {
		return err
	}
	err = e.publish(f, b)
	if limits == nil {
		return err
	}
	verdict := exceeded(b.budget, limits.Exceeded(f.Rows))
	switch {
	case err == nil:
		return verdict
	case verdict == nil:
		e.note("%s: all limits met", b.budget)
	default:
		e.printError(verdict)
	}
	return err // a lost result takes precedence; the verdict has been printed
}

// checkResultFile returns an error if the result cannot be written to the -o file.
func (e *env) checkResultFile(b *benchFlags) error {
	switch format := formatByExtension(b.out); {
	case b.out == "":
		return nil
	case b.out == "-":
		return cli.Usagef("-o - is not supported because stdout carries the report; use --output json to print the result")
	case format == "svg" || format == "png":
		return cli.Usagef("-o %s: a plot holds only one metric; use -o result.json, then ringbench report result.json -o %[1]s", b.out)
	}
	if err := e.protectInputs("-o", b.out, b.budget); err != nil {
		return err
	}
	return checkWritable(b.out)
}

// fill runs the measurement and stores its rows and environment in f.
func (e *env) fill(ctx context.Context, f *result.File, seed uint64,
	run func(begin func(what string, steps int64), step func(steps int64)) (*measure.Measured, error)) error {
	started := e.now()
	f.Schema, f.Version, f.Created = result.Schema, buildinfo.String(), started.UTC().Truncate(time.Second)
	f.Machine = result.ThisMachine(append([]string{"ringbench"}, e.args...), seed)
	if f.Machine.Commit == "" {
		f.Machine.Commit = buildinfo.Checkout(ctx)
	}
	progress := e.progress("", 0)
	begin := func(what string, steps int64) {
		progress.Done()
		progress = e.progress(what, steps)
	}
	m, err := run(begin, func(n int64) { progress.Add(n) })
	progress.Done()
	if err != nil {
		if ctx.Err() != nil {
			return ctx.Err()
		}
		return cli.Usagef("%w", err)
	}
	for _, skipped := range m.Skipped {
		e.note("%s", skipped)
	}
	f.Rows, f.Reference = m.Rows, m.Reference
	f.Machine.LoadEnd = result.LoadAverage()
	f.Settings.Seconds = e.now().Sub(started).Seconds()
	f.Words = report.Words(f)
	return nil
}

// publish writes the file, then prints. If the file cannot be written the
// report is still printed, so that the measurements are not lost.
func (e *env) publish(f *result.File, b *benchFlags) error {
	files := []report.Named{{Name: b.out, File: f}}
	format := cmp.Or(formatByExtension(b.out), "json")
	var failed error
	if b.out != "" {
		write := func(w io.Writer) error { return report.Write(w, format, files, report.Style{Verbose: b.verbose}) }
		if err := atomicfile.Write(b.out, write); err != nil {
			failed = cli.Failedf("%w", err)
		}
	}
	err := report.Write(e.stdout, b.output, files, report.Style{
		Width: cli.Width(e.stdout, 100), Color: cli.Color(e.stdout, e.color, e.getenv), Verbose: b.verbose,
	})
	if failed != nil {
		return failed
	}
	if err != nil || b.out == "" {
		return err
	}
	if formatByExtension(b.out) == "" {
		e.note("wrote %s as JSON; ringbench report converts it to other formats", b.out)
	} else {
		e.note("wrote %s", b.out)
	}
	return nil
}

// exceeded returns an error that lists the exceeded limits, or nil if there are
// none.
func exceeded(path string, broken []string) error {
	if len(broken) == 0 {
		return nil
	}
	return cli.BudgetFailed("%s: %s exceeded:\n  %s", path, plural(len(broken), "limit"), strings.Join(broken, "\n  "))
}
