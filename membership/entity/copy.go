package entity

import (
	"bytes"
	"context"
	"fmt"
	"reflect"
	"sync"
	"time"

	"github.com/clusterluck/clusterluck/transport"
	"github.com/clusterluck/clusterluck/transport/genserver"
	"github.com/clusterluck/clusterluck/transport/wire"
)

// A serveFunc is a genserver handler.
type serveFunc[Req, Rep any] = func(context.Context, genserver.From, Req) (Rep, error)

// isolate makes fn copy the local requests and replies that have references. Package genserver passes
// local values without a copy, which would let a caller share memory with the state whenever the
// entity happens to run on its node.
func isolate[Req, Rep any](k *transport.Kernel, fn serveFunc[Req, Rep]) serveFunc[Req, Rep] {
	copyReq, copyRep := hasReferences(reflect.TypeFor[Req]()), hasReferences(reflect.TypeFor[Rep]())
	if !copyReq && !copyRep {
		return fn
	}

	return func(ctx context.Context, from genserver.From, req Req) (rep Rep, err error) {
		if !isLocal(from) { // the network has copied it
			return fn(ctx, from, req)
		}

		if copyReq {
			req, err = deepCopy(k, req)
			if err != nil {
				return rep, fmt.Errorf("%w: %v", transport.ErrBadRequest, err)
			}
		}

		rep, err = fn(ctx, from, req)
		if err != nil || !copyRep {
			return rep, err
		}
		rep, err = deepCopy(k, rep)
		if err != nil {
			return rep, fmt.Errorf("%w: %v", genserver.ErrBadReply, err)
		}
		return rep, nil
	}
}

func isLocal(from genserver.From) bool { return from.Link() == transport.LinkID{} }

// deepCopy encodes v and decodes it into a new value of the same dynamic type.
func deepCopy[T any](k *transport.Kernel, v T) (zero T, err error) {
	if b, ok := any(&v).(*[]byte); ok {
		*b = bytes.Clone(*b)
		return v, nil
	}
	t := reflect.TypeOf(v)
	if t == nil {
		return zero, nil
	}
	data, err := wire.AppendBody(nil, v, k.WarnOmitted)
	if err != nil {
		return zero, err
	}
	p := reflect.New(t)
	if err := wire.Unmarshal(data, p.Interface()); err != nil {
		return zero, err
	}
	return p.Elem().Interface().(T), nil
}

var referenceCache sync.Map // reflect.Type to bool

// hasReferences reports whether two copies of a value of type t can share mutable memory.
func hasReferences(t reflect.Type) bool {
	switch t.Kind() {
	case reflect.Pointer, reflect.Slice, reflect.Map, reflect.Interface, reflect.Chan, reflect.Func, reflect.UnsafePointer:
		return true
	case reflect.Array:
		return hasReferences(t.Elem())
	case reflect.Struct:
		if known, ok := referenceCache.Load(t); ok {
			return known.(bool)
		}
		found := false
		if t != reflect.TypeFor[time.Time]() { // its pointer is to an immutable location
			for f := range t.Fields() {
				found = found || hasReferences(f.Type)
			}
		}
		referenceCache.Store(t, found)
		return found
	}
	return false
}
