package entity

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/clusterluck/clusterluck/transport"
	"github.com/clusterluck/clusterluck/transport/wire"
)

// Fence writes the last saved state to the [Store] again, and returns the new version as a
// fencing token. The tokens of a key increase, across all hosts. A resource that remembers
// the highest token and refuses lower ones is safe from an earlier activation of the key,
// which may still be running.
//
// The error wraps [ErrConflict] if another host has written the key, and [ErrNoStore] in
// memory mode. After a failed write, the running update fails too. In Init, Fence can be
// called again.
func (e *Entity[S]) Fence(ctx context.Context) (token uint64, err error) {
	switch {
	case e.host.store == nil:
		return 0, ErrNoStore
	case e.failed != nil && e.started:
		return 0, e.failed
	case e.stale: // only in Init
		if err := e.load(ctx); err != nil {
			return 0, err
		}
	}
	if err := e.swap(ctx, e.saved, e.alarm); err != nil {
		return 0, err
	}
	return e.version, nil
}

// A freshness is the state that a handler needs in store mode.
type freshness int

const (
	cached freshness = iota // any, because a write checks the version
	recent                  // at most cacheAge old, if the store answers
	latest
)

// prepare readies the state for a handler.
func (e *Entity[S]) prepare(ctx context.Context, need freshness) error {
	e.deleted, e.failed = false, nil
	if e.gate != nil { // only methods may run on a state that is not durable yet
		e.stale = !e.gate.wait() || e.stale
		e.version = e.gate.version
	}
	switch stored := e.host.store != nil; {
	case e.stale || stored && need == latest:
		return e.load(ctx)
	case stored && need == recent && time.Since(e.checked) >= cacheAge:
		return e.refresh(ctx)
	}
	return nil
}

// refresh updates the cached state, unless the store fails or is slow. A slow read continues
// after the call, and a later call adopts its result.
func (e *Entity[S]) refresh(ctx context.Context) error {
	if e.refreshing == nil {
		e.refreshing = make(chan Record, 1)
		go func(done chan<- Record) {
			defer close(done)
			if r, err := e.host.read(e.host.life, e.Key()); err == nil {
				done <- r
			}
		}(e.refreshing)
		timeout := cacheAge / 2
		if deadline, ok := ctx.Deadline(); ok {
			timeout = min(timeout, time.Until(deadline)/2)
		}
		timer := time.NewTimer(timeout)
		defer timer.Stop()
		select {
		case r := <-e.refreshing:
			return e.refreshed(ctx, r)
		case <-timer.C:
		}
	}
	select {
	case r := <-e.refreshing:
		return e.refreshed(ctx, r)
	default:
		return nil
	}
}

func (e *Entity[S]) refreshed(ctx context.Context, r Record) error {
	if e.refreshing, e.checked = nil, time.Now(); r.Version <= e.version {
		return nil
	}
	return e.adopt(ctx, r)
}

// load resets the state to the saved one, which in store mode it fetches first.
func (e *Entity[S]) load(ctx context.Context) (err error) {
	e.stale = true
	r := Record{State: e.saved}
	if e.host.store != nil {
		if r, err = e.host.migration.fetch(ctx, e.active); err != nil {
			return err
		}
	}
	return e.adopt(ctx, r)
}

// adopt makes r the entity's state, and schedules its alarm. The stored alarm can differ from the
// state's after a change to the program, or a write by a release without alarms.
func (e *Entity[S]) adopt(ctx context.Context, r Record) error {
	if e.gate != nil && r.Version != e.gate.version {
		defer e.active.watchers.wake()
	}
	e.saved, e.version, e.checked, e.stale = r.State, r.Version, time.Now(), true
	if e.gate != nil {
		if err := e.gate.reset(r); err != nil {
			return err
		}
		e.alarm = e.gate.alarm // kept by a program without alarms
	}
	if err := e.restore(); err != nil || e.host.alarms == nil {
		return err
	}
	err := e.host.guard(e.Key(), func() error {
		e.alarm = e.program.nextAlarm(e.Key(), &e.state, len(e.saved) > 0)
		return nil
	})
	switch {
	case err != nil:
		err = fmt.Errorf("%w: %v", ErrBadState, err)
	case e.gate == nil || e.alarm == e.gate.alarm:
		e.active.schedule(e.alarm, false)
	default:
		if err = e.gate.write(ctx, e.saved, e.alarm); errors.Is(err, ErrUnknownOutcome) {
			err = fmt.Errorf("%w: cannot schedule the alarm: %v", ErrStore, err) // the state is unchanged
		}
		e.version = e.gate.version
	}
	e.stale = err != nil
	return err
}

func (e *Entity[S]) restore() error {
	err := e.program.decode(e.Key(), e.saved, &e.state)
	e.stale = err != nil
	return err
}

