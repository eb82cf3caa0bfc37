package store

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync/atomic"
	"time"

	"github.com/clusterluck/clusterluck/membership/entity/internal/protocol"
)

// The record of [OwnKind] that holds the format, and its states. A store with an ID and without the record
// has the old format.
const (
	formatKey     = "format"
	oldFormat     = "1"
	currentFormat = "2"
)

const (
	// formatInterval is the time between two reads of an old format.
	formatInterval = time.Minute

	// reminderInterval is the time between two warnings about it.
	reminderInterval = 24 * time.Hour
)

// A Format tells a host what it may write. Format 1, the old one, has only data that the releases before
// format 2 understand. Hosts always read both, so they need not learn of an upgrade at the same time.
//
// A Format is safe for concurrent use.
type Format struct {
	records Backend
	current atomic.Bool
}

// LoadFormat returns the format of a store that has an ID. Its error wraps ErrStore, or ErrConfig for the format
// of a later release.
func LoadFormat(ctx context.Context, b Backend) (*Format, error) {
	r, err := readFormat(ctx, b)
	if err != nil {
		return nil, err
	}
	f := &Format{records: b}
	f.current.Store(string(r.State) == currentFormat)
	return f, nil
}

// Current reports whether the store has the current format. It is false if f is nil.
func (f *Format) Current() bool { return f != nil && f.current.Load() }

// Name returns the value of Stats.StoreFormat. The Format of a kind without handlers is nil.
func (f *Format) Name() string {
	switch {
	case f == nil:
		return "any"
	case f.Current():
		return "current"
	}
	return "old"
}

// Follow reads the format until it is current or ctx is done, and logs a reminder meanwhile. An operator's
// request misses a host that is starting, or that cannot be reached. Follow returns at once if f is nil.
func (f *Format) Follow(ctx context.Context, log *slog.Logger) {
	var reminded time.Time
	for f != nil && !f.Current() {
		if time.Since(reminded) >= reminderInterval {
			log.Warn("entity store has the old format, in which a restore changes the IDs of messages; " +
				"once you will not roll back, run clusterluck entity upgrade-store")
			reminded = time.Now()
		}
		select {
		case <-time.After(formatInterval):
		case <-ctx.Done():
			return
		}
		// After a failure the old format stays in use, which is always safe.
		if r, err := readFormat(ctx, f.records); err == nil && string(r.State) == currentFormat && !f.current.Swap(true) {
			log.Info("entity store now has the current format")
		}
	}
}

// Upgrade switches the store to the current format. After an error, it may have done so.
func (f *Format) Upgrade(ctx context.Context) error {
	if err := writeFormat(ctx, f.records, currentFormat); err != nil {
		return err
	}
	f.current.Store(true)
	return nil
}

// CopyFormat gives a store the format of the one that has the given ID.
func CopyFormat(ctx context.Context, from, to Backend, source ID) error {
	if source.Name == "" { // no host has used it
		return writeFormat(ctx, to, currentFormat)
	}
	r, err := readFormat(ctx, from)
	if err != nil {
		return err
	}
	return writeFormat(ctx, to, cmp.Or(string(r.State), oldFormat))
}

func readFormat(ctx context.Context, b Backend) (Record, error) {
	r, err := Limited(b).Fetch(ctx, formatKey)
	if err != nil {
		return r, fmt.Errorf("%w: cannot read the format of the Store: %w", protocol.ErrStore, err)
	}
	switch string(r.State) {
	case "", oldFormat, currentFormat:
		return r, nil
	}
	return r, fmt.Errorf("%w: the Store has the format %.16q of a later release", protocol.ErrConfig, r.State)
}

func writeFormat(ctx context.Context, b Backend, format string) error {
	for {
		r, err := readFormat(ctx, b)
		if err != nil || string(r.State) == format {
			return err
		}
		_, err = Limited(b).Commit(ctx, Commit{Key: formatKey, Old: r.Version, State: []byte(format)})
		switch {
		case err == nil:
			return nil
		case !errors.Is(err, protocol.ErrConflict): // all hosts write at once
			return fmt.Errorf("%w: cannot write the format of the Store: %w", protocol.ErrStore, err)
		}
	}
}
