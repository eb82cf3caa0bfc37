package wire

import (
	"reflect"
)

// DroppedFields returns the struct fields in data that [Unmarshal] drops for a value of the type t. It maps the
// path of each, in the notation of [Shape], to whether the field is set anywhere; see [UnmarshalStrict]. It does
// not inspect malformed data, or a part that has a marshaler or does not match its type.
func DroppedFields(data []byte, t reflect.Type) (set map[string]bool) {
	if t == nil {
		return nil
	}
	p := planOf(t)
	if bodyDecoder.match(p, data, 0, 0) == len(data) || decoder.Wellformed(data) != nil {
		return nil
	}
	dropped := make(droppedFields)
	dropped.search("$", p, data)
	return dropped
}

type droppedFields map[string]bool

// search adds to d the fields in item that decoding into p's type would drop. path is the path of the item.
func (d droppedFields) search(path string, p *plan, item []byte) {
	// The depth is limited, because a pointer type can refer to itself.
	for depth := 0; p.typ.Kind() == reflect.Pointer && p.elem != nil && depth < NestMax; depth++ {
		p = p.elem
	}
	major, n, rest := splitHead(item)

	// Only a container has fields. A type with its own marshaler or unmarshaler may use any keys, so nothing can be
	// said about it. p.dynamic is set whenever handlesCBOR is true, so testing it first only saves that slower call.
	if !isContainer(major) || p.form != formKind || p.dynamic && p.handlesCBOR() {
		return
	}

	// Search each element with the plan that would decode it. If no case applies, the item does not match the type.
	kind := p.typ.Kind()
	for i := range int(n) {
		var key, value []byte
		if major == majorMap {
			key, rest = splitItem(rest)
		}
		value, rest = splitItem(rest)
		switch {
		case kind == reflect.Struct && key != nil && !p.toArray:
			d.searchField(path, p, key, value)
		case kind == reflect.Struct && p.toArray && i < len(p.fields):
			d.search(p.tuplePath(path, i), p.fields[i].plan, value)
		case kind == reflect.Map && key != nil:
			d.searchStep(path, "[key]", p.key, key)
			d.searchStep(path, "[]", p.elem, value)
		case kind == reflect.Slice, kind == reflect.Array:
			d.searchStep(path, "[]", p.elem, value)
		}
	}
}

// searchStep is like search, and builds no path for an item that cannot have fields.
func (d droppedFields) searchStep(path, step string, p *plan, item []byte) {
	if isContainer(item[0]) {
		d.search(path+step, p, item)
	}
}

func (d droppedFields) searchField(path string, p *plan, key, value []byte) {
	i, known := p.fieldIndex(key)
	switch {
	case known && isContainer(value[0]):
		d.search(path+"."+keyName(key), p.fields[i].plan, value)
	case !known && p.unknown == nil && !p.isTextEntry(key, value):
		path += "." + keyName(key)
		zero, _ := isZeroItem(value)
		d[path] = d[path] || !zero || isMarked(key)
	}
}
