package topology

import (
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/clusterluck/clusterluck/hashring"
	"github.com/clusterluck/clusterluck/internal/textfile"
)

// table reads the rows below h. Head holds the first lines, including h's.
func (p *parser) table(text string, h *header, head []line) error {
	p.top.Form = Table
	for _, i := range []int{h.id, h.weight, h.zone} {
		if i >= 0 && slices.ContainsFunc(h.names[i+1:], func(name string) bool { return normalize(name) == normalize(h.names[i]) }) {
			return p.onLine(h.line, fmt.Errorf("two columns are named %s; rename one", textfile.Excerpt(h.names[i])))
		}
	}
	p.note("%s", h.describe())
	if i := slices.IndexFunc(head, func(l line) bool { return l.number == h.line }); i >= 0 {
		if i > 0 {
			p.note("skipped the title above line %d, starting with %s", h.line, textfile.Excerpt(head[0].text))
		}
		text = text[head[i].offset+len(head[i].text):] // starts with the header's line end
	}
	first := max(h.line, 1) // the line on which text starts
	if h.separator != ' ' {
		return p.records(text, first, h)
	}
	for l := range lines(text) {
		if err := p.row(first+l.number-1, h.split(uncommented(l.text)), h); err != nil {
			return err
		}
	}
	return nil
}

// records reads CSV that starts on line first.
func (p *parser) records(text string, first int, h *header) error {
	r := newCSVReader(text, h.separator)
	r.Comment = '#'
	for {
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
		if err := p.row(number, trimmed(cells), h); err != nil {
			return err
		}
	}
}

// row adds the node of one row. It skips empty rows, rules, fences and repeated headers.
func (p *parser) row(number int, cells []string, h *header) error {
	if strings.Trim(strings.Join(cells, ""), "-=+: `") == "" || h.line > 0 && slices.Equal(cells, h.names) {
		return nil
	}
	cell := func(i int) string {
		if i < 0 || i >= len(cells) {
			return ""
		}
		return cells[i]
	}
	n := hashring.Node{ID: cell(h.id), Weight: 1, Zone: cell(h.zone)}
	if h.separator == ' ' {
		n.ID = strings.TrimSuffix(n.ID, " *") // docker marks the current node
		if n.Zone == "<none>" {
			n.Zone = ""
		}
	}
	var err error
	switch label := strings.ToLower(strings.TrimSuffix(n.ID, ":")); {
	case label == "total" || label == "grand total" || label == "sum":
		p.note("skipped line %d as a row of totals; use JSON if %q is a node", number, n.ID)
		return nil
	case len(cells) > len(h.names) && filled(cells[len(h.names):]) > 0:
		err = fmt.Errorf("%d fields, want at most %d", len(cells), len(h.names))
	case strings.Contains(n.ID+n.Zone, "\n"):
		err = errors.New("line break in an ID or a zone; check the quotes")
	case filled(cells) == 1 && len(h.names) > 1 && strings.Contains(n.ID, " "):
		err = fmt.Errorf("%s does not look like a row of the table; remove it, start it with #, or give it a weight", textfile.Excerpt(n.ID))
	case cell(h.weight) != "":
		n.Weight, err = parseWeight(cell(h.weight))
	}
	if err != nil && h.line == 0 {
		err = fmt.Errorf("%w; %s", err, headerAdvice)
	}
	if err != nil {
		return p.onLine(number, err)
	}
	return p.add(number, n)
}

// describe states how a table is read, and how to have it read differently.
func (h *header) describe() string {
	form := map[rune]string{
		',': "CSV", ';': "semicolon-separated CSV", '\t': "tab-separated values", '|': "bar-separated values", ' ': "an aligned table",
	}[h.separator]
	switch {
	case h.line == 0:
		return "reading " + form + " without a header as id, weight, zone; add a header line for other columns, or use JSON if these lines are IDs"
	case len(h.names) == 1:
		return fmt.Sprintf("reading %s on line %d as a header; if it is a node, add a space and its weight", textfile.Excerpt(h.names[0]), h.line)
	}
	text := fmt.Sprintf("reading %s with a header on line %d: IDs from %s", form, h.line, textfile.Excerpt(h.names[h.id]))
	if h.weight >= 0 {
		text += ", weights from " + textfile.Excerpt(h.names[h.weight])
	} else {
		text += ", weight 1 for all nodes"
	}
	if h.zone >= 0 {
		text += ", zones from " + textfile.Excerpt(h.names[h.zone])
	}
	if filled(h.names) > h.roles() {
		text += "; to use another column, name it id, weight or zone"
	}
	return text
}
