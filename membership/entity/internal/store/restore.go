package store

import (
	"context"
	"errors"
	"fmt"

	"github.com/clusterluck/clusterluck/membership/entity/internal/protocol"
)

// restoredPrefix begins the key of a record of [OwnKind] for a kind and another store. It holds the version of the
// kind's pause in which that store's messages were first imported.
const restoredPrefix = "restored/"

// BeginRestore precedes an import of a kind's messages from the store with the given ID, and reports
// whether the import is safe. It fails unless the kind is paused.
//
// Suppose that an operator imports messages, resumes the kind, and later repeats the import. The rows of
// the delivered messages are gone, so they would be added again, and take effect twice. The first import
// therefore records the version of the pause. A later or concurrent one cannot overwrite that record, and
// is safe only while the pause still has that version.
func BeginRestore(ctx context.Context, b Backend, kind, source string) (undelivered bool, _ error) {
	pause, err := b.Fetch(ctx, pausePrefix+kind)
	if err != nil {
		return false, NoEffect(err)
	}
	if string(pause.State) != pausedState {
		return false, fmt.Errorf("kind %q must be paused while its messages are imported", kind)
	}
	key, version := restoredPrefix+kind+"/"+source, pausedSince(pause)
	_, err = b.Commit(ctx, Commit{Key: key, State: []byte(version)})
	if err != nil && !errors.Is(err, protocol.ErrConflict) {
		return false, NoEffect(err)
	}
	first, err := b.Fetch(ctx, key)
	if err != nil {
		return false, NoEffect(err)
	}
	return string(first.State) == version, nil
}
