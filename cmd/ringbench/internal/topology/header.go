package topology

import (
	"encoding/csv"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"unicode"
)

// separators are the field separators of CSV, in order of preference.
const separators = ",;\t|"

// anySpace as a separator stands for any run of white space. A plain space stands for
// aligned columns, whose cells may contain spaces or be empty.
const anySpace = '\v'

// The recognized column names, normalized and in order of preference.
var (
	idNames = []string{
		"id", "nodeid", "name", "names", "nodename", "hostname", "node", "nodes", "host", "hosts",
		"servername", "serverid", "server", "servers", "instanceid", "instance", "pod", "member", "containerid",
		"address", "addr", "endpoint", "ip", "ipaddress",
	}
	weightNames = []string{"weight", "weights", "nodeweight"}
	zoneNames   = []string{"zone", "availabilityzone", "az", "failuredomain", "rack"}
)

var (
	word   = regexp.MustCompile(`\S+`)
	phrase = regexp.MustCompile(`\S+( \S+)*`)  // a cell of an aligned table
	number = regexp.MustCompile(`^\d|[-:.]\d`) // a number, an address or a name such as node-1
)

// A header describes the columns of a table.
type header struct {
	line             int      // from 1; 0 if the table has no header
	separator        rune     // a space for aligned columns
	names            []string // as written
	starts           []int    // of aligned columns, in characters
	id, weight, zone int      // indexes of names, or -1
	port             int      // the index of the column that is joined to the ID, or -1
}

// findHeader returns the most plausible header among the first lines of a list,
// or nil.
func findHeader(head []line) *header {
	var best *header
	titles := true // no line so far is a valid node
	for i, l := range head {
		text := headerText(l.text)
		all := candidates(text)
		if best != nil && len(all) == 0 && best.matchesRow(text) {
			break // a header further down belongs to another table
		}
		// A single word such as "host" is also a valid node.
		wordIsNode := !titles || i == len(head)-1 || text != l.text
		for _, h := range all {
			if len(h.names) == 1 && wordIsNode {
				continue
			}
			h.line = l.number
			if best == nil || h.outranks(best) {
				best = h
			}
		}
		titles = titles && !likeListedNode(l.text)
	}
	return best
}

// headerText returns a line without its comment. A leading # that names a column of
// row numbers does not start a comment.
func headerText(text string) string {
	if len(text) > 1 && text[0] == '#' && strings.Contains(separators, text[1:2]) && text[1] != '\t' {
		return text
	}
	return uncommented(text)
}

// matchesRow reports whether a line has as many cells as h has columns, and fills several of them.
func (h *header) matchesRow(text string) bool {
	if len(h.names) < 2 {
		return false
	}
	cells := h.cells(text)
	return filled(cells) > 1 && len(cells) == len(h.names)
}

// outranks reports whether h is a more plausible header than one that was found before it.
func (h *header) outranks(earlier *header) bool {
	if h.roles() != earlier.roles() {
		return h.roles() > earlier.roles()
	}
	return h.line > earlier.line && filled(h.names) > filled(earlier.names)
}

// likeListedNode reports whether a line is a single word, or starts with a word and a weight.
func likeListedNode(text string) bool {
	fields := strings.Fields(uncommented(text))
	return len(fields) == 1 || len(fields) > 1 && integer(fields[1])
}

// candidates returns the readings of a line as a header, in order of preference.
func candidates(text string) []*header {
	var all []*header
	add := func(h *header, plausible bool) {
		if plausible && h.id >= 0 && !slices.ContainsFunc(h.names, integer) {
			all = append(all, h)
		}
	}
	for _, separator := range separators {
		h := newHeader(separator, splitCSV(text, separator))
		add(h, len(h.names) > 1)
	}
	// A title such as "Node list" also contains a column name, so headers
	// without a separator need more evidence.
	upper := text == strings.ToUpper(text)
	h := alignedHeader(text, phrase)
	add(h, len(h.names) > 1 && (upper || h.id == 0 || h.roles() > 1))
	h = alignedHeader(text, word)
	add(h, len(h.names) == 1 || upper || h.roles() > 1 || h.id == 0 && h.portColumn() >= 0)
	h = newHeader(',', splitCSV(text, ',')) // one column: "Node ID", or in quotes
	add(h, len(h.names) == 1)
	return all
}

