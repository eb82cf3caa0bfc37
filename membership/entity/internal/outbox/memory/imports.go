package memory

// This file remembers which imported messages have been in the outbox, so that a repeated import can skip them.
// The record of a message moves with it. It ends with a delivery that leaves the key with a state: that state then
// shows the delivery, and if it is lost, an import must deliver the message again.

import (
	"maps"
	"slices"

	"github.com/zeebo/xxh3"
)

// importName returns the name of an imported message, which is the same on all hosts.
func importName(id string) uint64 { return xxh3.HashString(id) }

// WasImported reports whether the outbox holds an imported message, or knows that it has ended without a state.
func (x *Dispatcher) WasImported(id string) bool {
	x.mu.Lock()
	defer x.mu.Unlock()
	return x.imported[importName(id)]
}

func (x *Dispatcher) forgetImport(id string) {
	x.mu.Lock()
	defer x.mu.Unlock()
	if len(x.imported) > 0 {
		delete(x.imported, importName(id))
	}
}

// Imports returns the names of the messages for which WasImported holds.
func (x *Dispatcher) Imports() []uint64 {
	x.mu.Lock()
	defer x.mu.Unlock()
	return slices.Collect(maps.Keys(x.imported))
}

// AddImports adds the Imports of a host that has drained.
func (x *Dispatcher) AddImports(names []uint64) {
	x.mu.Lock()
	defer x.mu.Unlock()
	for _, name := range names {
		x.imported[name] = true
	}
}
