package wire

import (
	"bytes"
	"cmp"
	"encoding"
	"encoding/binary"
	"fmt"
	"math"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"
)

// An Omission lists the fields of a struct type that are not encoded and are not
// tagged `cbor:"-"`.
type Omission struct {
	// Type is the struct type.
	Type reflect.Type

	// Fields holds the Go names of the omitted fields. It must not be modified.
	Fields []string
}

// textKey is the encoded key under which a struct with hidden fields carries the
// result of its MarshalText. Peers that do not know the key ignore it.
const textKey = "\x65$text"

// A field is a struct field that is encoded.
type field struct {
	name  string // Go name, qualified by the embedded fields that lead to it
	key   []byte // encoded map key
	index []int
	plan  *plan

	// word holds a key of at most 8 bytes in little-endian order, and mask selects its
	// bytes. Both are 0 for a longer key.
	word, mask uint64

	markedKey []byte // replaces key for a value that only looks zero; nil if there is no such value
	allocates bool   // it belongs to an embedded pointer, which is nil if all its fields are absent

	tagged, omitEmpty, omitZero bool
	hasIsZero                   bool
	embedded                    bool // an embedded struct that is encoded as a whole
	simple                      bool // it is always encoded, and its kind alone determines how
}

// An omittedField is a struct field that holds data but is not encoded.
type omittedField struct {
	name  string
	index []int
}

// An embedding is a struct whose fields are encoded as those of an outer struct.
type embedding struct {
	typ    reflect.Type
	prefix string
	index  []int
}

// planStruct selects the fields of a struct, and returns those that it omits. The
// selection must match that of the CBOR library, which follows encoding/json.
func (b planner) planStruct(p *plan) (omitted []omittedField) {
	// The options of the whole struct are in the tag of a blank field.
	if f, ok := p.typ.FieldByName("_"); ok {
		options := strings.Split(f.Tag.Get("cbor"), ",")[1:]
		p.toArray = slices.Contains(options, "toarray")
		if slices.Contains(options, "toindefarray") {
			p.form, p.err = formInvalid, fmt.Errorf("type %v: indefinite-length arrays are not allowed", p.typ)
		}
	}

	// Search the embedded structs breadth first. A struct type contributes no fields if it was already embedded at a
	// shallower level, which shadows it, or if it is embedded twice at this level, which is ambiguous.
	visited := make(map[reflect.Type]bool)
	for level := []embedding{{typ: p.typ}}; len(level) > 0; {
		var next []embedding
		for i, e := range level {
			same := func(o embedding) bool { return o.typ == e.typ }
			if visited[e.typ] || slices.ContainsFunc(level[:i], same) || slices.ContainsFunc(level[i+1:], same) {
				if e.typ.Size() > 0 {
					omitted = append(omitted, omittedField{strings.TrimSuffix(e.prefix, "."), e.index})
				}
				continue
			}
			visited[e.typ] = true
			next, omitted = b.addFields(p, e, next, omitted)
		}
		level = next
	}
	omitted = p.resolveConflicts(omitted)

	// An array has no keys, so its fields keep the order of their declaration.
	if p.toArray {
		slices.SortFunc(p.fields, func(f, g field) int { return slices.Compare(f.index, g.index) })
	}
	if p.toArray && p.unknown != nil {
		p.form, p.err = formInvalid, fmt.Errorf("type %v: UnknownFields cannot be combined with toarray", p.typ)
	}

	// A struct that would lose all of its data is refused, instead of being sent as an empty map.
	if len(p.fields) == 0 && len(omitted) > 0 && p.err == nil {
		p.form = formOpaque
		p.err = fmt.Errorf("type %v has no field that can be sent: export a field, or implement both MarshalText and UnmarshalText", p.typ)
	}
	return omitted
}

