package boltstore

import "sync"

// maxIdleSnapshots limits the read transactions that stay open between scans.
const maxIdleSnapshots = 16

// A snapshotPool keeps read transactions open until the next write, because beginning one costs more than the
// lookup of a key. It keeps none during a write, which waits for all of them when the file grows.
type snapshotPool struct {
	mu         sync.Mutex
	idle       []snapshot
	writers    int
	generation uint64 // counts the ends of writes
}

// A snapshot is a read transaction.
type snapshot struct {
	*transaction
	generation uint64 // of the pool, before the transaction began
}

func (p *snapshotPool) take(begin func() (*transaction, error)) (snapshot, error) {
	p.mu.Lock()
	if last := len(p.idle) - 1; last >= 0 {
		s := p.idle[last]
		p.idle = p.idle[:last]
		p.mu.Unlock()
		return s, nil
	}
	generation := p.generation
	p.mu.Unlock()

	tx, err := begin()
	if err != nil {
		return snapshot{}, err
	}
	return snapshot{tx, generation}, nil
}

func (p *snapshotPool) release(s snapshot) {
	p.mu.Lock()
	keep := p.writers == 0 && s.generation == p.generation && len(p.idle) < maxIdleSnapshots
	if keep {
		p.idle = append(p.idle, s)
	}
	p.mu.Unlock()
	if !keep {
		s.end()
	}
}

// suspend closes the idle snapshots, and keeps none until resume.
func (p *snapshotPool) suspend() {
	p.mu.Lock()
	idle := p.idle
	p.idle = nil
	p.writers++
	p.mu.Unlock()
	for _, s := range idle {
		s.end()
	}
}

func (p *snapshotPool) resume() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.writers--
	p.generation++
}
