package entity

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"runtime/debug"
	"time"

	"github.com/clusterluck/clusterluck/transport/genserver"
)

var errAlarmUnchanged = errors.New("the alarm's handler did not change its time; it must handle everything that is due")

// registerHandlers makes the entity's server accept the events of Kind.Handlers.
func (e *Entity[S]) registerHandlers() {
	register := func(event string, h *Handler[S]) {
		var load shedder
		genserver.Handle(e.server, event, func(ctx context.Context, from genserver.From, inv invocation) ([]byte, error) {
			return e.handleInvocation(ctx, from, h, &inv, &load)
		})
	}
	for i := range e.program.kind.Handlers {
		if h := &e.program.kind.Handlers[i]; h.when == nil {
			register(h.prefix+h.name, h)
		}
	}
	if len(e.program.alarms) > 0 {
		register(alarmEvent, nil)
	}
}

// handleInvocation runs a method or a view, or the earliest due alarm if handler is nil.
func (e *Entity[S]) handleInvocation(ctx context.Context, from genserver.From, handler *Handler[S], inv *invocation, load *shedder) (reply []byte, err error) {
	h, a := e.host, e.active
	switch {
	case a.stopping.Load(), inv.Client != 0 && e.gate == nil: // the client's view is out of date
		return nil, errRetry
	case !from.IsCall():
		return nil, genserver.ErrNotCall
	case inv.Store != "" && inv.Store != h.storeID:
		return nil, errOtherStore
	}
	if inv.Message != "" || handler == nil { // its time in the mailbox does not count
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, invokeTimeout)
		defer cancel()
	}
	held := heldReply{ctx: ctx, from: from, seen: inv.Seen}
	a.begin(ctx)
	if e.gate != nil {
		reply, err = e.invokeStored(held, handler, inv, load)
	} else {
		reply, err = e.invokeInMemory(held, handler, inv, load)
	}
	a.touch()
	a.end(len(e.saved))
	if err == errShed || err == errFull {
		h.count(&h.stats.Refused)
	}
	if h.dormantAfterCall && inv.Seen == nil {
		e.stop()
	}
	return reply, err
}

func (e *Entity[S]) invokeInMemory(held heldReply, handler *Handler[S], inv *invocation, load *shedder) ([]byte, error) {
	h := e.host
	if e.stale {
		if err := e.load(held.ctx); err != nil {
			return nil, err
		}
	}
	began, ok := load.begin(held.ctx, e.server, 0)
	if !ok {
		return nil, errShed
	}
	r, next, err := e.execute(held.ctx, handler, inv)
	if load.end(began); err != nil {
		return nil, err
	}
	var reserved []*delivery
	if len(r.messages) > 0 {
		if reserved = h.courier.reserve(r.messages, inv.Message != "" || handler == nil); reserved == nil {
			e.stale = true
			return nil, errFull
		}
	}
	if r.changed || len(r.messages) > 0 {
		if !r.changed {
			next, r.alarm = append(e.spare[:0], e.saved...), e.alarm
		}
		if !e.commitInMemory(next, r.alarm, r.rearm) {
			h.courier.cancel(reserved)
			return nil, errRetry
		}
		e.saved, e.spare, e.alarm = next, e.saved, r.alarm
		if reserved != nil {
			h.courier.enqueue(reserved...)
		}
	}
	held.complete(&r, e.saved)
	if r.changed && len(next) == 0 { // frees the key
		defer e.stop()
	}
	return e.active.release(held)
}