// addFields sorts each direct field of the struct e into one of three lists, and returns the last two. p.fields gets
// the fields that are encoded. next gets the embedded structs whose fields are promoted, for the next level of the
// search. omitted gets the fields that hold data but are not encoded.
func (b planner) addFields(p *plan, e embedding, next []embedding, omitted []omittedField) ([]embedding, []omittedField) {
	for i := range e.typ.NumField() {
		sf := e.typ.Field(i)
		f := field{name: e.prefix + sf.Name, index: append(slices.Clone(e.index), i)}
		if sf.Type == reflect.TypeFor[UnknownFields]() {
			if p.unknown == nil { // the least deeply embedded one serves the whole struct
				p.unknown = f.index
			}
			continue
		}

		// An embedded struct may have exported fields even if its type is unexported.
		tag := cmp.Or(sf.Tag.Get("cbor"), sf.Tag.Get("json"))
		embeds := sf.Anonymous && indirect(sf.Type).Kind() == reflect.Struct
		private := !sf.IsExported() && !embeds
		if tag == "-" || private {
			if holdsData(sf) {
				omitted = append(omitted, omittedField{f.name, f.index})
			}
			continue
		}

		options := strings.Split(tag, ",")
		name, options := options[0], options[1:]
		if !sf.IsExported() && sf.Type.Kind() == reflect.Pointer {
			p.custom = true // the CBOR library cannot allocate this pointer, so this package decodes the struct
		}
		if embeds && name == "" {
			// An embedded struct without a name in its tag promotes its fields, unless it can be encoded only by its
			// own marshaler. If the outer struct is an array, the fields are always promoted, as in the library.
			if p.toArray || !marshalsWhole(indirect(sf.Type)) {
				next = append(next, embedding{indirect(sf.Type), f.name + ".", f.index})
				continue
			}
			// The embedded struct has no field to promote, so it becomes one field. The library does not know that
			// field, so this package decodes the outer struct.
			f.embedded, p.custom = true, true
		}
		p.exposes = p.exposes || !sf.IsExported() // reflect can read such a field only by its address

		p.setKey(&f, cmp.Or(name, sf.Name), options)
		f.plan, f.tagged = b.plan(sf.Type), tag != ""
		f.omitEmpty, f.omitZero = slices.Contains(options, "omitempty"), slices.Contains(options, "omitzero")
		f.hasIsZero = implements[isZeroer](sf.Type) || sf.Type.Implements(reflect.TypeFor[isZeroer]())
		p.fields = append(p.fields, f)
	}
	return next, omitted
}

// setKey encodes name as the key of the field f, according to the options of its tag. An invalid
// key makes p invalid.
func (p *plan) setKey(f *field, name string, options []string) {
	f.key = append(appendHead(nil, majorText, uint64(len(name))), name...)
	valid := utf8.ValidString(name)
	if slices.Contains(options, "keyasint") {
		n, err := strconv.Atoi(name)
		f.key = appendInt(nil, int64(n))
		valid = err == nil || p.toArray
		p.oddInt = p.oddInt || strconv.Itoa(n) != name
		if err != nil {
			f.key = append(f.key, name...) // unused in an array, but must stay distinct
		}
	}
	if !valid {
		p.form, p.err = formInvalid, fmt.Errorf("type %v: invalid key %q of field %s", p.typ, name, f.name)
	}

	// A short key is compared and appended as one word.
	if len(f.key) <= 8 {
		var padded [8]byte
		copy(padded[:], f.key)
		f.word = binary.LittleEndian.Uint64(padded[:])
		f.mask = math.MaxUint64 >> (64 - 8*len(f.key))
	}
}

// resolveConflicts sorts p.fields by key. If several fields have the same key, the least deeply embedded field wins. At
// equal depth, a tagged field wins over untagged fields. If there is still a tie, no field wins. The losers are
// removed, and appended to omitted.
func (p *plan) resolveConflicts(omitted []omittedField) []omittedField {
	// A lower rank wins. Depth counts twice, so that a tag only breaks a tie.
	rank := func(f field) int {
		r := 2 * len(f.index)
		if !f.tagged {
			r++
		}

		// The library ignores an embedded struct that is encoded as one field, so that field loses to all others.
		if f.embedded {
			r += 1 << 20
		}
		return r
	}

	all := p.fields
	slices.SortStableFunc(all, func(f, g field) int { return cmp.Or(bytes.Compare(f.key, g.key), rank(f)-rank(g)) })
	p.fields = nil
	for i, f := range all {
		shadowed := i > 0 && bytes.Equal(f.key, all[i-1].key)
		ambiguous := i+1 < len(all) && bytes.Equal(f.key, all[i+1].key) && rank(f) == rank(all[i+1])
		if shadowed || ambiguous {
			omitted = append(omitted, omittedField{f.name, f.index})
		} else {
			p.fields = append(p.fields, f)
		}
	}
	return omitted
}

