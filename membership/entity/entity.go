package entity

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/clusterluck/clusterluck/transport"
	"github.com/clusterluck/clusterluck/transport/genserver"
)

// timerEvent is the event of an entity's timer messages.
const timerEvent = "$timer"

// An Entity is one activation of a key. Use it only from Kind.Init and from the entity's
// handlers and timer functions, which run one at a time.
type Entity[S any] struct {
	host   *Host
	active *activation
	server *genserver.Server

	state   S
	saved   []byte // the encoding of state before the running handler; empty for no state
	spare   []byte // the buffer for the next encoding
	stale   bool   // state must be reloaded before the next handler
	deleted bool   // the running handler has called Delete

	version uint64 // of saved, in store mode
	failed  error  // the failure of a write during the running handler

	timers    map[int]func(context.Context, *S) error
	lastTimer int
}

func initEntity[S any](ctx context.Context, s *genserver.Server, a *activation, init func(context.Context, *Entity[S]) error) error {
	e := &Entity[S]{host: a.host, active: a, server: s, saved: a.saved, stale: true}
	if e.host.store == nil {
		if err := e.load(ctx); err != nil {
			return err
		}
	}
	return init(ctx, e)
}

// Key returns the entity's key.
func (e *Entity[S]) Key() string { return e.active.record.key }

// Delete deletes the state and stops the entity when the running update succeeds. The next
// call starts from the zero state. Only an [Update] handler or a timer function may call it.
func (e *Entity[S]) Delete() { e.deleted = true }

// Every runs fn as an update at intervals of d, until stop is called or the entity stops.
// An error rolls the update back and is logged. Timers do not keep an entity active, and do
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
	err := e.begin(ctx, false)
	if err == nil {
		err = e.commit(ctx, fn(ctx, &e.state))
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
// The state may keep parts of the request, and the reply may include parts of the state: a
// value with maps, slices or pointers is copied through its encoding, even for a local
// caller. The handler must answer before it returns.
func Update[S, Req, Rep any](e *Entity[S], event string, fn func(context.Context, *S, Req) (Rep, error)) {
	handle(e, event, func(ctx context.Context, _ genserver.From, req Req) (rep Rep, err error) {
		if err = e.begin(ctx, false); err == nil {
			e.active.touch()
			rep, err = fn(ctx, &e.state, req)
			err = e.end(e.commit(ctx, err))
		}
		return rep, err
	})
}

// Read registers fn as the handler of an event that must not change the state. In store
// mode it loads the state first, and so observes every acknowledged update.
func Read[S, Req, Rep any](e *Entity[S], event string, fn func(context.Context, *S, Req) (Rep, error)) {
	handleQuery(e, event, e.host.store != nil, fn)
}

// Peek is like [Read], but in store mode it uses the cached state, which may be out of date
// while another host runs the key. In memory mode the two are the same.
func Peek[S, Req, Rep any](e *Entity[S], event string, fn func(context.Context, *S, Req) (Rep, error)) {
	handleQuery(e, event, false, fn)
}

var errDeleteInQuery = errors.New("entity: Delete called from a Read or Peek handler")

func handleQuery[S, Req, Rep any](e *Entity[S], event string, reload bool, fn func(context.Context, *S, Req) (Rep, error)) {
	handle(e, event, func(ctx context.Context, _ genserver.From, req Req) (rep Rep, err error) {
		if err = e.begin(ctx, reload); err == nil {
			e.active.touch()
			if rep, err = fn(ctx, &e.state, req); e.deleted {
				err = errDeleteInQuery
			}
			err = e.end(err)
		}
		return rep, err
	})
}

// begin prepares the state for a handler.
func (e *Entity[S]) begin(ctx context.Context, reload bool) error {
	if e.active.stopping.Load() {
		return errRetry
	}
	e.deleted, e.failed = false, nil
	if e.stale || reload {
		return e.load(ctx)
	}
	return nil
}

// end concludes a call whose handler ran, and returns the error for the caller.
func (e *Entity[S]) end(err error) error {
	if e.host.dormantAfterCall {
		e.stop()
	}
	if err != nil && (err == genserver.Later || errors.Is(err, errRetry)) { // neither may take effect
		return fmt.Errorf("entity: invalid result of a handler: %v", err)
	}
	return err
}

func (e *Entity[S]) stop() {
	e.host.lock()
	defer e.host.unlock()
	e.host.stop(e.active)
}
