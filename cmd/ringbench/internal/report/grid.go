package report

import (
	"fmt"
	"io"
	"strings"
	"unicode/utf8"

	"github.com/clusterluck/clusterluck/internal/escape"
)

// A Grid is a table with aligned columns. Align has an l or an r for each column.
// Cells hold plain text, which Write and Markdown escape.
type Grid struct {
	Align string
	Rows  [][]string
	Color bool // Write also highlights marked cells in color

	marked map[[2]int]bool // by row and column
}

// Add appends a row.
func (g *Grid) Add(cells ...string) { g.Rows = append(g.Rows, cells) }

// Mark marks a cell as the best of the values that it is compared with.
func (g *Grid) Mark(row, column int) {
	if g.marked == nil {
		g.marked = make(map[[2]int]bool)
	}
	g.marked[[2]int{row, column}] = true
}

// Write writes the rows with two spaces between columns, and an asterisk after
// each marked cell.
func (g *Grid) Write(w io.Writer) error {
	rows, widths := g.layout()
	for i, row := range rows {
		var b strings.Builder
		for j, cell := range row {
			if j > 0 {
				b.WriteString("  ")
			}
			pad := strings.Repeat(" ", widths[j]-utf8.RuneCountInString(cell))
			if g.Color && g.marked[[2]int{i, j}] {
				cell = "\x1b[1;32m" + cell + "\x1b[0m"
			}
			if g.Align[j] == 'r' {
				b.WriteString(pad + cell)
			} else {
				b.WriteString(cell + pad)
			}
		}
		if _, err := fmt.Fprintln(w, strings.TrimRight(b.String(), " ")); err != nil {
			return err
		}
	}
	return nil
}

// layout returns the cells as Write prints them, and the width of each column.
func (g *Grid) layout() (rows [][]string, widths []int) {
	hasMarks := make([]bool, len(g.Align))
	for at := range g.marked {
		hasMarks[at[1]] = true
	}
	rows, widths = make([][]string, len(g.Rows)), make([]int, len(g.Align))
	for i, row := range g.Rows {
		for j, cell := range row {
			cell = escape.Terminal(cell)
			if g.marked[[2]int{i, j}] {
				cell += " *"
			} else if hasMarks[j] && i > 0 {
				cell += "  " // keeps the digits aligned
			}
			rows[i] = append(rows[i], cell)
			widths[j] = max(widths[j], utf8.RuneCountInString(cell))
		}
	}
	return rows, widths
}

// width returns the length of the longest line that Write can print.
func (g *Grid) width() int {
	_, widths := g.layout()
	total := -2
	for _, n := range widths {
		total += n + 2
	}
	return total
}

// Markdown writes the rows as a Markdown table, with marked cells in bold.
func (g *Grid) Markdown(w io.Writer) error {
	p := &printer{w: w}
	for i, row := range g.Rows {
		cells := make([]string, len(row))
		for j, cell := range row {
			cells[j] = escape.Markdown(cell)
			if g.marked[[2]int{i, j}] {
				cells[j] = "**" + cells[j] + "**"
			}
		}
		p.line("| %s |", strings.Join(cells, " | "))
		if i == 0 {
			p.line("|%s", strings.NewReplacer("l", "---|", "r", "---:|").Replace(g.Align))
		}
	}
	return p.err
}
