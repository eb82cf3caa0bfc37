// Package circle draws the ownership of a ring as SVG.
package circle

import (
	"bufio"
	"encoding/xml"
	"fmt"
	"io"
	"math"
	"strings"
	"unicode/utf8"

	"github.com/clusterluck/clusterluck/cmd/clusterluck/internal/cli"
	"github.com/clusterluck/clusterluck/hashring"
	"github.com/clusterluck/clusterluck/membership/clusterhttp"
)

// Dimensions of the picture, in SVG user units.
const (
	size = 1 << hashring.PositionBits

	wheelCenter = 210
	wheelOuter  = 200
	wheelInner  = 130
	nameMax     = 26  // characters of a name that fit between the circle and the bars
	letter      = 8   // width of a character
	barLength   = 220 // length of the longest bar
	barHeight   = 22
	barsMax     = 40 // members that get a bar; the rest appear only in the circle
)

// Draw writes a ring as SVG: the circle, and a bar for each member. The title must be
// trusted text, not input from a node.
func Draw(to io.Writer, title string, ring *hashring.Snapshot) error {
	w := bufio.NewWriter(to)
	shares := ring.Ownership()
	height := max(2*wheelCenter, 60+barHeight*min(len(shares), barsMax+1))
	longest := len("Share") // the width of the label column, in characters
	for _, s := range shares[:min(len(shares), barsMax)] {
		longest = max(longest, min(utf8.RuneCountInString(s.ID), nameMax))
	}
	barLeft := 2*wheelCenter + 20 + letter*longest
	fmt.Fprintf(w, `<svg xmlns="http://www.w3.org/2000/svg" viewBox="0 0 %d %d" font-family="sans-serif" font-size="13">`+"\n", barLeft+barLength+70, height)
	fmt.Fprintf(w, "<title>%s: key ownership</title>\n<rect width=\"100%%\" height=\"100%%\" fill=\"#fff\"/>\n", xmlText(title))
	strokes := strokesOf(clusterhttp.NewArcs(ring))
	largest := 0.0
	for _, s := range shares {
		largest = max(largest, s.Fraction)
	}
	for i, s := range shares {
		color, name := colorOf(i, len(shares)), xmlText(cli.Safe(s.ID))
		fmt.Fprintf(w, `<path fill="%s" d="`, color)
		for _, a := range strokes[i] {
			a.draw(w)
		}
		fmt.Fprintf(w, "\"><title>%s: %s</title></path>\n", name, cli.Percent(s.Fraction))
		if i >= barsMax {
			continue
		}
		y := 50 + barHeight*i
		fmt.Fprintf(w, `<text x="%d" y="%d" text-anchor="end">%s</text>`, barLeft-10, y+13, name)
		fmt.Fprintf(w, `<rect x="%d" y="%d" width="%.1f" height="%d" fill="%s"/>`, barLeft, y, s.Fraction/largest*barLength, barHeight-6, color)
		fmt.Fprintf(w, "<text x=\"%.1f\" y=\"%d\">%s</text>\n", float64(barLeft+6)+s.Fraction/largest*barLength, y+13, cli.Percent(s.Fraction))
	}
	if more := len(shares) - barsMax; more > 0 {
		fmt.Fprintf(w, "<text x=\"%d\" y=\"%d\">and %d more</text>\n", barLeft, 63+barHeight*barsMax, more)
	}
	fmt.Fprintf(w, "<text x=\"%d\" y=\"%d\" text-anchor=\"middle\">%s</text>\n", wheelCenter, wheelCenter, xmlText(title))
	fmt.Fprintf(w, "<text x=\"%d\" y=\"%d\" text-anchor=\"middle\">%s</text>\n", wheelCenter, wheelCenter+18, cli.Count(len(shares), "member"))
	fmt.Fprintf(w, "<text x=\"%d\" y=\"30\">Share of all keys</text>\n</svg>\n", barLeft)
	return w.Flush()
}

func xmlText(text string) string {
	var b strings.Builder
	_ = xml.EscapeText(&b, []byte(text)) // writing to a Builder cannot fail
	return b.String()
}

// A stroke is an arc, given by its start and end as fractions of the circle.
type stroke struct{ from, to float64 }

// strokesOf returns the arcs of each node.
func strokesOf(a clusterhttp.Arcs) [][]stroke {
	of, from := make([][]stroke, len(a.Nodes)), uint64(0)
	for _, arc := range a.Arcs {
		to, node := from+arc[0], arc[1]
		of[node] = append(of[node], stroke{float64(from) / size, float64(to) / size})
		from = to
	}
	return of
}

// draw writes a stroke as a part of a path. A whole circle is drawn as two halves.
func (a stroke) draw(w io.Writer) {
	if a.to-a.from > 0.5 {
		middle := (a.from + a.to) / 2
		stroke{a.from, middle}.draw(w)
		stroke{middle, a.to}.draw(w)
		return
	}
	at := func(share float64, radius float64) (x, y float64) {
		sin, cos := math.Sincos(2 * math.Pi * share)
		return wheelCenter + radius*sin, wheelCenter - radius*cos // from the top, clockwise
	}
	x1, y1 := at(a.from, wheelOuter)
	x2, y2 := at(a.to, wheelOuter)
	x3, y3 := at(a.to, wheelInner)
	x4, y4 := at(a.from, wheelInner)
	fmt.Fprintf(w, "M%.2f %.2fA%d %d 0 0 1 %.2f %.2fL%.2f %.2fA%d %d 0 0 0 %.2f %.2fZ",
		x1, y1, wheelOuter, wheelOuter, x2, y2, x3, y3, wheelInner, wheelInner, x4, y4)
}

// colorOf returns the i-th of n distinct colors, which have evenly spaced hues and
// alternate between two shades.
func colorOf(i, n int) string {
	light := [...]float64{0.45, 0.65}[i%2]
	channel := func(k float64) int { // converts HSL to RGB, with saturation 0.55 and hues starting at blue
		k = math.Mod(k+7+12*float64(i)/float64(n), 12)
		return int(math.Round(255 * (light - 0.55*min(light, 1-light)*max(-1, min(k-3, 9-k, 1)))))
	}
	return fmt.Sprintf("#%02x%02x%02x", channel(0), channel(8), channel(4))
}
