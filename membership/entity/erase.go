package entity

import (
	"context"
	"fmt"
	"reflect"
	"time"

	"github.com/clusterluck/clusterluck/membership/entity/internal/actor"
	"github.com/clusterluck/clusterluck/membership/entity/internal/protocol"
	"github.com/clusterluck/clusterluck/transport"
)

// This file converts the API's generic types to those of definition.go, and their states back.
//
// A package that names a Kind[S] or a Method[Req, Rep] compiles all the generic code that their methods
// reach, once for each type and after each edit. So that code only converts, and calls functions without
// type parameters for the rest. With 20 kinds, a generic host takes over three times the CPU to compile.
// Behind the conversion, a state is an any that holds a *S, which costs an activation one more allocation.
// "go test -run CompiledSize ./membership/entity -long" checks the code that one more kind adds.

// eraseKind returns k without its type parameter. In this file, "erase" means type erasure, and is unrelated to
// [Admin.Erase]. The definition has its own copy of the list of handlers.
func eraseKind[S any](k *Kind[S]) *definition {
	d := &definition{
		reader: eraseReader(k),

		Idle:             k.Idle,
		Expire:           k.Expire,
		KeepRequests:     k.KeepRequests,
		FailoverDelay:    k.FailoverDelay,
		Timeout:          k.Timeout,
		HangTimeout:      k.HangTimeout,
		MaxActive:        k.MaxActive,
		MaxKeys:          k.MaxKeys,
		MaxState:         k.MaxState,
		MaxQueue:         k.MaxQueue,
		MaxDeliveries:    k.MaxDeliveries,
		MaxAttempts:      k.MaxAttempts,
		MaxRate:          k.MaxRate,
		Pinned:           k.Pinned,
		DormantAfterCall: k.DormantAfterCall,
	}
	for _, h := range k.Handlers {
		d.Handlers = append(d.Handlers, h.erased)
	}

	if document := k.Document; document != nil {
		d.Document = func(state any) any { return document(state.(*S)) }
	}
	if initialize := k.Init; initialize != nil {
		d.Init = func(ctx context.Context, in *instance) error {
			return initialize(ctx, &Entity[S]{base: entityBase{instance: in}, state: in.state.(*S)})
		}
	}
	if merge := k.Merge; merge != nil {
		d.Merge = func(here, arrived any) { merge(here.(*S), *arrived.(*S)) }
	}
	return d
}

func eraseReader[S any](k *Kind[S]) reader {
	r := reader{
		state:       (*stateOf[S])(nil),
		hasInit:     k.Init != nil,
		hasHandlers: len(k.Handlers) > 0,

		Name:         k.Name,
		Store:        k.Store,
		StoreTimeout: k.StoreTimeout,
	}
	if upgrade := k.Upgrade; upgrade != nil {
		r.Upgrade = func(key string, decode func(any) error) (any, error) {
			state, err := upgrade(key, decode)
			return &state, err
		}
	}
	return r
}

// A stateOf is the stateType of S. Its methods have pointer receivers, because the compiler would generate a
// second set for value receivers.
type stateOf[S any] struct{}

func (*stateOf[S]) typ() reflect.Type      { return reflect.TypeFor[S]() }
func (*stateOf[S]) new() any               { return new(S) }
func (*stateOf[S]) reset(state any)        { *state.(*S) = *new(S) }
func (*stateOf[S]) assign(state, from any) { *state.(*S) = *from.(*S) }
func (*stateOf[S]) newTx(state any) anyTx  { return &Tx[S]{State: state.(*S)} }

func (tx *Tx[S]) state() any { return tx.State }

// eraseRun converts the function of a method or a view.
func eraseRun[S, Req, Rep any](fn func(context.Context, *Tx[S], Req) (Rep, error)) runFunc {
	return func(erased anyTx, request []byte) (actor.Effects, error) {
		tx := erased.(*Tx[S])
		req, err := protocol.Decode[Req](request, true)
		if err != nil {
			return actor.Effects{}, actor.BadRequest{Err: fmt.Errorf("%w: %v", transport.ErrBadRequest, err)}
		}
		rep, err := fn((*txContext)(&tx.t), tx, req)
		if err != nil {
			return actor.Effects{}, err
		}
		result, err := protocol.Encode(tx.t.cluster.Kernel(), append(tx.t.small[:0], protocol.ResultReply), rep)
		if err != nil { // the run still commits
			result = append([]byte{protocol.ResultBadReply}, err.Error()...)
		}
		return actor.Effects{Result: result}, nil
	}
}

// eraseAlarm converts the functions of an alarm. If either is nil, so is the run of the result, which Start reports.
func eraseAlarm[S any](when func(*S) time.Time, fn func(context.Context, *Tx[S]) error) (h handler) {
	if when == nil {
		return h
	}
	h.when = func(state any) time.Time { return when(state.(*S)) }
	if fn != nil {
		h.run = func(erased anyTx, _ []byte) (actor.Effects, error) {
			tx := erased.(*Tx[S])
			return actor.Effects{}, fn((*txContext)(&tx.t), tx)
		}
	}
	return h
}

// eraseTimer converts the function of a timer, which may be nil.
func eraseTimer[S any](fn func(context.Context, *S) error, state *S) func(context.Context) error {
	if fn == nil {
		return nil
	}
	return func(ctx context.Context) error { return fn(ctx, state) }
}

// eraseItems returns a function that converts the item at an index, so that a large list is not copied.
func eraseItems[Req any](items []EnqueueItem[Req]) func(int) EnqueueItem[any] {
	return func(i int) EnqueueItem[any] {
		item := &items[i]
		return EnqueueItem[any]{Key: item.Key, Request: item.Request, At: item.At, ID: item.ID}
	}
}

// eraseYield converts the yield function of a scan.
func eraseYield[S any](yield func(Item[S], error) bool) func(key string, state any, err error) bool {
	return func(key string, state any, err error) bool { return yield(Item[S]{Key: key, State: *state.(*S)}, err) }
}
