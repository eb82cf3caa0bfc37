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

// handle registers fn as the handler of event. Package genserver passes local values without
// a copy, which would let a caller share memory with the state whenever the entity happens
// to run on its node. So handle copies the local requests and replies that have references.
func handle[S, Req, Rep any](e *Entity[S], event string, fn func(context.Context, genserver.From, Req) (Rep, error)) {
	copyReq, copyRep := hasReferences(reflect.TypeFor[Req]()), hasReferences(reflect.TypeFor[Rep]())
	if !copyReq && !copyRep {
		genserver.Handle(e.server, event, fn)
		return
	}
	genserver.Handle(e.server, event, func(ctx context.Context, from genserver.From, req Req) (rep Rep, err error) {
		local := from.Link() == transport.LinkID{}
		if local && copyReq {
			if req, err = deepCopy(e.host, req); err != nil {
				return rep, fmt.Errorf("%w: %v", transport.ErrBadRequest, err)
			}
		}
		if rep, err = fn(ctx, from, req); err == nil && local && copyRep {
			if rep, err = deepCopy(e.host, rep); err != nil {
				return rep, fmt.Errorf("%w: %v", genserver.ErrBadReply, err)
			}
		}
		return rep, err
	})
}

// deepCopy encodes v and decodes it into a new value of the same dynamic type.
func deepCopy[T any](h *Host, v T) (zero T, err error) {
	if b, ok := any(&v).(*[]byte); ok {
		*b = bytes.Clone(*b)
		return v, nil
	}
	t := reflect.TypeOf(v)
	if t == nil {
		return zero, nil
	}
	data, err := wire.AppendBody(nil, v, h.cluster.Kernel().WarnOmitted)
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
		for f := range t.Fields() {
			found = found || hasReferences(f.Type)
		}
		found = found && t != reflect.TypeFor[time.Time]()
		referenceCache.Store(t, found)
		return found
	}
	return false
}
