package stores_test

import (
	"bytes"
	"context"
	"errors"
	"maps"
	"math/rand/v2"
	"sync"
	"time"

	"github.com/clusterluck/clusterluck/membership/entity"
)

// counts tallies operations and faults by name. It is safe for concurrent use.
type counts struct {
	mu sync.Mutex
	n  map[string]int
}

func (c *counts) add(name string, n int) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.n == nil {
		c.n = map[string]int{}
	}
	c.n[name] += n
}

func (c *counts) snapshot() map[string]int {
	c.mu.Lock()
	defer c.mu.Unlock()
	return maps.Clone(c.n)
}

var errInjected = errors.New("injected store failure")

// A faultyStore is one host's unreliable link to the shared store.
type faultyStore struct {
	store  entity.Store
	life   context.Context // ends when the host is killed
	counts *counts
	late   *sync.WaitGroup // writes still in flight

	mu   sync.Mutex
	rand *rand.Rand
}

func (f *faultyStore) intN(n int) int {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.rand.IntN(n)
}

// travel delays a request or a reply, and reports whether the host still waits for it.
func (f *faultyStore) travel(ctx context.Context) bool {
	// The context of a write outlives its host, and the bubble must not end with a write still paused.
	return pause(f.life, time.Duration(f.intN(20))*time.Millisecond) && ctx.Err() == nil
}

func (f *faultyStore) Load(ctx context.Context, kind, key string) ([]byte, uint64, error) {
	if !f.travel(ctx) {
		return nil, 0, errInjected
	}
	if f.intN(100) < 2 {
		f.counts.add("failed-loads", 1)
		return nil, 0, errInjected
	}
	state, version, err := f.store.Load(ctx, kind, key)
	if !f.travel(ctx) {
		return nil, 0, errInjected
	}
	return state, version, err
}

func (f *faultyStore) Swap(ctx context.Context, kind, key string, old uint64, state []byte) (uint64, error) {
	if !f.travel(ctx) {
		return 0, errInjected
	}
	fault := f.intN(100)
	switch {
	case fault < 2:
		f.counts.add("lost-requests", 1)
		return 0, errInjected
	case fault < 5: // the write arrives after the host has given up
		state, delay := bytes.Clone(state), time.Duration(f.intN(200))*time.Millisecond
		f.late.Go(func() {
			pause(context.Background(), delay)
			if _, err := f.store.Swap(context.Background(), kind, key, old, state); err == nil {
				f.counts.add("late-commits", 1)
			}
		})
		return 0, errInjected
	}
	version, err := f.store.Swap(ctx, kind, key, old, state)
	if fault < 8 || !f.travel(ctx) {
		if err == nil {
			f.counts.add("lost-commit-replies", 1)
		}
		return 0, errInjected
	}
	return version, err
}

// pause waits for d on the bubble's clock, and reports false if ctx ends first.
func pause(ctx context.Context, d time.Duration) bool {
	select {
	case <-time.After(d):
	case <-ctx.Done():
	}
	return ctx.Err() == nil
}
