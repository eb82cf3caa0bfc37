package report

import (
	"fmt"
	"image/color"
	"io"

	"github.com/go-analyze/charts/chartdraw"
	"github.com/go-analyze/charts/chartdraw/drawing"
)

// svgRoom is the factor of extra space for text in SVG. The viewer uses its own fonts,
// which may be wider than the font used for layout.
const svgRoom = 1.1

// WritePlot writes the plot of a metric as SVG or PNG. The plots of several files
// are stacked vertically.
func WritePlot(w io.Writer, format, metric string, files []Named) error {
	var all []*chart
	styles := newPalette(files...)
	for _, f := range files {
		s := newSheet(f.File)
		title := metric
		for _, t := range chartTitles(s) {
			if t[0] == metric {
				title = t[1]
			}
		}
		c := s.chart(metric, title, styles)
		if c == nil || !c.drawable() {
			continue
		}
		if len(files) > 1 {
			c.title += " (" + f.Name + ")"
		}
		all = append(all, c)
	}
	const width, height, size = 680, 400, 11
	total := height * len(all)
	room := svgRoom
	if format == "png" {
		room = 1
	}
	p := newPen(format, width, total, size, room)
	chartdraw.Draw.Box(p, chartdraw.Box{Right: width, Bottom: total}, chartdraw.Style{FillColor: drawing.ColorWhite})
	for i, c := range all {
		const margin = 12
		top := height * i
		box := chartdraw.Box{Left: margin, Right: width - margin, Top: top + margin, Bottom: top + height - margin}
		if err := c.draw(p, width, total, box, true); err != nil {
			return err
		}
	}
	if format == "png" {
		return p.Renderer.Save(w)
	}
	text, err := p.svg(fmt.Sprintf(`xmlns="http://www.w3.org/2000/svg" width="%dpt" height="%dpt"`, width, total), hex)
	if err != nil {
		return err
	}
	_, err = io.WriteString(w, text+"\n")
	return err
}

// svg returns the plot as an inline SVG element that takes its colors from the
// page, and matches the page's font size.
func (c *chart) svg(width, height int) (string, error) {
	p := newPen("svg", width, height, 12, svgRoom)
	const margin = 3
	box := chartdraw.Box{Left: margin, Right: width - margin, Top: 2 * margin, Bottom: height - margin}
	if err := c.draw(p, width, height, box, false); err != nil {
		return "", err
	}
	names := map[color.RGBA]string{ink: "currentColor", faint: "var(--grid)"}
	for i, h := range hues() {
		names[h] = fmt.Sprintf("var(--c%d)", i)
	}
	return p.svg(`aria-hidden="true" focusable="false"`, func(c color.RGBA) string { return names[c] })
}

// draw draws the chart inside box: a line for each series, or bars if only one size
// was measured.
func (c *chart) draw(p *pen, width, height int, box chartdraw.Box, titled bool) error {
	g := c.frame(p)
	g.Width, g.Height = width, height
	if titled {
		g.Title = p.fit(c.title, box.Width())
		g.TitleStyle = chartdraw.Style{FontStyle: p.font(), Padding: chartdraw.Box{IsSet: true, Top: box.Top}}
		box.Top += 2*int(p.size) + 4
	}
	if len(c.nodes) == 1 {
		c.bars(p, g, box.Width()/2)
	} else {
		c.lines(p, g)
		if titled {
			box.Right -= c.legend(p, g, box)
		}
	}
	g.Background.Padding = chartdraw.Box{IsSet: true, Left: box.Left, Top: box.Top, Right: width - box.Right, Bottom: height - box.Bottom}
	return g.Render(func(int, int) chartdraw.Renderer { return p }, io.Discard)
}

// frame returns a chart with the settings that all charts share.
func (c *chart) frame(p *pen) *chartdraw.Chart {
	clear := chartdraw.Style{FillColor: drawing.ColorTransparent, StrokeColor: drawing.ColorTransparent}
	text := chartdraw.Style{FontStyle: p.font(), StrokeColor: drawing.Color(ink), StrokeWidth: 0.75}
	return &chartdraw.Chart{
		DPI: 72, Background: clear, Canvas: clear,
		XAxis: chartdraw.XAxis{Style: text, NameStyle: text, GridMajorStyle: chartdraw.Hidden(), GridMinorStyle: chartdraw.Hidden()},
		// The primary y axis of chartdraw is on the right. It is hidden, but chartdraw
		// still requires a range for it.
		YAxis: chartdraw.YAxis{Style: chartdraw.Hidden(), Range: &chartdraw.ContinuousRange{Max: 1}},
		YAxisSecondary: chartdraw.YAxis{
			Style: text, GridMajorStyle: chartdraw.Hidden(), GridMinorStyle: chartdraw.Hidden(),
			Zero: chartdraw.GridLine{Style: chartdraw.Hidden()},
		},
	}
}