// encode appends the encoding of the state.
func (e *Entity[S]) encode(dst []byte) ([]byte, error) {
	dst, err := e.host.appendState(dst, &e.state)
	if err != nil && errors.Is(err, ErrStateTooLarge) {
		e.host.count(&e.host.stats.Refused)
	}
	return dst, err
}

// commit saves the state if the handler's result is nil, and otherwise rolls it back. It
// returns the result of the update. If onlyChanges is set, it skips an unchanged state.
func (e *Entity[S]) commit(ctx context.Context, result error, onlyChanges bool) error {
	if e.failed != nil {
		return e.failed
	}
	next := e.spare[:0]
	if result == nil && !e.deleted {
		next, result = e.encode(next)
	}
	alarm := e.alarm
	if result == nil && e.host.courier != nil {
		if e.deleted {
			e.state = *new(S)
		}
		alarm = e.nextAlarm(!e.deleted)
	}
	switch {
	case result != nil:
		return e.rollBack(ctx, result)
	case onlyChanges && e.host.store != nil && !e.deleted && e.unchanged(next):
		e.spare = next
		return nil
	case e.host.store != nil:
		if err := e.swap(ctx, next, alarm); err != nil {
			return err
		}
	case !e.commitInMemory(next, alarm, false):
		return transport.ErrStopped
	}
	e.saved, e.spare, e.alarm = next, e.saved, alarm
	e.active.watchers.wake()
	if e.deleted {
		e.stop()
	}
	return nil
}

// unchanged reports whether state, an encoding, equals the saved state.
func (e *Entity[S]) unchanged(state []byte) bool {
	if len(e.saved) > 0 {
		return bytes.Equal(state, e.saved)
	}
	zero, _ := e.host.appendState(nil, new(S))
	return bytes.Equal(state, zero)
}

// rollBack undoes an update that failed with result. In store mode the failure may rest on
// a stale cache, so it stands only if the version is still current.
func (e *Entity[S]) rollBack(ctx context.Context, result error) error {
	e.stale = true
	if e.host.store == nil {
		return result
	}
	switch r, err := e.host.read(ctx, e.Key()); {
	case err != nil:
		return err
	case r.Version != e.version:
		e.host.count(&e.host.stats.Conflicts)
		return ErrConflict
	}
	_ = e.restore() // on failure the state stays stale, and the next call reports it
	return result
}

// swap writes state over the cached version. A failure invalidates the cache.
func (e *Entity[S]) swap(ctx context.Context, state []byte, alarm int64) (err error) {
	var version uint64
	if e.gate != nil {
		err = e.gate.write(ctx, state, alarm)
		version = e.gate.version
	} else if version, err = e.host.write(ctx, Commit{Key: e.Key(), Old: e.version, State: state}); err == ErrConflict {
		e.host.count(&e.host.stats.Conflicts)
	}
	if err != nil {
		e.failed, e.stale = err, true
		return err
	}
	e.version, e.checked = version, time.Now()
	return nil
}

// appendState appends the encoding of the state that p points to. It is never empty.
func (h *Host) appendState(dst []byte, p any) ([]byte, error) {
	dst, err := wire.AppendDecodable(dst, p, h.cluster.Kernel().WarnOmitted)
	switch {
	case errors.Is(err, wire.ErrLimit):
		return nil, fmt.Errorf("%w: %v", ErrStateTooLarge, err)
	case err != nil:
		return nil, fmt.Errorf("%w: %v", ErrBadState, err)
	case len(dst) > h.maxState:
		return nil, fmt.Errorf("%w: %d bytes exceed the limit of %d", ErrStateTooLarge, len(dst), h.maxState)
	}
	return dst, nil
}

// decode replaces *state with the value that data encodes, or the zero value if data is empty.
func (p *program[S]) decode(key string, data []byte, state *S) (err error) {
	*state = *new(S)
	switch {
	case len(data) == 0:
		return nil
	case len(p.kind.Handlers) == 0 && p.kind.Upgrade == nil:
		err = wire.Unmarshal(data, state)
	default:
		err = wire.UnmarshalStrict(data, state)
	}
	if err != nil && p.kind.Upgrade != nil {
		err = p.upgrade(key, data, state, err)
	}
	if err != nil {
		return fmt.Errorf("%w: %v", ErrBadState, err)
	}
	return nil
}

// upgrade applies Kind.Upgrade to a state that failed to decode with the error misfit.
func (p *program[S]) upgrade(key string, data []byte, state *S, misfit error) (err error) {
	defer func() {
		if v := recover(); v != nil {
			err = fmt.Errorf("%v; panic in Upgrade: %v", misfit, v)
		}
	}()
	if *state, err = p.kind.Upgrade(key, func(old any) error { return wire.UnmarshalStrict(data, old) }); err != nil {
		return fmt.Errorf("%v; Upgrade: %v", misfit, err)
	}
	return nil
}
