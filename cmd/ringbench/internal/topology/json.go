package topology

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math"
	"reflect"
	"strconv"
	"strings"
	"unicode/utf8"

	"github.com/clusterluck/clusterluck/hashring"
	"github.com/clusterluck/clusterluck/internal/textfile"
)

// json reads any of the JSON forms. The input has passed checkJSON, so decoding can fail
// only on a value of the wrong type.
func (p *parser) json() error {
	p.top.Form, p.top.how = JSON, "JSON"
	dec := p.decoder()
	var keys map[string]json.RawMessage
	_ = dec.Decode(&keys) // an array has no keys
	switch {
	case keys["id"] != nil:
		p.top.how = "JSON Lines"
		return p.sequence(p.decoder())
	case dec.More():
		return p.at(p.next(dec), errors.New("unexpected data after the topology"))
	case keys == nil:
		return p.nodes(p.decoder())
	case keys["ok"] != nil:
		return p.reply(keys)
	case keys["partitions"] != nil && keys["assignment"] != nil:
		return p.partitionTable((*hashring.PartitionTable).UnmarshalJSON)
	case keys["replicas"] != nil && bytes.HasPrefix(keys["partitions"], []byte("[")):
		return p.assignment()
	case keys["fingerprint"] != nil && keys["nodes"] != nil:
		return p.ring()
	}
	p.report = keys["agree"] != nil
	return p.object()
}

func (p *parser) decoder() *json.Decoder { return json.NewDecoder(bytes.NewReader(p.data)) }

// checkJSON returns an error unless the input is a sequence of JSON values.
func (p *parser) checkJSON() error {
	// Decoding would replace the bytes, and so change the IDs.
	if !utf8.Valid(p.data) {
		return p.at(bytes.IndexRune(p.data, utf8.RuneError), errors.New("invalid UTF-8 in JSON; save the file as UTF-8"))
	}
	for dec := p.decoder(); ; {
		start := dec.InputOffset()
		switch err := dec.Decode(new(json.RawMessage)); {
		case err == io.EOF:
			return nil
		case errors.As(err, new(*json.SyntaxError)):
			return p.syntaxError(int(start+textfile.SyntaxOffset(p.data[start:])), err)
		case err != nil:
			return p.at(len(p.data), errors.New("unexpected end of JSON; is the file truncated?"))
		}
	}
}

// syntaxError adds a position and the likely cause to a syntax error at an offset.
func (p *parser) syntaxError(offset int, err error) error {
	if b := p.data[offset]; b == '/' || b == '#' {
		err = fmt.Errorf("%w; JSON has no comments", err)
	} else if p.data[0] == '[' && !bytes.ContainsAny(p.data[:offset], `"{`) {
		err = fmt.Errorf("%w; a file that starts with [ is read as JSON, unless its first line is an IPv6 address or a # comment", err)
	}
	return p.at(offset, err)
}

// object reads {"nodes": [...], "options": {...}}, or the report of clusterluck status or check.
func (p *parser) object() error {
	dec := p.decoder()
	_, _ = dec.Token()
	for dec.More() {
		var err error
		switch name, _ := dec.Token(); {
		case name == "nodes", p.report && name == "members":
			err = p.nodes(dec)
		case p.report:
			err = dec.Decode(new(json.RawMessage))
		case name == "options":
			err = p.options(dec)
		default:
			err = p.at(int(dec.InputOffset()), fmt.Errorf("unknown field %q; a topology has nodes and options", name))
		}
		if err != nil {
			return err
		}
	}
	if !p.report {
		return nil
	}
	var c placement
	if err := json.Unmarshal(p.data, &c); err != nil {
		return p.onLine(0, err)
	}
	p.top.how = "the JSON of clusterluck"
	if err := p.listedZones(); err != nil {
		return err
	}
	return p.fromCluster(c)
}

// listedZones takes the zones from the report of clusterluck check, in which each node lists the
// members that it knows. The report of status has no such lists.
func (p *parser) listedZones() error {
	var report struct {
		Nodes []struct{ Listed []struct{ ID, Zone string } }
	}
	_ = json.Unmarshal(p.data, &report) // a list of another shape leaves the zones unknown

	zoneOf := make(map[string]string)
	for _, witness := range report.Nodes {
		for _, m := range witness.Listed {
			zone, known := zoneOf[m.ID]
			if !known {
				zoneOf[m.ID] = m.Zone
			} else if zone != m.Zone {
				p.warn("the members disagree on the zone of node %s; using the first that is listed", textfile.Excerpt(m.ID))
			}
		}
	}

	p.top.ZonesUnknown = len(zoneOf) == 0
	for i, n := range p.top.Nodes {
		p.top.Nodes[i].Zone = cmp.Or(n.Zone, zoneOf[n.ID])
		if err := p.check(p.top.Nodes[i]); err != nil {
			return p.onLine(0, err)
		}
	}
	return nil
}

// A whole is an integer that JSON may spell as 54.0.
type whole int

