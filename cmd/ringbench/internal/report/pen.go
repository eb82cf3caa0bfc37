package report

import (
	"fmt"
	"image/color"
	"io"
	"math"
	"regexp"
	"sort"
	"strings"
	"unicode/utf8"

	"github.com/go-analyze/charts/chartdraw"
	"github.com/go-analyze/charts/chartdraw/drawing"
)

// ink is the color of text and axes. The HTML page substitutes its own.
var ink = color.RGBA{0x01, 0x02, 0x03, 0xff}

// faint is the color of the grid. The HTML page substitutes its own.
var faint = color.RGBA{0xd0, 0xd1, 0xd2, 0xff}

// hues returns the colors of the series, which also differ in marker shape. They
// are the colorblind-safe Okabe-Ito palette, adjusted for contrast against both
// white and black.
func hues() []color.RGBA {
	return []color.RGBA{
		{0x00, 0x72, 0xb2, 0xff}, {0xd5, 0x5e, 0x00, 0xff}, {0x00, 0x9e, 0x73, 0xff}, {0xcc, 0x79, 0xa7, 0xff},
		{0xb3, 0x86, 0x00, 0xff}, {0x3a, 0x9b, 0xdc, 0xff}, {0x8c, 0x6b, 0xd1, 0xff}, {0x80, 0x80, 0x80, 0xff},
	}
}

func hue(i int) drawing.Color { return drawing.Color(hues()[i%len(hues())]) }

func hex(c color.RGBA) string { return fmt.Sprintf("#%02X%02X%02X", c.R, c.G, c.B) }

// shapes is the number of marker shapes.
const shapes = 8

// shape returns the marker shape of series i. Series that share a hue differ in
// shape.
func shape(i int) int { return (i + i/len(hues())) % shapes }

// A pen wraps a chartdraw renderer. Renderers take integer coordinates, so the pen
// scales pixels to smaller units for subpixel precision.
type pen struct {
	chartdraw.Renderer
	ruler chartdraw.Renderer // measures text, so that every format has the same layout
	units int                // renderer units per pixel
	size  float64            // font size, in pixels
}

// Renderer units per pixel.
const (
	unitsSVG = 4
	unitsPNG = 2
)

// newPen returns a pen for "svg" or "png" with the given font size. The layout
// reserves space for text that is larger by the factor room.
func newPen(format string, width, height int, size, room float64) *pen {
	p := &pen{ruler: chartdraw.SVG(0, 0), units: unitsSVG, size: size}
	provider := chartdraw.SVG
	if format == "png" {
		p.units, provider = unitsPNG, chartdraw.PNG
	}
	p.Renderer = provider(width*p.units, height*p.units)
	p.ruler.SetDPI(72)
	p.ruler.SetFont(chartdraw.GetDefaultFont())
	p.ruler.SetFontSize(size * room)
	return p
}

// font returns the style of all text.
func (p *pen) font() chartdraw.FontStyle {
	return chartdraw.FontStyle{Font: chartdraw.GetDefaultFont(), FontSize: p.size, FontColor: drawing.Color(ink)}
}

// SetDPI sets the resolution in pixels per inch.
func (p *pen) SetDPI(dpi float64) { p.Renderer.SetDPI(dpi * float64(p.units)) }

// SetStrokeWidth sets the width of lines.
func (p *pen) SetStrokeWidth(width float64) { p.Renderer.SetStrokeWidth(width * float64(p.units)) }

// SetStrokeDashArray sets the lengths of dashes and gaps.
func (p *pen) SetStrokeDashArray(lengths []float64) {
	var scaled []float64
	for _, l := range lengths {
		scaled = append(scaled, l*float64(p.units))
	}
	p.Renderer.SetStrokeDashArray(scaled)
}

// MoveTo begins a path.
func (p *pen) MoveTo(x, y int) { p.Renderer.MoveTo(x*p.units, y*p.units) }

// LineTo extends the path.
func (p *pen) LineTo(x, y int) { p.Renderer.LineTo(x*p.units, y*p.units) }

// Text draws a string. Characters that XML forbids become U+FFFD; the SVG
// renderer would drop them silently.
func (p *pen) Text(body string, x, y int) {
	body = strings.Map(func(r rune) rune {
		if r < ' ' && r != '\t' && r != '\n' && r != '\r' || r == 0xfffe || r == 0xffff {
			return utf8.RuneError
		}
		return r
	}, body)
	p.Renderer.Text(body, x*p.units, y*p.units)
}

// MeasureText returns the bounding box of a string. It uses the cap height, because
// axes center the box on a tick.
func (p *pen) MeasureText(body string) chartdraw.Box {
	const capitals = 0.72
	return chartdraw.Box{Right: p.ruler.MeasureText(body).Width(), Bottom: int(math.Round(capitals * p.size))}
}

// Save does nothing: several charts share a pen.
func (p *pen) Save(io.Writer) error { return nil }

