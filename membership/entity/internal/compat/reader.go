package compat

import (
	"bytes"
	"context"
	"slices"

	"github.com/clusterluck/clusterluck/membership/entity/internal/protocol"
	"github.com/clusterluck/clusterluck/membership/entity/internal/store"
)

// A Reader reads a kind through a wrapper, for a process that does not know whether the kind has handlers.
//
// Hosts with handlers call the wrapper's Fetch, and the others its Load. A wrapper that embeds its store may
// translate only the method that its hosts call. The inherited one then returns another key's record, or bytes
// that are no state. The store does not record how a kind is hosted, so the Reader goes by the key's record.
type Reader struct {
	store.Backend               // calls the wrapper's Fetch
	States        store.Backend // calls its Load
	Kind          string
}

// Fetch returns the record that a host would load. It takes a second read if the record has no metadata.
func (r Reader) Fetch(ctx context.Context, key string) (store.Record, error) {
	// The trace records the kind and the key with which the call reaches one of this module's stores behind the
	// wrapper.
	var reads trace
	fetched, err := r.Backend.Fetch(reads.attach(ctx), key)
	if err != nil {
		return store.Record{}, err
	}

	// Two signs show that Fetch is the right method: the record has metadata, or the wrapper has translated the kind or
	// the key on its way to the inner store.
	byHandlers := len(fetched.Meta) > 0 // only a host with handlers writes metadata
	renamed := slices.ContainsFunc(reads.sources(), func(at store.Source) bool { return at.Kind != r.Kind || at.Key != key })
	if byHandlers || renamed {
		return fetched, nil
	}

	loaded, err := r.States.Fetch(ctx, key) // calls the wrapper's Load
	if err != nil {
		return store.Record{}, err
	}

	// Trust Load if it finds nothing, agrees with Fetch, or returns a valid state.
	if len(loaded.State) == 0 || bytes.Equal(loaded.State, fetched.State) || isState(loaded.State) {
		return loaded, nil
	}

	// Load has returned bytes that are no state, so perhaps only the wrapper's Fetch decodes them. A host with handlers
	// may have created the key between the two reads, or imported it from memory without metadata. Fetch again, and use
	// the result if it is a valid state, and no older than the record that Load has returned.
	fetched, err = r.Backend.Fetch(ctx, key)
	if err != nil {
		return fetched, err
	}
	if fetched.Version >= loaded.Version && isState(fetched.State) {
		return fetched, nil
	}
	return loaded, nil
}

// isState reports whether data is the encoding of any value.
func isState(data []byte) bool {
	_, err := protocol.Decode[any](data, false)
	return err == nil
}
