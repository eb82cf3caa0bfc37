package store

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/clusterluck/clusterluck/membership/entity/internal/protocol"
)

// The record of [OwnKind] that holds the pause of a kind. Both are part of the stored format.
const (
	pausePrefix = "paused/"
	pausedState = "paused"
)

// BelongsInCopy reports whether a record of [OwnKind] describes a kind, as its pause and its errors do, rather
// than one database.
func BelongsInCopy(key string) bool {
	return strings.HasPrefix(key, pausePrefix) || strings.HasPrefix(key, ErrorsPrefix) || strings.HasPrefix(key, restoredPrefix)
}

// KindOfPause returns the kind whose pause a record of [OwnKind] holds, if it holds one.
func KindOfPause(key string) (kind string, ok bool) { return strings.CutPrefix(key, pausePrefix) }

// A Pause is the record by which an operator controls the delivery to a kind.
type Pause struct {
	Paused  bool
	Decided bool // an operator has paused or resumed the kind at some time

	// Version is that of the record. An instance returns its unstarted rows when it changes; see
	// [TouchPause].
	Version uint64
}

// ReadPause returns the pause of a kind.
func ReadPause(ctx context.Context, b Backend, kind string) (Pause, error) {
	ctx, cancel := context.WithTimeout(ctx, TimeoutOf(b))
	defer cancel()
	r, err := b.Fetch(ctx, pausePrefix+kind)
	if err != nil {
		return Pause{}, fmt.Errorf("%w: cannot read whether delivery is paused: %w", protocol.ErrStore, describe(ctx, err, TimeoutOf(b)))
	}
	return Pause{Paused: string(r.State) == pausedState, Decided: len(r.State) > 0, Version: r.Version}, nil
}

// TouchPause changes the version of a kind's pause, and keeps the decision. It reports whether the kind is
// paused, and then writes nothing, because the resumption will.
//
// The write is conditional, so it cannot undo a pause that an operator sets after the read. A conflict
// needs no retry, because the other write has changed the version too.
func TouchPause(ctx context.Context, b Backend, kind string) (paused bool, _ error) {
	limit := 2 * TimeoutOf(b) // for a read and a write
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	r, err := b.Fetch(ctx, pausePrefix+kind)
	paused = string(r.State) == pausedState
	if err == nil && !paused {
		_, err = b.Commit(ctx, Commit{Key: pausePrefix + kind, Old: r.Version, State: r.State})
	}
	if err != nil && !errors.Is(err, protocol.ErrConflict) {
		return false, fmt.Errorf("%w: %v", protocol.ErrStore, describe(ctx, err, limit))
	}
	return paused, nil
}

// WritePause pauses or resumes the delivery to a kind. After an error, it may have done so.
func WritePause(ctx context.Context, b Backend, kind string, paused bool) error {
	limit := 2 * TimeoutOf(b) // for a read and a write
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	state := "resumed"
	if paused {
		state = pausedState
	}
	for {
		r, err := b.Fetch(ctx, pausePrefix+kind)
		if err == nil && string(r.State) != state {
			_, err = b.Commit(ctx, Commit{Key: pausePrefix + kind, Old: r.Version, State: []byte(state)})
		}
		switch {
		case err == nil:
			return nil
		case !errors.Is(err, protocol.ErrConflict) || ctx.Err() != nil: // all hosts of the kind write at once
			return fmt.Errorf("%w: %v", protocol.ErrStore, describe(ctx, err, limit))
		}
	}
}
