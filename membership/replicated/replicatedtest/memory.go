package replicatedtest

import (
	"maps"
	"slices"
	"sync"
)

// A memory is a replicated.Storage that is not durable.
type memory struct {
	mu     sync.RWMutex
	keys   []string // sorted
	values map[string][]byte
}

// clone returns a copy of m, or an empty storage if m is nil.
func (m *memory) clone() *memory {
	if m == nil {
		return &memory{values: make(map[string][]byte)}
	}
	m.mu.RLock()
	defer m.mu.RUnlock()
	return &memory{keys: slices.Clone(m.keys), values: maps.Clone(m.values)}
}

func (m *memory) Scan(from []byte, yield func(key, value []byte) bool) error {
	m.mu.RLock()
	defer m.mu.RUnlock()
	first, _ := slices.BinarySearch(m.keys, string(from))
	for _, key := range m.keys[first:] {
		if !yield([]byte(key), m.values[key]) {
			break
		}
	}
	return nil
}

func (m *memory) Write(batch map[string][]byte) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	for key, value := range batch {
		i, found := slices.BinarySearch(m.keys, key)
		switch {
		case value != nil && !found:
			m.keys = slices.Insert(m.keys, i, key)
		case value == nil && found:
			m.keys = slices.Delete(m.keys, i, i+1)
		}
		m.values[key] = value
		if value == nil {
			delete(m.values, key)
		}
	}
	return nil
}
