package topology

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/clusterluck/clusterluck/hashring"
	"github.com/clusterluck/clusterluck/internal/textfile"
)

// A placement is the ring's options in the JSON output of clusterluck.
type placement struct {
	Layout    *hashring.Layout `json:"layout"`
	PerWeight int              `json:"points_per_weight"`
}

// fromCluster records that the nodes are the members of a cluster, with the options
// in c, or else a cluster's defaults. Flags may override either.
func (p *parser) fromCluster(c placement) error {
	t := &p.top
	t.Cluster = true
	if c.Layout != nil {
		t.Options.Layout = *c.Layout
	}
	if t.Options.Points = c.PerWeight; c.PerWeight == 0 && t.Options.Layout == hashring.V1 {
		t.Options.Points = memberPoints
	}
	if _, err := hashring.New(t.Options); err != nil {
		return p.onLine(0, err)
	}
	return nil
}

// findClusterTable returns the clusterluck command whose output starts with head, or "", and the
// header of its table.
func findClusterTable(head []line) (command string, header line) {
	for i := range head {
		// A sentence may precede the table, and several in the output of status.
		if command := clusterCommand(head, i); command != "" && i <= 1 || command == "status" {
			return command, head[i]
		}
	}
	return "", line{}
}

// clusterCommand returns the clusterluck command that prints the table whose header is
// head[i], or "".
func clusterCommand(head []line, i int) string {
	names := phrase.FindAllString(head[i].text, -1)
	starts := func(want ...string) bool { return len(names) >= len(want) && slices.Equal(names[:len(want)], want) }
	only := func(want ...string) bool {
		return starts(want...) && !slices.ContainsFunc(names[len(want):], func(s string) bool { return s != "WEIGHT" && s != "LAYOUT" })
	}
	switch {
	case starts("NODE", "STATE", "WEIGHT", "OWNS"):
		return "status"
	case starts("NODE", "STATE", "WEIGHT", "ZONE"):
		return "members"
	case starts("NODE", "WEIGHT", "POINTS", "OWNS"):
		return "ring"
	case starts("NODE", "RING", "MEMBERS"):
		return "check"
	case only("KEY", "NODE", "HOST", "PORT"):
		return "inspect"
	}
	// The other headers are not unique to clusterluck, so also require its
	// right-aligned numbers.
	if i+1 == len(head) || !strings.Contains(head[i].text, "  ") {
		return ""
	}
	aligned := func(name string) bool {
		end, row := strings.Index(head[i].text, name)+len(name), []rune(head[i+1].text+" ")
		return end < len(row) && row[end] == ' ' && integer(string(row[end-1]))
	}
	switch {
	case only("NODE", "HOST", "PORT") && aligned("PORT"):
		return "nodes"
	case only("NODE", "WEIGHT") && aligned("WEIGHT"):
		return "weights"
	}
	return ""
}

// clusterTable reads the table that a clusterluck command printed below header. Its
// columns are at least two spaces apart.
func (p *parser) clusterTable(text, command string, header line) error {
	p.top.Form, p.top.how = Table, "the table of clusterluck "+command
	p.identified = true
	names := phrase.FindAllString(header.text, -1)
	p.top.ZonesUnknown = !slices.Contains(names, "ZONE")

	var c placement
	var points []vertex
	previous := header.number
	for l := range lines(text) {
		cells := clusterCells(names, l.text)
		if l.number <= header.number || len(cells) == 0 || belowTable(command, names, cells, l.number > previous+1) {
			if l.number != header.number {
				p.top.Skipped++
			}
			continue
		}
		previous = l.number
		row, err := clusterRow(names, cells)
		if err == nil && row["LAYOUT"] != "" {
			c, err = parsePlacement(row["LAYOUT"])
		}
		if err != nil {
			return p.onLine(l.number, err)
		}
		f := fields{partID: row["NODE"], partWeight: cmp.Or(row["WEIGHT"], strconv.Itoa(rfactor)), partZone: row["ZONE"]}
		if command == "inspect" {
			points = append(points, vertex{row["KEY"], member{ID: row["NODE"]}})
		} else if err := p.addFields(l.number, f, fields{}); err != nil {
			return err
		}
	}
	if command == "inspect" {
		return p.points(points)
	}
	return p.fromCluster(c)
}

// clusterCells splits a line below a header with the given names. The column POOLS is free text,
// because the name of a pool may contain "#" or several spaces.
func clusterCells(names []string, text string) []string {
	cells := phrase.FindAllString(uncommented(text), -1)
	pools := slices.Index(names, "POOLS")
	if pools < 0 || len(cells) < pools {
		return cells
	}
	if pools == len(names)-1 {
		return phrase.FindAllString(text, len(names))
	}

	// Only LAYOUT follows POOLS, so it is the last cell of that form.
	all := phrase.FindAllString(text, -1)
	for i := len(all) - 1; i > pools; i-- {
		layout := strings.TrimSpace(uncommented(all[i]))
		if _, err := parsePlacement(layout); err == nil {
			return append(all[:pools+1], layout)
		}
	}
	return cells
}

// belowTable reports whether a line is part of the notes or further tables that a command prints
// below its table, whose columns have the given names. Gap reports that the line does not directly
// follow a row.
func belowTable(command string, names, cells []string, gap bool) bool {
	switch command {
	case "check":
		return gap
	case "status":
		const owns = 3 // the index of the column OWNS
		member := len(cells) == len(names) && integer(cells[owns-1]) && strings.HasSuffix(cells[owns], "%")
		sentence := len(cells) == 1 && strings.Contains(cells[0], " ")
		return sentence || gap && !member && !slices.Equal(cells, names)
	}
	return false
}

// clusterRow returns the cells of a row by the names of their columns.
func clusterRow(names, cells []string) (map[string]string, error) {
	const idColumns = 48                                                              // clusterluck replaces the middle of a wider ID with "..."
	optional := max(slices.Index(names, "ZONE"), slices.Index(names, "CANNOT REACH")) // no table has both
	if optional >= 0 && len(cells) == len(names)-1 {
		cells = slices.Insert(cells, optional, "-")
	}
	if len(cells) != len(names) {
		return nil, fmt.Errorf("got %d columns, want the %d of clusterluck's table, at least two spaces apart", len(cells), len(names))
	}
	if slices.Equal(cells, names) {
		return nil, errors.New("a second table starts here; keep one")
	}
	row := make(map[string]string, len(names))
	for i, name := range names {
		if name != "ZONE" || cells[i] != "-" {
			row[name] = cells[i]
		}
	}
	if id := row["NODE"]; strings.Contains(id, `\`) || strings.Contains(id, "...") && len(id) >= idColumns {
		return nil, fmt.Errorf("the table shortens or escapes the ID %s; run clusterluck with -o json", textfile.Excerpt(id))
	}
	return row, nil
}

// parsePlacement parses a cell of the LAYOUT column, such as "v1/100".
func parsePlacement(cell string) (placement, error) {
	name, points, _ := strings.Cut(cell, "/")
	layout, err := hashring.ParseLayout(name)
	n, _ := strconv.Atoi(points)
	if err == nil && n < 1 {
		err = fmt.Errorf("invalid layout %s, want a name and points, such as v1/54", textfile.Excerpt(cell))
	}
	return placement{&layout, n}, err
}
