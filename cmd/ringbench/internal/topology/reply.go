package topology

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/clusterluck/clusterluck/hashring"
	"github.com/clusterluck/clusterluck/internal/escape"
	"github.com/clusterluck/clusterluck/internal/textfile"
)

// rfactor is the default number of points per node in the JavaScript library.
const rfactor = 3

// memberPoints is a cluster's default number of points per unit of weight in layout
// v1.
const memberPoints = 54

// A member is a node as clusterluck prints it.
type member struct {
	ID   string `json:"id"`
	Host string `json:"host"`
	Port int    `json:"port"`
}

// A vertex is one point of the tree that clusterluck inspect prints.
type vertex struct {
	Key   string `json:"key"`
	Value member `json:"value"`
}

var errReply = errors.New("this reply contains no topology; use the output of clusterluck inspect, nodes or weights")

// reply reads the JSON reply of a clusterluck command.
func (p *parser) reply(keys map[string]json.RawMessage) error {
	p.identified = keys["data"] != nil || keys["error"] != nil
	p.top.ZonesUnknown = true // the replies are those of the JavaScript library, which has no zones
	var failed struct {
		Message string `json:"message"`
	}
	if string(keys["ok"]) != "true" {
		// Treat an error reply without a message like any other unrecognized reply.
		if json.Unmarshal(keys["error"], &failed) != nil || failed.Message == "" {
			return p.at(0, errReply)
		}
		return p.at(0, fmt.Errorf("the input is an error reply: %s", escape.Terminal(failed.Message)))
	}
	data := bytes.TrimSpace(keys["data"])
	if bytes.HasPrefix(data, []byte("[")) {
		return p.members(data)
	}
	var fields map[string]json.RawMessage
	if json.Unmarshal(data, &fields) != nil || fields == nil {
		return p.at(0, errReply)
	}
	if fields["tree"] != nil {
		return p.tree(fields["tree"])
	}
	return p.weighed(data, fields)
}

// members reads clusterluck nodes. The reply has neither weights nor a layout, but it
// lists the nodes in the order of their first points, which tests an assumption.
func (p *parser) members(data []byte) error {
	p.top.Form, p.top.how, p.top.assumed = Nodes, "the reply of clusterluck nodes", true
	var list []member
	if err := json.Unmarshal(data, &list); err != nil {
		return p.at(0, fmt.Errorf("data: %w", err))
	}
	for _, m := range list {
		if line, twice := p.seen[m.ID]; twice && line == 0 {
			p.note("node %q is listed twice with different addresses; counting it once", m.ID)
			continue
		}
		if err := p.add(0, hashring.Node{ID: m.ID, Weight: rfactor}); err != nil {
			return err
		}
	}
	const advice = "clusterluck members has both"
	switch {
	case p.ordered(hashring.Options{Points: memberPoints}):
	case p.ordered(hashring.Options{Layout: hashring.Clusterluck}):
		p.top.Options.Layout = hashring.Clusterluck
	default:
		p.warn("this reply has no weights or layout, and unless it was edited, its order shows that the default weight %d or the layout is wrong; %s",
			rfactor, advice)
		return p.fromCluster(placement{})
	}
	p.note("this reply has no weights or layout: assuming the default weight %d; %s", rfactor, advice)
	return p.fromCluster(placement{})
}

// ordered reports whether the nodes are in the order of their first points under o. It
// examines only the first few.
func (p *parser) ordered(o hashring.Options) bool {
	nodes := p.top.Nodes[:min(len(p.top.Nodes), 100)]
	r, err := hashring.New(o, nodes...)
	if err != nil {
		return false
	}
	seen := make(map[string]bool)
	for point := range r.All() {
		if !seen[point.Node] && nodes[len(seen)].ID != point.Node {
			return false
		}
		seen[point.Node] = true
	}
	return true
}

