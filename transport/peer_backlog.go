package transport

import (
	"bytes"
	"slices"
	"sync"
	"sync/atomic"
)

// A backlog holds the messages of a peer that services have no room for, or that
// are not complete. It outlives a link, so that what comes over the next one
// stays behind them.
//
// The lock is never held while a message is delivered or refused: either may
// find a link broken, and a link that ends comes back here.
type backlog struct {
	k    *Kernel
	peer *peer
	some atomic.Bool // there are queues

	mu     sync.Mutex
	queues map[backlogKey]*backlogQueue
	held   int // bytes of memory that messages take
	closed bool

	bodies atomic.Int64 // bytes of long bodies that are whole and wait
	firsts atomic.Int64 // of which services had no room for so many
}

// Messages stay in order by service and lane.
type backlogKey struct {
	name   string
	urgent bool
}

// A backlogQueue holds the messages of one lane to one service, oldest first.
type backlogQueue struct {
	entries []*backlogEntry
	busy    bool // a goroutine delivers from the queue
	again   bool // there is news for it: it tries once more before it stops
	full    bool // the service had no room, and will say when it has
}

// A backlogEntry waits for its turn.
type backlogEntry struct {
	name  string // of the service
	d     Delivery
	bytes int       // of window that the message holds
	size  int       // bytes of memory that count for it
	body  *assembly // the body, if it is long
	first int       // bytes of the body, if the service had no room for it
	lost  bool      // it will never be complete, or its caller is gone
	taken bool      // the service has it, or it was refused
}

// backlogMax is how many windows the messages of a peer may take. Those of one link
// that are taken off its window take one; the others are of links that broke, or
// copies of casts to several servers.
const backlogMax = 4

// copyCost is what a copy takes beside its bytes. Like those, that is not taken off
// the window.
const copyCost = 256

// copyMax is the length up to which a part of a message is copied when it enters
// the backlog. It may be a small part of the memory that was read into, and must not
// keep all of that.
const copyMax = 32 << 10

// unshare returns b in memory of its own, or of which it is the greater part.
func unshare(b []byte) []byte {
	if len(b) > copyMax {
		return b
	}
	return bytes.Clone(b)
}

// ready reports whether m waits for no more of its body.
func (m *backlogEntry) ready() bool {
	if m.body == nil || m.lost {
		return true
	}
	body, state := m.body.result()
	m.d.Body, m.lost = body, state == broken
	return state != assembling
}

// bears reports whether a long body may go on beside what waits. What waits for one
// that is the first of its queue must not hold that one up: all would wait for ever.
func (p *backlog) bears(first bool) bool {
	window := int64(p.k.config.Window)
	return p.bodies.Load() <= window || first && p.firsts.Load() <= window
}

// holds reports whether messages wait that a new one must stay behind. Only the
// reader of a link adds some, so that for it the answer no stays true.
func (p *backlog) holds(key backlogKey) bool {
	if !p.some.Load() {
		return false
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.queues[key] != nil
}

// isFull reports whether breaks and copies have left so much that no more is kept.
func (p *backlog) isFull() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.closed || p.held >= backlogMax*p.k.config.Window
}

// add keeps a message behind those of its queue, and delivers what can be
// delivered.
func (p *backlog) add(key backlogKey, m *backlogEntry) {
	m.d.Hdr, m.d.Body = unshare(m.d.Hdr), unshare(m.d.Body)
	m.d.Sparse = false
	if m.size = m.bytes; m.size == 0 {
		m.size = copyCost + len(m.d.Hdr) + len(m.d.Body)
	}
	m.name = key.name
	p.mu.Lock()
	if p.closed {
		p.mu.Unlock()
		m.release()
		return
	}
	if p.queues == nil {
		p.queues = make(map[backlogKey]*backlogQueue)
	}
	q := p.queues[key]
	if q == nil {
		q = new(backlogQueue)
		p.queues[key] = q
		p.some.Store(true)
	}
	q.entries = append(q.entries, m)
	p.held += m.size
	full := q.full
	p.mu.Unlock()
	if !full {
		p.advance(key)
	}
}

// resume delivers what waits for the service name.
func (p *backlog) resume(name string) {
	if p.some.Load() {
		p.advance(backlogKey{name, true})
		p.advance(backlogKey{name, false})
	}
}

// retry delivers what waits for any service.
func (p *backlog) retry() {
	p.mu.Lock()
	var keys []backlogKey
	for key := range p.queues {
		keys = append(keys, key)
	}
	p.mu.Unlock()
	for _, key := range keys {
		p.advance(key)
	}
}

// advance delivers what can be delivered of a queue. If another goroutine does so
// already, that one tries again instead. A peer that is gone may be forgotten when
// nothing of it waits any more.
func (p *backlog) advance(key backlogKey) {
	if p.deliver(key) && p.peer.isUnused() {
		p.k.forget(p.peer)
	}
}

// deliver does the work of advance, and reports whether that emptied the last queue.
func (p *backlog) deliver(key backlogKey) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	q := p.queues[key]
	if q == nil {
		return false
	}
	if q.busy {
		q.again = true
		return false
	}
	q.busy, q.full = true, false
	for len(q.entries) > 0 {
		q.again = false
		if !p.tryFirst(key.name, q) && !q.again {
			break
		}
	}
	q.busy = false
	p.tidy(key, q)
	return len(p.queues) == 0
}

