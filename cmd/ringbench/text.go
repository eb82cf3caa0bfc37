package main

import (
	"bytes"
	"cmp"
	"fmt"
	"io"
	"math"
	"slices"
	"strconv"
	"strings"

	"github.com/clusterluck/clusterluck/cmd/ringbench/internal/plan"
	"github.com/clusterluck/clusterluck/cmd/ringbench/internal/report"
	"github.com/clusterluck/clusterluck/internal/escape"
)

// keyWidth is the maximum width of a key in a table, in characters.
const keyWidth = 48

// A printer writes lines until one fails, and keeps that error.
type printer struct {
	w   io.Writer
	err error
}

func (p *printer) line(format string, args ...any) {
	if p.err == nil {
		_, p.err = fmt.Fprintln(p.w, escape.Lines(strings.TrimRight(fmt.Sprintf(format, args...), " ")))
	}
}

// table writes rows in aligned columns; align has an l or an r for each column.
// Cells with control characters are quoted.
func (p *printer) table(rows [][]string, align string) {
	for _, row := range rows {
		for i, cell := range row {
			if !escape.Printable(cell) {
				row[i] = strconv.Quote(cell)
			}
		}
	}
	if p.err == nil {
		p.err = (&report.Grid{Align: align, Rows: rows}).Write(p.w)
	}
}

// more prints the number of items that were omitted from a list, if any.
func (p *printer) more(n int, what, rest string) {
	if n > 0 {
		p.line("... and %s more%s; --json lists all", plural(n, what), rest)
	}
}

// percent formats a fraction as a percentage with two decimals, or with more if it
// would round to zero.
func percent(share float64) string {
	if share > 0 && share < 0.00005 {
		return strconv.FormatFloat(100*share, 'g', 2, 64) + " %"
	}
	return fmt.Sprintf("%.2f %%", 100*share)
}

func signedPercent(share float64) string {
	switch {
	case share == 0:
		return "0"
	case share > 0:
		return "+" + percent(share)
	}
	return "-" + percent(-share)
}

func plural(n int, noun string) string {
	if n == 1 {
		return "1 " + noun
	}
	return report.Group(n) + " " + noun + "s"
}

// keyText shortens a key and makes it safe for a terminal.
func keyText(key string) string {
	if key == "" || !escape.Printable(key) {
		key = strconv.Quote(key)
	}
	if runes := []rune(key); len(runes) > keyWidth {
		return string(runes[:keyWidth-3]) + "..."
	}
	return key
}

// describeKeys describes a key set in one line.
func describeKeys(source, format string, showSeed bool, seed uint64, total, distinct int) string {
	if format != "" {
		source += " (" + format + ")"
	}
	if showSeed {
		source += fmt.Sprintf(" (seed %d)", seed)
	}
	return fmt.Sprintf("%s: %s, %s distinct", source, plural(total, "key"), report.Group(distinct))
}

// byChange sorts nodes by the change in their share, largest first.
func byChange(nodes []plan.Node) []plan.Node {
	nodes = slices.Clone(nodes)
	slices.SortStableFunc(nodes, func(a, b plan.Node) int {
		return cmp.Compare(math.Abs(b.ShareTo-b.ShareFrom), math.Abs(a.ShareTo-a.ShareFrom))
	})
	return nodes
}

// firstSorted returns the first n elements of list in the given order, without sorting the
// others. N must be positive.
func firstSorted[T any](list []T, n int, order func(a, b T) int) []T {
	var first []T
	trimmed := false
	for _, v := range list {
		if trimmed && order(v, first[n-1]) >= 0 {
			continue
		}
		first = append(first, v)
		if len(first)/2 >= n {
			slices.SortFunc(first, order)
			first, trimmed = first[:n], true
		}
	}
	slices.SortFunc(first, order)
	return first[:min(n, len(first))]
}

// flowEnds returns the source and destination nodes of flows, each in ID order.
func flowEnds(flows []plan.Flow) (froms, tos []string) {
	for _, f := range flows {
		froms = append(froms, f.From)
		tos = append(tos, f.To)
	}
	slices.Sort(froms)
	slices.Sort(tos)
	return slices.Compact(froms), slices.Compact(tos)
}

// escapedLines escapes lines for a terminal. It holds back an unfinished line,
// because a write may end within a character.
type escapedLines struct {
	w       io.Writer
	pending []byte
}

func (e *escapedLines) Write(text []byte) (int, error) {
	e.pending = append(e.pending, text...)
	end := bytes.LastIndexByte(e.pending, '\n') + 1
	_, err := io.WriteString(e.w, escape.Lines(string(e.pending[:end])))
	e.pending = slices.Delete(e.pending, 0, end)
	return len(text), err
}
