package report

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/clusterluck/clusterluck/cmd/ringbench/internal/result"
)

// ofClocks reports whether f is a result of ringbench clock.
func ofClocks(f *result.File) bool { return len(f.Rows) > 0 && f.Rows[0].Entries > 0 }

// operation names the operation of a row of clocks: "encode".
func operation(r *result.Row) string {
	name := strings.TrimPrefix(strings.TrimSuffix(r.Metric, allocsOf), "clock-")
	if name == "bytes" {
		return "entry size (B)"
	}
	return name
}

// allocsOf is the suffix of the metrics that count allocations.
const allocsOf = "-allocs"

// A clockSheet arranges a clock result as a table, with a line for each operation
// and a column for each clock size.
type clockSheet struct {
	sizes []int
	lines []*clockLine
}

// A clockLine is one operation, or the encoded size.
type clockLine struct {
	name   string
	timed  bool
	rows   map[int]*result.Row // by entries
	allocs map[int]*result.Row
}

func newClockSheet(f *result.File) *clockSheet {
	s := &clockSheet{}
	several := slices.ContainsFunc(f.Rows, func(r result.Row) bool { return label(&r) != label(&f.Rows[0]) })
	for i := range f.Rows {
		r := &f.Rows[i]
		if !slices.Contains(s.sizes, r.Entries) {
			s.sizes = append(s.sizes, r.Entries)
		}
		name := operation(r)
		if several {
			name = label(r) + " " + name
		}
		l := s.line(name)
		if strings.HasSuffix(r.Metric, allocsOf) {
			l.allocs[r.Entries] = r
			continue
		}
		l.rows[r.Entries] = r
		l.timed = l.timed || r.Timed()
	}
	slices.Sort(s.sizes)
	// Exact values come after the timings.
	slices.SortStableFunc(s.lines, func(a, b *clockLine) int { return rank(a) - rank(b) })
	return s
}

func rank(l *clockLine) int {
	if l.timed || len(l.rows) == 0 {
		return 0
	}
	return 1
}

// line returns the named line, creating it if necessary.
func (s *clockSheet) line(name string) *clockLine {
	if l := s.find(name); l != nil {
		return l
	}
	l := &clockLine{name: name, rows: make(map[int]*result.Row), allocs: make(map[int]*result.Row)}
	s.lines = append(s.lines, l)
	return l
}

func (s *clockSheet) find(name string) *clockLine {
	i := slices.IndexFunc(s.lines, func(l *clockLine) bool { return l.name == name })
	if i < 0 {
		return nil
	}
	return s.lines[i]
}

// view returns the table of operations by clock size.
func (s *clockSheet) view() view {
	v := view{caption: "Time per operation", labels: []string{"operation"}}
	margins, allocs := column{title: "error"}, column{title: "allocations"}
	for _, l := range s.lines {
		v.labels = append(v.labels, l.name)
		var worst *result.Row
		for _, n := range s.sizes {
			if r := l.rows[n]; r != nil && (worst == nil || margin(r) > margin(worst)) {
				worst = r
			}
		}
		margins.cells = append(margins.cells, marginText(worst))
		allocs.cells = append(allocs.cells, l.allocations())
	}
	for _, n := range s.sizes {
		c := column{title: sizeText(n)}
		timings := make([]*result.Row, len(s.lines))
		for i, l := range s.lines {
			c.cells = append(c.cells, valueText(l.rows[n]))
			if l.timed {
				timings[i] = l.rows[n]
			}
		}
		c.best = best(timings)
		v.add(true, c)
	}
	v.add(true, margins, allocs)
	return v
}

// clockBudget is the time per operation, in nanoseconds, that the recommendation
// aims for. It is small next to a network round trip.
const clockBudget = 10_000

func (s *clockSheet) summary() summary {
	last := s.sizes[len(s.sizes)-1]
	return summary{title: "Summary for " + sizeText(last), lines: nonEmpty(s.slowest(last), s.growth(), s.size(last), s.recommendation())}
}

// timings returns the timings of one clock size, slowest first.
func (s *clockSheet) timings(entries int) []*result.Row {
	var rows []*result.Row
	for _, l := range s.lines {
		if r := l.rows[entries]; r != nil && r.Timed() {
			rows = append(rows, r)
		}
	}
	slices.SortStableFunc(rows, func(a, b *result.Row) int { return cmp.Compare(b.Value, a.Value) })
	return rows
}

// slowest names the slowest operation and compares it with the next.
func (s *clockSheet) slowest(entries int) string {
	rows := s.timings(entries)
	if len(rows) < 2 {
		return ""
	}
	head := fmt.Sprintf("Slowest operation: %s at %s", operation(rows[0]), valueText(rows[0]))
	if !beats(rows[1], rows[0]) {
		return sentence(head, ", within noise of "+operation(rows[1]))
	}
	return sentence(head, fmt.Sprintf(", %sx slower than %s", digits(rows[0].Value/rows[1].Value), operation(rows[1])))
}

