package entity

import (
	"context"

	"github.com/clusterluck/clusterluck/membership/entity/internal/protocol"
)

// ErrConflict reports that a key's version in the [Store] was not the expected
// one. The write had no effect, and the caller may repeat the update.
var ErrConflict = protocol.ErrConflict

// A Store keeps the states of entities durably, each with a version. It must be
// safe for concurrent use, and linearizable per key across all hosts. Package
// storetest has a conformance suite, and packages pgstore, mysqlstore and sqlitestore
// implement a Store on PostgreSQL, MySQL and SQLite.
//
// Kinds and keys are arbitrary byte strings, and a state has up to 1 MiB. An
// empty state with a version above 0 is a deleted key. A Store must keep that
// version, so that the versions of a key grow across deletions.
//
// Hosts also keep a few small records under the kind "$store", to check the
// Store's health and that they share it. A kind without Handlers works even if
// its Store rejects them with an error.
//
// A Store that reconnects without failing an operation should also have the method
// Reconnects() uint64, whose result then grows. It prompts the hosts to check that
// they still share one database.
//
// Both methods return promptly once ctx is done, with an error that wraps the
// context's error.
type Store interface {
	// Load returns the state and version of the latest Swap of the key. A key
	// that was never written has an empty state and version 0. The caller owns
	// the returned slice.
	Load(ctx context.Context, kind, key string) (state []byte, version uint64, err error)

	// Swap durably replaces the state if the key's version is old, and returns
	// the new version, which is greater than old. It does not modify or retain
	// state.
	//
	// If the version is not old, Swap returns an error wrapping [ErrConflict].
	// Any other failure that certainly had no effect, such as a write that was
	// never sent, should wrap [ErrStore]. Swap must return these two errors only
	// if this call has had no effect and never will, which matters when a client
	// library retries writes. After any other error the outcome is unknown: the
	// write may take effect once, even after Swap has returned.
	Swap(ctx context.Context, kind, key string, old uint64, state []byte) (version uint64, err error)
}
