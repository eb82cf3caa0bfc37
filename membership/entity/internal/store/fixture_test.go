package store

import (
	"context"
	"errors"
	"sync"
	"testing"
	"time"

	"github.com/clusterluck/clusterluck/membership/entity/internal/protocol"
)

var errBroken = errors.New("connection reset")

func elapse(d time.Duration) { <-time.After(d) }

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// A fakeBackend keeps versioned records in memory. The zero value is an empty, healthy store.
type fakeBackend struct {
	Backend
	delay time.Duration // of each operation
	err   error         // of each operation

	mu      sync.Mutex
	records map[string]Record
}

func (b *fakeBackend) wait(ctx context.Context) error {
	select {
	case <-time.After(b.delay):
		return b.err
	case <-ctx.Done():
		return ctx.Err()
	}
}

func (b *fakeBackend) Fetch(ctx context.Context, key string) (Record, error) {
	if err := b.wait(ctx); err != nil {
		return Record{}, err
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.records[key], nil
}

func (b *fakeBackend) Commit(ctx context.Context, c Commit) (uint64, error) {
	if err := b.wait(ctx); err != nil {
		return 0, err
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.records[c.Key].Version != c.Old {
		return 0, protocol.ErrConflict
	}
	if b.records == nil {
		b.records = make(map[string]Record)
	}
	b.records[c.Key] = Record{State: c.State, Version: c.Old + 1}
	return c.Old + 1, nil
}
