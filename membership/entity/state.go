package entity

import (
	"context"
	"errors"
	"fmt"

	"github.com/clusterluck/clusterluck/transport"
	"github.com/clusterluck/clusterluck/transport/wire"
)

// Fence writes the last saved state to the [Store] again, and returns the new version as a
// fencing token. The tokens of a key increase, across all hosts. A resource that remembers
// the highest token and refuses lower ones is safe from an earlier activation of the key,
// which may still be running.
//
// The error wraps [ErrConflict] if another host has written the key, and [ErrNoStore] in
// memory mode. After a failed write, the running update fails too.
func (e *Entity[S]) Fence(ctx context.Context) (token uint64, err error) {
	switch {
	case e.host.store == nil:
		return 0, ErrNoStore
	case e.failed != nil:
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

// load resets the state to the saved one, which in store mode it fetches first.
func (e *Entity[S]) load(ctx context.Context) (err error) {
	e.stale = true
	if e.host.store != nil {
		if e.saved, e.version, err = e.fetch(ctx); err != nil {
			return err
		}
	}
	return e.restore()
}

func (e *Entity[S]) restore() error {
	err := decodeState(e.saved, &e.state)
	e.stale = err != nil
	return err
}

// commit saves the state if the handler's result is nil, and otherwise rolls it back. It
// returns the result of the update.
func (e *Entity[S]) commit(ctx context.Context, result error) error {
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

// rollBack undoes an update that failed with result. In store mode the failure may rest on
// a stale cache, so it stands only if the version is still current.
func (e *Entity[S]) rollBack(ctx context.Context, result error) error {
	e.stale = true
	if e.host.store == nil {
		return result
	}
	switch _, version, err := e.fetch(ctx); {
	case err != nil:
		return err
	case version != e.version:
		e.host.count(&e.host.stats.Conflicts)
		return ErrConflict
	}
	_ = e.restore() // on failure the state stays stale, and the next call reports it
	return result
}

// fetch loads the state from the store. Like swap, it does not wrap the store's error,
// whose code would be mistaken for the call's.
func (e *Entity[S]) fetch(ctx context.Context) (state []byte, version uint64, err error) {
	ctx, cancel := e.host.storeContext(ctx)
	defer cancel()
	if state, version, err = e.host.store.Load(ctx, e.host.name, e.Key()); err != nil {
		return nil, 0, fmt.Errorf("%w: %v", ErrStore, err)
	}
	return state, version, nil
}

// swap writes state over the cached version. A failure invalidates the cache.
func (e *Entity[S]) swap(ctx context.Context, state []byte) error {
	ctx, cancel := e.host.storeContext(ctx)
	defer cancel()
	version, err := e.host.store.Swap(ctx, e.host.name, e.Key(), e.version, state)
	switch {
	case err == nil:
		e.version = version
		return nil
	case errors.Is(err, ErrConflict):
		e.host.count(&e.host.stats.Conflicts)
		e.failed = ErrConflict
	default:
		e.failed = fmt.Errorf("%w: %v", ErrUnknownOutcome, err)
	}
	e.stale = true
	return e.failed
}

// storeContext gives a deadline to the context of a timer or of Init, which has none.
func (h *Host) storeContext(ctx context.Context) (context.Context, context.CancelFunc) {
	if _, ok := ctx.Deadline(); ok {
		return ctx, func() {}
	}
	return context.WithTimeout(ctx, h.cluster.Kernel().CallTimeout())
}

// appendState appends the encoding of the state that p points to. It is never empty.
func (h *Host) appendState(dst []byte, p any) ([]byte, error) {
	dst, err := wire.AppendBody(dst, p, h.cluster.Kernel().WarnOmitted)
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
