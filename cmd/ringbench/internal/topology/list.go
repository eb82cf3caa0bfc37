package topology

import (
	"errors"
	"fmt"
	"iter"
	"math"
	"net"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/clusterluck/clusterluck/hashring"
	"github.com/clusterluck/clusterluck/internal/textfile"
)

const (
	maxLine   = 1 << 20 // bytes in a line of a list
	headLines = 20      // lines that are searched for a header, comments excluded
)

// unboxed maps the box-drawing characters of a table's frame to ASCII.
func unboxed(r rune) rune {
	switch {
	case r == '\u2502':
		return '|'
	case r >= '\u2500' && r <= '\u257f':
		return '-'
	}
	return r
}

// A line is a line of a list that is not blank, without its line end.
type line struct {
	number int // from 1
	offset int // in bytes
	text   string
}

// lines yields the lines of text, except for blank ones and Markdown fences.
func lines(text string) iter.Seq[line] {
	return func(yield func(line) bool) {
		number, offset := 0, 0
		for s := range strings.Lines(text) {
			number++
			if strings.TrimSpace(s) != "" && !strings.HasPrefix(s, "```") && !yield(line{number, offset, strings.TrimSuffix(s, "\n")}) {
				return
			}
			offset += len(s)
		}
	}
}

// uncommented removes a comment, which starts at a field that starts with "#".
func uncommented(text string) string {
	previous := ' '
	for i, r := range text {
		if r == '#' && unicode.IsSpace(previous) {
			return text[:i]
		}
		previous = r
	}
	return text
}

// head returns the input as text, and its first lines that are neither empty nor comments.
func (p *parser) head() (text string, head []line, err error) {
	text = string(p.data)
	if strings.Contains(text, "\u2500\u2500") && utf8.ValidString(text) {
		text = strings.Map(unboxed, text)
	}
	for l := range lines(text) {
		if len(l.text) > maxLine {
			return "", nil, p.onLine(l.number, fmt.Errorf("line exceeds the limit of %d bytes; want one node per line", maxLine))
		}
		comment := strings.TrimSpace(uncommented(l.text)) == "" && !strings.HasPrefix(l.text, "#,") && !strings.HasPrefix(l.text, "#;")
		if len(head) < headLines && !comment && strings.Trim(l.text, separators+` "`) != "" {
			head = append(head, l)
		}
	}
	return text, head, nil
}

// list detects the form of a list that is not JSON, and reads it.
func (p *parser) list() error {
	text, head, err := p.head()
	if err != nil {
		return err
	}
	if command, header := findClusterTable(head); command != "" {
		return p.clusterTable(text, command, header)
	}

	// A table that was copied from a web page or a chat is aligned with no-break spaces. The general
	// reader would skip it as a title, and take the table of pools below it for the nodes.
	plainSpaces := strings.NewReplacer("\u00a0", " ")
	respaced := slices.Clone(head)
	for i, l := range head {
		respaced[i].text = plainSpaces.Replace(l.text)
	}
	if command, header := findClusterTable(respaced); command != "" {
		return p.clusterTable(plainSpaces.Replace(text), command, header)
	}

	switch {
	case len(head) == 0:
		return p.plain(text)
	case isNginx(text):
		return p.nginx(text)
	case isTwemproxy(text):
		return p.twemproxy()
	case isServerList(head):
		return p.serverList(text)
	}
	for _, l := range head {
		if jsonStart.MatchString(text[l.offset:]) { // its lines would otherwise pass for IDs
			p.identified = true
			return p.onLine(l.number, errors.New("JSON starts here, below a comment, a Markdown fence or other text; the file must contain only the JSON"))
		}
		if iniSection.MatchString(l.text) {
			return p.onLine(l.number, notANode(l.text))
		}
	}
	if h := findHeader(head); h != nil {
		return p.table(text, h, head)
	}
	for _, separator := range ",;|" { // with tabs, the line may be a plain node
		if h := splitHeader(head[0], separator); len(h.names) > 1 && h.id < 0 && h.weight >= 0 {
			return p.onLine(h.line, fmt.Errorf("the header has no column of IDs: %w", hashring.ErrID))
		}
	}
	if separator := findSeparator(head); separator != 0 {
		return p.table(text, newHeader(separator, []string{"id", "weight", "zone"}), nil)
	}
	return p.plain(text)
}

// findSeparator returns the separator of CSV without a header, or 0. It takes
// a weight in the second column, or a quoted ID, as evidence.
func findSeparator(head []line) rune {
	quoted := len(head) > 0
	for _, l := range head {
		text := strings.TrimSpace(uncommented(l.text))
		quoted = quoted && len(text) > 2 && text[0] == '"' && text[len(text)-1] == '"' && strings.Count(text, `"`) == 2
		fields := strings.Fields(text)
		if len(fields) > 1 && integer(fields[1]) && strings.TrimRight(fields[0], separators) == fields[0] {
			return 0 // an ID and its weight, whatever the ID contains
		}
		for _, separator := range separators {
			if cells := splitCSV(text, separator); len(cells) > 1 {
				if _, err := parseWeight(cells[1]); err == nil || cells[1] == "" && separator != '|' {
					return separator
				}
			}
		}
	}
	if quoted {
		return ','
	}
	return 0
}

