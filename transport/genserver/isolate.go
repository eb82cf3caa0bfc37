package genserver

// This file serves the requests by key of package membership. Their sender cannot know whether the server is on its
// own node, so a local one must behave like a remote one: its value and its reply share no memory with the other
// side, and its error keeps only a code and a text.

import (
	"reflect"
	"sync"
	"time"
)

// A keyKernel is the Kernel through which package membership passes such requests to [Do] and [Send].
type keyKernel interface{ RoutesByKey() }

// isolatesFrom reports whether the local requests of k need the treatment of this file. EncodeLocal includes it.
func (ep *endpoint) isolatesFrom(k Kernel) bool {
	_, byKey := k.(keyKernel)
	return byKey && !ep.encode
}

// isolateRequest returns the value of a request in a form that shares no memory with the sender.
func isolateRequest(k Kernel, value any, oneWay bool) (any, error) {
	if !hasReferences(value) {
		return value, nil
	}
	return encodeRequest(k, value, oneWay)
}

// hasReferences reports whether a copy of value can share mutable memory with it.
func hasReferences(value any) bool { return value != nil && typeHasReferences(reflect.TypeOf(value)) }

// structHasReferences caches the result of typeHasReferences, by reflect.Type.
var structHasReferences sync.Map

func typeHasReferences(t reflect.Type) bool {
	switch t.Kind() {
	case reflect.Pointer, reflect.Slice, reflect.Map, reflect.Interface, reflect.Chan, reflect.Func, reflect.UnsafePointer:
		return true
	case reflect.Array:
		return typeHasReferences(t.Elem())
	case reflect.Struct:
		found, ok := structHasReferences.Load(t)
		if !ok {
			found = fieldsHaveReferences(t)
			structHasReferences.Store(t, found)
		}
		return found.(bool)
	}
	return false
}

func fieldsHaveReferences(t reflect.Type) bool {
	if t == reflect.TypeFor[time.Time]() { // its pointer is to an immutable location
		return false
	}
	for f := range t.Fields() {
		if typeHasReferences(f.Type) {
			return true
		}
	}
	return false
}
