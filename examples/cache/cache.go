package main

import (
	"context"
	"errors"
	"time"

	"github.com/clusterluck/clusterluck/membership/entity"
	"github.com/clusterluck/clusterluck/transport"
)

// An entry is the state of one key. Its fields are exported so that they move with it.
type entry struct {
	Value   string `cbor:"value"`
	Version int    `cbor:"version"` // the number of loads and puts; 0 if nothing is cached
}

// An answer is an entry, and whether it was cached before the request.
type answer struct {
	Entry entry `cbor:"entry"`
	Hit   bool  `cbor:"hit"`
}

// cache has one entity per key. An entity handles one call at a time, so concurrent
// misses of a key cause one load, and a slow load delays no other key.
var cache = entity.Kind[entry]{
	Name:   "cache",
	Expire: time.Hour,
	// After a partition either copy may be stale, so load the value again.
	Merge: func(here *entry, _ entry) { *here = entry{} },
	Init: func(_ context.Context, e *entity.Entity[entry]) error {
		entity.Update(e, "get", func(_ context.Context, s *entry, _ struct{}) (answer, error) {
			hit := s.Version > 0
			if !hit {
				*s = entry{Value: load(e.Key()), Version: 1}
			}
			return answer{*s, hit}, nil
		})
		entity.Update(e, "put", func(_ context.Context, s *entry, value string) (int, error) {
			// A write-through cache would update its database here.
			s.Value = value
			s.Version++
			return s.Version, nil
		})
		return nil
	},
}

// load stands in for the database behind the cache.
func load(key string) string {
	time.Sleep(time.Millisecond)
	return "the value of " + key
}

// get returns the entry of key, and loads it on a miss.
func get(ctx context.Context, c *entity.Client, key string) (answer, error) {
	for {
		// Call does not repeat a request that was in flight when its host crashed,
		// because the handler may have run. Repeating a get is harmless.
		a, err := entity.Call[answer](ctx, c, key, "get", nil)
		if !errors.Is(err, transport.ErrNodeDown) {
			return a, err
		}
	}
}

// put replaces the value of key, and returns its new version.
func put(ctx context.Context, c *entity.Client, key, value string) (int, error) {
	return entity.Call[int](ctx, c, key, "put", value)
}
