package permit

import (
	"maps"
	"slices"
	"sync"
	"sync/atomic"
)

// MaxServers is the number of server names at which a permit is full. It must be revoked and flushed
// before it is used for another name, or granted again.
const MaxServers = 256

// A Wallet holds a sender's permits. The zero value is empty. It is safe for concurrent use.
type Wallet struct {
	mu      sync.RWMutex
	permits map[string]map[string]*permit // by member, and then by pool
	sweeper Sweeper
}

// A permit is a sender's state for one member of one pool.
type permit struct {
	link    Link // of the last grant; nil before the first
	granted bool
	ended   chan struct{}     // closed when the last grant is void
	since   int               // the term of the last grant
	term    int               // counts the ends of grants, and of requests for one
	refs    map[string]string // "server@member", for each server that may have requests in flight
	sending atomic.Int32      // the requests that have yet to be passed to the link
}

func (p *permit) valid() bool { return p != nil && p.granted && !p.link.Closed() }

func (p *permit) void() {
	if p.granted {
		close(p.ended)
	}
	p.granted = false
	p.term++
}

// A Ticket refers to a permit in one term. It has no effect once that has ended.
type Ticket struct {
	permit *permit
	term   int
	ended  <-chan struct{}
}

func (p *permit) ticket() Ticket { return Ticket{p, p.term, p.ended} }

// LastResort returns a ticket for a request of a node to itself, for which it has granted no permit. The
// ticket is never valid.
func LastResort() Ticket { return new(permit).ticket() }

// Sent ends the use of a permit that [Wallet.Use] began.
func (t Ticket) Sent() { t.permit.sending.Add(-1) }

// Use begins a request to a server, and returns the server's reference. The caller must then call
// [Ticket.Sent]. The reference is empty if there is no valid permit, or if that is full.
func (w *Wallet) Use(pool, member, server string) (t Ticket, ref string) {
	w.mu.RLock()
	t, ref = w.permits[member][pool].use(server)
	w.mu.RUnlock()
	if ref != "" {
		return t, ref
	}

	w.mu.Lock()
	defer w.mu.Unlock()
	p := w.permits[member][pool]
	if p.valid() && len(p.refs) < MaxServers {
		p.refs[server] = server + "@" + member
	}
	return p.use(server)
}

func (p *permit) use(server string) (Ticket, string) {
	if !p.valid() {
		return Ticket{}, ""
	}
	ref := p.refs[server]
	if ref != "" {
		p.sending.Add(1)
	}
	return p.ticket(), ref
}

// PoolsOf returns the pools under whose valid permits requests were sent to a server of a member.
func (w *Wallet) PoolsOf(member, server string) (pools []string) {
	w.mu.RLock()
	defer w.mu.RUnlock()
	for pool, p := range w.permits[member] {
		if p.valid() && p.refs[server] != "" {
			pools = append(pools, pool)
		}
	}
	return pools
}

// Valid reports whether the grant under which a request was sent still holds.
func (w *Wallet) Valid(t Ticket) bool {
	w.mu.RLock()
	defer w.mu.RUnlock()
	return t.permit.term == t.term && t.permit.valid()
}

// Ask begins a request for a permit. It reports whether the permit is full.
func (w *Wallet) Ask(pool, member string) (t Ticket, full bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	p := w.permits[member][pool]
	if p == nil {
		p = w.addLocked(pool, member)
	}
	if p.granted && !p.valid() {
		p.void() // so that the requests of the last grant are not taken for those of the next
	}
	return p.ticket(), len(p.refs) >= MaxServers
}

// addLocked adds a permit, and from time to time deletes those that have nothing in flight.
func (w *Wallet) addLocked(pool, member string) *permit {
	dead := func(_ string, p *permit) bool { return p.sending.Load() == 0 && (p.link == nil || p.link.Closed()) }
	if w.sweeper.Due(len(w.permits)) {
		maps.DeleteFunc(w.permits, func(_ string, pools map[string]*permit) bool {
			maps.DeleteFunc(pools, dead)
			return len(pools) == 0
		})
	}

	if w.permits == nil {
		w.permits = make(map[string]map[string]*permit)
	}
	if w.permits[member] == nil {
		w.permits[member] = make(map[string]*permit)
	}
	p := &permit{refs: make(map[string]string)}
	w.permits[member][pool] = p
	return p
}

// Granted records the grant that [Wallet.Ask] asked for, unless a revocation has overtaken it.
func (w *Wallet) Granted(t Ticket, link Link) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if p := t.permit; p.term == t.term && !p.granted {
		p.granted, p.link, p.since = true, link, p.term
		p.ended = make(chan struct{})
	}
}

// Linked voids the permits that a member has granted on other links than the given one, which may be nil.
// The member may have restarted since, or forgotten them.
func (w *Wallet) Linked(member string, link Link) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, p := range w.permits[member] {
		if p.granted && p.link != link {
			p.void()
		}
	}
}

// Revoke voids a permit, and returns the servers to flush. It reports false, and must be repeated, while
// a request has yet to be passed to the link.
func (w *Wallet) Revoke(pool, member string) (t Ticket, servers []string, ok bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	p := w.permits[member][pool]
	if p == nil {
		p = new(permit)
	}
	p.void()
	return p.ticket(), slices.Sorted(maps.Keys(p.refs)), p.sending.Load() == 0
}

// Flushed forgets the servers that [Wallet.Revoke] returned, unless the permit has been granted again.
func (w *Wallet) Flushed(t Ticket) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if p := t.permit; p.since < t.term {
		clear(p.refs)
	}
}
