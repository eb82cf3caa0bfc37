package topology

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math"
	"strconv"
	"strings"

	"github.com/clusterluck/clusterluck/hashring"
	"github.com/clusterluck/clusterluck/internal/textfile"
)

// json reads any of the JSON forms.
func (p *parser) json() error {
	dec := json.NewDecoder(bytes.NewReader(p.data))
	p.top.Form, p.top.how = JSON, "JSON"
	if bytes.TrimSpace(p.data)[0] == '[' {
		if err := p.nodes(dec); err != nil {
			return err
		}
		return p.end(dec)
	}
	var keys map[string]json.RawMessage
	if err := dec.Decode(&keys); err != nil {
		return p.broken(dec, err)
	}
	if keys["id"] != nil {
		return p.jsonLines()
	}
	if err := p.end(dec); err != nil {
		return err
	}
	switch {
	case keys["ok"] != nil:
		return p.reply(keys)
	case keys["partitions"] != nil && keys["assignment"] != nil:
		return p.partitionTable((*hashring.PartitionTable).UnmarshalJSON)
	case keys["fingerprint"] != nil && keys["nodes"] != nil:
		return p.ring()
	}
	return p.object(keys["agree"] != nil)
}

// jsonLines reads one node per JSON value.
func (p *parser) jsonLines() error {
	p.top.how = "JSON Lines"
	dec := json.NewDecoder(bytes.NewReader(p.data))
	for dec.More() {
		if err := p.node(dec); err != nil {
			return err
		}
	}
	return p.end(dec)
}

// broken converts a JSON decoding error to an error with a position.
func (p *parser) broken(dec *json.Decoder, err error) error {
	offset := int(dec.InputOffset())
	var syntax *json.SyntaxError
	var kind *json.UnmarshalTypeError
	switch {
	case errors.As(err, &syntax):
		// Decoder.Token does not count every byte, so scan the text again.
		_ = errors.As(json.Unmarshal(p.data, new(json.RawMessage)), &syntax)
		offset = int(syntax.Offset) - 1
		if syntax.Error() == "unexpected end of JSON input" {
			offset++
		}
		if rest := p.data[min(max(offset, 0), len(p.data)):]; len(rest) > 0 && (rest[0] == '/' || rest[0] == '#') {
			err = fmt.Errorf("%w; JSON has no comments", err)
		} else if len(p.top.Nodes) == 0 && bytes.TrimSpace(p.data)[0] == '[' {
			err = fmt.Errorf("%w; a file that starts with [ is read as JSON, unless its first line is an IPv6 address or a # comment", err)
		}
	case errors.As(err, &kind):
		err = fmt.Errorf("field %q: want %s, not %s", kind.Field, kind.Type, kind.Value)
	case errors.Is(err, io.ErrUnexpectedEOF):
		offset = len(p.data)
		err = errors.New("unexpected end of JSON; is the file truncated?")
	}
	return p.at(offset, err)
}

// end rejects any data after the value.
func (p *parser) end(dec *json.Decoder) error {
	at := p.next(dec)
	if _, err := dec.Token(); err != io.EOF {
		return p.at(at, errors.New("unexpected data after the topology"))
	}
	return nil
}

// ring reads a ring in hashring's JSON encoding, including its fingerprint.
func (p *parser) ring() error {
	p.top.Form, p.top.how = Ring, "an encoded ring"
	p.identified = true
	// Decoding builds the ring, so check its size first. Errors in this pass are
	// ignored, because decoding reports them.
	var size struct {
		Points int
		Nodes  []hashring.Node
	}
	_ = json.Unmarshal(p.data, &size)
	if err := SizeOf(hashring.Options{Points: size.Points}, size.Nodes).Check(0); err != nil {
		return p.onLine(0, err)
	}
	r, err := hashring.DecodeJSON(p.data, hashring.Limits{Bytes: sizeMax, Nodes: hashring.MaxNodes, Points: hashring.MaxPoints})
	if errors.Is(err, hashring.ErrFingerprint) {
		err = fmt.Errorf("%w; if you edited the nodes, remove version, layout, points, probes and fingerprint, and keep {\"nodes\": ...}", err)
	}
	if err != nil {
		return &Error{File: p.name, Err: err}
	}
	p.top.Options = r.Options()
	p.top.Stated = Stated{Layout: true, Points: true, Probes: true}
	for n := range r.Nodes() {
		p.top.Nodes = append(p.top.Nodes, n)
	}
	return nil
}

