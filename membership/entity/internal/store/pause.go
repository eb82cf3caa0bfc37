package store

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"strings"

	"github.com/clusterluck/clusterluck/membership/entity/internal/protocol"
)

// The record of [OwnKind] that holds the pause of a kind. Both are part of the stored format.
const (
	pausePrefix = "paused/"
	pausedState = "paused"
)

// The metadata of a pause is empty, or begins with one of these. Both are part of the stored format.
const (
	ownerPrefix = "owner " // precedes the owner of a temporary pause
	sincePrefix = "since " // precedes the version at which a pause began that was temporary then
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

// NextPause returns a kind's pause and its owner after a request, which may have an owner too.
//
// A pause with an owner is temporary, as for an import. A request without an owner makes it last until a resumption
// without an owner. A temporary pause keeps its first owner, because [BeginRestore] takes any other change of the record
// for a resumption. Any owner can end it, so the caller must know that no other still needs it.
func NextPause(wasPaused bool, oldOwner string, paused bool, owner string) (isPaused bool, newOwner string) {
	switch {
	case owner == "":
		return paused, ""
	case wasPaused && (paused || oldOwner == ""):
		return true, oldOwner
	case paused:
		return true, owner
	}
	return false, ""
}

// WritePause applies [NextPause] to the record of a kind, and reports whether the kind is paused afterward. After an
// error, it may have done so.
func WritePause(ctx context.Context, b Backend, kind string, paused bool, owner string) (isPaused bool, _ error) {
	limit := 2 * TimeoutOf(b) // for a read and a write
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	for {
		r, err := b.Fetch(ctx, pausePrefix+kind)
		state, meta := nextPauseRecord(r, paused, owner)
		if err == nil && (string(r.State) != state || string(r.Meta) != meta) {
			c := Commit{Key: pausePrefix + kind, Old: r.Version, State: []byte(state)}
			if meta != "" {
				c.Meta = []byte(meta)
			}
			_, err = b.Commit(ctx, c)
		}
		switch {
		case err == nil:
			return state == pausedState, nil
		case !errors.Is(err, protocol.ErrConflict) || ctx.Err() != nil: // all hosts of the kind write at once
			return false, fmt.Errorf("%w: %v", protocol.ErrStore, describe(ctx, err, limit))
		}
	}
}

// nextPauseRecord returns the state and the metadata that replace those of r.
func nextPauseRecord(r Record, paused bool, owner string) (state, meta string) {
	wasPaused := string(r.State) == pausedState
	oldOwner, owned := strings.CutPrefix(string(r.Meta), ownerPrefix)
	if !owned {
		oldOwner = ""
	}

	paused, owner = NextPause(wasPaused, oldOwner, paused, owner)
	switch {
	case !paused:
		return "resumed", ""
	case owner != "":
		return pausedState, ownerPrefix + owner
	case !wasPaused:
		return pausedState, ""
	case owned:
		return pausedState, sincePrefix + pausedSince(r)
	}
	return pausedState, string(r.Meta)
}

// pausedSince returns the version at which the pause in r began.
func pausedSince(r Record) string {
	if version, ok := strings.CutPrefix(string(r.Meta), sincePrefix); ok {
		return version
	}
	return strconv.FormatUint(r.Version, 10)
}
