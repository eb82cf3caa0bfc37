package report

import (
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"

	"github.com/clusterluck/clusterluck/cmd/ringbench/internal/result"
	"github.com/clusterluck/clusterluck/internal/escape"
)

const (
	// lineWidth is the width that tables and summaries are laid out for.
	lineWidth = 100

	// minWidth is the narrowest terminal that text is wrapped for.
	minWidth = 40

	// sign precedes a margin of error.
	sign = "\u00b1"

	// bestKey explains the mark of the best values.
	bestKey = "best in its column, or within noise of the best"
)

// A view is a table that has not been fitted to a width yet.
type view struct {
	caption string
	labels  []string // the first column, starting with its title
	columns []column // in order of importance
}

// A column is one column of a view.
type column struct {
	title  string
	metric string // the metric that the legend describes, if any
	cells  []string
	best   []bool // nil if the cells are not compared
	main   bool   // shown without --verbose
}

// views returns the tables of a result.
func views(f *result.File) []view {
	if ofClocks(f) {
		return []view{newClockSheet(f).view()}
	}
	s := newSheet(f)
	var out []view
	for _, nodes := range s.nodes {
		out = append(out, s.view(nodes))
	}
	return out
}

// rowColumn returns a column that shows rows, which may be nil.
func rowColumn(title, metric string, rows []*result.Row) column {
	c := column{title: title, metric: metric, best: best(rows)}
	for _, r := range rows {
		c.cells = append(c.cells, valueText(r))
	}
	return c
}

// view returns the table of one cluster size.
func (s *sheet) view(nodes int) view {
	v := view{caption: count(nodes, "node", "nodes"), labels: []string{"algorithm"}}
	lines := s.lines[nodes]
	margins := column{title: "error"}
	var moves []*result.Row
	for _, l := range lines {
		v.labels = append(v.labels, l.label)
		margins.cells = append(margins.cells, marginText(l.rows["lookup"]))
		moves = append(moves, l.needless())
	}
	seen := make(map[string]bool)
	column := func(title, metric string) column {
		seen[metric] = true
		var rows []*result.Row
		for _, l := range lines {
			rows = append(rows, l.rows[metric])
		}
		c := rowColumn(title, metric, rows)
		c.best = best(s.contenders(rows))
		return c
	}
	v.add(true, column("lookup", "lookup"), margins, column("peak load", "peak"), column("replica load", "peak-replica"),
		rowColumn("needless moves", allNeedless, moves), column("zone crowding", "zone-crowding"), column("memory", "bytes"), column("build", "build"))
	// A run of a few metric groups has space for their other columns.
	v.add(len(v.columns) <= 3, column(strings.TrimPrefix(s.top(), "top")+" replicas", s.top()), column("load stddev", "cv"),
		column("moved on join", "moved-add"), column("add node", "add"), column("remove node", "remove"))
	for _, metric := range s.metrics {
		if !seen[metric] {
			v.add(false, column(metric, metric))
		}
	}
	return v
}

// add appends the columns that are not empty.
func (v *view) add(main bool, columns ...column) {
	for _, c := range columns {
		if strings.Join(c.cells, "") != "" {
			c.main = main
			v.columns = append(v.columns, c)
		}
	}
}

// shown returns the main columns, or all of them if verbose is set or there are no
// main columns.
func (v *view) shown(verbose bool) []column {
	main := slices.DeleteFunc(slices.Clone(v.columns), func(c column) bool { return !c.main })
	if verbose || len(main) == 0 {
		return v.columns
	}
	return main
}

// grid lays out columns next to the labels.
func (v *view) grid(columns []column) *Grid {
	g := &Grid{Align: "l" + strings.Repeat("r", len(columns))}
	for _, label := range v.labels {
		g.Add(label)
	}
	for j, c := range columns {
		g.Rows[0] = append(g.Rows[0], c.title)
		for i, text := range c.cells {
			g.Rows[i+1] = append(g.Rows[i+1], text)
			if c.best != nil && c.best[i] {
				g.Mark(i+1, j+1)
			}
		}
	}
	return g
}

// grids splits columns over as many grids as the width requires.
func (v *view) grids(columns []column, width int) []*Grid {
	var out []*Grid
	for len(columns) > 0 {
		n := 1
		for n < len(columns) && v.grid(columns[:n+1]).width() <= width {
			n++
		}
		out, columns = append(out, v.grid(columns[:n])), columns[n:]
	}
	return out
}

