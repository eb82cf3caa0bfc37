package store

import "context"

// This file finds a key's request IDs behind a wrapper. The key can have rows from hosts that had no wrapper.

// A location is the place of a key's rows.
type location struct {
	table     RequestTable // nil if there is none
	kind, key string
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
	var reads trace
	_, err := read(ctx, r.client, "", func(_ Backend, ctx context.Context, _ string) (struct{}, error) {
		return struct{}{}, r.fetch(reads.attach(ctx), kind, key)
	})
	if err != nil {
		return location{}, err
	}
	found := reads.sources()
	if len(found) != 1 { // a wrong choice would run requests again
		return own, nil
	}
	at := found[0]
	return location{RequestTableOf(at.store), at.kind, at.key}, nil
}

func (at location) exists() bool { return at.table != nil && at.table.Exists() }