// holdsData reports whether omitting f can lose data that the author did not
// declare to be local.
func holdsData(f reflect.StructField) bool {
	return f.Name != "_" && f.Type.Size() > 0 && f.Tag.Get("cbor") != "-"
}

// marshalsWhole reports whether the embedded struct t has no field to contribute,
// but can be encoded by its own methods, as big.Rat can.
func marshalsWhole(t reflect.Type) bool {
	for _, f := range reflect.VisibleFields(t) {
		if f.IsExported() && cmp.Or(f.Tag.Get("cbor"), f.Tag.Get("json")) != "-" {
			return false
		}
	}
	return t.Size() > 0 &&
		(hasText(t) || implements[encoding.BinaryMarshaler](t) && implements[encoding.BinaryUnmarshaler](t))
}

// fieldAt returns a field of the struct v. If the path leads through a nil embedded
// pointer, it allocates the struct if allocate is set, and otherwise returns the
// zero Value.
func fieldAt(v reflect.Value, index []int, allocate bool) reflect.Value {
	for _, i := range index {
		if v.Kind() == reflect.Pointer {
			if v.IsNil() {
				if !allocate {
					return reflect.Value{}
				}
				v.Set(reflect.New(v.Type().Elem()))
			}
			v = v.Elem()
		}
		if v = v.Field(i); !v.CanInterface() && v.CanAddr() {
			// The type of an embedded field is unexported, but its methods are needed.
			v = reflect.NewAt(v.Type(), v.Addr().UnsafePointer()).Elem()
		}
	}
	return v
}

// begins reports whether data begins with the key of f.
func (f *field) begins(data []byte) bool {
	if f.mask != 0 && len(data) >= 8 {
		return binary.LittleEndian.Uint64(data)&f.mask == f.word
	}
	return bytes.HasPrefix(data, f.key)
}

// appendKey appends the key of f to dst.
func (f *field) appendKey(dst []byte) []byte {
	if f.mask != 0 && cap(dst)-len(dst) >= 8 {
		return binary.LittleEndian.AppendUint64(dst, f.word)[:len(dst)+len(f.key)]
	}
	return append(dst, f.key...)
}

type isZeroer interface{ IsZero() bool }

// isZero implements the omitzero option.
func (f *field) isZero(v reflect.Value) bool {
	if f.plan.toArray {
		return len(f.plan.fields) == 0
	}
	if !f.hasIsZero {
		return v.IsZero()
	}
	if v.Kind() == reflect.Interface {
		if v = v.Elem(); !v.IsValid() {
			return true
		}
	}
	if v.Kind() == reflect.Pointer {
		return v.IsNil() || v.Interface().(isZeroer).IsZero()
	}
	return receiver[isZeroer](v).IsZero()
}

// isEmpty implements the omitempty option, given a value and its encoding.
func (f *field) isEmpty(v reflect.Value, encoded []byte) bool {
	switch p := f.plan; {
	case p.form == formBinary:
		return encoded[0] == majorBytes
	case p.form == formText:
		return v.IsZero()
	case p.form == formCBOR && p.typ.PkgPath() != libraryPath:
		return false
	}
	switch v.Kind() {
	case reflect.Struct:
		return encoded[0] == majorMap || encoded[0] == majorArray
	case reflect.String, reflect.Slice, reflect.Array, reflect.Map:
		return v.Len() == 0
	case reflect.Float32, reflect.Float64:
		return v.Float() == 0
	}
	return v.IsZero()
}

// libraryPath identifies RawMessage, ByteString and SimpleValue, the only types with
// MarshalCBOR that can be empty.
const libraryPath = "github.com/fxamacker/cbor/v2"