// table writes a result for a terminal.
func table(w io.Writer, f Named, style Style) error {
	p := &printer{w: w}
	wrapped := func(text string) { p.line("%s", Wrap(escape.Terminal(text), style.Width)) }
	if text := warning(f.File); text != "" {
		p.line("%s", style.paint("1;33", text))
	}
	p.text("seed      %d", f.File.Machine.Seed)
	if f.Name != "" {
		p.text("result    %s", f.Name)
	}
	name, text := subjectText(f.File)
	p.text("%-9s %s", name, text)
	for _, fact := range replicaFacts(f.File) {
		const indent = 10
		text := Wrap(escape.Terminal(fact.Text), max(usable(style.Width)-indent, minWidth))
		p.line("%-*s%s", indent, fact.Name, strings.ReplaceAll(text, "\n", "\n"+strings.Repeat(" ", indent)))
	}
	p.text("machine   %s", machineText(f.File))
	all, width := views(f.File), usable(style.Width)
	var marked, hidden bool
	for _, v := range all {
		columns := v.shown(style.Verbose)
		grids := v.grids(columns, width)
		hidden = hidden || len(columns) < len(v.columns)
		if len(grids) > 1 && !style.Verbose && !ofClocks(f.File) { // every clock size is essential
			grids, hidden = grids[:1], true
		}
		p.line("\n%s", style.paint("1", v.caption))
		for i, g := range grids {
			if i > 0 {
				p.line("")
			}
			g.Color, marked = style.Color, marked || len(g.marked) > 0
			p.do(g.Write)
		}
	}
	var key []string
	if marked {
		key = append(key, "* "+bestKey+".")
	}
	if hidden {
		key = append(key, "--verbose shows more columns and a legend.")
	}
	if len(key) > 0 {
		wrapped(strings.Join(key, " "))
	}
	if style.Verbose {
		p.line("")
		for _, text := range append(legend(all), notes(f.File)...) {
			wrapped(text)
		}
	}
	s := summarize(f.File)
	if len(s.lines) > 0 {
		p.line("\n%s", style.paint("1", s.title))
	}
	for _, text := range s.lines {
		wrapped(text)
	}
	return p.err
}

// paint applies an SGR code to text if color is on.
func (s Style) paint(code, text string) string {
	if !s.Color {
		return text
	}
	return "\x1b[" + code + "m" + text + "\x1b[0m"
}

// legend describes the columns of views.
func legend(views []view) []string {
	var out []string
	seen := make(map[string]bool)
	for _, v := range views {
		for _, c := range v.columns {
			text := means(c.metric)
			if c.metric == allNeedless {
				text = "keys moved between unchanged nodes, summed over all changes and trials"
			}
			if text != "" && !seen[c.title] {
				seen[c.title] = true
				out = append(out, c.title+": "+text+".")
			}
		}
	}
	return out
}

// valueText formats the value of a row, with a tilde if it is unreliable.
func valueText(r *result.Row) string {
	switch {
	case r == nil:
		return ""
	case unreliable(r):
		return "~" + Value(r.Value, r.Unit)
	}
	return Value(r.Value, r.Unit)
}

// marginText formats the margin of error of a timing, if it is known.
func marginText(r *result.Row) string {
	if r == nil || !r.Timed() || r.Few {
		return ""
	}
	return sign + Percent(margin(r))
}

// subjectText describes the input of a run: its keys or its clocks.
func subjectText(f *result.File) (name, text string) {
	if c := f.Clocks; c != nil {
		return "clocks", fmt.Sprintf("actors are %ss, counts up to %s, times within %s hours (seed %d)",
			c.Actors, Group(float64(c.CountMax)), strconv.FormatFloat(c.Span.Hours(), 'g', 4, 64), f.Machine.Seed)
	}
	return "keys", keysText(f)
}

func keysText(f *result.File) string {
	k := f.Keys
	name := k.Source
	if k.Format != "" && k.Format != "lines" {
		name += " (" + k.Format + ")"
	}
	s := fmt.Sprintf("%s: %s keys, %s distinct", name, Group(k.Count), Group(k.Distinct))
	if k.Skipped > 0 {
		s += fmt.Sprintf(", %s lines skipped", Group(k.Skipped))
	}
	return s
}

func machineText(f *result.File) string {
	m := f.Machine
	s := fmt.Sprintf("%s, %d cores, %s/%s, %s", m.CPU, m.Cores, m.OS, m.Arch, m.Go)
	if m.LoadStart != nil && m.LoadEnd != nil {
		s += fmt.Sprintf(", load %.1f to %.1f", *m.LoadStart, *m.LoadEnd)
	}
	return s
}
