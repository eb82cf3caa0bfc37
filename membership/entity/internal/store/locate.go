package store

import (
	"context"
	"slices"
	"sync"
)

// This file finds a key's request IDs behind a wrapper, which may hide the store, choose among several, or
// rename the key. The key can have rows from hosts that had no wrapper.

// A location is the place of a key's rows.
type location struct {
	table     RequestTable // nil if there is none
	kind, key string
}

// A fetchTrace collects the records that one Fetch of a wrapper reads from this module's stores.
type fetchTrace struct {
	mu    sync.Mutex
	found []location
}

type fetchTraceKey struct{}

// NoteFetch reveals the location of a record to a host that is looking for it. Each store of this module calls it in
// its Fetch, and passes itself.
func NoteFetch(ctx context.Context, s any, kind, key string) {
	trace, ok := ctx.Value(fetchTraceKey{}).(*fetchTrace)
	if !ok {
		return
	}
	trace.mu.Lock()
	defer trace.mu.Unlock()
	if at := (location{RequestTableOf(s), kind, key}); !slices.Contains(trace.found, at) {
		trace.found = append(trace.found, at)
	}
}

// LocateThrough makes r look for the rows of each key in the store that fetch reads, if its own is a wrapper. It
// must precede any other use of r.
func (r *Requests) LocateThrough(fetch func(ctx context.Context, kind, key string) error) {
	if r.wrapped {
		r.fetch = fetch
	}
}

// locate returns the location of a key's rows. Behind a wrapper, that costs a read.
func (r *Requests) locate(ctx context.Context, kind, key string) (location, error) {
	if r == nil {
		return location{}, nil
	}
	own := location{r.table, kind, key}
	if r.fetch == nil {
		return own, nil
	}
	trace := new(fetchTrace)
	_, err := read(ctx, r.client, "", func(_ Backend, ctx context.Context, _ string) (struct{}, error) {
		return struct{}{}, r.fetch(context.WithValue(ctx, fetchTraceKey{}, trace), kind, key)
	})
	if err != nil {
		return location{}, err
	}
	trace.mu.Lock()
	defer trace.mu.Unlock()
	if len(trace.found) != 1 { // a wrong choice would run requests again
		return own, nil
	}
	return trace.found[0], nil
}

func (at location) exists() bool { return at.table != nil && at.table.Exists() }
