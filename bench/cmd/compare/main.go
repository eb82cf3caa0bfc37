// Command compare benchmarks this project against other libraries and reports whether
// each goal is met. Benchmarks between processes start a second copy of this command,
// which exits with the first.
//
//	go -C bench run ./cmd/compare [flags]
//
//	-only NAMES  groups or tables to run, such as ring or entity.drain; all by default
//	-run REGEXP  pattern for the names of the benchmarks to run
//	-count N     number of rounds (default 5); lookups get three times as many
//	-quick       short run: short samples, no 10,000 nodes, one round between two
//	             processes, clusters of 8
//	-nodes N     cluster size of the membership benchmarks; adds the benchmark "growth"
//	-joins R     joins per second in that benchmark (default 10)
//	-json        write JSON instead of a table
//	-md FILE     also write the headline rows and the rows that we lose into a Markdown file,
//	             and the other measurements into the directory data next to it
//	-list        list the benchmarks and their goals without running them
//
// The table goes to standard output, and progress to standard error. A row has a goal,
// which the project aims for, and a floor, which the code clears on a quiet machine. A quick
// run checks only the floors that hold at any speed, such as zero allocations. For a count or a
// size, the floor is the goal. A ratio, a time or a rate may miss its goal by a factor of 1.5,
// unless floors.go lists the row. The goal of a batch among 10,000 nodes needs a ring that
// exceeds the processor's cache, and that of a join's CPU time 512 nodes.
//
// The exit status is 0 if every row reaches its floor, 8 if one does not, 2 for bad usage,
// and 1 for any other failure. That includes a malfunction of clusterluck: a node exits,
// replies to an unauthenticated client, or silently loses messages. "go run" maps every failure
// to status 1, so build the command if you need the exact status.
package main

import (
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/clusterluck/clusterluck/bench/internal/clock"
	"github.com/clusterluck/clusterluck/bench/internal/entity"
	"github.com/clusterluck/clusterluck/bench/internal/flood"
	"github.com/clusterluck/clusterluck/bench/internal/membership"
	"github.com/clusterluck/clusterluck/bench/internal/nodehost"
	"github.com/clusterluck/clusterluck/bench/internal/overload"
	"github.com/clusterluck/clusterluck/bench/internal/pair"
	"github.com/clusterluck/clusterluck/bench/internal/replicated"
	"github.com/clusterluck/clusterluck/bench/internal/report"
	"github.com/clusterluck/clusterluck/bench/internal/ring"
	"github.com/clusterluck/clusterluck/bench/internal/transport"
)

const (
	exitFailed = 1
	exitUsage  = 2
	exitFloor  = 8
)

func main() {
	if serve := server(os.Args[1:]); serve != nil {
		if err := serve(os.Stdin, os.Stdout); err != nil {
			fmt.Fprintln(os.Stderr, "compare:", err)
			os.Exit(exitFailed)
		}
		return
	}
	os.Exit(run(os.Args[1:], os.Stdout, os.Stderr))
}

// server returns the main function of the helper process that args select, or nil for an ordinary command line. This command
// starts such helpers for benchmarks between processes. Each exits when its standard input is closed.
func server(args []string) func(io.Reader, io.Writer) error {
	switch {
	case len(args) == 2 && args[0] == pair.Flag:
		return func(in io.Reader, out io.Writer) error { return pair.Serve(args[1], in, out) }
	case len(args) == 2 && args[0] == nodehost.Flag:
		return func(in io.Reader, out io.Writer) error { return nodehost.Serve(args[1], in, out) }
	case len(args) == 1 && args[0] == flood.Flag:
		return flood.Serve
	case len(args) == 1 && args[0] == overload.Flag:
		return overload.Serve
	case len(args) == 1 && args[0] == replicated.Flag:
		return replicated.Serve
	}
	return nil
}

// groups lists the benchmark groups. Add a new group here.
func groups() []report.Group {
	return []report.Group{
		ring.Group(),
		clock.Group(),
		transport.Group(),
		transport.DistanceGroup(),
		overload.Group(),
		membership.Group(),
		replicated.Group(),
		entity.Group(),
		entity.DurableGroup(),
	}
}

// config holds the parsed command line.
type config struct {
	groups      []report.Group
	match       *regexp.Regexp
	count       int
	nodes       int
	joins       float64
	quick, json bool
	list        bool
	md          string
	args        []string
}

