package main

import (
	"io"
	"path/filepath"
	"strings"

	"github.com/spf13/cobra"

	"github.com/clusterluck/clusterluck/cmd/ringbench/internal/cli"
	"github.com/clusterluck/clusterluck/cmd/ringbench/internal/report"
	"github.com/clusterluck/clusterluck/internal/atomicfile"
)

const reportLong = `Report converts results of ringbench run or clock to another format. Unless --output
is set, the extension of the -o file selects the format: .html (a self-contained page
with plots and tables), .md, .csv, .json, .bench or .txt (the Go benchmark format, for
benchstat), or .svg or .png (a single plot, selected by --plot).

An existing file is replaced atomically, and is left unchanged if writing fails.

`

const reportExample = `  ringbench run -o results.json
  ringbench report results.json -o report.html
  ringbench report old.json new.json -o report.md
  ringbench report results.json --output bench > results.bench
  ringbench report results.json --plot peak -o peak.svg`

// A reportCommand holds the flags of report.
type reportCommand struct {
	out     string
	output  string
	plot    string
	verbose bool
}

func newReportCommand(e *env) *cobra.Command {
	r := &reportCommand{}
	cmd := &cobra.Command{
		Use:     "report RESULT...",
		Short:   "convert results to HTML, Markdown, CSV, benchstat input or a plot",
		Long:    reportLong,
		Example: reportExample,
		Args:    cobra.MinimumNArgs(1),
		RunE:    func(_ *cobra.Command, args []string) error { return e.report(r, args) },
	}
	flags := cmd.Flags()
	flags.StringVarP(&r.out, "out", "o", "", "output `file`; stdout if omitted or -")
	flags.StringVar(&r.output, "output", "", "format: "+strings.Join(reportFormats(), ", "))
	flags.BoolVar(&r.verbose, "verbose", false, verboseHelp)
	annotate(cmd, annotateOwn, "yes", "out")
	annotate(cmd, annotateInstead, "out", "output") // the file extension selects the format
	checkChoice(flags, "output", reportFormats()...)
	flags.StringVar(&r.plot, "plot", "", "metric to plot in svg or png output; see ringbench list metrics (default lookup, or clock-encode)")
	return cmd
}

func reportFormats() []string { return append(report.Formats(), "html", "svg", "png") }

// format returns the output format that the flags select.
func (r *reportCommand) format() (string, error) {
	if r.output != "" {
		return r.output, nil
	}
	if r.out == "" || r.out == "-" {
		return "table", nil
	}
	format := formatByExtension(r.out)
	if extension := strings.ToLower(filepath.Ext(r.out)); extension == ".bench" || extension == ".txt" {
		format = "bench" // benchstat's conventions; run -o writes JSON to such a file, for compare
	}
	if format == "" {
		return "", cli.Usagef("-o %s: cannot infer the format from the file name; use .html, .md, .csv, .bench, .json, .svg or .png, or set --output", r.out)
	}
	return format, nil
}

// report runs the report command.
func (e *env) report(r *reportCommand, paths []string) error {
	format, err := r.format()
	if err != nil {
		return err
	}
	if r.out != "-" {
		if err := e.protectInputs("-o", r.out, paths...); err != nil {
			return err
		}
	}
	var files []report.Named
	for _, path := range paths {
		f, err := loadResult(path)
		if err != nil {
			return err
		}
		files = append(files, report.Named{Name: path, File: f})
	}
	write := func(w io.Writer) error {
		if format == "svg" || format == "png" {
			return report.WritePlot(w, format, r.plot, files)
		}
		return report.Write(w, format, files, report.Style{
			Width: cli.Width(e.stdout, 100), Color: (r.out == "" || r.out == "-") && cli.Color(e.stdout, e.color, e.getenv),
			Verbose: r.verbose,
		})
	}
	if format == "svg" || format == "png" {
		if r.plot == "" {
			r.plot = report.DefaultPlot(files)
		}
		if err := report.CheckPlot(r.plot, files); err != nil {
			return cli.Usagef("--plot: %w", err)
		}
	}
	if r.out == "" || r.out == "-" {
		return write(e.stdout)
	}
	if err := atomicfile.Write(r.out, write); err != nil {
		return cli.Failedf("%w", err)
	}
	e.note("wrote %s", r.out)
	return nil
}
