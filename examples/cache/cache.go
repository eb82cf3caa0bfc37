package main

import (
	"context"
	"errors"
	"time"

	"github.com/clusterluck/clusterluck/membership"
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

var (
	fetch = entity.Method[struct{}, answer]{Kind: "cache", Name: "get"}
	put   = entity.Method[string, int]{Kind: "cache", Name: "put"} // returns the new version
)

// cache has one entity per key. An entity handles one call at a time, so concurrent
// misses of a key cause one load, and a slow load delays no other key.
var cache = entity.Kind[entry]{
	Name:   "cache",
	Expire: time.Hour,
	// Loading a value again is faster than waiting for a host that is down.
	FailoverDelay: -1,
	// After a partition either copy may be stale, so load the value again.
	Merge: func(here *entry, _ entry) { *here = entry{} },
	Handlers: []entity.Handler[entry]{
		entity.Handle(fetch, func(_ context.Context, tx *entity.Tx[entry], _ struct{}) (answer, error) {
			hit := tx.State.Version > 0
			if !hit {
				*tx.State = entry{Value: load(tx.Key()), Version: 1}
			}
			return answer{*tx.State, hit}, nil
		}),
		entity.Handle(put, func(_ context.Context, tx *entity.Tx[entry], value string) (int, error) {
			// A write-through cache would update its database here.
			tx.State.Value = value
			tx.State.Version++
			return tx.State.Version, nil
		}),
	},
}

// load stands in for the database behind the cache.
func load(key string) string {
	time.Sleep(time.Millisecond)
	return "the value of " + key
}

// get returns the entry of key, and loads it on a miss.
func get(ctx context.Context, node *membership.Cluster, key string) (answer, error) {
	for {
		// In memory mode, Call does not repeat a request that was in flight when its host
		// crashed, because the handler may have run. Repeating this one is harmless.
		a, err := fetch.Call(ctx, node, key, struct{}{})
		if !errors.Is(err, transport.ErrNodeDown) {
			return a, err
		}
	}
}
