package store

import (
	"context"
	"sync"
	"time"
)

// Native connects one of this module's stores to the hosts in its process. The store embeds it under an
// unexported alias, and calls [Bind]. It has no exported method, so it adds nothing to the store's API.
type Native struct {
	owner    any
	table    QueueTable
	readOnly func(error) bool

	listeners sync.Map // of *listener
}

type listener struct {
	kind     string
	enqueued func(key string)
}

// An embedder is a store that embeds [Native], or a wrapper that embeds such a store.
type embedder interface{ nativePart() *Native }

func (n *Native) nativePart() *Native { return n }

// Bind declares t to be the queue of owner, which is a pointer to the store that embeds n.
func Bind(n *Native, owner any, t QueueTable) {
	n.owner = owner
	n.table = t
}

// SetReadOnly sets the test that [ReadOnly] applies.
func SetReadOnly(n *Native, test func(error) bool) { n.readOnly = test }

// ReadOnly reports whether the error of a write shows that s cannot write at all, as opposed to a lock or an outage.
// It is false unless s is one of this module's SQL stores, or embeds one.
func ReadOnly(s any, err error) bool {
	e, ok := s.(embedder)
	return ok && e.nativePart().readOnly != nil && e.nativePart().readOnly(err)
}

// A Forwarder is a test's wrapper that keeps its hosts on the [QueueTable] of the store inside it. Its methods
// use only standard types, so that the tests of other modules can implement them.
type Forwarder interface {
	// NativeStore returns the wrapped store, which may be another Forwarder, or nil to select the
	// adapter.
	NativeStore() any

	// AroundQueue is called instead of the QueueTable's method with the name op. It may call run,
	// which returns the number of rows in the result. If it returns an error, that result is
	// discarded.
	AroundQueue(ctx context.Context, op string, run func(context.Context) (rows int, err error)) error
}

// TableOf returns the queue of one of this module's stores, or of a [Forwarder]. It returns nil for any other
// wrapper, whose methods the QueueTable would bypass.
func TableOf(s any) QueueTable {
	if f, ok := s.(Forwarder); ok {
		if t := TableOf(f.NativeStore()); t != nil {
			return Intercept(t, f.AroundQueue)
		}
		return nil
	}
	if e, ok := s.(embedder); ok && e.nativePart().owner == s {
		return e.nativePart().table
	}
	return nil
}

// InnerTable is like [TableOf], but also passes through a wrapper that embeds the store, as the methods of
// entity.BulkStore do.
func InnerTable(s any) QueueTable {
	if e, ok := s.(embedder); ok {
		return e.nativePart().table
	}
	return nil
}

// A Source is a record or a queue that one of this module's stores has read.
type Source struct {
	Store     any
	Kind, Key string
}

// TraceKey is the key of a context's value, a func(Source), that receives the calls of [NoteRead].
type TraceKey struct{}

// NoteRead reveals a read to a host that is looking for the store behind a wrapper. Each store of this module calls
// it in its Fetch, and without a key in its Pending, and passes itself.
func NoteRead(ctx context.Context, s any, kind, key string) {
	if note, ok := ctx.Value(TraceKey{}).(func(Source)); ok {
		note(Source{s, kind, key})
	}
}

// Enqueued tells the hosts in this process that a message without a delay has been added to the queue,
// perhaps by a transaction that has yet to commit. It does not block.
func Enqueued(n *Native, kind, key string) {
	for l := range n.listeners.Range {
		if l := l.(*listener); l.kind == kind {
			l.enqueued(key)
		}
	}
}

// Listen passes the keys of a kind from [Enqueued] to a function that does not block, until life ends. The
// signal is only a hint, so it also passes through a wrapper that embeds the store.
func Listen(life context.Context, s any, kind string, enqueued func(key string)) {
	if s, ok := s.(embedder); ok {
		l := &listener{kind, enqueued}
		s.nativePart().listeners.Store(l, nil)
		context.AfterFunc(life, func() { s.nativePart().listeners.Delete(l) })
	}
}

// An Interceptor is a function like Forwarder.AroundQueue.
type Interceptor = func(ctx context.Context, op string, run func(context.Context) (rows int, err error)) error

// Intercept returns a QueueTable that passes each call of t through around.
func Intercept(t QueueTable, around Interceptor) QueueTable { return intercepted{t, around} }

type intercepted struct {
	table  QueueTable
	around Interceptor
}

func (t intercepted) Check(ctx context.Context) (lacks string, err error) {
	return interceptValue(ctx, t.around, "Check", t.table.Check)
}

func (t intercepted) Scheduled(ctx context.Context, q ScheduledQuery) ([]Row, time.Time, error) {
	return interceptQuery(ctx, t.around, "Scheduled", t.table.Scheduled, q)
}

func (t intercepted) Ready(ctx context.Context, q ReadyQuery) ([]Row, time.Time, error) {
	return interceptQuery(ctx, t.around, "Ready", t.table.Ready, q)
}

func (t intercepted) Held(ctx context.Context, q HeldQuery) ([]Row, time.Time, error) {
	return interceptQuery(ctx, t.around, "Held", t.table.Held, q)
}

func (t intercepted) Change(ctx context.Context, changes []Change) ([]Row, error) {
	return interceptRows(ctx, t.around, "Change", func(ctx context.Context) ([]Row, error) { return t.table.Change(ctx, changes) })
}

func (t intercepted) List(ctx context.Context, kind string, limit int) ([]Row, error) {
	return interceptRows(ctx, t.around, "List", func(ctx context.Context) ([]Row, error) { return t.table.List(ctx, kind, limit) })
}

func (t intercepted) Window(ctx context.Context, q WindowQuery) ([]Row, time.Time, error) {
	return interceptQuery(ctx, t.around, "Window", t.table.Window, q)
}

func (t intercepted) Complete(ctx context.Context, headers []Row) ([]Row, error) {
	return interceptRows(ctx, t.around, "Complete", func(ctx context.Context) ([]Row, error) { return t.table.Complete(ctx, headers) })
}

func (t intercepted) Measure(ctx context.Context, kind string) (Backlog, error) {
	return interceptValue(ctx, t.around, "Measure", func(ctx context.Context) (Backlog, error) { return t.table.Measure(ctx, kind) })
}

// interceptQuery intercepts a call that returns headers and the store's time.
func interceptQuery[Q any](ctx context.Context, around Interceptor, op string,
	call func(context.Context, Q) ([]Row, time.Time, error), q Q) (rows []Row, now time.Time, err error) {
	rows, err = interceptRows(ctx, around, op, func(ctx context.Context) (rows []Row, err error) {
		rows, now, err = call(ctx, q)
		return rows, err
	})
	return rows, now, err
}

// interceptValue intercepts a call that returns no rows.
func interceptValue[T any](ctx context.Context, around Interceptor, op string, call func(context.Context) (T, error)) (value T, err error) {
	err = around(ctx, op, func(ctx context.Context) (_ int, err error) {
		value, err = call(ctx)
		return 0, err
	})
	return value, err
}

// interceptRows intercepts a call that returns rows.
func interceptRows[R any](ctx context.Context, around Interceptor, op string, call func(context.Context) ([]R, error)) (rows []R, err error) {
	err = around(ctx, op, func(ctx context.Context) (_ int, err error) {
		rows, err = call(ctx)
		return len(rows), err
	})
	if err != nil {
		return nil, err
	}
	return rows, nil
}