// weighed reads clusterluck weights, which sorts the IDs. The JavaScript library, which
// has only its own layout, does not.
func (p *parser) weighed(data []byte, fields map[string]json.RawMessage) error {
	p.top.Form, p.top.how, p.top.assumed = Weighed, "the reply of clusterluck weights", true
	dec := json.NewDecoder(bytes.NewReader(data))
	_, _ = dec.Token() // the caller has decoded this object, so nothing fails
	for _, id := range slices.Sorted(maps.Keys(fields)) {
		weight := 0
		if json.Unmarshal(fields[id], &weight) != nil {
			return p.at(0, errReply)
		}
		if err := p.add(0, hashring.Node{ID: id, Weight: weight}); err != nil {
			return err
		}
		if listed, _ := dec.Token(); listed != id {
			p.top.Options.Layout = hashring.Clusterluck
		}
		_ = dec.Decode(new(json.RawMessage))
	}
	p.note("this reply has no layout, so it is assumed; clusterluck members has it")
	return p.fromCluster(placement{})
}

// tree reads clusterluck inspect: every point of the ring.
func (p *parser) tree(data []byte) error {
	p.top.how = "the reply of clusterluck inspect"
	var points []vertex
	if err := json.Unmarshal(data, &points); err != nil {
		return p.at(0, fmt.Errorf("data.tree: %w", err))
	}
	return p.points(points)
}

// points derives the nodes and the options from every point of a ring.
func (p *parser) points(points []vertex) error {
	p.top.Form = Inspect
	p.top.Options = hashring.Options{Points: 1}
	if len(points) == 0 {
		return nil // no nodes, which Parse reports
	}
	switch len(points[0].Key) {
	case len("0123456789a"):
		p.top.Stated = Stated{Layout: true, Points: true}
	case 44: // base64 of a SHA-256
		p.top.Options.Layout = hashring.Clusterluck
		p.top.Stated = Stated{Layout: true, Points: true, Probes: true}
	default:
		return p.at(0, fmt.Errorf("key %.60q matches neither layout: v1 uses 11 hex digits, and clusterluck uses 44 base64 characters", points[0].Key))
	}
	weights := make(map[string]int)
	var ids []string
	for _, v := range points {
		if weights[v.Value.ID]++; weights[v.Value.ID] == 1 {
			ids = append(ids, v.Value.ID)
		}
	}
	for _, id := range ids {
		if err := p.add(0, hashring.Node{ID: id, Weight: weights[id]}); err != nil {
			return err
		}
	}
	p.wholeUnits()
	return p.compare(points)
}

// wholeUnits converts v1 weights from points to units of a cluster's or hashring's
// default number of points, if all are divisible by it. The ring's points do not
// change.
func (p *parser) wholeUnits() {
	if p.top.Options.Layout != hashring.V1 {
		return
	}
	p.note("the output of clusterluck inspect has no probe count: assuming 1 unless --probes is set")
	for _, unit := range []int{memberPoints, hashring.DefaultPoints} {
		if slices.ContainsFunc(p.top.Nodes, func(n hashring.Node) bool { return n.Weight%unit != 0 }) {
			continue
		}
		p.top.Options.Points = unit
		for i := range p.top.Nodes {
			p.top.Nodes[i].Weight /= unit
		}
		return
	}
}

// compare checks the listed points against those that the layout generates for
// these nodes. A partial mismatch is noted, and a complete mismatch is an error.
func (p *parser) compare(points []vertex) error {
	r, err := p.top.Ring()
	if err != nil {
		return err
	}
	type pair struct{ key, node string }
	want := make(map[pair]bool, len(points))
	for point := range r.All() {
		want[pair{point.Label, point.Node}] = true
	}
	wrong := slices.DeleteFunc(slices.Clone(points), func(v vertex) bool { return want[pair{v.Key, v.Value.ID}] })
	if len(wrong) == 0 {
		return nil
	}
	first := fmt.Sprintf("%d of %d keys do not match the points that layout %v computes for these nodes; first mismatch: %s of node %q",
		len(wrong), len(points), p.top.Options.Layout, wrong[0].Key, wrong[0].Value.ID)
	if len(wrong) == len(points) {
		return p.at(0, errors.New(first))
	}
	p.note("%s: the result uses the computed points, not the listed ones", first)
	return nil
}

// maxNotes keeps a remark about every row from flooding the terminal.
const maxNotes = 20

// warn adds a warning, at most once per format string.
func (p *parser) warn(format string, args ...any) {
	if !p.warned[format] {
		p.warned[format] = true
		p.note("warning: "+format, args...)
	}
}

func (p *parser) note(format string, args ...any) {
	if len(p.top.Notes) == maxNotes {
		return
	}
	p.top.Notes = append(p.top.Notes, textfile.Shorten(fmt.Sprintf(format, args...)))
}
