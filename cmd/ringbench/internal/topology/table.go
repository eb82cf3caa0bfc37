package topology

import (
	"errors"
	"fmt"
	"io"
	"regexp"
	"slices"
	"strings"

	"github.com/clusterluck/clusterluck/internal/textfile"
)

const repeatedHeader = "the header is repeated on line %d; reading the nodes of both tables"

// weighted matches a line that starts with an ID and a weight.
var weighted = regexp.MustCompile(`^\s*[^\s,;]*[^\s,;:][\s,;]+\d+([\s,;]|$)`)

// rowCount matches the last line of a result of psql or mysql.
var rowCount = regexp.MustCompile(`^(\(\d+ rows?\)|\d+ rows? in set\b.*)$`)

// table reads the rows below h. Head holds the first lines, including h's.
func (p *parser) table(text string, h *header, head []line) error {
	p.describe(h)
	for _, i := range []int{h.id, h.weight, h.zone} {
		if i >= 0 && slices.ContainsFunc(h.names[i+1:], func(name string) bool { return normalize(name) == normalize(h.names[i]) }) {
			return p.onLine(h.line, fmt.Errorf("two columns are named %s; rename one", textfile.Excerpt(h.names[i])))
		}
	}
	if i := slices.IndexFunc(head, func(l line) bool { return l.number == h.line }); i >= 0 {
		if i > 1 && !slices.ContainsFunc(head[:2], func(l line) bool { return !weighted.MatchString(l.text) }) {
			return p.onLine(h.line, errors.New("a second table starts here, below a list without a header; keep one"))
		}
		if i > 0 {
			p.note("skipped the title above line %d, starting with %s", h.line, textfile.Excerpt(head[0].text))
		}
		for range lines(text[:head[i].offset]) {
			p.top.Skipped++
		}
		text = text[head[i].offset+len(head[i].text):] // starts with the header's line end
	}
	return p.rows(text, max(h.line, 1), h)
}

// rows reads the rows in text, which starts on line first.
func (p *parser) rows(text string, first int, h *header) error {
	if h.spaced() {
		return p.aligned(text, first, h)
	}
	return p.records(text, first, h)
}

// aligned reads the rows of an aligned table that starts on line first. The table may
// continue below a title and the same header, as nodetool's does for each data center.
func (p *parser) aligned(text string, first int, h *header) error {
	all := slices.Collect(lines(text))
	for i := 0; i < len(all); i++ {
		l := all[i]
		gap := i > 0 && l.number > all[i-1].number+1
		if title, ok := h.repeatsIn(all[i:], gap); ok {
			p.top.Skipped += title
			i += title
			if err := p.continueTable(first+all[i].number-1, all[i:], h); err != nil {
				return err
			}
			continue
		}
		if gap && len(h.names) > 2 && strings.HasPrefix(l.text, "Note: ") {
			p.top.Skipped++
			continue
		}
		if err := p.row(first+l.number-1, h.cells(uncommented(l.text)), h, gap); err != nil {
			return err
		}
	}
	return nil
}

// repeatsIn reports whether rest starts with h again, possibly below a title, and returns
// the number of lines of that title. Gap reports that an empty line precedes rest.
func (h *header) repeatsIn(rest []line, gap bool) (title int, ok bool) {
	const titleLines = 5
	words := strings.Fields(strings.Join(h.names, " "))
	repeats := func(l line) bool { return slices.Equal(strings.Fields(l.text), words) }
	title = slices.IndexFunc(rest[:min(titleLines+1, len(rest))], repeats)
	if title <= 0 {
		return 0, title == 0
	}
	isRow := func(l line) bool { return len(h.cells(uncommented(l.text))) == len(h.names) }
	startsTitle := gap || strings.Contains(rest[0].text, ": ")
	return title, startsTitle && len(h.names) > 3 && !slices.ContainsFunc(rest[:title], isRow)
}

// continueTable adopts the column positions of a repeated header, which is the first line
// of rest and has the given number.
func (p *parser) continueTable(number int, rest []line, h *header) error {
	if again := alignedHeader(rest[0].text, phrase); len(again.names) == len(h.names) {
		h.starts = again.starts
	}
	if len(rest) > 1 && p.otherKind(h.cells(rest[1].text), h) {
		return p.onLine(number, errors.New("a second table with another kind of resource starts here; keep only the table of nodes"))
	}
	p.note(repeatedHeader, number)
	return nil
}

// otherKind reports whether a row has another prefix than the last node, as kubectl's
// pod/a and service/a do.
func (p *parser) otherKind(cells []string, h *header) bool {
	if len(p.top.Nodes) == 0 || h.id >= len(cells) {
		return false
	}
	last, _, lastHas := strings.Cut(p.top.Nodes[len(p.top.Nodes)-1].ID, "/")
	next, _, nextHas := strings.Cut(cells[h.id], "/")
	return lastHas && nextHas && last != next
}

// records reads CSV that starts on line first.
func (p *parser) records(text string, first int, h *header) error {
	r := newCSVReader(text, h.separator)
	r.Comment = '#'
	for l := range lines(text) {
		if l.text[0] == '#' {
			p.top.Skipped++
		}
	}
	for gap := false; ; {
		start := r.InputOffset()
		cells, err := r.Read()
		if err == io.EOF {
			return nil
		} else if err != nil {
			return p.onLine(0, err)
		}
		number, _ := r.FieldPos(0)
		number += first - 1
		// A stray opening quote would swallow the following rows, so only
		// correctly quoted records may span lines.
		if slices.ContainsFunc(cells, func(cell string) bool { return strings.Contains(cell, "\n") }) {
			strict := newCSVReader(text[start:r.InputOffset()], h.separator)
			strict.LazyQuotes, strict.Comment = false, '#'
			if _, err := strict.Read(); err != nil {
				return p.onLine(number, errors.New("unbalanced quote; close it or remove it"))
			}
		}
		gap = gap || start > 0 && text[start] == '\n'
		if err := p.row(number, trimmed(cells), h, gap); err != nil {
			return err
		}
		gap = filled(cells) == 0
	}
}

