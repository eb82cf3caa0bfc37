package topology

import (
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/clusterluck/clusterluck/cmd/ringbench/internal/zones"
	"github.com/clusterluck/clusterluck/internal/textfile"
)

// suspectIDs lists text that is a valid ID, but more likely another tool's syntax.
var suspectIDs = []struct {
	what    string
	pattern *regexp.Regexp
}{
	{"a range of hosts", regexp.MustCompile(`^[^[].*\[\w+[-:]\w+[],:]|\{\w+\.\.\w+\}`)},
	{"a quoted string", regexp.MustCompile("^['`\"].*['`\"],?$")},
	{"a name with a mark", regexp.MustCompile(`^[*>].|.[*+!]$|.\(.+\)$`)},
	{"a comment", regexp.MustCompile(`^(//|/\*|--)`)},
	{"an address with further fields", regexp.MustCompile(`^[\w.-]*[g-z.][\w.-]*:\d{2,5}:[^:]+:`)},
	{"a group of nodes, as Ceph numbers them", regexp.MustCompile(`^-\d+$`)},
}

var (
	// label matches a YAML key, or the start of a message such as "Warning: ...".
	label = regexp.MustCompile(`^[\w.-]+:$`)
	// addressList matches a cell that starts with two addresses: IPv4, or any host with a port.
	addressList = regexp.MustCompile(`^((\d+(\.\d+){3}(:\d+)?|[a-zA-Z][\w.-]*:\d{2,5}|\[[[:xdigit:]:.]+\]:\d+)([,; ]+|$)){2}`)
	// resource matches the kind in a name that kubectl prints.
	resource = regexp.MustCompile(`^(pod|node|service|endpoints|\w+\.(apps|batch))/`)
)

// checkID warns if an ID in a list or a table is probably not the name of a node, and
// returns an error if it is a label. Only an ID that starts its line can be one.
func (p *parser) checkID(line int, id string, startsLine bool) error {
	if !strings.ContainsAny(id, "[{'`\"/:*>+!(") && !strings.HasPrefix(id, "-") {
		return nil // without matching every pattern
	}
	if startsLine && label.MatchString(id) {
		return p.onLine(line, fmt.Errorf("%s looks like a YAML key or a label; remove the colon or the line, or use JSON if this is an ID", textfile.Excerpt(id)))
	}
	const format = "line %d looks like %s but is read as the single ID %s; JSON confirms an ID"
	for _, s := range suspectIDs {
		if s.pattern.MatchString(id) {
			p.warn(format, line, s.what, textfile.Excerpt(id))
		}
	}
	if kind := resource.FindString(id); kind != "" && len(p.top.Nodes) > 0 && !strings.HasPrefix(p.top.Nodes[0].ID, kind) {
		p.warn(format, line, "another kind of resource than the first node", textfile.Excerpt(id))
	}
	return nil
}

// checkZones warns of zones that are probably misspellings of each other.
func (p *parser) checkZones() {
	var names []string
	for _, n := range p.top.Nodes {
		if n.Zone != "" {
			names = append(names, n.Zone)
		}
	}
	if alike := zones.Lookalikes(names); len(alike) > 0 {
		p.warn("zones that differ only in case, white space or punctuation count as separate ones, so two replicas may share a real one: %q", alike)
	}
}

// groupColumns are the normalized names of columns that kubectl prints only for objects
// that stand for several servers, such as services and deployments.
var groupColumns = []string{"endpoints", "clusterip", "uptodate", "desired"}

// checkRow warns if a row of a table is probably not the node that was just read from it.
// Gap reports that an empty row precedes it.
func (p *parser) checkRow(line int, cells []string, h *header, gap bool) {
	n := p.top.Nodes[len(p.top.Nodes)-1]
	name := h.names[h.id]
	switch {
	case p.selecting && len(cells) != len(h.names):
		p.warn("line %d has %d columns instead of %d; check that it is the node %s of weight %d", line, len(cells), len(h.names), textfile.Excerpt(n.ID), n.Weight)
	case p.selecting:
	case h.line == 0:
		p.checkPort(line)
	case len(h.names) > 1 && strings.HasSuffix(strings.ToLower(name), "s") && integer(n.ID):
		p.warn("the column %s may hold counts but is read as IDs; --id-field selects the column of IDs", textfile.Excerpt(name))
	}
	if gap && filled(cells) == 1 && len(h.names) > 1 {
		p.warn("line %d may be the title of a section but is read as the node %s", line, textfile.Excerpt(n.ID))
	}
	for i, name := range h.names[:min(len(h.names), len(cells))] {
		byName := len(p.top.Nodes) == 1 && slices.Contains(groupColumns, normalize(name))
		if byName || strings.ContainsAny(cells[i], ",; ") && addressList.MatchString(cells[i]) {
			p.warn("the column %s suggests that line %d describes several servers, but it is read as the single node %s; list one server per line",
				textfile.Excerpt(name), line, textfile.Excerpt(n.ID))
		}
	}
}

// checkSeparators warns if the only field of a line is probably a setting, a row of CSV
// or several nodes.
func (p *parser) checkSeparators(line int, id string) {
	const format = "line %d looks like %s but is read as the single ID %s; list one node per line, " +
		"or select a column with --id-field; to confirm the ID, add a space and its weight"
	switch {
	case strings.ContainsAny(id, separators):
		p.warn(format, line, "CSV or several nodes", textfile.Excerpt(id))
	case strings.ContainsAny(id, `="`) || strings.HasSuffix(id, "]") && !strings.HasPrefix(id, "["):
		p.warn(format, line, "a setting or a pattern", textfile.Excerpt(id))
	}
}

// isTitle reports whether the first line of a group is a word that is written unlike
// the node below it.
func isTitle(first, next string) bool {
	const upper = "ABCDEFGHIJKLMNOPQRSTUVWXYZ_"
	if first == "localhost" || strings.Trim(strings.ToUpper(first), upper) != "" {
		return false
	}
	return strings.ContainsAny(next, "0123456789.") || len(first) > 1 && first == strings.ToUpper(first) && next != strings.ToUpper(next)
}
