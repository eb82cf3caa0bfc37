package wire

import (
	"encoding"
	"fmt"
	"reflect"

	"github.com/fxamacker/cbor/v2"
)

// The library's option for UnmarshalText also applies to string types, which are
// sent without MarshalText. So the containers that lead to a text value are walked
// here, and the library decodes everything else that is not decoded directly.

// A valueDecoder decodes bodies with at most itemsMax elements in an array or map.
type valueDecoder struct {
	library  cbor.DecMode
	itemsMax int
}

func (d *valueDecoder) unmarshal(data []byte, v any, strict bool) error {
	if err := d.root(data, v, strict); err != nil {
		return fmt.Errorf("wire: decode body into %T: %w", v, err)
	}
	return nil
}

// root decodes data into *v. If strict is set, it fails if that drops data.
func (d *valueDecoder) root(data []byte, v any, strict bool) (err error) {
	defer func() {
		if p := recover(); p != nil {
			err = fmt.Errorf("panic while decoding: %v", p)
		}
	}()
	to := reflect.ValueOf(v)
	if to.Kind() != reflect.Pointer || to.IsNil() {
		// Let the library produce its usual error for an invalid target.
		return d.library.Unmarshal(data, v)
	}
	p := planOf(to.Type())
	if d.match(p.elem, data, 0, 0) == len(data) {
		p.elem.fill(to.Elem(), data)
		return nil // match accepts only items that fit
	}
	if err = d.general(p, to, data); err == nil && strict {
		_, err = checkFit(p.elem, data)
	}
	return err
}

// general decodes any body into the value that the pointer to, of p's type, points to.
func (d *valueDecoder) general(p *plan, to reflect.Value, data []byte) error {
	if !p.custom {
		return d.library.Unmarshal(data, to.Interface())
	}
	if err := d.library.Wellformed(data); err != nil {
		return err
	}
	if _, err := checkItem(data, 0, d.itemsMax); err != nil {
		return err
	}
	return d.value(p.elem, to.Elem(), data)
}

// value decodes one item, which checkItem has accepted, into v, which is addressable. p is the plan of v's type, and
// p.custom reports that the CBOR library cannot decode the type or a type within it. value itself decodes text values,
// and the containers that may lead to a custom type. The empty cases leave the item to the library.
func (d *valueDecoder) value(p *plan, v reflect.Value, item []byte) error {
	major, n, content := splitHead(item)
	kind := v.Kind()
	_, decodesItself := v.Addr().Interface().(cbor.Unmarshaler)
	switch {
	case !p.custom, item[0] == itemNull, item[0] == itemUndefined:
	case p.form == formText && major == majorText:
		return unmarshalText(v, content)
	case p.form == formText, decodesItself:
	case kind == reflect.Pointer:
		if v.IsNil() {
			v.Set(reflect.New(p.elem.typ))
		}
		return d.value(p.elem, v.Elem(), item)
	case major == majorArray && (kind == reflect.Slice || kind == reflect.Array):
		return d.array(p, v, int(n), content)
	case major == majorMap && kind == reflect.Map:
		return d.mapValue(p, v, int(n), content)
	case major == majorMap && kind == reflect.Struct && !p.toArray:
		return d.structFromMap(p, v, content)
	case major == majorArray && p.toArray && int(n) == len(p.fields):
		return d.structFromArray(p, v, content)
	}
	return d.library.Unmarshal(item, v.Addr().Interface()) // it also reports mismatched types
}

func unmarshalText(v reflect.Value, text []byte) error {
	if err := receiver[encoding.TextUnmarshaler](v).UnmarshalText(text); err != nil {
		return fmt.Errorf("%v.UnmarshalText: %w", v.Type(), err)
	}
	return nil
}

func (d *valueDecoder) array(p *plan, v reflect.Value, n int, content []byte) error {
	if v.Kind() == reflect.Slice {
		v.Set(reflect.MakeSlice(p.typ, n, n))
	} else {
		v.SetZero()
	}
	for i := range min(n, v.Len()) {
		var item []byte
		item, content = splitItem(content)
		if err := d.value(p.elem, v.Index(i), item); err != nil {
			return within(fmt.Sprintf("[%d]", i), err)
		}
	}
	return nil
}

