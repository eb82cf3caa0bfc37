package entity

import (
	"context"
	"fmt"
	"reflect"
	"time"

	"github.com/clusterluck/clusterluck/membership"
	"github.com/clusterluck/clusterluck/transport"
)

// A Method names a transaction on one key of a kind, with its request and reply types. It holds
// no code, so callers need not import the implementation; see [Handle]. A method without an
// argument takes struct{}.
type Method[Req, Rep any] struct {
	// Kind is the name of the kind.
	Kind string

	// Name identifies the method within its kind. It has the same form as Kind.Name.
	Name string
}

// Call runs the method on the entity of key, from any member, and returns its reply. The
// request and the reply are always copied through their encoding, of up to [MaxStateSize] bytes.
//
// In store mode, Call repeats the call through conflicts, failures of the store and crashes of
// hosts. The handler may run more than once, but at most one run commits. The result is one of:
//
//   - No error: the call committed exactly once, and is durable.
//   - genserver.ErrBadReply: it committed, but its reply cannot be decoded or was not kept.
//   - [ErrUnknownOutcome]: it commits at most once, possibly after Call has returned.
//   - Any other error, including the handler's: it never commits.
//
// In memory mode the results are the same, but nothing is durable, and a call that is in flight
// when its host fails returns ErrUnknownOutcome at once.
//
// Call gives up when ctx is done. If ctx has no deadline, it gives up after a minute, and limits
// each attempt to the node's CallTimeout. A handler's error arrives as a [genserver.Error], even
// on the same node, so [errors.Is] matches it only if it has a code; see [genserver.NewError].
func (m Method[Req, Rep]) Call(ctx context.Context, node *membership.Cluster, key string, req Req) (Rep, error) {
	return invoke[Req, Rep](ctx, targetOf(node, m.Kind, m.Name, methodPrefix), key, req)
}

// Send calls the method on the entity of key if and when tx commits. The reply is discarded.
// Messages are not ordered. An invalid message, or more than [MaxMessages], fails tx.
// Before a state keeps a key for a later message, validate it with [CheckKey].
//
// In store mode the message commits with the sender's state, and takes effect exactly once.
// Both kinds must use the same store. A message whose handler fails is repeated until it
// succeeds, with a backoff of up to an hour. In memory mode it takes effect at most once.
func (m Method[Req, Rep]) Send(tx Sender, key string, req Req) {
	t := tx.transaction()
	body, err := encode(t.host.cluster, nil, req)
	t.send(m.Kind, key, m.Name, body, err)
}

// A View names a read-only operation on one key of a kind; see [HandleView].
type View[Req, Rep any] struct {
	// Kind is the name of the kind.
	Kind string

	// Name identifies the view within its kind. It has the same form as Kind.Name.
	Name string
}

// Call runs the view on the entity of key, from any member or handler. The view observes every
// call that was acknowledged before, and only states that are committed. Call repeats the call
// after failures, within the same limits as [Method.Call].
func (v View[Req, Rep]) Call(ctx context.Context, node *membership.Cluster, key string, req Req) (Rep, error) {
	return invoke[Req, Rep](ctx, targetOf(node, v.Kind, v.Name, viewPrefix), key, req)
}

// A Handler implements a method, a view or an alarm of a kind whose state has type S. Create
// one with [Handle], [HandleView] or [Alarm], and list it in Kind.Handlers.
type Handler[S any] struct {
	prefix, kind, name string
	needsRequest       bool // of a method whose request holds data and cannot be nil

	// run decodes the request, calls the user's function, and returns the encoded reply.
	run  func(tx *Tx[S], request []byte) (result, error)
	when func(*S) time.Time // of an alarm
}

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
	h := Handler[S]{prefix: methodPrefix, kind: m.Kind, name: m.Name}
	t := reflect.TypeFor[Req]()
	h.needsRequest = t.Size() > 0 && t.Kind() != reflect.Pointer && t.Kind() != reflect.Interface
	if fn != nil {
		h.run = runner(fn)
	}
	return h
}

// HandleView returns the handler of a view. The function fn must not change the state, which
// Kind.DormantAfterCall checks. Requests are decoded as for [Handle]. See also [KeyOf] and [NodeOf].
func HandleView[S, Req, Rep any](v View[Req, Rep], fn func(ctx context.Context, state *S, req Req) (Rep, error)) Handler[S] {
	h := Handler[S]{prefix: viewPrefix, kind: v.Kind, name: v.Name}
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
// The function fn has a deadline of a minute, and must change the time that when returns, so
// it handles everything that is due by then.
// Otherwise, or if it fails, it is rolled back, logged and repeated with a backoff. Meanwhile
// the later alarms of its key wait. The [Tx.ID] of a run depends on the alarm's position among
// the kind's alarms, so add new ones at the end. A program without any alarm leaves scheduled
// ones in the store, so retire the last alarm by making when return zero.
func Alarm[S any](when func(state *S) time.Time, fn func(ctx context.Context, tx *Tx[S]) error) Handler[S] {
	h := Handler[S]{when: when}
	if when != nil && fn != nil {
		h.run = func(tx *Tx[S], _ []byte) (result, error) { return nil, fn((*txContext)(&tx.t), tx) }
	}
	return h
}

// A requestError is the failure to decode a request. No handler has run.
type requestError struct{ error }

func runner[S, Req, Rep any](fn func(context.Context, *Tx[S], Req) (Rep, error)) func(*Tx[S], []byte) (result, error) {
	return func(tx *Tx[S], request []byte) (result, error) {
		req, err := decode[Req](request, true)
		if err != nil {
			return nil, requestError{fmt.Errorf("%w: %v", transport.ErrBadRequest, err)}
		}
		rep, err := fn((*txContext)(&tx.t), tx, req)
		if err != nil {
			return nil, err
		}
		r, err := encode(tx.t.host.cluster, append(tx.t.small[:0], resultReply), rep)
		if err != nil {
			return append(result{resultBadReply}, err.Error()...), nil
		}
		return r, nil
	}
}

// checkHandlers validates Kind.Handlers, and returns the alarms among them.
func checkHandlers[S any](kind string, handlers []Handler[S]) (alarms []Handler[S], err error) {
	seen := make(map[string]bool)
	for i, h := range handlers {
		switch {
		case h.run == nil:
			return nil, fmt.Errorf("%w: Handlers[%d] has a nil function", ErrConfig, i)
		case h.when != nil:
			alarms = append(alarms, h)
			continue
		case h.kind != kind:
			return nil, fmt.Errorf("%w: handler %q belongs to the kind %q", ErrConfig, h.name, h.kind)
		case seen[h.name]:
			return nil, fmt.Errorf("%w: two handlers have the name %q", ErrConfig, h.name)
		}
		if err := checkName("handler", h.name); err != nil {
			return nil, err
		}
		seen[h.name] = true
	}
	return alarms, nil
}
