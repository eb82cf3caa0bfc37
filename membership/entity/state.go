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
	if err := e.swap(ctx, e.saved); err != nil {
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
	switch stored := e.host.store != nil; {
	case e.stale || stored && need == latest:
		return e.load(ctx)
	case stored && need == recent && time.Since(e.checked) >= cacheAge:
		return e.refresh(ctx)
	}
	return nil
}

// refresh updates the cached state, unless the store fails or is slow.
func (e *Entity[S]) refresh(ctx context.Context) error {
	timeout := cacheAge / 2
	if deadline, ok := ctx.Deadline(); ok {
		timeout = min(timeout, time.Until(deadline)/2)
	}
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	r, err := e.host.read(ctx, e.Key())
	if e.checked = time.Now(); err != nil || r.Version == e.version {
		return nil
	}
	e.saved, e.version = r.State, r.Version
	return e.restore()
}

// load resets the state to the saved one, which in store mode it fetches first.
func (e *Entity[S]) load(ctx context.Context) error {
	e.stale = true
	if e.host.store != nil {
		r, err := e.host.migration.fetch(ctx, e.active)
		if err != nil {
			return err
		}
		e.saved, e.version, e.checked = r.State, r.Version, time.Now()
	}
	return e.restore()
}

func (e *Entity[S]) restore() error {
	err := decodeState(e.saved, &e.state)
	e.stale = err != nil
	return err
}

// commit saves the state if the handler's result is nil, and otherwise rolls it back. It
// returns the result of the update. If onlyChanges is set, it skips an unchanged state.
func (e *Entity[S]) commit(ctx context.Context, result error, onlyChanges bool) error {
	if e.failed != nil {
		return e.failed
	}
	next := e.spare[:0]
	if result == nil && !e.deleted {
		if next, result = e.host.appendState(next, &e.state); errors.Is(result, ErrStateTooLarge) {
			e.host.count(&e.host.stats.Refused)
		}
	}
	switch {
	case result != nil:
		return e.rollBack(ctx, result)
	case onlyChanges && e.host.store != nil && !e.deleted && e.unchanged(next):
		e.spare = next
		return nil
	case e.host.store != nil:
		if err := e.swap(ctx, next); err != nil {
			return err
		}
	case !e.active.commit(next):
		return transport.ErrStopped
	}
	e.saved, e.spare = next, e.saved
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
func (e *Entity[S]) swap(ctx context.Context, state []byte) error {
	version, err := e.host.write(ctx, Commit{Key: e.Key(), Old: e.version, State: state})
	if err == nil {
		e.version, e.checked = version, time.Now()
		return nil
	}
	if err == ErrConflict {
		e.host.count(&e.host.stats.Conflicts)
	}
	e.failed, e.stale = err, true
	return err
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

// decodeState replaces *state with the value that data encodes, or the zero value if data is
// empty.
func decodeState[S any](data []byte, state *S) error {
	*state = *new(S)
	if len(data) == 0 {
		return nil
	}
	if err := wire.Unmarshal(data, state); err != nil {
		return fmt.Errorf("%w: %v", ErrBadState, err)
	}
	return nil
}
