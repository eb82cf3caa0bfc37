package report

import (
	"math"
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"

	"github.com/clusterluck/clusterluck/cmd/ringbench/internal/result"
)

// Duration formats nanoseconds with three significant digits.
func Duration(ns float64) string {
	for _, u := range []struct {
		unit string
		size float64
	}{{"s", 1e9}, {"ms", 1e6}, {"us", 1e3}} {
		if ns >= u.size*0.9995 {
			return digits(ns/u.size) + " " + u.unit
		}
	}
	return digits(ns) + " ns"
}

// digits formats a number with three significant digits and no exponent.
func digits(v float64) string {
	switch a := math.Abs(v); {
	case a >= 99.95:
		return strconv.FormatFloat(v, 'f', 0, 64)
	case a >= 9.995:
		return strconv.FormatFloat(v, 'f', 1, 64)
	default:
		return strconv.FormatFloat(v, 'f', 2, 64)
	}
}

// Bytes formats a number of bytes.
func Bytes(v float64) string {
	for _, u := range []struct {
		unit string
		size float64
	}{{"GiB", 1 << 30}, {"MiB", 1 << 20}, {"KiB", 1 << 10}} {
		if v >= u.size {
			return digits(v/u.size) + " " + u.unit
		}
	}
	return strconv.FormatFloat(v, 'f', 0, 64) + " B"
}

// Value formats a measurement. Only times and sizes include their unit.
func Value(v float64, unit string) string {
	switch unit {
	case "ns/op":
		return Duration(v)
	case "B":
		return Bytes(v)
	case "keys", "allocs/op":
		return Group(v)
	case "x mean", "x optimum":
		return strconv.FormatFloat(v, 'f', 2, 64)
	case "ratio":
		return strconv.FormatFloat(v, 'f', 3, 64)
	default:
		return digits(v)
	}
}

// Group formats a whole number with a comma every three digits.
func Group[T int | int64 | float64](n T) string {
	s := strconv.FormatFloat(math.Round(float64(n)), 'f', 0, 64)
	start := 0
	if strings.HasPrefix(s, "-") {
		start = 1
	}
	for i := len(s) - 3; i > start; i -= 3 {
		s = s[:i] + "," + s[i:]
	}
	return s
}

// Percent formats a fraction.
func Percent(v float64) string {
	switch p := 100 * v; {
	case p != 0 && math.Abs(p) < 0.1:
		return "<0.1 %"
	case math.Abs(p) < 9.95:
		return strconv.FormatFloat(p, 'f', 1, 64) + " %"
	default:
		return strconv.FormatFloat(p, 'f', 0, 64) + " %"
	}
}

// Wrap breaks a text into lines of at most width columns.
func Wrap(text string, width int) string {
	width = usable(width)
	var b strings.Builder
	used := 0
	for i, word := range strings.Fields(text) {
		n := utf8.RuneCountInString(word)
		switch {
		case i == 0:
		case used+1+n > width:
			b.WriteByte('\n')
			used = 0
		default:
			b.WriteByte(' ')
			used++
		}
		b.WriteString(word)
		used += n
	}
	return b.String()
}

// usable returns width, or the default width if it is unknown or too small.
func usable(width int) int {
	if width < minWidth {
		return lineWidth
	}
	return width
}

// count formats n with a noun.
func count(n int, singular, plural string) string {
	if n == 1 {
		return "1 " + singular
	}
	return Group(n) + " " + plural
}

// label names a configuration: "ring (160 points, 2 probes)".
func label(r *result.Row) string {
	var settings []string
	if r.Points > 0 {
		settings = append(settings, count(r.Points, "point", "points"))
	}
	if r.Probes > 1 {
		settings = append(settings, count(r.Probes, "probe", "probes"))
	}
	if len(settings) == 0 {
		return r.Algo
	}
	return r.Algo + " (" + strings.Join(settings, ", ") + ")"
}

// A sheet arranges a result as one table per cluster size, with a line for each
// configuration and a column for each metric.
type sheet struct {
	nodes      []int  // the sizes measured, in nodes or entries
	sized      string // "nodes" or "entries"
	replicated bool   // keys have several replicas
	zoned      bool   // the zones constrain the replicas
	ownNodes   bool   // the nodes and their zones come from the user's topology
	metrics    []string
	lines      map[int][]*line
}

// A line is one configuration.
type line struct {
	label    string
	algo     string
	points   int
	probes   int
	weighted bool                   // the nodes have different weights
	rows     map[string]*result.Row // by metric
}

func newSheet(f *result.File) *sheet {
	s := &sheet{
		sized: "nodes", lines: make(map[int][]*line),
		replicated: f.Settings.Replicas > 1, zoned: zonesMatter(f), ownNodes: f.Settings.Topology != nil,
	}
	byConfig := make(map[string]*line)
	for i := range f.Rows {
		r := &f.Rows[i]
		if !slices.Contains(s.metrics, r.Metric) {
			s.metrics = append(s.metrics, r.Metric)
		}
		s.sized = r.Sized()
		if !slices.Contains(s.nodes, r.Size()) {
			s.nodes = append(s.nodes, r.Size())
		}
		l := byConfig[r.Config()]
		if l == nil {
			l = &line{label: label(r), algo: r.Algo, points: r.Points, probes: r.Probes, weighted: unequal(r.Weights), rows: make(map[string]*result.Row)}
			byConfig[r.Config()] = l
			s.lines[r.Size()] = append(s.lines[r.Size()], l)
		}
		l.rows[r.Metric] = r
	}
	slices.Sort(s.nodes)
	return s
}

// find returns the lines for one cluster size that have the metric.
func (s *sheet) find(nodes int, metric string) []*line {
	var out []*line
	for _, l := range s.lines[nodes] {
		if l.rows[metric] != nil {
			out = append(out, l)
		}
	}
	return out
}

// unequal reports whether a row's weights, which come from a --weights rule or a
// topology, can be unequal.
func unequal(rule string) bool {
	return rule == result.TopologyWeights || strings.ContainsAny(rule, ":=") || len(slices.Compact(strings.Split(rule, ","))) > 1
}

// top returns the metric of replica lookups, such as "top3", or "".
func (s *sheet) top() string {
	for _, m := range s.metrics {
		if strings.HasPrefix(m, "top") && !strings.HasSuffix(m, allocsOf) {
			return m
		}
	}
	return ""
}

// allNeedless is the prefix of the metrics that count needless moves.
const allNeedless = "needless-"

// needless returns the sum of the needless moves over all changes, or nil if none
// were counted.
func (l *line) needless() *result.Row {
	var sum *result.Row
	for metric, r := range l.rows {
		if strings.HasPrefix(metric, allNeedless) {
			if sum == nil {
				sum = &result.Row{Unit: "keys"}
			}
			sum.Value += r.Value
		}
	}
	return sum
}
