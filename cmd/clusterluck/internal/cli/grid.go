package cli

import (
	"io"
	"strings"
)

// A Grid prints a table with aligned columns. It does not escape cells, so pass untrusted
// text through [Safe] first.
type Grid struct {
	heads []string
	right []bool
	rows  [][]string
}

// NewGrid returns a table with these headings. A column whose heading begins with ">" is
// aligned to the right, as numbers are.
func NewGrid(heads ...string) *Grid {
	t := new(Grid)
	for _, head := range heads {
		text, right := strings.CutPrefix(head, ">")
		t.heads, t.right = append(t.heads, text), append(t.right, right)
	}
	return t
}

// Row adds a row. Missing cells are empty.
func (t *Grid) Row(cells ...string) { t.rows = append(t.rows, cells) }

// Column adds a column to the right of the existing rows. Its heading is as for [NewGrid].
func (t *Grid) Column(head string, cell func(row int) string) {
	for i, row := range t.rows {
		t.rows[i] = append(append(row, make([]string, len(t.heads)-len(row))...), cell(i))
	}
	text, right := strings.CutPrefix(head, ">")
	t.heads, t.right = append(t.heads, text), append(t.right, right)
}

// WriteTo writes the table. Columns are two spaces apart, and no line ends in spaces.
func (t *Grid) WriteTo(w io.Writer) (int64, error) {
	widths := make([]int, len(t.heads))
	rows := append([][]string{t.heads}, t.rows...)
	for _, row := range rows {
		for i, cell := range row {
			widths[i] = max(widths[i], Width(cell))
		}
	}
	var b strings.Builder
	for _, row := range rows {
		var line strings.Builder
		for i, cell := range row {
			space := strings.Repeat(" ", widths[i]-Width(cell))
			if t.right[i] {
				line.WriteString(space + cell)
			} else {
				line.WriteString(cell + space)
			}
			line.WriteString("  ")
		}
		b.WriteString(strings.TrimRight(line.String(), " ") + "\n")
	}
	n, err := io.WriteString(w, b.String())
	return int64(n), err
}