func (e *Entity[S]) invokeStored(held heldReply, handler *Handler[S], inv *invocation, load *shedder) ([]byte, error) {
	g, ctx := e.gate, held.ctx
	valid, err := g.admit(ctx)
	if err != nil {
		return nil, err
	}
	began, ok := load.begin(ctx, e.server, g.commitLatency())
	if !ok {
		return nil, errShed
	}
	loaded := !valid || e.stale
	if loaded {
		g.wait()
		if err := e.load(ctx); err != nil {
			return nil, err
		}
	}
	var r run
	var repeated bool
	if inv.Client != 0 || inv.Store != "" {
		if r.result, repeated, err = g.lookup(inv); err != nil {
			return nil, err
		} else if repeated && inv.Store != "" { // a copy of a consumed message would fail its group
			return r.result, nil
		}
	}
	if !repeated {
		var next []byte
		if r, next, err = e.execute(ctx, handler, inv); err != nil {
			return nil, err
		} else if load.end(began); r.changed {
			e.saved, e.spare, e.alarm = next, e.saved, r.alarm
		}
	}
	// A receipt can be visible before it is replicated, so a reply from it needs a new write.
	write := repeated || r.needsWrite(inv)
	held.complete(&r, e.saved)
	switch {
	case e.active.isRevoked():
		return nil, errRetry
	case loaded && !write: // the state was read during this call
		return e.active.release(held)
	case !g.hold(held, &r, inv, e.saved, write):
		return nil, ErrConflict
	}
	return nil, genserver.Later
}

// execute runs a handler on the entity's state, and validates the outcome. If the run changed the
// state, next is the new encoding. A failed run is rolled back, and is a result too. The error
// reports a request that could not be decoded.
func (e *Entity[S]) execute(ctx context.Context, handler *Handler[S], inv *invocation) (r run, next []byte, err error) {
	tx := &Tx[S]{State: &e.state, t: transaction{
		ctx: ctx, host: e.host, key: e.Key(), id: inv.Message, client: inv.Client, seq: inv.Seq,
	}}
	err = e.host.guard(e.Key(), func() (err error) {
		switch {
		case handler == nil:
			r.rearm, err = e.runAlarm(tx)
			if r.result = (result{resultReply}); !r.rearm {
				return err
			}
		case handler.prefix == viewPrefix:
			return e.readOnly(func() (err error) {
				r.result, err = handler.run(tx, inv.Request)
				return err
			})
		default:
			r.result, err = handler.run(tx, inv.Request)
		}
		if err == nil {
			next, err = e.conclude(tx, &r)
		}
		return err
	})
	tx.t.ended = true
	if bad, ok := err.(requestError); ok {
		return run{}, nil, bad.error
	} else if err != nil {
		_ = e.restore() // on failure the state stays stale, and the next call reports it
		return run{result: failed(err)}, nil, nil
	}
	return r, next, nil
}

// conclude completes r after a handler has succeeded, and returns the encoded state.
func (e *Entity[S]) conclude(tx *Tx[S], r *run) (next []byte, err error) {
	if tx.t.err != nil {
		return nil, tx.t.err
	}
	r.messages, next = tx.t.messages, e.spare[:0]
	if tx.t.deleted {
		e.state, r.changed = *new(S), len(e.saved) > 0
	} else {
		if tx.State != &e.state {
			e.state = *tx.State
		}
		if next, err = e.encode(next); err != nil {
			return nil, err
		}
		r.changed = !e.unchanged(next)
	}
	if r.changed {
		r.alarm = e.nextAlarm(len(next) > 0)
	} else if r.rearm {
		return nil, errAlarmUnchanged
	}
	return next, nil
}

// runAlarm runs the earliest alarm if it is due, and reports whether it was.
func (e *Entity[S]) runAlarm(tx *Tx[S]) (due bool, err error) {
	i, at := e.program.earliestAlarm(e.Key(), &e.state, len(e.saved) > 0)
	if at.IsZero() || at.After(time.Now()) {
		return false, nil
	}
	id := sha256.Sum256(fmt.Appendf(nil, "%q %q %d %d", e.host.name, e.Key(), i, at.UnixMicro()))
	tx.t.id = hex.EncodeToString(id[:16])
	alarm := e.program.alarms[i]
	if _, err = alarm.run(tx, nil); err == nil && !tx.t.deleted && alarm.when(tx.State).Equal(at) {
		err = errAlarmUnchanged
	}
	return true, err
}

// guard calls fn, which runs user code for key, and returns a panic as an error.
func (h *Host) guard(key string, fn func() error) (err error) {
	defer func() {
		if v := recover(); v != nil {
			crash := &genserver.CrashError{Server: serverName(h.name, key, ""), Value: v, Stack: debug.Stack()}
			h.reportCrash(crash)
			err = crash
		}
	}()
	return fn()
}