func newHeader(separator rune, names []string) *header {
	normal := make([]string, len(names))
	for i, name := range names {
		normal[i] = normalize(name)
	}
	find := func(known []string) int {
		for _, name := range known {
			if i := slices.Index(normal, name); i >= 0 {
				return i
			}
		}
		return -1
	}
	return &header{separator: separator, names: names, id: find(idNames), port: -1, weight: find(weightNames), zone: find(zoneNames)}
}

func alignedHeader(text string, cell *regexp.Regexp) *header {
	h := newHeader(' ', cell.FindAllString(text, -1))
	column, offset := 0, 0
	for _, span := range cell.FindAllStringIndex(text, -1) {
		column, offset = column+len([]rune(text[offset:span[0]])), span[0]
		h.starts = append(h.starts, column)
	}
	return h
}

// normalize reduces a column name such as "Node_ID" or "Weight (relative)" to
// lowercase letters. Other punctuation stays, so "host:" and "node-" are not names.
func normalize(name string) string {
	name, _, _ = strings.Cut(name, " (")
	words := strings.FieldsFunc(strings.ToLower(name), func(r rune) bool { return r == '_' || r == '-' || unicode.IsSpace(r) })
	if strings.Trim(name, "_-") != name || strings.ContainsAny(name, separators) {
		return name
	}
	return strings.Join(words, "")
}

// portColumn returns the index of the column named port, or -1.
func (h *header) portColumn() int {
	return slices.IndexFunc(h.names, func(name string) bool { return normalize(name) == "port" })
}

// roles returns the number of recognized columns.
func (h *header) roles() int {
	return 1 + min(h.weight+1, 1) + min(h.zone+1, 1)
}

// spaced reports whether white space separates the columns, so that no cell is quoted.
func (h *header) spaced() bool { return h.separator == ' ' || h.separator == anySpace }

// cells returns the cells of one line.
func (h *header) cells(text string) []string {
	switch h.separator {
	case ' ':
		return h.split(text)
	case anySpace:
		return strings.Fields(text)
	}
	return splitCSV(text, h.separator)
}

// split cuts a row of an aligned table into cells. Cells may be empty or
// contain single spaces, as in the output of docker ps.
func (h *header) split(text string) []string {
	cells := phrase.FindAllString(text, -1)
	if len(cells) == len(h.names) && len(cells) > 1 {
		return cells
	}
	if len(cells) < 2 {
		return strings.Fields(text)
	}
	row, cells := []rune(text), make([]string, len(h.starts))
	for i, start := range slices.Backward(h.starts) {
		if i == 0 {
			start = 0
		}
		if start >= len(row) {
			continue
		}
		if start > 1 && string(row[start-2:start]) != "  " {
			return strings.Fields(text) // not aligned with the header
		}
		cells[i], row = strings.TrimSpace(string(row[start:])), row[:start]
	}
	return cells
}

func newCSVReader(text string, separator rune) *csv.Reader {
	r := csv.NewReader(strings.NewReader(text))
	r.Comma, r.FieldsPerRecord, r.LazyQuotes = separator, -1, true
	r.TrimLeadingSpace = separator != '\t' // it would drop empty cells
	return r
}

// splitCSV returns the trimmed cells of one line.
func splitCSV(text string, separator rune) []string {
	cells, _ := newCSVReader(text, separator).Read() // with lazy quotes, only an empty line fails
	return trimmed(cells)
}

func trimmed(cells []string) []string {
	for i := range cells {
		cells[i] = strings.TrimSpace(cells[i])
	}
	return cells
}

// filled returns the number of cells that are not empty.
func filled(cells []string) int {
	n := 0
	for _, cell := range cells {
		if cell != "" {
			n++
		}
	}
	return n
}

// cell returns cells[i], or "" if there is none.
func cell(cells []string, i int) string {
	if i < 0 || i >= len(cells) {
		return ""
	}
	return cells[i]
}

// parts returns the cells of a row that describe its node.
func (h *header) parts(cells []string) fields {
	return fields{cell(cells, h.id), cell(cells, h.port), cell(cells, h.weight), cell(cells, h.zone)}
}

func hasDigit(s string) bool { return strings.ContainsAny(s, "0123456789") }

func integer(s string) bool {
	_, err := strconv.Atoi(s)
	return err == nil
}
