package entity

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"time"
)

// storeTimeout limits a write, and a read for which no caller has set a deadline.
const storeTimeout = 10 * time.Second

// read returns the stored record of key. Its error wraps ErrStore, but not the store's error,
// whose code would be mistaken for the call's.
func (h *Host) read(ctx context.Context, key string) (r Record, err error) {
	if _, ok := ctx.Deadline(); !ok {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, storeTimeout)
		defer cancel()
	}
	if h.tx != nil {
		r, err = h.tx.Fetch(ctx, h.name, key)
	} else {
		r.State, r.Version, err = h.store.Load(ctx, h.name, key)
	}
	if err != nil {
		return Record{}, fmt.Errorf("%w: %v", ErrStore, err)
	}
	return r, nil
}

// write applies c to the store, unless ctx is done. Once it has begun, it outlasts ctx: giving
// up would only make the outcome unknown, and the next update would have to load the state.
// The error wraps one of ErrConflict, ErrStore and ErrUnknownOutcome.
func (h *Host) write(ctx context.Context, c Commit) (version uint64, err error) {
	if err := ctx.Err(); err != nil {
		return 0, fmt.Errorf("%w: %v", ErrStore, err)
	}
	timeout := storeTimeout
	if deadline, ok := ctx.Deadline(); ok {
		timeout = max(timeout, time.Until(deadline))
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), timeout)
	defer cancel()
	if c.Kind = h.name; h.tx != nil {
		version, err = h.tx.Commit(ctx, c)
	} else {
		version, err = h.store.Swap(ctx, c.Kind, c.Key, c.Old, c.State)
	}
	switch {
	case err == nil:
		h.commits.Add(1)
		return version, nil
	case errors.Is(err, ErrConflict):
		return 0, ErrConflict
	case errors.Is(err, ErrStore):
		return 0, fmt.Errorf("%w: %v", ErrStore, err)
	}
	return 0, fmt.Errorf("%w: %v", ErrUnknownOutcome, err)
}

// identify returns the random ID of a store, which it creates if the store has none.
func identify(ctx context.Context, store Store) (string, error) {
	const kind, key, length = "$store", "id", 8
	ctx, cancel := context.WithTimeout(ctx, storeTimeout)
	defer cancel()
	for {
		id, version, err := store.Load(ctx, kind, key)
		if err == nil && len(id) > 0 {
			return string(id), nil
		} else if err == nil {
			id = []byte(rand.Text()[:length])
			if _, err = store.Swap(ctx, kind, key, version, id); err == nil {
				return string(id), nil
			}
		}
		if !errors.Is(err, ErrConflict) {
			return "", fmt.Errorf("cannot read or create the ID of the Store: %w", err)
		}
	}
}
