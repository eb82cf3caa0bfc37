package wire

import (
	"bytes"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"math/big"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"
)

// FromJSON converts one JSON value to the body that [Marshal] gives a value of type t. It reads the
// JSON that [ToJSON] prints, and uses t to restore what that loses:
//
//   - A string is a byte string in base64, if t has bytes or a BinaryMarshaler at that place.
//   - The name of a member is a number, a boolean, a byte string, or the JSON of a struct or an
//     array, if the map has such keys, or the field has the keyasint option.
//   - A number is a float if t has one, and so are the strings "NaN", "+Inf" and "-Inf".
//
// Inside an interface or a type with MarshalCBOR, and if t is nil, a string stays text, and a number
// without a fraction or an exponent is an integer if CBOR can hold it. So does JSON that does not
// match t: FromJSON leaves it to [Unmarshal] to report the mismatch, and adds no missing fields.
func FromJSON(data []byte, t reflect.Type) ([]byte, error) {
	return JSONOptions{Type: t}.Convert(data)
}

// JSONOptions customizes the conversion of [FromJSON].
type JSONOptions struct {
	// Type is the type of the value. The default is an unknown type.
	Type reflect.Type

	// Base is the body from which [ToJSON] printed the JSON, before that was edited. Each part that
	// still has its printed value keeps its encoding, even where Type does not determine it. A Base
	// that is not a valid body is ignored. The default is none.
	Base []byte

	// MaxBytes limits the size of the result. The default is no limit.
	MaxBytes int

	// RefuseNull makes null an error where Type has a number, a string or another value that is
	// never encoded as null. The default leaves it to [Unmarshal], which ignores such a null.
	RefuseNull bool
}

// Convert is like [FromJSON]. It builds no tree of the value, and stops at the first part that exceeds
// o.MaxBytes, [ItemsMax] or [NestMax], with an error that wraps [ErrLimit].
func (o JSONOptions) Convert(data []byte) ([]byte, error) {
	body, err := o.convert(data)
	if err != nil {
		return nil, fmt.Errorf("wire: convert JSON: %w", err)
	}
	return body, nil
}

func (o JSONOptions) convert(data []byte) ([]byte, error) {
	if err := checkJSON(data); err != nil {
		return nil, err
	}
	var p *plan
	if o.Type != nil {
		p = planOf(o.Type)
	}
	if checkPrintable(o.Base) != nil {
		o.Base = nil
	}
	return jsonReader{maxBytes: o.MaxBytes, refuseNull: o.RefuseNull}.of(data).value(nil, p, o.Base, 0)
}

// checkJSON returns an error unless data is exactly one JSON value.
func checkJSON(data []byte) error {
	if !utf8.Valid(data) { // package json would replace the bytes silently
		return errUTF8
	}
	if json.Valid(data) {
		return nil
	}
	if err := json.NewDecoder(bytes.NewReader(data)).Decode(new(json.RawMessage)); err != nil {
		return err
	}
	return errors.New("more than one value")
}

// A jsonReader converts valid JSON, one token at a time.
type jsonReader struct {
	tokens     *json.Decoder
	maxBytes   int
	refuseNull bool
}

// of returns a reader of data that has the options of r.
func (r jsonReader) of(data []byte) jsonReader {
	r.tokens = json.NewDecoder(bytes.NewReader(data))
	r.tokens.UseNumber()
	return r
}

// value appends the item for the next value, which is inside depth others. Its type has the plan p,
// which is nil if the type is unknown.
func (r jsonReader) value(dst []byte, p *plan, base baseItem, depth int) ([]byte, error) {
	token, err := r.tokens.Token()
	if err != nil {
		return nil, err
	}
	if token == nil && r.refuseNull && p.neverNull() {
		return nil, fmt.Errorf("got null, want a value of type %v", p.typ)
	}
	p = jsonTarget(p)
	switch {
	case token == json.Delim('['):
		dst, err = r.array(dst, p, base, depth)
	case token == json.Delim('{'):
		dst, err = r.object(dst, p, base, depth)
	case base.printsAs(token):
		dst = append(dst, base...)
	default:
		dst, err = appendJSONScalar(dst, token, p)
	}
	if err == nil && r.maxBytes > 0 && len(dst) > r.maxBytes {
		return nil, fmt.Errorf("the encoding exceeds %d bytes: %w", r.maxBytes, ErrLimit)
	}
	return dst, err
}