func run(args []string, stdout, stderr io.Writer) int {
	c, err := parse(args, stderr)
	if errors.Is(err, flag.ErrHelp) {
		return 0
	}
	if err != nil {
		fmt.Fprintln(stderr, "compare:", err)
		return exitUsage
	}
	if c.list {
		list(c, stdout)
		return 0
	}
	return c.run(stdout, stderr)
}

// run runs the selected benchmarks, and returns the exit status.
func (c config) run(stdout, stderr io.Writer) int {
	r, err := c.compare(stdout, stderr)
	if err != nil {
		fmt.Fprintln(stderr, "compare:", err)
		return exitFailed
	}
	code := 0
	for _, name := range r.Failed() {
		fmt.Fprintln(stderr, "compare: floor not reached:", name)
		code = exitFloor
	}
	return code
}

func parse(args []string, stderr io.Writer) (c config, err error) {
	f := flag.NewFlagSet("compare", flag.ContinueOnError)
	f.SetOutput(stderr)
	only := f.String("only", "", "groups or their tables (see -list) to run, separated by commas: "+strings.Join(names(groups()), ", "))
	match := f.String("run", "", "regular expression for the names of the benchmarks to run")
	f.IntVar(&c.count, "count", 5, "rounds; lookups get three times as many")
	f.BoolVar(&c.quick, "quick", false, "short samples, no 10,000 nodes, one round between two processes, clusters of 8")
	f.IntVar(&c.nodes, "nodes", 0, `cluster size of the membership benchmarks; adds the benchmark "growth"`)
	f.Float64Var(&c.joins, "joins", 10, "joins per second in that benchmark")
	f.BoolVar(&c.json, "json", false, "write JSON instead of a table")
	f.BoolVar(&c.list, "list", false, "list the benchmarks and their goals without running them")
	f.StringVar(&c.md, "md", "", "also write the tables into this Markdown file, between markers")
	if err := f.Parse(args); err != nil {
		if errors.Is(err, flag.ErrHelp) {
			return c, err
		}
		return c, fmt.Errorf("flags: %w", err)
	}
	switch {
	case f.NArg() > 0:
		return c, fmt.Errorf("unexpected argument %q", f.Arg(0))
	case c.count < 1 || c.count > 1000:
		return c, fmt.Errorf("-count %d: want 1 to 1000", c.count)
	case c.nodes != 0 && (c.nodes < 8 || c.nodes > 5000):
		return c, fmt.Errorf("-nodes %d: want 8 to 5000", c.nodes)
	case !(c.joins >= 0.1 && c.joins <= 10_000):
		return c, fmt.Errorf("-joins %g: want 0.1 to 10000", c.joins)
	case c.md != "" && (*match != "" || c.quick || c.nodes != 0):
		return c, errors.New("-md needs a full run: omit -run, -quick and -nodes")
	}
	if c.match, err = regexp.Compile(*match); err != nil {
		return c, fmt.Errorf("-run: %w", err)
	}
	c.args = args
	c.groups, err = choose(*only)
	return c, err
}

// choose returns the groups in a comma-separated list of names, or all groups if the list is empty. The name
// "group.table" selects one table of a group.
func choose(only string) ([]report.Group, error) {
	all := groups()
	if only == "" {
		return all, nil
	}
	var out []report.Group
	for name := range strings.SplitSeq(only, ",") {
		group, table, hasTable := strings.Cut(name, ".")
		i := slices.IndexFunc(all, func(g report.Group) bool { return g.Name == group })
		if i < 0 {
			return nil, fmt.Errorf("-only %q: no such group: want some of %s", name, strings.Join(names(all), ", "))
		}
		g := all[i]
		if hasTable {
			g = onlyTable(g, table)
		}
		if len(g.Works(report.Env{})) == 0 {
			return nil, fmt.Errorf("-only %q: no such table: -list shows them", name)
		}
		out = append(out, g)
	}
	return out, nil
}

// onlyTable returns g without the benchmarks of its other tables.
func onlyTable(g report.Group, table string) report.Group {
	works := g.Works
	g.Works = func(env report.Env) []report.Work {
		return slices.DeleteFunc(works(env), func(w report.Work) bool { return w.Table != table })
	}
	return g
}

func names(gs []report.Group) []string {
	out := make([]string, len(gs))
	for i, g := range gs {
		out[i] = g.Name
	}
	return out
}

