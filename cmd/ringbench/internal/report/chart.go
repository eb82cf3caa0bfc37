package report

import (
	"fmt"
	"math"
	"slices"
	"strings"

	"github.com/clusterluck/clusterluck/cmd/ringbench/internal/measure"
	"github.com/clusterluck/clusterluck/cmd/ringbench/internal/result"
)

// A chart holds the data for plotting one metric of one result.
type chart struct {
	metric string
	title  string
	means  string
	unit   string
	nodes  []int  // the sizes measured, in nodes or entries
	sized  string // "nodes" or "entries"
	thing  string // the noun for a series
	series []series
}

// A series holds the values of one configuration at each size.
type series struct {
	label    string
	style    int  // selects the color and the marker
	unranked bool // it ignores zones, so it is neither the lowest nor the highest
	points   []dot
}

// A dot is one value with its confidence interval.
type dot struct {
	nodes            int
	value, low, high float64
	row              *result.Row
}

// chartTitles returns the plotted metrics and their titles, in order.
func chartTitles(s *sheet) [][2]string {
	titles := [][2]string{{"lookup", "Lookup"}}
	if top := s.top(); top != "" {
		titles = append(titles, [2]string{top, "First " + strings.TrimPrefix(top, "top") + " nodes of a key"})
	}
	return append(titles,
		[2]string{"peak", "Peak load"},
		[2]string{"peak-replica", "Peak replica load"},
		[2]string{"moved-add", "Keys moved when a node joins"},
		[2]string{"bytes", "Memory"},
		[2]string{"build", "Build"},
		[2]string{"add", "Add a node"},
		[2]string{"remove", "Remove a node"},
	)
}

// charts returns the plots of a result.
func charts(f *result.File, styles palette) []chart {
	if ofClocks(f) {
		return clockCharts(f)
	}
	s := newSheet(f)
	var out []chart
	for _, t := range chartTitles(s) {
		if c := s.chart(t[0], t[1], styles); c != nil {
			out = append(out, *c)
		}
	}
	return out
}

// chart returns the plot of a metric, nil if no row has it.
func (s *sheet) chart(metric, title string, styles palette) *chart {
	c := &chart{metric: metric, title: title, means: means(metric), sized: s.sized, thing: "algorithm"}
	if s.sized == "entries" {
		c.thing = "clock"
	}
	index := make(map[string]int)
	for _, nodes := range s.nodes {
		for _, l := range s.find(nodes, metric) {
			r := l.rows[metric]
			c.unit = r.Unit
			if !slices.Contains(c.nodes, nodes) {
				c.nodes = append(c.nodes, nodes)
			}
			i, ok := index[l.label]
			if !ok {
				i = len(c.series)
				index[l.label] = i
				next := series{label: l.label, style: styles[l.label], unranked: s.ignoresZones(r)}
				if next.unranked {
					next.label += " (ignores zones)"
				}
				c.series = append(c.series, next)
			}
			c.series[i].points = append(c.series[i].points, newDot(r))
		}
	}
	if len(c.series) == 0 {
		return nil
	}
	return c
}

func newDot(r *result.Row) dot {
	d := dot{nodes: r.Size(), value: r.Value, low: r.Value, high: r.Value, row: r}
	if r.Timed() {
		d.low, d.high = r.Low, r.High
	}
	return d
}

// drawable reports whether a plot of c would show anything.
func (c *chart) drawable() bool {
	for _, s := range c.series {
		for _, d := range s.points {
			if d.value > 0 {
				return true
			}
		}
	}
	return false
}

// logarithmic reports whether the values need a logarithmic scale.
func (c *chart) logarithmic() bool {
	low, high := c.span()
	return low > 0 && high > 10*low
}

// span returns the smallest and largest values drawn, including error bars.
func (c *chart) span() (low, high float64) {
	low, high = math.Inf(1), 0
	for _, s := range c.series {
		for _, d := range s.points {
			low, high = min(low, d.low), max(high, d.high)
		}
	}
	return low, high
}

// describe returns the alternative text of a plot.
func (c *chart) describe() string {
	nodes := c.nodes[len(c.nodes)-1]
	var best, worst *dot
	var bestLabel, worstLabel string
	for _, s := range c.series {
		for i := range s.points {
			d := &s.points[i]
			if d.nodes != nodes || s.unranked {
				continue
			}
			if best == nil || d.value < best.value {
				best, bestLabel = d, s.label
			}
			if worst == nil || d.value > worst.value {
				worst, worstLabel = d, s.label
			}
		}
	}
	what := fmt.Sprintf("%s for %d %ss at %s %s", c.title, len(c.series), c.thing, joinCounts(c.nodes), c.sized)
	if best == nil {
		return what + "."
	}
	return fmt.Sprintf("%s. At %s %s the lowest is %s (%s) and the highest is %s (%s).", what, Group(nodes), c.sized,
		Value(best.value, c.unit), bestLabel, Value(worst.value, c.unit), worstLabel)
}

func joinCounts(nodes []int) string {
	parts := make([]string, len(nodes))
	for i, n := range nodes {
		parts[i] = Group(n)
	}
	return strings.Join(parts, ", ")
}

// means returns the description of a metric.
func means(metric string) string {
	m, _ := measure.Describe(metric)
	return m.Means
}

// A palette assigns a style to the label of each configuration, so that it has the same color
// and marker in every chart of a report.
type palette map[string]int

func newPalette(files ...Named) palette {
	p := make(palette)
	for _, f := range files {
		if ofClocks(f.File) {
			continue // their series are operations
		}
		for i := range f.File.Rows {
			name := label(&f.File.Rows[i])
			if _, ok := p[name]; !ok {
				p[name] = len(p)
			}
		}
	}
	return p
}