func appendJSONScalar(dst []byte, token json.Token, p *plan) ([]byte, error) {
	switch v := token.(type) {
	case json.Number:
		return appendJSONNumber(dst, string(v), p)
	case string:
		return appendJSONString(dst, v, p)
	}
	return AppendValue(dst, token) // null or a boolean
}

// jsonTarget returns the plan that decides the form of a value of p's type, or nil if there is none.
func jsonTarget(p *plan) *plan {
	for steps := 0; p != nil && p.form == formKind && p.typ.Kind() == reflect.Pointer; steps++ {
		if steps == NestMax { // a pointer type can refer to itself
			return nil
		}
		p = p.elem
	}
	if p == nil || p.form == formCBOR || p.form == formText || p.typ.Kind() == reflect.Interface {
		return nil
	}
	return p
}

// neverNull reports whether null is certainly not the encoding of a value of p's type.
func (p *plan) neverNull() bool {
	if p == nil || p.handlesCBOR() {
		return false
	}
	switch p.typ.Kind() {
	case reflect.Pointer, reflect.Interface, reflect.Map, reflect.Slice:
		return false
	}
	return !bytes.Equal(p.zeroItem(), []byte{itemNull}) // as for a time.Time
}

func (p *plan) isFloat() bool {
	return p != nil && p.form == formLibrary && p.typ.Kind() != reflect.Struct
}

func (p *plan) isInteger() bool {
	if p == nil {
		return false
	}
	kind := p.typ.Kind()
	return p.form == formKind && kind >= reflect.Int && kind <= reflect.Uint64 || p.typ == reflect.TypeFor[big.Int]()
}

func (p *plan) isBytes() bool {
	return p != nil && (p.form == formBinary || p.isList() && p.elem.typ.Kind() == reflect.Uint8)
}

func (p *plan) isList() bool { return p.hasKind(reflect.Slice) || p.hasKind(reflect.Array) }

func (p *plan) hasKind(kind reflect.Kind) bool {
	return p != nil && p.form == formKind && p.typ.Kind() == kind
}

// appendJSONNumber appends the item for a JSON number. The item is an integer if the text is an integer and p's type is
// not a float. Otherwise it is a float. p is nil if the type is unknown.
func appendJSONNumber(dst []byte, text string, p *plan) ([]byte, error) {
	if !p.isFloat() {
		if n, err := strconv.ParseInt(text, 10, 64); err == nil {
			return AppendValue(dst, n)
		}
		if n, err := strconv.ParseUint(text, 10, 64); err == nil {
			return AppendValue(dst, n)
		}
		if n, ok := parseLongNegative(text, p); ok { // CBOR's integers reach down to -2^64
			return appendHead(dst, majorNegInt, n), nil
		}
	}

	bits := 64
	if p.isFloat() {
		bits = p.typ.Bits()
	}
	f, err := strconv.ParseFloat(text, bits)
	if err != nil {
		return nil, fmt.Errorf("invalid number %.40q, or one that exceeds the range of a float%d", text, bits)
	}
	// Some tools print a large integer with an exponent, so accept a whole float for an integer type. From 2^53 on, the
	// float may have been rounded, so it stays a float.
	if p.isInteger() && f == math.Trunc(f) && math.Abs(f) < 1<<53 {
		return AppendValue(dst, int64(f))
	}
	return AppendValue(dst, f)
}

