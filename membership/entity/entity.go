package entity

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/clusterluck/clusterluck/transport"
	"github.com/clusterluck/clusterluck/transport/genserver"
)

// timerEvent is the event of an entity's timer messages.
const timerEvent = "$timer"

// cacheAge is the time after which Peek and timers check the cached state against the store.
const cacheAge = 2 * time.Second

// An Entity is one activation of a key. Use it only from Kind.Init and from the entity's
// handlers and timer functions, which run one at a time.
type Entity[S any] struct {
	host    *Host
	program *program[S]
	active  *activation
	gate    *gate // nil unless the kind has handlers and a store
	server  *genserver.Server

	state   S
	saved   []byte // the encoding of state before the running handler; empty for no state
	spare   []byte // the buffer for the next encoding
	alarm   int64  // of saved; see alarmTime
	stale   bool   // state must be reloaded before the next handler
	deleted bool   // the running handler has called Delete

	version    uint64      // of saved, in store mode
	checked    time.Time   // when version was last compared with the store's
	failed     error       // the failure of a write during the running handler
	refreshing chan Record // delivers the result of a read that refresh has begun; it is closed after a failure
	started    bool        // Init has returned

	timers    map[int]func(context.Context, *S) error
	lastTimer int
}

func (p *program[S]) init(ctx context.Context, s *genserver.Server, a *activation) error {
	h := a.host
	e := &Entity[S]{host: h, program: p, active: a, server: s, saved: a.saved, stale: true}
	if h.tx != nil {
		e.gate = newGate(a)
		s.OnStop(func(error) { e.gate.wait() }) // its callers may have given up
	}
	e.registerHandlers()
	if h.store == nil || h.alarms != nil && h.pinned[e.Key()] { // loading schedules the alarm
		if err := e.load(ctx); err != nil {
			return err
		}
	}
	defer func() { e.started = true }()
	if p.kind.Init == nil {
		return nil
	}
	return p.kind.Init(ctx, e)
}

// Key returns the entity's key.
func (e *Entity[S]) Key() string { return e.active.record.key }

// Delete deletes the state and stops the entity when the running update succeeds. The next
// call starts from the zero state. Only an [Update] handler or a timer function may call it.
func (e *Entity[S]) Delete() { e.deleted = true }

// Every runs fn as an update at intervals of d, until stop is called or the entity stops.
// An error rolls the update back and is logged. An unchanged state is not written to the Store,
// so fn sees the state as [Peek] does. Timers do not keep an entity active, and do
// not move with it: start them in Kind.Init, and list the key in Kind.Pinned if they must
// run without calls.
func (e *Entity[S]) Every(d time.Duration, fn func(ctx context.Context, state *S) error) (stop func()) {
	if e.timers == nil {
		e.timers = make(map[int]func(context.Context, *S) error)
		genserver.Handle(e.server, timerEvent, e.handleTimer)
	}
	e.lastTimer++
	id := e.lastTimer
	e.timers[id] = fn
	cancel := e.server.Every(d, timerEvent, id)
	return func() {
		cancel()
		delete(e.timers, id)
	}
}

func (e *Entity[S]) handleTimer(ctx context.Context, from genserver.From, id int) (struct{}, error) {
	fn := e.timers[id]
	if fn == nil || from.IsCall() || from.Link() != (transport.LinkID{}) {
		return struct{}{}, transport.ErrDenied
	}
	if e.active.stopping.Load() {
		return struct{}{}, errRetry
	}
	var noCaller context.Context
	e.active.begin(noCaller)
	defer func() { e.active.end(len(e.saved)) }()
	err := e.prepare(ctx, recent)
	if err == nil {
		err = e.commit(ctx, fn(ctx, &e.state), true)
	}
	if err != nil && err != errRetry {
		e.host.log.Warn("entity timer failed", "key", e.Key(), "err", err)
	}
	return struct{}{}, err
}