// lines plots the values against the number of nodes or entries.
func (c *chart) lines(p *pen, g *chartdraw.Chart) {
	x, y := c.sizes(), c.values(false)
	x.ruler = p
	g.XAxis.Name, g.XAxis.Range, g.YAxisSecondary.Range = c.sized, x, y
	grid := chartdraw.Style{StrokeColor: drawing.Color(faint), StrokeWidth: 0.5}
	g.XAxis.GridLines, g.XAxis.GridMajorStyle = x.grid(), grid
	g.YAxisSecondary.GridLines, g.YAxisSecondary.GridMajorStyle = y.grid(), grid
	g.Series = []chartdraw.Series{layer(func(box chartdraw.Box) {
		for _, s := range c.series {
			var points []point
			for _, d := range s.points {
				at := float64(box.Left + x.Translate(float64(d.nodes)))
				height := func(value float64) float64 { return float64(box.Bottom) - y.part(value)*float64(box.Height()) }
				points = append(points, point{at, height(d.value)})
				if d.high > d.low {
					p.errorBar(chartdraw.Style{StrokeColor: hue(s.style), StrokeWidth: 1}, point{at, height(d.low)}, point{at, height(d.high)})
				}
			}
			p.line(lineStyle(s.style), points...)
			for _, at := range points {
				p.dot(s.style, at)
			}
		}
	})}
}

// lineStyle is the style of the line of a series. Series that share a hue differ
// in dashes.
func lineStyle(i int) chartdraw.Style {
	style := chartdraw.Style{StrokeColor: hue(i), StrokeWidth: 1.5}
	if i >= len(hues()) {
		style.StrokeDashArray = []float64{5, 3}
	}
	return style
}

// legend draws the series names next to the plot, where they cannot cover any
// lines. It returns the width that it uses.
func (c *chart) legend(p *pen, g *chartdraw.Chart, box chartdraw.Box) int {
	const gap, sign, space = 16, 20, 5
	names, wide := make([]string, len(c.series)), 0
	for i, s := range c.series {
		names[i] = p.fit(s.label, box.Width()/3)
		wide = max(wide, p.MeasureText(names[i]).Width())
	}
	g.Elements = append(g.Elements, func(r chartdraw.Renderer, plot chartdraw.Box, _ chartdraw.Style) {
		step := min(1.25*p.size, float64(box.Height())/float64(len(names)))
		for i, name := range names {
			y := float64(plot.Top) + (float64(i)+0.5)*step
			left, right := float64(plot.Right+gap), float64(plot.Right+gap+sign)
			p.line(lineStyle(c.series[i].style), point{left, y}, point{right, y})
			p.dot(c.series[i].style, point{(left + right) / 2, y})
			style := chartdraw.Style{FontStyle: p.font()}
			chartdraw.Draw.Text(r, name, plot.Right+gap+sign+space, int(y)+p.MeasureText(name).Height()/2, style)
		}
	})
	return gap + sign + space + wide
}

// bars draws one bar for each series, the first on top. Names are truncated to wide
// pixels.
func (c *chart) bars(p *pen, g *chartdraw.Chart, wide int) {
	x, y := c.values(true), c.names(func(s string) string { return p.fit(s, wide) })
	x.ruler = p
	g.XAxis.Range, g.YAxisSecondary.Range = x, y
	g.YAxisSecondary.Style.StrokeColor = drawing.ColorTransparent
	g.Series = []chartdraw.Series{layer(func(box chartdraw.Box) {
		for i, s := range c.series {
			d := s.points[0]
			at := func(value, place float64) point {
				return point{
					float64(box.Left) + x.part(value)*float64(box.Width()),
					float64(box.Bottom) - y.part(float64(len(c.series)-1-i)+place)*float64(box.Height()),
				}
			}
			const half = 0.32
			upper, lower := at(d.value, half), at(d.value, -half)
			left := float64(box.Left)
			p.shape(chartdraw.Style{FillColor: hue(s.style)}, point{left, lower.y}, lower, upper, point{left, upper.y})
			if d.high > d.low {
				p.errorBar(chartdraw.Style{StrokeColor: drawing.Color(ink), StrokeWidth: 0.75}, at(d.low, 0), at(d.high, 0))
			}
		}
	})}
}

// A layer adapts a function that draws in the plot area to a chartdraw series.
type layer func(box chartdraw.Box)

// GetName returns no name: the legend of chartdraw is not used.
func (layer) GetName() string { return "" }

// GetYAxis returns the axis on the left.
func (layer) GetYAxis() chartdraw.YAxisType { return chartdraw.YAxisSecondary }

// GetStyle returns no style.
func (layer) GetStyle() chartdraw.Style { return chartdraw.Style{} }

// Validate returns nil.
func (layer) Validate() error { return nil }

// Render draws the layer.
func (l layer) Render(_ chartdraw.Renderer, box chartdraw.Box, _, _ chartdraw.Range, _ chartdraw.Style) {
	l(box)
}