// row adds the node of one row, unless the row is decoration. Gap reports that an empty
// row precedes it.
func (p *parser) row(number int, cells []string, h *header, gap bool) error {
	f := h.parts(cells)
	if h.spaced() {
		f[partID] = strings.TrimSuffix(f[partID], " *")         // docker marks the current node
		f[partZone] = strings.TrimPrefix(f[partZone], "<none>") // kubectl's empty cell
	}
	if p.skipRow(number, f[partID], cells, h) {
		p.top.Skipped++
		return nil
	}
	if err := p.checkShape(f, cells, h, gap); err != nil {
		return p.onLine(number, err)
	}
	if err := p.checkID(number, f[partID], h.id == 0); err != nil {
		return err
	}
	if err := p.addFields(number, f, h.parts(h.names)); err != nil {
		return err
	}
	p.checkRow(number, cells, h, gap)
	return nil
}

// skipRow reports whether a row is empty, a rule, a fence, a row count, a total or a repeated header.
func (p *parser) skipRow(number int, id string, cells []string, h *header) bool {
	if h.line > 0 && slices.Equal(cells, h.names) {
		p.note(repeatedHeader, number)
		return true
	}
	if slices.Contains([]string{"total", "grand total", "sum"}, rowLabel(id)) {
		p.note("skipped line %d as a row of totals; use JSON if %q is a node", number, id)
		return true
	}
	text := strings.Join(cells, " ")
	return strings.Trim(text, "-=+: `") == "" || strings.Contains(text, " row") && rowCount.MatchString(text)
}

func rowLabel(id string) string { return strings.ToLower(strings.TrimSuffix(id, ":")) }

// checkShape returns an error if a row, whose node has the parts f, does not belong under h.
func (p *parser) checkShape(f fields, cells []string, h *header, gap bool) error {
	text, id, width := strings.Join(cells, " "), f[partID], len(h.names)
	alone := filled(cells) == 1
	ragged := p.selecting && h.line == 0 // rows may differ in width, with a warning
	// An empty cell of a wide table shifts the columns after it.
	mayShift := h.spaced() && !ragged && width > 3 && max(h.id, h.port, h.weight, h.zone) > 0
	transposed := h.line > 0 && width == 2 && h.roles() == 1 && h.id == 0 && (rowLabel(id) == "weight" || rowLabel(id) == "zone")
	switch {
	case h.startsAnother(cells, gap):
		return fmt.Errorf("a second table with other columns starts here, with %s; keep only the table of nodes", textfile.Excerpt(text))
	case alone && notANode(text) != nil:
		return notANode(text)
	case !ragged && len(cells) > width && filled(cells[width:]) > 0:
		return fmt.Errorf("%d fields, want at most %d", len(cells), width)
	case transposed:
		return errors.New("the fields of a node are listed one per line; want one node per row")
	case strings.Contains(id+f[partZone], "\n"):
		return errors.New("line break in an ID or a zone; check the quotes")
	case alone && width > 1 && strings.Contains(id, " "):
		return fmt.Errorf("%s does not look like a row of the table; remove it, start it with #, or give it a weight", textfile.Excerpt(id))
	case mayShift && (alone || len(cells) < width):
		return fmt.Errorf("%d fields under %d column names, so the columns cannot be matched; remove the line, or fill its empty cells", filled(cells), width)
	}
	return nil
}

// startsAnother reports whether a row is the header of another table. Such a row has
// no digits, and names its columns as headers do.
func (h *header) startsAnother(cells []string, gap bool) bool {
	text := strings.Join(cells, " ")
	if filled(cells) < 2 || hasDigit(text) {
		return false
	}
	other := newHeader(h.separator, cells)
	upper := text == strings.ToUpper(text) && text != strings.ToLower(text)
	sameID := other.id >= 0 && normalize(cells[other.id]) == normalize(h.names[h.id])
	return sameID || other.id >= 0 && other.roles() > 1 || gap && (other.id == 0 || upper || len(cells) > len(h.names))
}

// describe records how a table is read, and notes how to have it read differently.
func (p *parser) describe(h *header) {
	text := map[rune]string{
		',': "CSV", ';': "semicolon-separated CSV", '\t': "tab-separated values", '|': "bar-separated values", ' ': "an aligned table", anySpace: "a table",
	}[h.separator]
	switch {
	case h.line == 0 && p.selecting:
		text += " without a header: " + h.parts(h.names).describe()
	case h.line == 0:
		text += " without a header, as id, weight, zone (add a header line for other columns, or use JSON if these lines are IDs)"
	case len(h.names) == 1:
		text = fmt.Sprintf("a list with the header %s on line %d (if it is a node, add a space and its weight)", textfile.Excerpt(h.names[0]), h.line)
	default:
		text += fmt.Sprintf(" with a header on line %d: %s", h.line, h.parts(h.names).describe())
		if filled(h.names) > h.roles() && !p.selecting {
			text += " (--id-field, --weight-field or --zone-field selects another column)"
		}
	}
	p.top.Form, p.top.how = Table, text
	isHost := slices.Contains([]string{"host", "hostname", "server", "address", "addr", "ip", "ipaddress"}, normalize(h.names[h.id]))
	if port := h.portColumn(); port >= 0 && isHost && h.port < 0 {
		p.warn("the IDs do not include the column %s; if your nodes are named host:port, add --id-field %q", textfile.Excerpt(h.names[port]), h.names[h.id]+","+h.names[port])
	}
}
