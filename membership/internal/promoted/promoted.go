// Package promoted detects the optional methods that a wrapper has only by embedding. Those bypass the wrapper's
// own methods, so a caller must not use them in their place.
package promoted

import (
	"reflect"
	"slices"
)

// Methods reports whether v may have inherited the methods of the interface I from an embedded field.
func Methods[I any](v any) bool {
	t := reflect.TypeOf(v)
	if t.Kind() == reflect.Pointer {
		t = t.Elem()
	}
	if t.Kind() != reflect.Struct {
		return false
	}
	want := reflect.TypeFor[I]()
	return slices.ContainsFunc(reflect.VisibleFields(t), func(f reflect.StructField) bool {
		return f.Anonymous && (f.Type.Implements(want) || reflect.PointerTo(f.Type).Implements(want))
	})
}