// fit truncates text with an ellipsis to fit in width pixels.
func (p *pen) fit(text string, width int) string {
	runes := []rune(text)
	// No letter is narrower than a pixel.
	if len(runes) <= width && p.MeasureText(text).Width() <= width {
		return text
	}
	cut := func(n int) string { return string(runes[:n]) + "..." }
	most := sort.Search(min(len(runes), max(width, 0)), func(n int) bool { return p.MeasureText(cut(n+1)).Width() > width })
	return cut(most)
}

// A point is a position in pixels.
type point struct{ x, y float64 }

// move converts a position to renderer units.
func (p *pen) move(at point) (x, y int) {
	return int(math.Round(at.x * float64(p.units))), int(math.Round(at.y * float64(p.units)))
}

// line draws a line.
func (p *pen) line(style chartdraw.Style, points ...point) {
	style.WriteDrawingOptionsToRenderer(p)
	p.path(points)
	p.Stroke()
}

// shape draws a polygon, filled if the style has a fill color.
func (p *pen) shape(style chartdraw.Style, points ...point) {
	style.WriteDrawingOptionsToRenderer(p)
	p.path(points)
	p.Close()
	p.finish(style)
}

func (p *pen) path(points []point) {
	for i, at := range points {
		x, y := p.move(at)
		if i == 0 {
			p.Renderer.MoveTo(x, y)
		} else {
			p.Renderer.LineTo(x, y)
		}
	}
}

// circle draws a circle, filled if the style has a fill color.
func (p *pen) circle(style chartdraw.Style, at point, radius float64) {
	style.WriteDrawingOptionsToRenderer(p)
	x, y := p.move(at)
	radius *= float64(p.units)
	p.ArcTo(x, y, radius, radius, 0, 2*math.Pi)
	p.Close()
	p.finish(style)
}

func (p *pen) finish(style chartdraw.Style) {
	if style.ShouldDrawFill() {
		p.Fill()
		return
	}
	p.Stroke()
}

// dot draws the marker of a series.
func (p *pen) dot(series int, at point) {
	const radius = 3.5
	full, hollow := chartdraw.Style{FillColor: hue(series)}, chartdraw.Style{StrokeColor: hue(series), StrokeWidth: 1}
	corners := func(size float64, units ...point) []point {
		for i, u := range units {
			units[i] = point{at.x + size*u.x, at.y + size*u.y}
		}
		return units
	}
	square := corners(0.86*radius, point{-1, -1}, point{1, -1}, point{1, 1}, point{-1, 1})
	triangle := corners(1.25*radius, point{0, -1}, point{0.866, 0.5}, point{-0.866, 0.5})
	plus := corners(1.1*radius, point{-1, 0}, point{1, 0}, point{0, -1}, point{0, 1})
	switch shape(series) {
	case 0:
		p.circle(full, at, radius)
	case 1:
		p.shape(full, square...)
	case 2:
		p.shape(full, triangle...)
	case 3:
		p.circle(hollow, at, radius)
	case 4:
		p.shape(hollow, square...)
	case 5:
		p.shape(hollow, triangle...)
	case 6:
		p.line(hollow, square[0], square[2])
		p.line(hollow, square[1], square[3])
	default:
		p.line(hollow, plus[:2]...)
		p.line(hollow, plus[2:]...)
	}
}

// errorBar draws a horizontal or vertical error bar between two points.
func (p *pen) errorBar(style chartdraw.Style, from, to point) {
	const reach = 2.5
	across := point{reach, 0}
	if from.y == to.y {
		across = point{0, reach}
	}
	p.line(style, from, to)
	for _, end := range []point{from, to} {
		p.line(style, point{end.x - across.x, end.y - across.y}, point{end.x + across.x, end.y + across.y})
	}
}

// svg returns the drawing as an SVG element with the given attributes. Colors maps
// each renderer color to its replacement.
func (p *pen) svg(attributes string, colors func(color.RGBA) string) (string, error) {
	var b strings.Builder
	if err := p.Renderer.Save(&b); err != nil {
		return "", err
	}
	head, body, found := strings.Cut(b.String(), ">")
	_, box, found2 := strings.Cut(head, `viewBox="`)
	if !found || !found2 {
		return "", fmt.Errorf("invalid SVG from the renderer: %.60q", b.String())
	}
	replace := []string{
		"font-family:'Roboto Medium',sans-serif", "font-family:Arial,'Liberation Sans',Helvetica,sans-serif",
	}
	for _, c := range append(hues(), ink, faint, color.RGBA(drawing.ColorWhite)) {
		replace = append(replace, drawing.Color(c).String(), colors(c))
	}
	// Some colors are written by name, such as gray, and a label may contain the same word.
	body = svgTag.ReplaceAllStringFunc(body, strings.NewReplacer(replace...).Replace)
	return fmt.Sprintf(`<svg viewBox="%s %s>%s`, box, attributes, body), nil
}

// svgTag matches a tag. The renderer escapes angle brackets in text.
var svgTag = regexp.MustCompile(`<[^>]*>`)