// object reads {"nodes": [...], "options": {...}}, or the report of clusterluck status or check.
func (p *parser) object(report bool) error {
	p.report = report
	dec := json.NewDecoder(bytes.NewReader(p.data))
	if _, err := dec.Token(); err != nil {
		return p.broken(dec, err)
	}
	for dec.More() {
		name, err := dec.Token()
		if err != nil {
			return p.broken(dec, err)
		}
		switch {
		case name == "nodes", report && name == "members":
			err = p.nodes(dec)
		case report:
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
	if !report {
		return nil
	}
	var c placement
	if err := json.Unmarshal(p.data, &c); err != nil {
		return p.onLine(0, err)
	}
	p.top.how = "the JSON of clusterluck"
	return p.fromCluster(c)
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
	if err := p.strict(dec, &in); err != nil {
		return err
	}
	t := &p.top
	t.Stated = Stated{Layout: in.Layout != nil, Points: in.Points != nil, Probes: in.Probes != nil}
	if in.Points != nil {
		t.Options.Points = int(*in.Points)
	}
	if in.Probes != nil {
		t.Options.Probes = int(*in.Probes)
	}
	if in.Layout != nil {
		t.Options.Layout = *in.Layout
	}
	if _, err := hashring.New(t.Options); err != nil {
		p.identified = true
		return p.at(start, err)
	}
	return nil
}

// nodes reads an array of ids, or of objects.
func (p *parser) nodes(dec *json.Decoder) error {
	start := p.next(dec)
	if open, err := dec.Token(); err != nil {
		return p.broken(dec, err)
	} else if open != json.Delim('[') {
		return p.at(start, errors.New(`want nodes as a list, such as ["a", {"id": "b", "weight": 2, "zone": "eu"}]`))
	}
	for dec.More() {
		if err := p.node(dec); err != nil {
			return err
		}
	}
	if _, err := dec.Token(); err != nil {
		return p.broken(dec, err)
	}
	return nil
}

// node reads an ID or an object.
func (p *parser) node(dec *json.Decoder) error {
	at := p.next(dec)
	p.lines, p.counted = p.lines+bytes.Count(p.data[p.counted:at], []byte("\n")), at
	var raw json.RawMessage
	if err := dec.Decode(&raw); err != nil {
		return p.broken(dec, err)
	}
	n, err := p.decodeNode(raw)
	if err != nil {
		return p.at(at, err)
	}
	if err := p.add(p.lines+1, n); err != nil {
		return p.at(at, errors.Unwrap(err))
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
	if err = decodeStrict(raw, &in); err != nil {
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
	if weight != math.Trunc(weight) || math.Abs(weight) > math.MaxInt32 {
		return 0, fmt.Errorf("weight %v: want a whole number from 1 to %d: %w", weight, hashring.MaxWeight, hashring.ErrWeight)
	}
	return int(weight), nil
}

// next returns the offset at which the next value starts.
func (p *parser) next(dec *json.Decoder) int {
	at := int(dec.InputOffset())
	for at < len(p.data) && bytes.IndexByte([]byte(" \t\r\n,:"), p.data[at]) >= 0 {
		at++
	}
	return at
}

// strict decodes the next value and rejects unknown fields, so that a misspelled
// "wieght" is not silently read as weight 1.
func (p *parser) strict(dec *json.Decoder, v any) error {
	at := p.next(dec)
	var raw json.RawMessage
	if err := dec.Decode(&raw); err != nil {
		return p.broken(dec, err)
	}
	if err := decodeStrict(raw, v); err != nil {
		return p.at(at, err)
	}
	return nil
}

func decodeStrict(raw []byte, v any) error {
	dec := json.NewDecoder(bytes.NewReader(raw))
	dec.DisallowUnknownFields()
	err := dec.Decode(v)
	if kind := new(json.UnmarshalTypeError); errors.As(err, &kind) {
		return fmt.Errorf("field %q: want %s, not %s", strings.TrimPrefix(kind.Field, "Node."), kind.Type, kind.Value)
	}
	return err
}