// parseLongNegative parses an integer from -2^64 to -1, and returns the argument of its head. Where no type
// asks for an integer, it rejects the text of a whole float, which package json prints without an exponent.
func parseLongNegative(text string, p *plan) (argument uint64, ok bool) {
	if len(text) > len("-18446744073709551616") {
		return 0, false
	}
	n, ok := new(big.Int).SetString(text, 10)
	if !ok {
		return 0, false
	}
	f, _ := n.Float64()
	if !p.isInteger() && strconv.FormatFloat(f, 'f', -1, 64) == text {
		return 0, false
	}
	n.Not(n) // -1 - n
	return n.Uint64(), n.IsUint64()
}

func appendJSONString(dst []byte, text string, p *plan) ([]byte, error) {
	switch {
	case p.isBytes():
		b, err := base64.StdEncoding.DecodeString(text)
		if err != nil {
			return nil, fmt.Errorf("got %.40q, want the bytes of a %v in base64", text, p.typ)
		}
		return appendBytes(dst, b), nil
	case p.isFloat() && (text == "NaN" || text == "+Inf" || text == "-Inf"):
		return appendJSONNumber(dst, text, p)
	}
	return AppendValue(dst, text)
}

var errJSONItems = fmt.Errorf("array or object has more than %d elements: %w", ItemsMax, ErrLimit)

// array appends the item for a JSON array whose opening token has been read. p is the plan of its type, or nil. base is
// the array's encoding before the JSON was edited, or nil. Unchanged elements keep their encoding from base.
func (r jsonReader) array(dst []byte, p *plan, base baseItem, depth int) (_ []byte, err error) {
	if depth >= NestMax {
		return nil, errDepth
	}

	start, elements := len(dst), base.elements()
	n := 0
	for ; r.tokens.More(); n++ {
		if n == ItemsMax {
			return nil, errJSONItems
		}

		// Find the type of the element. It stays unknown if p's type does not match the JSON.
		reader := r
		var elem *plan
		switch {
		case p.isList():
			elem = p.elem
		case p.hasKind(reflect.Struct) && p.toArray && n < len(p.fields):
			elem = p.fields[n].plan
			reader.refuseNull = r.refuseNull && !p.fields[n].allocates // the fields of a nil embedded pointer are null
		}
		if dst, err = elements.convertNext(dst, reader, elem, depth+1); err != nil {
			return nil, within(fmt.Sprintf("[%d]", n), err)
		}
	}

	// The head has the number of elements, so it is inserted last.
	_, err = r.tokens.Token() // the closing bracket
	return slices.Insert(dst, start, appendHead(nil, majorArray, uint64(n))...), err
}

// A jsonEntry locates the converted member of an object in the output.
type jsonEntry struct {
	name            string
	key, value, end int
}

// object appends the item for a JSON object whose opening token has been read. p is the plan of its type, or nil. base
// is the object's encoding before the JSON was edited, or nil.
//
// A member that base also has keeps its encoded key. That key may carry a mark, which says that the field is set
// although its value looks zero; see presence.go.
func (r jsonReader) object(dst []byte, p *plan, base baseItem, depth int) ([]byte, error) {
	switch {
	case base.isLongNegative() && !r.tokens.More(): // earlier releases printed integers below -2^63 as {}
		_, err := r.tokens.Token()
		return append(dst, base...), err
	case depth >= NestMax:
		return nil, errDepth
	case p != nil && p.typ == reflect.TypeFor[big.Int](): // as a struct, it would decode to 0
		return nil, errors.New("got an object, want an integer for a big.Int")
	}

	// The members are converted at the end of dst, in the order of the input.
	start, members := len(dst), base.members()
	var entries []jsonEntry
	edited := false
	for r.tokens.More() {
		if len(entries) == ItemsMax {
			return nil, errJSONItems
		}
		token, err := r.tokens.Token()
		if err != nil {
			return nil, err
		}
		name, _ := token.(string)

		old, existed := members[name]
		key, valuePlan, err := r.memberKey(name, p, depth+1)
		if existed {
			key = old.key // the name in JSON shows neither the key's type nor its mark
		} else if err != nil {
			return nil, within("[key]", err)
		}

		e := jsonEntry{name: name, key: len(dst), value: len(dst) + len(key)}
		dst = append(dst, key...)
		if dst, err = r.value(dst, valuePlan, old.value, depth+1); err != nil {
			return nil, within("."+Cut(name, 64), err)
		}
		cleared := existed && dst[e.value] == itemNull && old.value[0] != itemNull
		if cleared && p.hasKind(reflect.Struct) { // the field is no longer set, so it loses its mark
			dst = slices.Replace(dst, e.key, e.value, canonicalKey(key)...)
			e.value = len(dst) - 1 // null is one byte
		}
		e.end = len(dst)
		entries = append(entries, e)
		edited = edited || !bytes.Equal(dst[e.value:], old.value)
	}

	// Replace the converted members with the finished map, which has a head and is sorted by key.
	item, err := sortedMap(dst, entries)
	if err != nil {
		return nil, err
	}
	unchanged := members != nil && len(members) == len(entries) && !edited
	if unchanged {
		item = base // keep the original bytes, because a type with MarshalCBOR may have its own order of keys
	}
	_, err = r.tokens.Token() // the closing brace
	return append(dst[:start], item...), err
}