// growth names the operation whose time grows the most with the clock size.
func (s *clockSheet) growth() string {
	first, last := s.sizes[0], s.sizes[len(s.sizes)-1]
	var text string
	most := 0.0
	for _, l := range s.lines {
		from, to := l.rows[first], l.rows[last]
		if first == last || from == nil || to == nil || !l.timed {
			continue
		}
		text = cmp.Or(text, "no operation is significantly slower")
		if ratio := to.Value / from.Value; beats(from, to) && ratio > most {
			most, text = ratio, fmt.Sprintf("up to %sx the time (%s)", digits(ratio), l.name)
		}
	}
	if text == "" {
		return ""
	}
	return fmt.Sprintf("Growth from %s: %s for %sx the entries.", sizeText(first), text, digits(float64(last)/float64(first)))
}

// size states the encoded size of a clock.
func (s *clockSheet) size(entries int) string {
	for _, l := range s.lines {
		if r := l.rows[entries]; r != nil && r.Metric == "clock-bytes" {
			return fmt.Sprintf("Encoded size: %s, or %s bytes per entry.", Bytes(r.Value*float64(entries)), digits(r.Value))
		}
	}
	return ""
}

// recommendation names the largest clock size that stays within [clockBudget].
func (s *clockSheet) recommendation() string {
	within, budget := 0, fmt.Sprintf("%d us", clockBudget/1000)
	for _, n := range s.sizes {
		switch rows := s.timings(n); {
		case len(rows) == 0:
		case rows[0].Value <= clockBudget:
			within = n
		case within == 0:
			return fmt.Sprintf("Recommendation: measure smaller clocks; %s exceeds %s at %s.", operation(rows[0]), budget, sizeText(n))
		default:
			return fmt.Sprintf("Recommendation: trim clocks to %s to keep these operations under %s.", sizeText(within), budget)
		}
	}
	if within == 0 {
		return ""
	}
	return fmt.Sprintf("Recommendation: no trimming for speed; up to %s, these operations take under %s.", sizeText(within), budget)
}

func sizeText(n int) string { return count(n, "entry", "entries") }

// allocations returns the allocations of an operation: "1", or "1 to 2" if they
// depend on the clock size.
func (l *clockLine) allocations() string {
	var counts []float64
	for _, r := range l.allocs {
		counts = append(counts, r.Value)
	}
	if len(counts) == 0 {
		return ""
	}
	least, most := slices.Min(counts), slices.Max(counts)
	if least == most {
		return Group(least)
	}
	return Group(least) + " to " + Group(most)
}

// tables returns tables of all measurements.
func (s *clockSheet) tables() []captioned {
	var out []captioned
	add := func(caption, what string, tails bool, rowsOf func(l *clockLine) map[int]*result.Row) {
		g := &Grid{Align: "l", Rows: [][]string{{what}}}
		for _, n := range s.sizes {
			g.Align += "r"
			g.Rows[0] = append(g.Rows[0], sizeText(n))
			if tails {
				g.Align += "r"
				g.Rows[0] = append(g.Rows[0], Group(n)+" p99")
			}
		}
		for _, l := range s.lines {
			rows := rowsOf(l)
			if len(rows) == 0 {
				continue
			}
			cells := []string{l.name}
			for _, n := range s.sizes {
				value, tail := cellsOf(rows[n])
				cells = append(cells, value)
				if tails {
					cells = append(cells, tail)
				}
			}
			g.Add(cells...)
		}
		if len(g.Rows) > 1 {
			out = append(out, captioned{caption, g})
		}
	}
	add("Time per operation", "operation", true, func(l *clockLine) map[int]*result.Row {
		if l.timed {
			return l.rows
		}
		return nil
	})
	add("Allocations per operation", "operation", false, func(l *clockLine) map[int]*result.Row { return l.allocs })
	add("Other metrics", "number", false, func(l *clockLine) map[int]*result.Row {
		if !l.timed {
			return l.rows
		}
		return nil
	})
	return out
}

// clockCharts returns the plots of a result of clocks.
func clockCharts(f *result.File) []chart {
	s := newClockSheet(f)
	var out []chart
	for _, group := range []struct {
		title, means string
		names        []string
	}{
		{"Increment and compare", "time per operation; these operations create no clock", []string{"increment", "compare-equal", "compare-ahead", "compare-concurrent"}},
		{"Merge and clone", "time per operation; merge-others and clone-write create a clock", []string{"merge-nothing", "merge-others", "clone", "clone-write"}},
		{"Encode and decode", "time per operation", []string{"encode", "decode"}},
		{"Bytes per entry", "encoded size divided by the number of entries", []string{"entry size (B)"}},
	} {
		c := chart{title: group.title, means: group.means, nodes: s.sizes, sized: "entries", thing: "operation"}
		for _, l := range s.lines {
			at := slices.IndexFunc(group.names, func(name string) bool { return l.name == name || strings.HasSuffix(l.name, " "+name) })
			if at < 0 || len(l.rows) == 0 {
				continue
			}
			one := series{label: l.name, style: len(c.series)}
			for _, n := range s.sizes {
				if r := l.rows[n]; r != nil {
					one.points = append(one.points, newDot(r))
					c.unit = r.Unit
				}
			}
			c.series = append(c.series, one)
		}
		if len(c.series) > 0 {
			out = append(out, c)
		}
	}
	return out
}