// Update registers fn as the handler of an event that may change the state. The update is
// atomic: if fn returns an error or panics, or the new state cannot be saved, the state is
// rolled back. Each update encodes the state, so its cost grows with the state's size.
//
// In store mode, fn runs on the cached state, and the result is written before the reply.
// If the cache was out of date, the call fails with [ErrConflict], even if fn returned an
// error of its own.
//
// While other calls are queued, a call that would miss its deadline is refused with
// transport.ErrOverload before fn runs.
//
// The state may keep parts of the request, and the reply may include parts of the state: a
// value with maps, slices or pointers is copied through its encoding, even for a local
// caller. The handler must answer before it returns.
func Update[S, Req, Rep any](e *Entity[S], event string, fn func(context.Context, *S, Req) (Rep, error)) {
	var load shedder
	handle(e, event, func(ctx context.Context, _ genserver.From, req Req) (rep Rep, err error) {
		err = e.serve(ctx, cached, &load, func() (err error) {
			rep, err = fn(ctx, &e.state, req)
			return e.commit(ctx, err, false)
		})
		return rep, err
	})
}

// Read registers fn as the handler of an event that must not change the state. In store
// mode it loads the state first, and so observes every acknowledged update.
func Read[S, Req, Rep any](e *Entity[S], event string, fn func(context.Context, *S, Req) (Rep, error)) {
	handleQuery(e, event, latest, fn)
}

// Peek is like [Read], but in store mode it uses the cached state, which may lack the last 2
// seconds of another host's updates, and more while the store fails. In memory mode the two
// are the same.
func Peek[S, Req, Rep any](e *Entity[S], event string, fn func(context.Context, *S, Req) (Rep, error)) {
	handleQuery(e, event, recent, fn)
}

var (
	errDeleteInQuery = errors.New("entity: Delete called from a Read or Peek handler")
	errChangeInQuery = errors.New("entity: a read-only handler changed the state")
)

func handleQuery[S, Req, Rep any](e *Entity[S], event string, need freshness, fn func(context.Context, *S, Req) (Rep, error)) {
	var load shedder
	handle(e, event, func(ctx context.Context, _ genserver.From, req Req) (rep Rep, err error) {
		err = e.serve(ctx, need, &load, func() error {
			return e.readOnly(func() (err error) {
				if rep, err = fn(ctx, &e.state, req); e.deleted {
					return errDeleteInQuery
				}
				return err
			})
		})
		return rep, err
	})
}

// readOnly runs fn, which must not change the state. With Kind.DormantAfterCall it checks that.
func (e *Entity[S]) readOnly(fn func() error) error {
	if !e.host.dormantAfterCall {
		return fn()
	}
	before, _ := e.host.appendState(nil, &e.state)
	err := fn()
	if after, _ := e.host.appendState(nil, &e.state); !bytes.Equal(before, after) {
		return errChangeInQuery
	}
	return err
}

// serve runs the handler of a call, and returns the error for the caller.
func (e *Entity[S]) serve(ctx context.Context, need freshness, load *shedder, handler func() error) error {
	h, a := e.host, e.active
	if a.stopping.Load() {
		return errRetry
	}
	began, ok := load.begin(ctx, e.server, 0)
	if !ok {
		h.count(&h.stats.Refused)
		return errShed
	}
	a.begin(ctx)
	err := e.prepare(ctx, need)
	if err == nil {
		if err = handler(); err != nil && (err == genserver.Later || errors.Is(err, errRetry)) {
			err = fmt.Errorf("entity: invalid result of a handler: %v", err) // neither may take effect
		}
		if h.dormantAfterCall {
			e.stop()
		}
	}
	load.end(began)
	a.touch()
	a.end(len(e.saved))
	return err
}

func (e *Entity[S]) stop() {
	e.host.lock()
	defer e.host.unlock()
	e.host.stop(e.active)
}