// sortedMap returns the map of the entries in data.
func sortedMap(data []byte, entries []jsonEntry) ([]byte, error) {
	keyOf := func(e jsonEntry) []byte { return canonicalKey(data[e.key:e.value]) }
	slices.SortFunc(entries, func(a, b jsonEntry) int { return bytes.Compare(keyOf(a), keyOf(b)) })
	item := appendHead(nil, majorMap, uint64(len(entries)))
	for i, e := range entries {
		if i > 0 && sameKey(keyOf(e), keyOf(entries[i-1])) { // a repeated name, or "1" and "01"
			return nil, within("."+Cut(e.name, 64), errDuplicate)
		}
		item = append(item, data[e.key:e.end]...)
	}
	return item, nil
}

// memberKey returns the encoded key for a member of an object of p's type, and the plan of its value.
func (r jsonReader) memberKey(name string, p *plan, depth int) (key []byte, value *plan, err error) {
	if p.hasKind(reflect.Map) {
		key, err = r.mapKey(name, jsonTarget(p.key), depth)
		return key, p.elem, err
	}
	key, err = AppendValue(nil, name)
	if err != nil || !p.hasKind(reflect.Struct) || p.toArray {
		return key, nil, err
	}
	if i, ok := p.fieldIndex(key); ok {
		return key, p.fields[i].plan, nil
	}
	if n, err := strconv.ParseInt(name, 10, 64); err == nil {
		number, _ := AppendValue(nil, n) // every integer encodes
		if i, ok := p.fieldIndex(number); ok {
			return number, p.fields[i].plan, nil
		}
	}
	return key, nil, nil
}

// mapKey returns the item for the name of a member, as a map key of p's type.
func (r jsonReader) mapKey(name string, p *plan, depth int) ([]byte, error) {
	switch {
	case p.isFloat(), p.isInteger() && strings.Trim(name, "-0123456789") == "":
		key, err := appendJSONNumber(nil, name, p)
		if p.form == formKind && baseItem(key).isLongNegative() { // not even an interface can hold such a key
			return nil, fmt.Errorf("%s exceeds the range of %v", name, p.typ)
		}
		return key, err
	case p.hasKind(reflect.Bool) && (name == "true" || name == "false"):
		return AppendValue(nil, name == "true")
	case p.hasKind(reflect.Struct), p.hasKind(reflect.Array) && !p.isBytes():
		if err := checkJSON([]byte(name)); err != nil {
			return nil, fmt.Errorf("got %.40q, want the JSON of a %v", name, p.typ)
		}
		return r.of([]byte(name)).value(nil, p, nil, depth)
	}
	return appendJSONString(nil, name, p)
}