// mapValue decodes the n entries in content, and adds them to the map v.
func (d *valueDecoder) mapValue(p *plan, v reflect.Value, n int, content []byte) error {
	// The entries go to a new map first, so that a key which v already has is not mistaken for a duplicate.
	m := reflect.MakeMapWithSize(p.typ, n)
	key, value := reflect.New(p.key.typ).Elem(), reflect.New(p.elem.typ).Elem()
	for i := range n {
		keyItem, rest := splitItem(content)
		var item []byte
		item, content = splitItem(rest)
		key.SetZero()
		value.SetZero()

		if err := d.value(p.key, key, keyItem); err != nil {
			return within("[key]", err)
		}

		// A key of interface type may now hold a []byte, which cannot be a map key. Convert it as the library does.
		if b, ok := reflect.TypeAssert[[]byte](key); ok {
			key.Set(reflect.ValueOf(cbor.ByteString(b)))
		}
		if !key.Comparable() {
			return errKey
		}

		if err := d.value(p.elem, value, item); err != nil {
			return within("[value]", err)
		}
		m.SetMapIndex(key, value)
		if m.Len() == i { // the map has not grown, so the key is a duplicate
			return errDuplicate
		}
	}

	if v.IsNil() {
		v.Set(m)
		return nil
	}
	for k, e := range m.Seq2() {
		v.SetMapIndex(k, e)
	}
	return nil
}

// structFromMap decodes the entries in content into the fields of v.
func (d *valueDecoder) structFromMap(p *plan, v reflect.Value, content []byte) error {
	// Hidden fields, such as unexported fields, travel in one entry that holds the struct's MarshalText. Restore them
	// first, because that step resets the other fields.
	if p.hidden != nil {
		if err := restoreHidden(p, v, content); err != nil {
			return err
		}
	}

	// If the struct has an UnknownFields, it keeps the encoded entries that match no field. The entry of the hidden
	// fields is not among them.
	var unknown []byte
	for len(content) > 0 {
		key, rest := splitItem(content)
		var item []byte
		item, content = splitItem(rest)
		if major := key[0] & majorMask; major != majorText && major != majorUint && major != majorNegInt {
			return fmt.Errorf("key of a field of %v is neither a string nor an integer", p.typ)
		}
		i, ok := p.fieldIndex(key)
		if !ok {
			if p.unknown != nil && !p.isTextEntry(key, item) {
				unknown = append(append(unknown, key...), item...)
			}
			continue
		}
		f := &p.fields[i]
		if err := d.value(f.plan, fieldAt(v, f.index, true), item); err != nil { // true allocates embedded pointers
			return within("."+f.name, err)
		}
	}
	if p.unknown != nil {
		p.keepUnknown(v, unknown)
	}
	return nil
}

// isTextEntry reports whether an entry of a struct holds its hidden fields.
func (p *plan) isTextEntry(key, value []byte) bool {
	return p.hidden != nil && string(key) == textKey && value[0]&majorMask == majorText
}

// restoreHidden sets the hidden fields of v from the entry for textKey, if there is
// one. The other fields are reset, because they have entries of their own.
func restoreHidden(p *plan, v reflect.Value, content []byte) error {
	for len(content) > 0 {
		key, rest := splitItem(content)
		var item []byte
		item, content = splitItem(rest)
		if !p.isTextEntry(key, item) {
			continue
		}
		_, _, text := splitHead(item)
		if err := unmarshalText(v, text); err != nil {
			return err
		}
		for i := range p.fields {
			if f := fieldAt(v, p.fields[i].index, false); f.IsValid() {
				f.SetZero()
			}
		}
	}
	return nil
}

func (d *valueDecoder) structFromArray(p *plan, v reflect.Value, content []byte) error {
	for i := range p.fields {
		f := &p.fields[i]
		var item []byte
		item, content = splitItem(content)
		if err := d.value(f.plan, fieldAt(v, f.index, true), item); err != nil {
			return within("."+f.name, err)
		}
	}
	return nil
}