func (w *whole) UnmarshalJSON(data []byte) error {
	f, err := strconv.ParseFloat(string(data), 64)
	if err != nil || f != math.Trunc(f) || math.Abs(f) > math.MaxInt32 {
		return fmt.Errorf("got %.40s, want a whole number", data)
	}
	*w = whole(f)
	return nil
}

func (p *parser) options(dec *json.Decoder) error {
	var in struct {
		Points *whole           `json:"points"`
		Probes *whole           `json:"probes"`
		Layout *hashring.Layout `json:"layout"`
	}
	start := p.next(dec)
	if err := decodeStrict(dec, &in); err != nil {
		return p.at(start, err)
	}
	t := &p.top
	t.Stated = Stated{Layout: in.Layout != nil, Points: in.Points != nil, Probes: in.Probes != nil}
	t.Options.Points = int(*cmp.Or(in.Points, new(whole)))
	t.Options.Probes = int(*cmp.Or(in.Probes, new(whole)))
	t.Options.Layout = *cmp.Or(in.Layout, new(hashring.Layout))
	if _, err := hashring.New(t.Options); err != nil {
		p.identified = true
		return p.at(start, err)
	}
	return nil
}

// nodes reads an array of ids, or of objects.
func (p *parser) nodes(dec *json.Decoder) error {
	start := p.next(dec)
	if open, _ := dec.Token(); open != json.Delim('[') {
		return p.at(start, errors.New(`want nodes as a list, such as ["a", {"id": "b", "weight": 2, "zone": "eu"}]`))
	}
	err := p.sequence(dec)
	_, _ = dec.Token()
	return err
}

// sequence reads a node from each value up to the end of an array or of the input.
func (p *parser) sequence(dec *json.Decoder) error {
	for dec.More() {
		at := p.next(dec)
		var raw json.RawMessage
		_ = dec.Decode(&raw)
		n, err := p.decodeNode(raw)
		if err != nil {
			return p.at(at, err)
		}
		if err := p.add(p.lineAt(at), n); err != nil {
			return p.at(at, errors.Unwrap(err))
		}
	}
	return nil
}

func (p *parser) decodeNode(raw []byte) (n hashring.Node, err error) {
	if n.Weight = 1; raw[0] == '"' {
		return n, json.Unmarshal(raw, &n.ID)
	}
	if raw[0] != '{' {
		return n, fmt.Errorf("got %s, want a node as a string or an object", textfile.Excerpt(string(raw)))
	}
	var in struct {
		hashring.Node
		Weight json.RawMessage `json:"weight"`
	}
	if err = decodeStrict(json.NewDecoder(bytes.NewReader(raw)), &in); err != nil {
		// The objects that clusterluck prints have more fields, and may gain others.
		var m struct {
			placement
			ID, Zone, Addr, Status string
			Weight                 json.RawMessage
			Points                 int
			Owns                   *float64
		}
		if json.Unmarshal(raw, &m) != nil || !p.report && m.Owns == nil && (m.Addr == "" || m.Status == "") {
			return n, err
		}
		if m.Weight == nil || string(m.Weight) == "null" {
			return n, errors.New("missing weight; use the output of clusterluck members")
		}
		in.Node, in.Weight, p.top.how = hashring.Node{ID: m.ID, Zone: m.Zone}, m.Weight, "the JSON of clusterluck"
		if !p.top.Cluster {
			if err := p.fromCluster(m.placement); err != nil {
				return n, errors.Unwrap(err)
			}
		}
	}
	n = in.Node
	n.Weight, err = JSONWeight(in.Weight)
	return n, err
}

// JSONWeight parses the value of a field "weight": a whole number, which may be written
// as 2.0. A missing value and null give 1. It does not check the range.
func JSONWeight(value json.RawMessage) (int, error) {
	weight := 1.0
	if kind := new(json.UnmarshalTypeError); value != nil && errors.As(json.Unmarshal(value, &weight), &kind) {
		return 0, fmt.Errorf(`field "weight": want int, not %s`, kind.Value)
	}
	if weight != math.Trunc(weight) || math.Abs(weight) >= math.MaxInt {
		return 0, fmt.Errorf("weight %v: want a whole number from 1 to %d: %w", weight, hashring.MaxWeight, hashring.ErrWeight)
	}
	return int(weight), nil
}

// next returns the offset at which the next value starts.
func (p *parser) next(dec *json.Decoder) int {
	return len(p.data) - len(bytes.TrimLeft(p.data[dec.InputOffset():], " \t\n,:"))
}

// decodeStrict decodes the next value and rejects unknown fields, so that a misspelled
// "wieght" is not silently read as weight 1.
func decodeStrict(dec *json.Decoder, v any) error {
	dec.DisallowUnknownFields()
	err := dec.Decode(v)
	if kind, ok := errors.AsType[*json.UnmarshalTypeError](err); ok {
		if kind.Type.Kind() == reflect.Uint64 { // such fields are quoted, so that tools do not round them
			return fmt.Errorf("field %q: want a uint64 in a string, not %s", kind.Field, kind.Value)
		}
		return fmt.Errorf("field %q: want %s, not %s", strings.TrimPrefix(kind.Field, "Node."), kind.Type, kind.Value)
	}
	return err
}