func list(c config, w io.Writer) {
	for _, g := range c.groups {
		for _, work := range g.Works(report.Env{Quick: c.quick, Nodes: c.nodes, JoinRate: c.joins}) {
			fmt.Fprintf(w, "%s: %s: %s\n", report.TableName(g.Name, work.Table), work.Name, strings.Join(work.Goals, "; "))
		}
	}
}

// compare runs the selected benchmarks and writes the report.
func (c config) compare(stdout, stderr io.Writer) (report.Report, error) {
	r := report.Report{
		Command: strings.Join(append([]string{"go -C bench run ./cmd/compare"}, c.args...), " "),
		Count:   c.count, Quick: c.quick, Machine: report.ThisMachine(), Caveats: make(map[string]string), Headline: isHeadline,
	}
	if _, err := readDoc(c.md); err != nil {
		return r, err
	}
	start := time.Now()
	logf := func(format string, args ...any) {
		fmt.Fprintf(stderr, "%5.0fs %s\n", time.Since(start).Seconds(), fmt.Sprintf(format, args...))
	}
	var errs []error
	var complete []report.Row
	for _, g := range c.groups {
		rows, failed, err := c.measure(g, logf)
		errs = append(errs, err)
		r.Rows = append(r.Rows, rows...)
		r.Caveats[g.Name] = g.Caveats
		for _, row := range rows {
			if !failed[row.Table] {
				complete = append(complete, row)
			}
		}
	}
	logf("done")
	r.Machine.LoadAfter = report.Load()
	errs = append(errs, c.print(r, stdout))
	if c.md != "" {
		published := r
		published.Rows = complete // keep an old table instead of writing a partial one
		errs = append(errs, writeDoc(c.md, published))
	}
	return r, errors.Join(errs...)
}

// measure runs the benchmarks of g that match -run. A failure of one does not stop the others.
// It returns their rows, and the tables in which a benchmark failed.
func (c config) measure(g report.Group, logf func(string, ...any)) ([]report.Row, map[string]bool, error) {
	works := g.Works(report.Env{Count: c.count, Quick: c.quick, Nodes: c.nodes, JoinRate: c.joins, Logf: logf})
	if g.Done != nil {
		defer g.Done()
	}
	var all []report.Row
	var errs []error
	failed := make(map[string]bool)
	for _, w := range works {
		if !c.match.MatchString(w.Name) {
			continue
		}
		logf("%s: %s", g.Name, w.Name)
		rows, err := w.Run()
		if err != nil {
			errs = append(errs, fmt.Errorf("%s: %s: %w", g.Name, w.Name, err))
			failed[w.Table] = true
			logf("  %v", err)
		}
		for i := range rows {
			rows[i].Group = g.Name
			rows[i].Table = w.Table
			if !c.quick || rows[i].Invariant() {
				rows[i].CheckFloor(floorOf(g.Name, rows[i].Work))
			}
		}
		all = append(all, rows...)
	}
	return all, failed, errors.Join(errs...)
}

// readDoc returns the contents of the Markdown file for the tables, and creates the file if needed. It is called before the run,
// so that a bad path fails early, and again afterward, so that edits made meanwhile are kept.
func readDoc(path string) (string, error) {
	if path == "" {
		return "", nil
	}
	f, err := os.OpenFile(path, os.O_RDWR|os.O_CREATE, 0o644)
	if err != nil {
		return "", fmt.Errorf("-md: %w", err)
	}
	defer f.Close()
	data, err := io.ReadAll(f)
	if err != nil {
		return "", fmt.Errorf("-md: %w", err)
	}
	return string(data), nil
}

// writeDoc writes the tables of r into a Markdown file, and their data next to it.
func writeDoc(path string, r report.Report) error {
	doc, err := readDoc(path)
	if err != nil {
		return err
	}
	if doc, err = r.Splice(doc); err != nil {
		return fmt.Errorf("-md: %s: %w", path, err)
	}
	if err := r.WriteData(filepath.Dir(path)); err != nil {
		return fmt.Errorf("-md: %w", err)
	}
	if err := os.WriteFile(path, []byte(doc), 0o644); err != nil {
		return fmt.Errorf("-md: %w", err)
	}
	return nil
}

func (c config) print(r report.Report, stdout io.Writer) error {
	if c.json {
		return r.JSON(stdout)
	}
	return r.Text(stdout)
}
