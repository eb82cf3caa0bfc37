package store

import (
	"context"
	"slices"
	"sync"
)

// This file finds this module's stores behind a wrapper, which may hide one, choose among several, or rename
// a key. They can hold data from hosts that had no wrapper, which the wrapper's methods do not return.

// A source is a record or a queue that one of this module's stores has read.
type source struct {
	store     any
	kind, key string
}

// A trace collects the sources of one call of a wrapper. It is safe for concurrent use.
type trace struct {
	mu    sync.Mutex
	found []source
}

type traceKey struct{}

// NoteRead reveals a read to a host that is tracing it. Each store of this module calls it in its Fetch, and without
// a key in its Pending, and passes itself.
func NoteRead(ctx context.Context, s any, kind, key string) {
	t, ok := ctx.Value(traceKey{}).(*trace)
	if !ok {
		return
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	if at := (source{s, kind, key}); !slices.Contains(t.found, at) {
		t.found = append(t.found, at)
	}
}

// attach returns a context whose reads t collects.
func (t *trace) attach(ctx context.Context) context.Context {
	return context.WithValue(ctx, traceKey{}, t)
}

func (t *trace) sources() []source {
	t.mu.Lock()
	defer t.mu.Unlock()
	return slices.Clone(t.found)
}
