package storetest

import (
	"bytes"
	"context"
	"fmt"
	"sync"

	"github.com/clusterluck/clusterluck/membership/entity"
)

// Memory is an [entity.Store] that keeps states in the memory of one process.
// Give the same Memory to every host of a test cluster. It is safe for
// concurrent use.
type Memory struct {
	mu      sync.Mutex
	records map[name]record
}

type name struct{ kind, key string }

type record struct {
	state   []byte
	version uint64
}

// NewMemory returns an empty store.
func NewMemory() *Memory {
	return &Memory{records: make(map[name]record)}
}

// Load implements [entity.Store].
func (m *Memory) Load(ctx context.Context, kind, key string) (state []byte, version uint64, err error) {
	if err := ctx.Err(); err != nil {
		return nil, 0, err
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	r := m.records[name{kind, key}]
	return bytes.Clone(r.state), r.version, nil
}

// Swap implements [entity.Store].
func (m *Memory) Swap(ctx context.Context, kind, key string, old uint64, state []byte) (version uint64, err error) {
	if err := ctx.Err(); err != nil {
		return 0, err
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	n := name{kind, key}
	if got := m.records[n].version; got != old {
		return 0, fmt.Errorf("storetest: got version %d, want %d: %w", got, old, entity.ErrConflict)
	}
	m.records[n] = record{bytes.Clone(state), old + 1}
	return old + 1, nil
}
