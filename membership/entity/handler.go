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

// A Handler implements a method, a view or an alarm of a kind whose state has type S. Create
// one with [Handle], [HandleView] or [Alarm], and list it in Kind.Handlers.
type Handler[S any] struct {
	prefix, kind, name string // of a method or a view
	needsRequest       bool   // of a method whose request holds data and cannot be nil

	request reflect.Type // of a method or a view
	reply   reflect.Type // likewise
	run     runFunc[S]
	when    func(*S) time.Time // of an alarm
}

// A runFunc decodes a request, calls the user's function, and returns the encoded reply as the result.
type runFunc[S any] func(tx *Tx[S], request []byte) (actor.Effects, error)

func (h *Handler[S]) isAlarm() bool { return h.when != nil }

// Handle returns the handler of a method. Each run of fn is a transaction: its changes to
// tx.State, its messages and its reply commit together, or not at all if fn returns an error or
// panics. The runs of one key are sequential.
//
// A run can observe changes that are still being written, and is discarded if they fail. So fn
// should have no effects outside tx, or only idempotent ones; see [Tx.ID]. It reads other
// entities with [View.Call], and changes them with [Method.Send].
//
// A request with a nonzero field that Req lacks fails with transport.ErrBadRequest.
func Handle[S, Req, Rep any](m Method[Req, Rep], fn func(ctx context.Context, tx *Tx[S], req Req) (Rep, error)) Handler[S] {
	h := Handler[S]{prefix: protocol.MethodPrefix, kind: m.Kind, name: m.Name, reply: reflect.TypeFor[Rep]()}
	t := reflect.TypeFor[Req]()
	h.request = t
	h.needsRequest = t.Size() > 0 && t.Kind() != reflect.Pointer && t.Kind() != reflect.Interface
	if fn != nil {
		h.run = runner(fn)
	}
	return h
}

// HandleView returns the handler of a view. The function fn must not change the state, which
// Kind.DormantAfterCall checks. Requests are decoded as for [Handle]. See also [KeyOf] and [NodeOf].
func HandleView[S, Req, Rep any](v View[Req, Rep], fn func(ctx context.Context, state *S, req Req) (Rep, error)) Handler[S] {
	h := Handler[S]{prefix: protocol.ViewPrefix, kind: v.Kind, name: v.Name, request: reflect.TypeFor[Req](), reply: reflect.TypeFor[Rep]()}
	if fn != nil {
		h.run = runner(func(ctx context.Context, tx *Tx[S], req Req) (Rep, error) { return fn(ctx, tx.State, req) })
	}
	return h
}

// Alarm returns a handler that runs fn as a transaction at the time that when derives from the
// state. The zero time means no alarm. The function when must be fast and depend only on the
// state. It is not consulted for a key without a state, unless the key is pinned.
//
// An alarm survives dormancy and moves, and in store mode also crashes. It never runs early by
// its host's clock, but it can run late, so methods must check their deadlines themselves.
//
// Kind.Timeout limits fn, by default to a minute. It must handle everything that is due and change the
// time that when returns, or handle a batch and call [Tx.Continue].
// Otherwise, or if it fails, it is rolled back, logged and repeated with a backoff. Meanwhile
// the later alarms of its key wait, except during a [RetryAfter] of at least 30 seconds.
//
// An alarm is identified by its position among the kind's alarms, so add and remove alarms only at the end.
// A program keeps the scheduled alarms that it does not declare, as in a rollback, and they run within a minute
// of the return of one that does. After you add or remove an alarm, or change when, run [Admin.Rewrite].
func Alarm[S any](when func(state *S) time.Time, fn func(ctx context.Context, tx *Tx[S]) error) Handler[S] {
	h := Handler[S]{when: when}
	if when != nil && fn != nil {
		h.run = func(tx *Tx[S], _ []byte) (actor.Effects, error) {
			return actor.Effects{}, fn((*txContext)(&tx.t), tx)
		}
	}
	return h
}

func runner[S, Req, Rep any](fn func(context.Context, *Tx[S], Req) (Rep, error)) runFunc[S] {
	return func(tx *Tx[S], request []byte) (actor.Effects, error) {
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
