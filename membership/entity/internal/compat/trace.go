package compat

import (
	"context"
	"maps"
	"slices"
	"sync"

	"github.com/clusterluck/clusterluck/membership/entity/internal/store"
)

// This file finds this module's stores behind a wrapper, which may hide one, choose among several, or rename
// a key. They can hold data from hosts that had no wrapper, which the wrapper's methods do not return.

// A trace collects the sources of one call of a wrapper. It is safe for concurrent use.
type trace struct {
	mu    sync.Mutex
	found []store.Source
}

func (t *trace) note(at store.Source) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if !slices.Contains(t.found, at) {
		t.found = append(t.found, at)
	}
}

// attach returns a context whose reads t collects.
func (t *trace) attach(ctx context.Context) context.Context {
	return context.WithValue(ctx, store.TraceKey{}, t.note)
}

func (t *trace) sources() []store.Source {
	t.mu.Lock()
	defer t.mu.Unlock()
	return slices.Clone(t.found)
}

// Locator returns the store.Locator of a wrapper with the given Fetch method.
//
// Suppose that a key has moved request IDs to their table, and the operator then adds a wrapper. The host must still
// find those IDs, or it would run the requests again. It fetches the key through the wrapper, and observes which store
// and which key that call reaches. If it reaches none or several, the location stays the assumed one.
func Locator[R any](fetch func(ctx context.Context, kind, key string) (R, error)) store.Locator {
	return func(ctx context.Context, assumed store.Location) (store.Location, error) {
		var reads trace
		_, err := fetch(reads.attach(ctx), assumed.Kind, assumed.Key)
		found := reads.sources()
		if err != nil || len(found) != 1 {
			return assumed, err
		}
		return store.Location{Table: store.RequestTableOf(found[0].Store), Kind: found[0].Kind, Key: found[0].Key}, nil
	}
}

// WithErrors calls list, which reads rows through the Pending method of any store. It adds their last errors,
// which that method omits, from those of this module's stores that the call has reached.
func WithErrors(ctx context.Context, list func(context.Context) ([]store.Row, error)) ([]store.Row, error) {
	var reads trace
	rows, err := list(reads.attach(ctx))
	if err != nil || len(rows) == 0 {
		return nil, err
	}
	for _, at := range reads.sources() {
		if err := addErrors(ctx, at.Store, rows); err != nil {
			return nil, store.ReadError(err)
		}
	}
	return rows, nil
}

// addErrors sets the last errors of rows to those that the store s has.
func addErrors(ctx context.Context, s any, rows []store.Row) error {
	byID := make(map[string]*store.Row, len(rows))
	for i, r := range rows {
		byID[r.ID] = &rows[i]
	}
	found, err := findRows(ctx, s, slices.Sorted(maps.Keys(byID)))
	for _, stored := range found {
		// A row with another Due has changed between the two reads.
		if r := byID[stored.ID]; r != nil && r.Due.Equal(stored.Due) {
			r.Error = store.Decode(stored).Error
		}
	}
	return err
}

// findRows calls store.Finder.Find. It finds nothing unless s is one of this module's stores, or embeds one.
func findRows(ctx context.Context, s any, ids []string) ([]store.Row, error) {
	finder, ok := store.InnerTable(s).(store.Finder)
	if !ok || len(ids) == 0 {
		return nil, nil
	}
	return finder.Find(ctx, ids)
}
