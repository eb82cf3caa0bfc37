package entity

import (
	"cmp"
	"slices"
	"time"
)

// A record is a key that a host holds. It is in one of four conditions:
//
//   - active: an activation has the state;
//   - dormant: the host owns the key, or no host does;
//   - queued: it waits in the outbox of its owner;
//   - sealed: it is in an open batch, and may already exist at the receiver.
//
// Records, and the methods in this file unless noted, require Host.mu.
type record struct {
	key    string
	state  string        // encoded; empty while active, and if the key has no state
	used   time.Duration // Host.now at the last call, or somewhat later
	active *activation
	sealed bool
}

// add creates a record for a key that the host owns.
func (h *Host) add(key, state string, used time.Duration) *record {
	r := &record{key: key, state: state, used: used}
	h.records[key] = r
	h.held[h.self]++
	return r
}

func (h *Host) remove(r *record) {
	delete(h.records, r.key)
	h.held[h.view.owner(r.key)]--
}

// place disposes of a record that is not active, queued or sealed.
func (h *Host) place(r *record) {
	duplicates := h.duplicates[r.key]
	delete(h.duplicates, r.key)
	if r.state == "" && len(duplicates) > 0 {
		r.state, duplicates = duplicates[0], duplicates[1:]
	}
	switch owner := h.view.owner(r.key); {
	case r.state == "":
		h.remove(r)
	case h.view.out || h.life.Err() != nil:
		h.abandoned++
		h.stats.Discarded += uint64(1 + len(duplicates))
		h.remove(r)
	case len(duplicates) > 0:
		h.startMerge(r, duplicates)
	case owner != h.self && owner != "":
		h.enqueue(owner, r)
	}
}

// replan reassigns all records after the ring has changed. It is the only operation that
// holds h.mu for O(keys) time, which does not delay calls to active entities.
func (h *Host) replan() {
	clear(h.held)
	for _, o := range h.outboxes {
		h.stats.Moving -= len(o.queue)
		o.queue, o.returning = nil, false
		for _, r := range o.open {
			o.returning = o.returning || h.view.owner(r.key) == h.self
		}
	}
	closing := h.life.Err() != nil
	for _, r := range h.records {
		owner := h.view.owner(r.key)
		h.held[owner]++
		switch {
		case r.sealed || owner == h.self && !closing:
		case r.active != nil:
			h.evacuate(r.active)
		default:
			h.place(r)
		}
	}
	for _, o := range h.outboxes {
		slices.SortFunc(o.queue, func(a, b *record) int { return cmp.Compare(a.used, b.used) })
	}
}

// dropIfExpired removes r if it is dormant and has expired, and reports whether it did.
func (h *Host) dropIfExpired(r *record, now time.Duration) bool {
	if h.expire == 0 || now-r.used < h.expire || r.active != nil || r.sealed || h.pinned[r.key] || h.view.owner(r.key) != h.self {
		return false
	}
	h.remove(r)
	h.stats.Expired++
	return true
}

// keepExpiring frees expired states until the host closes. It locks h.mu itself. An
// activation checks for expiry too, so the interval only bounds memory.
func (h *Host) keepExpiring() {
	ticker := time.NewTicker(max(h.expire/8, 100*time.Millisecond))
	defer ticker.Stop()
	for {
		select {
		case <-h.life.Done():
			return
		case <-ticker.C:
		}
		h.lock()
		now, visited := h.now(), 0
		for _, r := range h.records {
			h.dropIfExpired(r, now)
			if visited++; visited%1024 == 0 { // a map may change between iterations
				h.unlock()
				h.lock()
			}
		}
		h.unlock()
	}
}
