package genserver

// This file serves the requests by key of package membership. Their sender cannot know whether the server is on its
// own node, so a local one must behave like a remote one: its value and its reply share no memory with the other
// side, and its error keeps only a code and a text.

import (
	"reflect"
	"sync"
)

// A keyKernel is the Kernel through which package membership passes such requests to [Do] and [Send].
type keyKernel interface{ RoutesByKey() }

// isolatesFrom reports whether the local requests of k need the treatment of this file. EncodeLocal includes it.
func (ep *endpoint) isolatesFrom(k Kernel) bool {
	_, byKey := k.(keyKernel)
	return byKey && !ep.encode
}

// isolateRequest returns the value of a request in a form that shares no memory with the sender.
func isolateRequest(k Kernel, value any, of kind) (any, error) {
	if !needsEncoding(value) {
		return value, nil
	}
	return encodeRequest(k, value, of)
}

// needsEncoding reports whether a plain copy of value could differ from the one that another node would receive:
// whether it can share mutable memory, or has a field that the encoding omits or converts.
func needsEncoding(value any) bool { return value != nil && typeNeedsEncoding(reflect.TypeOf(value)) }

// structNeedsEncoding caches the result of typeNeedsEncoding, by reflect.Type.
var structNeedsEncoding sync.Map

func typeNeedsEncoding(t reflect.Type) bool {
	switch t.Kind() {
	case reflect.Pointer, reflect.Slice, reflect.Map, reflect.Interface, reflect.Chan, reflect.Func, reflect.UnsafePointer:
		return true
	case reflect.Array:
		return typeNeedsEncoding(t.Elem())
	case reflect.Struct:
		found, ok := structNeedsEncoding.Load(t)
		if !ok {
			found = fieldsNeedEncoding(t)
			structNeedsEncoding.Store(t, found)
		}
		return found.(bool)
	}
	return false
}

func fieldsNeedEncoding(t reflect.Type) bool {
	for f := range t.Fields() {
		// An embedded struct can have a shadowed field.
		mayBeOmitted := !f.IsExported() || f.Anonymous || f.Tag.Get("cbor") == "-" || f.Tag.Get("json") == "-"
		if mayBeOmitted || typeNeedsEncoding(f.Type) {
			return true
		}
	}
	return false
}