// plain reads one node per line: id, weight, zone.
func (p *parser) plain(text string) error {
	p.top.Form, p.top.how = Text, "lines of id [weight] [zone]"
	last, title := -1, "" // the previous node's line, and its text if it starts a group
	for l := range lines(text) {
		fields := strings.Fields(uncommented(l.text))
		if len(fields) == 0 {
			p.top.Skipped++
			continue
		}
		if title != "" && isTitle(title, fields[0]) {
			p.warn("line %d may be a header or a title but is read as the node %s; to confirm the ID, add a space and its weight", last, textfile.Excerpt(title))
		}
		if title = ""; l.number > last+1 && len(fields) == 1 {
			title = fields[0]
		}
		last = l.number
		if err := p.plainNode(l, fields); err != nil {
			return err
		}
	}
	return nil
}

// plainNode adds the node of a line that has the given words.
func (p *parser) plainNode(l line, words []string) error {
	id := words[0]
	if err := notANode(l.text); err != nil {
		return p.onLine(l.number, err)
	}
	if len(words) > 3 {
		return p.onLine(l.number, fmt.Errorf("%d fields; want id, weight, zone", len(words)))
	}
	if err := p.checkID(l.number, id, true); err != nil {
		return err
	}
	if err := p.addFields(l.number, fields{partID: id, partWeight: cell(words, 1), partZone: cell(words, 2)}, fields{}); err != nil {
		return err
	}
	p.checkPort(l.number)
	if len(words) == 1 {
		p.checkSeparators(l.number, id)
	}
	if serverPattern.MatchString(id) {
		p.warn("line %d looks like twemproxy's host:port:weight but is read as the ID %s", l.number, textfile.Excerpt(id))
	}
	return nil
}

var (
	// jsonStart matches the start of a JSON object or array with a string in it.
	jsonStart = regexp.MustCompile(`^[ \t]*[\[{][\s\[{]*"`)
	// iniSection matches a line such as [cache] that is neither JSON nor an IPv6 address.
	iniSection = regexp.MustCompile(`^\s*\[(\w[\w. -]*(:vars|:children)?)\][ \t]*([#;].*)?(\n|$)`)
	// yamlLine matches a list item, a key, or the start of a document.
	yamlLine = regexp.MustCompile(`^(- +\S|[\w.-]+:$|[\w.-]+: +[^\d\s]|---$)`)
	// heading matches a rule, or a title between such characters.
	heading = regexp.MustCompile(`^[-=*_]{2,}( .* [-=*_]{2,})?$`)
)

// notANode returns an error if a line gives a file a structure that a list lacks.
func notANode(text string) error {
	const advice = "; list only the nodes, one per line, or add a space and a weight if this is an ID"
	switch text = strings.TrimSpace(uncommented(text)); {
	case iniSection.MatchString(text):
		return fmt.Errorf("%s starts a group, as in an INI file or an Ansible inventory"+advice, textfile.Excerpt(text))
	case yamlLine.MatchString(text):
		return fmt.Errorf("%s looks like YAML or the title of a section"+advice, textfile.Excerpt(text))
	case heading.MatchString(text):
		return fmt.Errorf("%s looks like the heading of a section"+advice, textfile.Excerpt(text))
	}
	return nil
}

// checkPort warns if the last node's weight, which has no column name, may be a port.
func (p *parser) checkPort(line int) {
	if n := p.top.Nodes[len(p.top.Nodes)-1]; portLike(n) {
		p.warn("the weight %d on line %d looks like a port; if it is one, write %s; if not, add the header line \"id weight\"",
			n.Weight, line, textfile.Excerpt(net.JoinHostPort(n.ID, strconv.Itoa(n.Weight))))
	}
}

func portLike(n hashring.Node) bool {
	_, _, err := net.SplitHostPort(n.ID)
	return err != nil && (n.Weight == 80 || n.Weight == 443 || n.Weight > 1024 && n.Weight < 1<<16)
}

var (
	decimal = regexp.MustCompile(`^[-+]?\d+([.,]\d+)?([eE][-+]?\d+)?$`)
	grouped = regexp.MustCompile(`^[1-9]\d{0,2}[.,]\d{3}$`)
)

// parseWeight parses a whole number. Spreadsheets may write it as 2.0, 2,00 or
// 2.00E+00.
func parseWeight(text string) (int, error) {
	weight, err := strconv.Atoi(text)
	switch {
	case err == nil:
		return weight, nil
	case grouped.MatchString(text):
		return 0, fmt.Errorf("weight %q is ambiguous; write it without a decimal or thousands separator: %w", text, hashring.ErrWeight)
	case !decimal.MatchString(text):
		return 0, fmt.Errorf("weight %s is not a number", textfile.Excerpt(text))
	}
	f, _ := strconv.ParseFloat(strings.Replace(text, ",", ".", 1), 64) // infinite if out of range
	if f != math.Trunc(f) || math.Abs(f) >= math.MaxInt {
		return 0, fmt.Errorf("weight %s: want a whole number from 1 to %d: %w", textfile.Excerpt(text), hashring.MaxWeight, hashring.ErrWeight)
	}
	return int(f), nil
}
