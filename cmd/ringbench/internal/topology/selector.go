package topology

import (
	"cmp"
	"errors"
	"fmt"
	"net"
	"slices"
	"strconv"
	"strings"

	"github.com/clusterluck/clusterluck/hashring"
	"github.com/clusterluck/clusterluck/internal/textfile"
)

// Selectors locate the parts of a node in each record of an input. Each is the name or
// number of a column, or a JSON path. An empty one stands for a field with a usual name.
// If Port is set, the ID is host:port. The zero value selects nothing.
type Selectors struct{ ID, Port, Weight, Zone string }

// fields holds a selector, or the text that it selects, for each of the parts below.
type fields [4]string

const (
	partID = iota
	partPort
	partWeight
	partZone
)

// errNoField reports that no record has the selected fields.
var errNoField = errors.New("no record has the selected fields")

// reselect reads the input again with selectors. P has read it without them, and failed
// with usualErr unless that is nil.
func (p *parser) reselect(s Selectors, usualErr error) (*Topology, error) {
	q := newParser(p.name, "", p.data)
	q.selecting = true
	q.weightSelected = s.Weight != ""
	read := q.selectColumns
	if isJSON(p.data) {
		read = q.selectPaths
	}
	if p.top.Form == JSON {
		q.top.Options, q.top.Stated, q.top.Cluster = p.top.Options, p.top.Stated, p.top.Cluster
		q.top.ZonesUnknown = p.top.Cluster && s.Zone == "" // the paths may pass over the zones
	}
	err := q.explain(read(fields{s.ID, s.Port, s.Weight, s.Zone}))
	if usualErr == nil && len(p.top.Nodes) > 0 && errors.Is(err, errNoField) {
		p.top.Unselected = err
		p.weightSelected = q.weightSelected
		return p.result(nil)
	}
	return q.result(err)
}

// addFields adds the node whose parts have the text f in the fields that s names.
func (p *parser) addFields(line int, f, s fields) (err error) {
	n := hashring.Node{ID: f[partID], Zone: f[partZone]}
	if n.Weight, err = parseWeight(cmp.Or(f[partWeight], "1")); err != nil {
		return p.onLine(line, err)
	}
	if p.selecting && s[partWeight] != "" && f[partWeight] == "" {
		p.warn("the node on line %d has no weight in %s; using 1", line, textfile.Excerpt(s[partWeight]))
	}
	if s[partPort] != "" {
		if n.ID, err = joinPort(n.ID, f[partPort]); err != nil {
			return p.onLine(line, err)
		}
	}
	return p.add(line, n)
}

// joinPort returns host:port, with an IPv6 address in brackets.
func joinPort(host, port string) (string, error) {
	n, err := parseWeight(port) // spreadsheets write all numbers alike
	if err != nil || n < 1 || n >= 1<<16 || host == "" || strings.Count(host, ":") == 1 {
		return "", fmt.Errorf("got the host %s and the port %s, want a host without a port, and 1 to 65535", textfile.Excerpt(host), textfile.Excerpt(port))
	}
	return net.JoinHostPort(strings.Trim(host, "[]"), strconv.Itoa(n)), nil
}

// describe states which fields the selectors f read.
func (f fields) describe() string {
	text := "IDs from " + textfile.Excerpt(f[partID])
	if f[partPort] != "" {
		text += " and " + textfile.Excerpt(f[partPort])
	}
	if f[partWeight] != "" {
		text += ", weights from " + textfile.Excerpt(f[partWeight])
	} else {
		text += ", weight 1 for all nodes"
	}
	if f[partZone] != "" {
		text += ", zones from " + textfile.Excerpt(f[partZone])
	}
	return text
}

// previewMax is the number of columns or paths that a preview shows.
const previewMax = 60

// explain adds a preview of the input to err, unless its shape is not the problem.
func (p *parser) explain(err error) error {
	var e *Error
	if p.identified || !errors.As(err, &e) {
		return err
	}
	badValue := errors.Is(err, hashring.ErrDuplicate) || errors.Is(err, hashring.ErrWeight) || errors.Is(err, hashring.ErrID)
	if badValue && len(p.top.Nodes) > 0 && p.top.Form != Table {
		return err // the earlier nodes were fine
	}
	preview := p.previewColumns
	if isJSON(p.data) {
		preview = p.previewPaths
	} else if p.lacksRows() {
		e.Advice = []string{"convert the file to JSON, or to one node per line as id [weight] [zone]"}
		return e
	}
	if e.Advice = preview(); e.Advice != nil {
		e.Advice = append(e.Advice, "select fields with --id-field (or two, as HOST,PORT), --weight-field and --zone-field; ringbench plan --help lists the formats that need none")
	}
	return e
}

// lacksRows reports whether the input is mostly YAML or a single line, so that no column holds
// the nodes.
func (p *parser) lacksRows() bool {
	_, head, _ := p.head()
	rows := slices.DeleteFunc(slices.Clone(head), func(l line) bool {
		text := strings.TrimSpace(l.text)
		word, _, _ := strings.Cut(text, " ")
		return yamlLine.MatchString(text) || label.MatchString(word)
	})
	// Tabs or quotes mark a single line as one record.
	oneLine := len(head) == 1 && !p.selecting && !strings.ContainsAny(head[0].text, "\t\"")
	return oneLine || 2*len(rows) < len(head)
}