// tryFirst delivers the oldest message of a queue, and reports whether that one
// is done with. p is locked, and is not while it delivers.
func (p *backlog) tryFirst(name string, q *backlogQueue) bool {
	m := q.entries[0]
	if !m.ready() {
		p.mu.Unlock()
		m.body.lead()
		p.mu.Lock()
		return false
	}
	var s Service
	if d := m.d; !m.lost {
		var taken bool
		p.mu.Unlock()
		s, taken = deliverBacklogged(name, &d)
		p.mu.Lock()
		m.taken = taken
		q.full = !taken && !q.again
	}
	if !m.taken && !m.lost {
		p.block(m)
		return false
	}
	p.held -= m.size
	q.entries[0] = nil
	q.entries = q.entries[1:]
	p.mu.Unlock()
	if m.lost && m.taken && s != nil && !m.d.Call.IsZero() {
		s.Cancel(m.d.Call) // it was given up while it was delivered
	}
	m.release()
	p.mu.Lock()
	return true
}

// block counts the long body of a message that a service has no room for.
func (p *backlog) block(m *backlogEntry) {
	if m.body != nil && m.first == 0 {
		m.first = len(m.d.Body)
		p.firsts.Add(int64(m.first))
	}
}

// deliverBacklogged hands a message to its service, nil if there is none, and reports
// false if that has no room.
func deliverBacklogged(name string, d *Delivery) (Service, bool) {
	l := d.Link.link
	s, _ := l.k.Lookup(name)
	if s == nil {
		l.in.refuse(name, d, ErrNoServer)
		return nil, true
	}
	return s, s.Deliver(d)
}

// release gives back what m took of its link. If no service has it, nobody else will
// close its stream, forget its call, or report it if it is a cast: those wait until the
// node closes.
func (m *backlogEntry) release() {
	if !m.taken {
		if m.d.Stream != nil {
			m.d.Stream.Close()
		}
		if !m.d.Call.IsZero() {
			m.d.Call.Forget()
		} else if m.isWhole() {
			m.d.Link.link.k.lost(m.d.From, m.name, 1, code(ErrClosed))
		}
	}
	if m.body != nil {
		m.d.Link.link.peer.backlog.firsts.Add(-int64(m.first))
		m.body.release()
	}
	m.d.Link.link.in.free(m.bytes)
}

// isWhole reports whether all of m has come.
func (m *backlogEntry) isWhole() bool {
	if m.body == nil {
		return true
	}
	_, state := m.body.result()
	return state == assembled
}

// tidy forgets a queue that is empty. p is locked.
func (p *backlog) tidy(key backlogKey, q *backlogQueue) {
	if len(q.entries) == 0 && !q.busy {
		delete(p.queues, key)
		p.some.Store(len(p.queues) > 0)
	}
}

// take removes the messages for which drop is true, and returns them. One that is
// being delivered is only marked.
func (p *backlog) take(drop func(*backlogEntry) bool) (taken []*backlogEntry) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for key, q := range p.queues {
		kept := q.entries[:0]
		for i, m := range q.entries {
			switch {
			case !drop(m):
				kept = append(kept, m)
			case i == 0 && q.busy:
				m.lost = true
				kept = append(kept, m)
			default:
				p.held -= m.size
				taken = append(taken, m)
			}
		}
		clear(q.entries[len(kept):])
		q.entries = kept
		p.tidy(key, q)
	}
	return taken
}

// cancel forgets a call that waits for the service name, and reports false if none
// does.
func (p *backlog) cancel(name string, call CallRef) bool {
	if !p.some.Load() {
		return false
	}
	for _, key := range []backlogKey{{name, false}, {name, true}} {
		m, taken := p.strike(key, call)
		switch {
		case m == nil:
			continue
		case taken:
			m.release()
		default:
			p.advance(key)
		}
		return true
	}
	return false
}

// strike takes a call out of a queue. One that is the first, or not complete, is
// only marked. Who gives up has mostly waited longest, so that the search ends
// where it begins.
func (p *backlog) strike(key backlogKey, call CallRef) (m *backlogEntry, taken bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	q := p.queues[key]
	if q == nil {
		return nil, false
	}
	i := slices.IndexFunc(q.entries, func(m *backlogEntry) bool { return m.d.Call == call })
	if i < 0 {
		return nil, false
	}
	m = q.entries[i]
	if i == 0 || m.body != nil {
		m.lost = true
		return m, false
	}
	q.entries = slices.Delete(q.entries, i, i+1)
	p.held -= m.size
	return m, true
}

// drop forgets the calls whose callers are gone with a link. Casts that were
// accepted still wait for their services.
func (p *backlog) drop(l *link) {
	for _, m := range p.take(func(m *backlogEntry) bool { return m.d.Call.link == l }) {
		m.release()
	}
}

// close forgets everything, and reports the casts.
func (p *backlog) close() {
	p.mu.Lock()
	p.closed = true
	p.mu.Unlock()
	for _, m := range p.take(func(*backlogEntry) bool { return true }) {
		m.release()
	}
}

// resume delivers what waits for the service name.
func (l *link) resume(name string) { l.peer.backlog.resume(name) }
