package vectorclock

import (
	"bytes"
	"cmp"
	"encoding/json/jsontext"
	"encoding/json/v2"
	"fmt"
	"slices"
	"strings"
)

// siblingsJSON is the JSON encoding of [Siblings]. T is the type of the values, or a [required] when it is decoded.
type siblingsJSON[T any] struct {
	Context *Clock           `json:"context"`
	Values  []siblingJSON[T] `json:"values"`
}

type siblingJSON[T any] struct {
	Actor string `json:"actor"`
	Count uint64 `json:"count"`
	Value T      `json:"value"`
}

// A required is a member of a JSON object that notes its presence, even if it is null.
type required[V any] struct {
	value   V
	present bool
}

func (r *required[V]) UnmarshalJSONFrom(dec *jsontext.Decoder) error {
	r.present = true
	return json.UnmarshalDecode(dec, &r.value)
}

// documentOptions escape what package encoding/json would escape afterward, which could exceed the limit of the size.
var documentOptions = json.JoinOptions(valueOptions, jsontext.EscapeForHTML(true), jsontext.EscapeForJS(true))

// MarshalJSON encodes the [Siblings.Context] of s, and each value with its dot:
//
//	{"context":{"a":{"count":2,"insert":0,"time":0}},"values":[{"actor":"a","count":2,"value":"milk"}]}
//
// A client can return the context with its next write; decode it into a [Clock]. The errors are
// those of [Siblings.MarshalBinary].
func (s Siblings[V]) MarshalJSON() ([]byte, error) {
	if err := formatOf[V]().err; err != nil {
		return nil, err
	}

	document := siblingsJSON[V]{new(s.Context()), make([]siblingJSON[V], len(s.values))}
	for i, v := range s.values {
		document.Values[i] = siblingJSON[V]{v.name.text, v.count, v.value}
	}
	data, err := json.Marshal(&document, documentOptions)
	if err != nil {
		return nil, fmt.Errorf("vectorclock: encode siblings: %w", err)
	}
	return s.withinLimits(data)
}

// UnmarshalJSON is like [Siblings.UnmarshalBinary] for the encoding of [Siblings.MarshalJSON]. All members are
// required. The values of each actor must be its latest writes in the context, in any order. The JSON value
// null leaves s unchanged.
func (s *Siblings[V]) UnmarshalJSON(data []byte) error {
	if string(bytes.TrimSpace(data)) == "null" {
		return nil
	}
	if err := formatOf[V]().err; err != nil {
		return err
	}

	decoded, err := decodeSiblingsJSON[V](data)
	if err != nil {
		return fmt.Errorf("vectorclock: decode siblings JSON: %w", err)
	}
	*s = decoded
	return nil
}

func decodeSiblingsJSON[V any](data []byte) (Siblings[V], error) {
	if err := checkSiblingsSize(len(data), 0, 0); err != nil {
		return Siblings[V]{}, err
	}
	var document siblingsJSON[required[V]]
	if err := json.Unmarshal(data, &document, valueOptions); err != nil {
		return Siblings[V]{}, fmt.Errorf("%w: %w", err, ErrEncoding)
	}

	switch {
	case document.Context == nil || document.Values == nil:
		return Siblings[V]{}, fmt.Errorf(`want the members "context" and "values": %w`, ErrEncoding)
	case document.Context.summary().trimmed:
		return Siblings[V]{}, fmt.Errorf("the context is trimmed: %w", ErrEncoding)
	}
	if err := checkSiblingsSize(len(data), document.Context.Len(), len(document.Values)); err != nil {
		return Siblings[V]{}, err
	}
	return siblingsOf(document.Context, document.Values)
}

// siblingsOf returns the state with the given context and values. It sorts the values.
func siblingsOf[V any](context *Clock, values []siblingJSON[required[V]]) (Siblings[V], error) {
	slices.SortFunc(values, func(a, b siblingJSON[required[V]]) int {
		return cmp.Or(strings.Compare(a.Actor, b.Actor), cmp.Compare(b.Count, a.Count))
	})

	// The values of a writer count down from its entry in the context, without a gap. The walk stops
	// taking values at the first one that does not.
	s := Siblings[V]{counters(nil).with(context), make([]sibling[V], 0, len(values))}
	for _, dot := range s.counters {
		for ; dot.count > 0 && len(values) > 0; dot.count-- {
			v := values[0]
			if v.Actor != dot.name.text || v.Count != dot.count {
				break
			}
			if !v.Value.present {
				return Siblings[V]{}, fmt.Errorf(`write %d of %q lacks the member "value": %w`, v.Count, v.Actor, ErrEncoding)
			}
			s.values = append(s.values, sibling[V]{dot, v.Value.value})
			values = values[1:]
		}
	}

	if len(values) > 0 {
		return Siblings[V]{}, fmt.Errorf("value %d of %.40q does not match the context: %w", values[0].Count, values[0].Actor, ErrEncoding)
	}
	return s, nil
}

// MarshalText returns the JSON encoding of s, for encoders that accept only text, such as encoding/xml.
func (s Siblings[V]) MarshalText() ([]byte, error) {
	data, err := s.MarshalJSON()
	if err != nil {
		return nil, err
	}
	return s.withinLimits(escapeForXML(data))
}

// UnmarshalText is [Siblings.UnmarshalJSON].
func (s *Siblings[V]) UnmarshalText(text []byte) error { return s.UnmarshalJSON(text) }
