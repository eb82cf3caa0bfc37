package main

import (
	"errors"
	"fmt"
	"sync"
)

var errStale = errors.New("stale fencing token")

// A resource is the thing that a semaphore protects, with one value per slot. A holder can
// be paused past the end of its lease at any point, so only the resource can refuse its
// writes. It compares tokens per slot, because the holders of other slots are not stale.
//
// The comparison and the write must be one atomic step. In SQL:
//
//	UPDATE resource SET value = $1, token = $2 WHERE slot = $3 AND token <= $2
//
// The zero value is empty. A resource is safe for concurrent use.
type resource struct {
	mu    sync.Mutex
	slots map[int]record
}

type record struct {
	value string
	token uint64 // the highest token seen
}

// write sets the value of the lease's slot, unless a later lease has written to it.
func (r *resource) write(l lease, value string) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	if highest := r.slots[l.Slot].token; l.Token < highest {
		return fmt.Errorf("%w: got %d, want at least %d", errStale, l.Token, highest)
	}
	if r.slots == nil {
		r.slots = make(map[int]record)
	}
	r.slots[l.Slot] = record{value, l.Token}
	return nil
}

// read returns the value of a slot.
func (r *resource) read(slot int) string {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.slots[slot].value
}
