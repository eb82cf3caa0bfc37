package vectorclock

// This file decides how the marshalers of [Siblings] write one value.
//
// Replicas compare dots and not values, so they would never notice that an encoding has changed a value. A type that
// JSON would not restore is therefore rejected as a whole, whatever its values are.

import (
	"cmp"
	"encoding"
	jsonv1 "encoding/json"
	"encoding/json/v2"
	"errors"
	"fmt"
	"reflect"
	"slices"
	"strings"
	"sync"
	"time"
)

// These options are part of the format, and never change.
var (
	valueOptions = json.JoinOptions(
		json.Deterministic(true),
		json.FormatNilSliceAsNull(true),
		json.FormatNilMapAsNull(true),
		json.RejectUnknownMembers(true),
		jsonv1.FormatDurationAsNano(true),
		jsonv1.OmitEmptyWithLegacySemantics(true), // so that omitempty keeps a pointer to an empty string
	)

	// sparseOptions let a replica read the values of a newer program, as long as that does not set its new fields.
	sparseOptions = json.JoinOptions(valueOptions, json.OmitZeroStructFields(true))
)

// A valueFormat says how the values of one type are written.
type valueFormat struct {
	binaryOptions json.Options
	err           error // not nil if JSON could change a value
}

// valueFormats maps each reflect.Type to its *valueFormat.
var valueFormats sync.Map

func formatOf[V any]() *valueFormat {
	t := reflect.TypeFor[V]()
	if known, ok := valueFormats.Load(t); ok {
		return known.(*valueFormat)
	}

	check := typeCheck{seen: make(map[reflect.Type]bool)}
	format := &valueFormat{binaryOptions: sparseOptions}
	if part := check.lossyPart(t); part != "" {
		format.err = fmt.Errorf("vectorclock: Siblings[%v] cannot use JSON for its values, because of %s: use a SiblingsCodec: %w", t, part, errors.ErrUnsupported)
	}
	if check.needsZeros {
		format.binaryOptions = valueOptions
	}
	valueFormats.Store(t, format)
	return format
}

// A typeCheck visits the types of all parts of a value.
type typeCheck struct {
	seen map[reflect.Type]bool

	// needsZeros is set if a value could change when its zero fields are omitted. There are two causes:
	//
	//   - A field has an IsZero method. Package json would omit the field whenever the method returns true, and so
	//     drop the currency of an amount of 0, for example.
	//   - A type has a MarshalJSONTo method, which inherits the options. Its unmarshaler may replace an omitted field
	//     by a default.
	needsZeros bool
}

// lossyPart describes the first part of t that JSON would not restore, or returns "". It does not look for
// channels, functions and other types on which package json fails by itself.
func (c *typeCheck) lossyPart(t reflect.Type) string {
	if c.seen[t] {
		return ""
	}
	c.seen[t] = true

	switch marshals, unmarshals := methodsOf(t); {
	case marshals && !unmarshals:
		return fmt.Sprintf("%v, which has a marshaler but no unmarshaler", t)
	case unmarshals && !marshals:
		return fmt.Sprintf("%v, which has an unmarshaler but no marshaler", t)
	case t.PkgPath() == "math/big" && t.Name() == "Float": // by name, so that programs need not link that package
		return "big.Float, whose text omits its precision"
	case marshals:
		c.needsZeros = c.needsZeros || implements[json.MarshalerTo](t)
		return promotedMarshaler(t)
	}

	switch t.Kind() {
	case reflect.Interface:
		return fmt.Sprintf("the interface type %v", t)
	case reflect.Pointer:
		if kind := t.Elem().Kind(); kind == reflect.Pointer || kind == reflect.Slice || kind == reflect.Map {
			return fmt.Sprintf("%v, in which a pointer to nil would become a nil pointer", t)
		}
		return c.lossyPart(t.Elem())
	case reflect.Slice, reflect.Array:
		return c.lossyPart(t.Elem())
	case reflect.Map:
		return cmp.Or(c.lossyPart(t.Key()), c.lossyPart(t.Elem()))
	case reflect.Struct:
		return c.lossyField(t, make(map[string]bool))
	}
	return ""
}

// lossyField is [typeCheck.lossyPart] for a struct. names collects the members of its JSON object, which include those
// of embedded structs.
func (c *typeCheck) lossyField(t reflect.Type, names map[string]bool) string {
	for f := range t.Fields() {
		tag := f.Tag.Get("json")
		if tag == "-" || f.Name == "_" {
			continue
		}
		if !f.IsExported() && (!f.Anonymous || f.Type.Kind() != reflect.Struct) {
			return fmt.Sprintf("the unexported field %s of %v", f.Name, t)
		}

		name, options, _ := strings.Cut(tag, ",")
		embedded := f.Anonymous && name == "" || slices.Contains(strings.Split(options, ","), "embed")
		if embedded && f.Type.Kind() == reflect.Pointer {
			return fmt.Sprintf("the embedded pointer %s of %v, which would become nil if its fields are zero", f.Name, t)
		}
		if embedded && f.Type.Kind() == reflect.Struct {
			if part := c.lossyField(f.Type, names); part != "" {
				return part
			}
			continue
		}

		// Of two fields with one name, package json silently drops at least one.
		name = cmp.Or(name, f.Name)
		if names[name] {
			return fmt.Sprintf("two fields with the name %q", name)
		}
		names[name] = true

		hasIsZero := implements[interface{ IsZero() bool }](f.Type)
		if hasIsZero && f.Type != reflect.TypeFor[time.Time]() {
			c.needsZeros = true
		}
		if part := c.lossyPart(f.Type); part != "" {
			return part
		}
	}
	return ""
}

// methodsOf reports whether t has methods that package json calls in each direction. Those for JSON take precedence
// over those for text.
func methodsOf(t reflect.Type) (marshals, unmarshals bool) {
	if t.Kind() == reflect.Pointer || t.Kind() == reflect.Interface {
		return false, false // the element or the dynamic type decides
	}
	marshals = implements[json.Marshaler](t) || implements[json.MarshalerTo](t)
	unmarshals = implements[json.Unmarshaler](t) || implements[json.UnmarshalerFrom](t)
	if marshals {
		return marshals, unmarshals
	}
	marshals = implements[encoding.TextMarshaler](t) || implements[encoding.TextAppender](t)
	return marshals, unmarshals || implements[encoding.TextUnmarshaler](t)
}

// promotedMarshaler describes t if its marshaler may be that of an embedded field, such as a time.Time, which would
// omit the other fields. Otherwise it returns "".
func promotedMarshaler(t reflect.Type) string {
	if t.Kind() != reflect.Struct {
		return ""
	}
	for f := range t.Fields() {
		embedded := f.Type
		if embedded.Kind() == reflect.Pointer {
			embedded = embedded.Elem()
		}
		if marshals, _ := methodsOf(embedded); !f.Anonymous || !marshals {
			continue
		}
		if t.NumField() > 1 {
			return fmt.Sprintf("the marshaler of the embedded field %s of %v", f.Name, t)
		}
		return promotedMarshaler(embedded)
	}
	return ""
}

// implements reports whether t or a pointer to t has the methods of the interface I.
func implements[I any](t reflect.Type) bool {
	i := reflect.TypeFor[I]()
	return t.Implements(i) || reflect.PointerTo(t).Implements(i)
}
