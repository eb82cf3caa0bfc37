package boltstore

import (
	"sync"

	bolt "go.etcd.io/bbolt"
)

// maxIdleCursors limits the read transactions that stay open between scans.
const maxIdleCursors = 16

// A cursorPool keeps read transactions open until the next write, because beginning one costs more than the
// lookup of a key. It keeps none during a write, which waits for all of them when the file grows.
type cursorPool struct {
	mu         sync.Mutex
	idle       []cursor
	writers    int
	generation uint64 // counts the ends of writes
}

// A cursor has a read transaction of its own.
type cursor struct {
	*bolt.Cursor
	generation uint64 // of the pool, before the transaction began
}

func (c cursor) close() { _ = c.Bucket().Tx().Rollback() } // it fails only if called twice

func (p *cursorPool) take(db *bolt.DB) (cursor, error) {
	p.mu.Lock()
	if last := len(p.idle) - 1; last >= 0 {
		c := p.idle[last]
		p.idle = p.idle[:last]
		p.mu.Unlock()
		return c, nil
	}
	generation := p.generation
	p.mu.Unlock()

	tx, err := db.Begin(false)
	if err != nil {
		return cursor{}, err
	}
	return cursor{tx.Bucket([]byte(bucket)).Cursor(), generation}, nil
}

func (p *cursorPool) release(c cursor) {
	p.mu.Lock()
	keep := p.writers == 0 && c.generation == p.generation && len(p.idle) < maxIdleCursors
	if keep {
		p.idle = append(p.idle, c)
	}
	p.mu.Unlock()
	if !keep {
		c.close()
	}
}

// suspend closes the idle cursors, and keeps none until resume.
func (p *cursorPool) suspend() {
	p.mu.Lock()
	idle := p.idle
	p.idle = nil
	p.writers++
	p.mu.Unlock()
	for _, c := range idle {
		c.close()
	}
}

func (p *cursorPool) resume() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.writers--
	p.generation++
}
