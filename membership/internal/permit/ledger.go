// Package permit tracks which nodes may send to the members of a pool.
//
// Gossip only suggests those members. Before a node sends to one, it asks for a permit, once per link.
// The member thus knows its senders, and a drain revokes exactly their permits, however late the gossip
// is. A [Ledger] is the member's side, and a [Wallet] the sender's. Neither performs I/O or reads the clock.
package permit

import (
	"maps"
	"slices"
	"sync"
	"time"
)

// A Link is a connection between a sender and a member. It must be comparable.
type Link interface{ Closed() bool }

// Local is the link of a node to itself.
type Local struct{}

// Closed reports false.
func (Local) Closed() bool { return false }

// A Grant is a permit that a member has given.
type Grant struct {
	Pool, Sender string
	Link         Link // the one on which it was requested
}

// A Ledger holds the pools in which a member has registered, and its grants. The zero value is
// empty. It is safe for concurrent use.
type Ledger struct {
	mu        sync.Mutex
	pools     map[string]bool
	suspended time.Time
	drained   bool
	closed    bool
	grants    map[[2]string]*Grant // by pool and sender
	sweeper   Sweeper
}

// SetRegistered starts or stops the grants for a pool. The existing ones remain until they are settled.
func (l *Ledger) SetRegistered(pool string, registered bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.pools == nil {
		l.pools, l.grants = make(map[string]bool), make(map[[2]string]*Grant)
	}
	if registered {
		l.pools[pool] = true
	} else {
		delete(l.pools, pool)
	}
}

// IsRegistered reports whether the program has registered in a pool, even if that grants no permits.
func (l *Ledger) IsRegistered(pool string) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.pools[pool]
}

// Registered returns the sorted pools for which IsRegistered reports true.
func (l *Ledger) Registered() []string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return slices.Sorted(maps.Keys(l.pools))
}

// SetDrained stops or resumes the grants for all pools, for an operator.
func (l *Ledger) SetDrained(drained bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.drained = drained
}

// Close stops the grants for all pools permanently.
func (l *Ledger) Close() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.closed = true
}

// Withdrawn reports whether SetDrained, Suspend or Close is in effect. The member then grants no permit, so it must
// announce no pool.
func (l *Ledger) Withdrawn(now time.Time) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.refusesLocked(now)
}

// IsSuspended reports whether Suspend keeps the member out of a pool.
func (l *Ledger) IsSuspended(now time.Time) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return len(l.pools) > 0 && now.Before(l.suspended)
}

// Offered returns the sorted pools for which the member grants permits.
func (l *Ledger) Offered(now time.Time) []string {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.refusesLocked(now) {
		return nil
	}
	return slices.Sorted(maps.Keys(l.pools))
}

func (l *Ledger) refusesLocked(now time.Time) bool {
	return l.drained || l.closed || now.Before(l.suspended)
}

// Suspend stops the grants for all pools until the given time, which replaces any earlier one.
func (l *Ledger) Suspend(until time.Time) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.suspended = until
}

// Add records a grant, and reports false if it must be refused. From time to time it deletes the
// grants for which gone reports true.
func (l *Ledger) Add(now time.Time, g *Grant, gone func(*Grant) bool) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	if !l.pools[g.Pool] || l.refusesLocked(now) {
		return false
	}
	if l.sweeper.Due(len(l.grants)) {
		maps.DeleteFunc(l.grants, func(_ [2]string, old *Grant) bool { return gone(old) })
	}
	l.grants[[2]string{g.Pool, g.Sender}] = g
	return true
}

// Grants returns the unsettled grants of a pool, or of all pools if its name is empty.
func (l *Ledger) Grants(pool string) []*Grant {
	l.mu.Lock()
	defer l.mu.Unlock()
	return slices.DeleteFunc(slices.Collect(maps.Values(l.grants)), func(g *Grant) bool { return pool != "" && g.Pool != pool })
}

// Settle deletes a grant that was revoked. A later grant to the same sender remains.
func (l *Ledger) Settle(g *Grant) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if key := [2]string{g.Pool, g.Sender}; l.grants[key] == g {
		delete(l.grants, key)
	}
}

// A Sweeper spaces the scans of a table for dead entries, so that an insertion costs O(1) on average.
type Sweeper struct{ inserted int }

// Due counts an insertion into a table of the given size, and reports whether to scan it.
func (s *Sweeper) Due(size int) bool {
	s.inserted++
	if s.inserted < 16+size/2 {
		return false
	}
	s.inserted = 0
	return true
}
