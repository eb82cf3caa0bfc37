package record

import "sync"

// A Pool issues the dots of one process in one view. Nothing on a disk decides a dot, so none is
// reused after a disk was erased or restored, or a tombstone was reclaimed. It is safe for concurrent use.
type Pool struct {
	mu        sync.Mutex
	nonce     uint64
	count     uint64
	reserved  map[slot]bool
	abandoned int // the reserved slots that are never released
}

// maxAbandoned limits the memory of a pool while writes keep failing.
const maxAbandoned = 1024

// A slot is the right to write one key as one actor.
type slot struct {
	key   string
	index uint64
}

// NewPool returns a pool whose actors have the given nonce, or later those that follow it. No other pool may
// have those, so it should be random.
func NewPool(nonce uint64) *Pool {
	return &Pool{nonce: nonce, reserved: make(map[slot]bool)}
}

// Reserve returns a new dot in the lowest slot that no other write of key holds, and holds that slot
// until [Pool.Release].
//
// The dot covers the actor's earlier writes, so the write's read must see them all. Therefore reserve
// before reading, and call [Pool.Abandon] after a write that may have reached only a minority.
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
	if d.Actor.Nonce == p.nonce {
		delete(p.reserved, slot{key, d.Actor.Slot})
	}
}

// Abandon notes that the slot of a dot stays reserved for good. After many of those, the pool starts afresh
// with other actors.
func (p *Pool) Abandon(d Dot) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if d.Actor.Nonce != p.nonce {
		return
	}
	if p.abandoned++; p.abandoned >= maxAbandoned {
		p.nonce, p.reserved, p.abandoned = p.nonce+1, make(map[slot]bool), 0
	}
}
