package record

import "sync"

// A Pool issues the dots of one process in one view. Nothing on a disk decides a dot, so none is
// reused after a disk was erased or restored, or a tombstone was reclaimed. It is safe for concurrent use.
type Pool struct {
	nonce uint64

	mu       sync.Mutex
	count    uint64
	reserved map[slot]bool
}

// A slot is the right to write one key as one actor.
type slot struct {
	key   string
	index uint64
}

// NewPool returns a pool whose actors have the given nonce, which no other pool may have.
func NewPool(nonce uint64) *Pool {
	return &Pool{nonce: nonce, reserved: make(map[slot]bool)}
}

// Reserve returns a new dot in the lowest slot that no other write of key holds, and holds that slot
// until [Pool.Release].
//
// The dot covers the actor's earlier writes, so the write's read must see them all. Therefore reserve
// before reading, and do not release after a write that may have reached only a minority.
func (p *Pool) Reserve(key string) Dot {
	p.mu.Lock()
	defer p.mu.Unlock()
	s := slot{key: key}
	for p.reserved[s] {
		s.index++
	}
	p.reserved[s] = true
	p.count++
	return Dot{Actor{Nonce: p.nonce, Slot: s.index}, p.count}
}

// Release frees the slot of a dot that Reserve has returned for key.
func (p *Pool) Release(key string, d Dot) {
	p.mu.Lock()
	defer p.mu.Unlock()
	delete(p.reserved, slot{key, d.Actor.Slot})
}
