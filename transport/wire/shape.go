package wire

import (
	"errors"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strconv"
	"strings"
)

// maxShapeParts limits a shape, which grows exponentially with the number of mutually recursive types.
const maxShapeParts = 50_000

// Shape describes the encoding of the type t, for tools that compare two versions of a type. It maps the
// path of each part to its form. The path of the whole is "$". A field appends "." and its encoded key, an
// element or a map's value appends "[]", and a map's key appends "[key]". These are the forms:
//
//   - "bool", "string", "int8" to "int64", "uint8" to "uint64", "float32", "float64", "time.Time" and "big.Int".
//   - "bytes", "list" and "map", and "bytes of N" and "list of N" for arrays.
//   - "struct", "struct with UnknownFields", and "tuple of N" for the toarray option.
//   - "any" for an interface, and "custom T" for a type T that is encoded by its methods, or not at all.
//   - "same as P" for a type that contains itself, and begins at the path P.
//
// The form of a pointer begins with "*". That of a field ends in ", never zero" if [UnmarshalStrict]
// would refuse to drop even its zero value. Shape fails if t is nil or has more than 50,000 parts.
func Shape(t reflect.Type) (map[string]string, error) {
	if t == nil {
		return nil, errors.New("wire: shape of a nil type")
	}
	s := shapeOf(t)
	if len(s.forms) > maxShapeParts {
		return nil, fmt.Errorf("wire: shape of %v has more than %d parts: %w", t, maxShapeParts, ErrLimit)
	}
	return s.forms, nil
}

// OptionalFields returns the sorted paths of the fields in the [Shape] of t that its encoding can omit, as with
// the option omitzero or omitempty.
func OptionalFields(t reflect.Type) []string {
	if t == nil {
		return nil
	}
	return slices.Sorted(maps.Keys(shapeOf(t).optional))
}

func shapeOf(t reflect.Type) shaper {
	s := shaper{forms: make(map[string]string), optional: make(map[string]bool), enclosing: make(map[reflect.Type]string)}
	s.add("$", planOf(t))
	return s
}

// A shaper collects the result of Shape.
type shaper struct {
	forms     map[string]string
	optional  map[string]bool
	enclosing map[reflect.Type]string // the paths of the types that contain the current part
}

func (s shaper) add(path string, p *plan) {
	if len(s.forms) <= maxShapeParts {
		s.forms[path] = s.describe(path, p)
	}
}

// describe returns the form of the part at path, and adds the parts within it.
func (s shaper) describe(path string, p *plan) string {
	t, kind := p.typ, p.typ.Kind()
	if outer, ok := s.enclosing[t]; ok {
		return "same as " + outer
	}
	if t.Name() != "" { // every cycle passes through a named type
		s.enclosing[t] = path
		defer delete(s.enclosing, t)
	}

	// The library encodes time.Time and big.Int, whose names are their forms.
	switch {
	case p.form == formLibrary && kind == reflect.Struct:
		return t.String()
	case p.form != formKind && p.form != formLibrary:
		return "custom " + t.String()
	}

	switch kind {
	case reflect.Pointer:
		return "*" + s.describe(path, p.elem)
	case reflect.Interface:
		return "any"
	case reflect.Int, reflect.Uint: // a shape must not depend on the platform
		return kind.String() + "64"
	case reflect.Slice:
		return s.describeList(path, p)
	case reflect.Array:
		return fmt.Sprintf("%s of %d", s.describeList(path, p), t.Len())
	case reflect.Map:
		s.add(path+"[key]", p.key)
		s.add(path+"[]", p.elem)
		return "map"
	case reflect.Struct:
		return s.describeStruct(path, p)
	}
	return kind.String()
}

func (s shaper) describeList(path string, p *plan) string {
	if p.elem.typ.Kind() == reflect.Uint8 {
		return "bytes"
	}
	s.add(path+"[]", p.elem)
	return "list"
}

// describeStruct is like describe, for a struct.
func (s shaper) describeStruct(path string, p *plan) string {
	if p.toArray {
		for i, f := range p.fields {
			s.add(p.tuplePath(path, i), f.plan)
		}
		return fmt.Sprintf("tuple of %d", len(p.fields))
	}

	for i := range p.fields {
		f := &p.fields[i]
		path := path + "." + keyName(f.key)
		s.add(path, f.plan)
		if f.omitZero || f.omitEmpty || f.allocates { // the fields of a nil embedded pointer are omitted too
			s.optional[path] = true
		}
		if f.neverZero() {
			s.forms[path] += ", never zero"
		}
	}

	if p.hidden != nil { // MarshalText carries these fields in one extra entry
		s.forms[path+".$text"] = "custom " + p.typ.String()
	}
	if p.unknown != nil {
		return "struct with UnknownFields"
	}
	return "struct"
}

// tuplePath returns the path of a field of a struct with the toarray option. Only its name reveals that two fields
// of one type have changed places.
func (p *plan) tuplePath(path string, i int) string {
	return fmt.Sprintf("%s.%d:%s", path, i, p.typ.FieldByIndex(p.fields[i].index).Name)
}

var keyEscaper = strings.NewReplacer("%", "%25", ".", "%2E", "[", "%5B", "#", "%23")

// keyName formats the key of a field as a step of a path. It escapes the characters that structure a path.
func keyName(key []byte) string {
	switch major, n, text := splitHead(key); major {
	case majorUint:
		return "#" + strconv.FormatUint(n, 10)
	case majorNegInt:
		return "#" + strconv.FormatInt(^int64(n), 10)
	default:
		return keyEscaper.Replace(string(text))
	}
}

// neverZero reports whether the zero value of f is encoded as an item that does not look zero.
func (f *field) neverZero() (never bool) {
	defer func() { _ = recover() }() // a marshaler need not support the zero value
	var e valueEncoder
	if f.allocates || e.field(f, reflect.New(f.plan.typ).Elem(), false, 0) != nil || len(e.out) == 0 {
		return false
	}
	zero, _ := isZeroItem(e.out[len(f.key):])
	return !zero
}
