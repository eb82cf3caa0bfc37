package wire

import (
	"bytes"
	"encoding"
	"fmt"
	"reflect"
	"slices"

	"github.com/fxamacker/cbor/v2"
)

// checkFit returns an error if decoding the first item of data into p's type drops data
// that is not zero, and otherwise the bytes after the item. The item must have been
// decoded into that type successfully.
func checkFit(p *plan, data []byte) (rest []byte, err error) {
	major, n, rest := splitHead(data)

	// Find the type behind any pointers. Only a byte string or a container can lose data, so other items do not need
	// it.
	if major == majorBytes || isContainer(major) {
		for p.typ.Kind() == reflect.Pointer {
			p = p.elem
		}
	}

	kind := p.typ.Kind()
	switch {
	case major == majorBytes && kind == reflect.Array && int(n) > p.typ.Len():
		// The decoder has cut the bytes to the length of the array, unless the type has its own unmarshaler.
		if !p.handlesCBOR() && !implements[encoding.BinaryUnmarshaler](p.typ) && !allZero(rest[p.typ.Len():n]) {
			return nil, fmt.Errorf("got %d bytes, want at most %d", n, p.typ.Len())
		}
		return rest[n:], nil
	case !isContainer(major), kind == reflect.Interface, p.dynamic && p.handlesCBOR():
		// No data counts as dropped: the item has no elements, an interface takes any item, or the type defines its own
		// CBOR. p.dynamic is set for every type of the last kind, so it only saves the slower call of handlesCBOR.
		_, rest = splitItem(data)
		return rest, nil
	case p.form == formBinary, p.form == formLibrary:
		// The type has a marshaler, but the item is a container, so it was written before the type had that marshaler.
		// The library has decoded it by the type's kind, so check it against a plan for that kind.
		p = &plan{typ: p.typ}
		make(planner).planKind(p)
		p.unknown = nil // the library does not keep unknown fields
	}

	for i := 0; i < int(n) && err == nil; i++ {
		rest, err = checkElementFit(p, i, rest)
	}
	return rest, err
}

// checkElementFit is like checkFit, for the i-th element or map entry of a container of p's type. data begins with that
// element.
func checkElementFit(p *plan, i int, data []byte) (rest []byte, err error) {
	switch kind := p.typ.Kind(); {
	case kind == reflect.Map:
		if rest, err = checkFit(p.key, data); err != nil {
			return nil, within("[key]", err)
		}
		if rest, err = checkFit(p.elem, rest); err != nil {
			return nil, within("[value]", err)
		}
		return rest, nil
	case kind == reflect.Array && i >= p.typ.Len():
		// The decoder has dropped this element, which is harmless only if it is the zero value. An item may look zero
		// and still be another value, as a pointer to false does.
		zero, rest := isZeroItem(data)
		if !zero || p.elem.mayLookZero() && !bytes.HasPrefix(data, p.elem.zeroItem()) {
			return nil, fmt.Errorf("element %d exceeds the length of %v", i, p.typ)
		}
		return rest, nil
	case kind != reflect.Struct: // a slice, or an array within its length
		if rest, err = checkFit(p.elem, data); err != nil {
			return nil, within(fmt.Sprintf("[%d]", i), err)
		}
		return rest, nil
	case !p.toArray:
		// The type is a struct that is encoded as a map. The key selects the field, whose index replaces i.
		var key []byte
		var known bool
		key, data = splitItem(data)
		if i, known = p.fieldIndex(key); !known {
			return checkUnknownField(p, key, data)
		}
	case i >= len(p.fields):
		// The type is a struct that is encoded as an array, so i is the index of the field.
		return nil, fmt.Errorf("element %d exceeds the fields of %v", i, p.typ)
	}

	// Only a struct gets here, and i is the index of one of its fields.
	if rest, err = checkFit(p.fields[i].plan, data); err != nil {
		return nil, within("."+p.fields[i].name, err)
	}
	return rest, nil
}

// checkUnknownField is checkFit for the value of a key that is not a field of p's type.
func checkUnknownField(p *plan, key, data []byte) (rest []byte, err error) {
	if p.unknown != nil || p.isTextEntry(key, data) {
		_, rest = splitItem(data)
		return rest, nil
	}
	if zero, rest := isZeroItem(data); zero && !isMarked(key) {
		return rest, nil
	}
	const nameMax = 64
	name, _ := cbor.Diagnose(key) // the decoder has accepted the key
	return nil, fmt.Errorf("type %v has no field %s, whose value is not zero", p.typ, Cut(name, nameMax))
}

// handlesCBOR reports whether p's type defines its own CBOR, whose keys need not be fields.
func (p *plan) handlesCBOR() bool {
	return p.form == formCBOR || implements[cbor.Unmarshaler](p.typ)
}

// fieldIndex returns the index in p.fields of the field with an encoded key.
func (p *plan) fieldIndex(key []byte) (int, bool) {
	return slices.BinarySearchFunc(p.fields, canonicalKey(key), func(f field, key []byte) int { return bytes.Compare(f.key, key) })
}

// isZeroItem reports whether the first item of data is zero as [UnmarshalStrict] defines
// it. If so, it also returns the bytes after the item.
func isZeroItem(data []byte) (zero bool, rest []byte) {
	major, n, rest := splitHead(data)
	switch major {
	case majorNegInt:
		return false, nil
	case majorBytes:
		return allZero(rest[:n]), rest[n:]
	case majorSimple:
		return data[0] == simpleFalse || data[0] == itemNull || data[0] == itemUndefined || data[0] >= itemFloat16 && floatOf(data) == 0, rest
	case majorMap:
		for range n {
			// A struct has only text and integer keys, and an empty value marks the member of a set.
			key, value := splitItem(rest)
			if m := key[0] & majorMask; m != majorText && m != majorUint && m != majorNegInt || value[0] == majorMap {
				return false, nil
			}
			if zero, rest = isZeroItem(value); !zero || isMarked(key) {
				return false, nil
			}
		}
		return true, rest
	}
	return n == 0, rest
}

func allZero(b []byte) bool { return !slices.ContainsFunc(b, func(c byte) bool { return c != 0 }) }
