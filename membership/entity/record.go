package entity

import (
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

	// provisional marks a state that was created on a standalone node, which may be a member
	// that has restarted and not yet rejoined. It lasts until the key's owner has settled in a
	// cluster, and decides the default merge.
	provisional bool
}

// A table holds the keys of a host.
type table struct {
	records    map[string]*record
	held       map[string]int                // the number of records, by owner in the view
	duplicates map[string][]duplicate        // arrived states that are not merged yet, by key
	evacuating map[*activation]time.Duration // since when each has been told to stop
	lru        lru
	servers    int // activations that count toward maxActive

	anyProvisional bool // a record may be provisional
}

func newTable() table {
	return table{
		records: make(map[string]*record), held: make(map[string]int),
		duplicates: make(map[string][]duplicate), evacuating: make(map[*activation]time.Duration),
	}
}

// activations returns the running activations, in O(keys) time.
func (t *table) activations() (running []*activation) {
	for _, r := range t.records {
		if r.active != nil {
			running = append(running, r.active)
		}
	}
	return running
}

// confirm ends the provisional status of the keys that the host owns.
func (h *Host) confirm() {
	if !h.anyProvisional {
		return
	}
	h.anyProvisional = false
	for _, r := range h.records {
		r.provisional = r.provisional && (h.view.owner(r.key) != h.self || h.duplicates[r.key] != nil)
		h.anyProvisional = h.anyProvisional || r.provisional
	}
}

// add creates a record for a key that the host owns.
func (h *Host) add(key, state string, used time.Duration, provisional bool) *record {
	r := &record{key: key, state: state, used: used, provisional: provisional}
	h.anyProvisional = h.anyProvisional || provisional
	h.records[key] = r
	h.held[h.self]++
	return r
}

func (h *Host) remove(r *record) {
	delete(h.records, r.key)
	h.alarms.set(r.key, 0, false)
	h.held[h.view.owner(r.key)]--
}

// place disposes of a record that is not active, queued or sealed.
func (h *Host) place(r *record) {
	duplicates := h.duplicates[r.key]
	delete(h.duplicates, r.key)
	if r.state == "" && len(duplicates) > 0 {
		h.alarms.set(r.key, duplicates[0].alarm, false)
		r.state, r.provisional, duplicates = duplicates[0].state, duplicates[0].provisional, duplicates[1:]
	}
	switch owner := h.view.owner(r.key); {
	case r.state == "":
		h.remove(r)
	case h.view.out:
		h.remove(r)
		h.losses.abandoned++
		h.losses.add(1+len(duplicates), causeOut)
	case h.life.Err() != nil:
		h.remove(r)
		h.losses.add(1+len(duplicates), causeClosed)
	case len(duplicates) > 0:
		h.startMerge(r, duplicates)
	case owner != h.self && owner != "":
		h.mover.enqueue(owner, r)
	}
}

// replan reassigns all records after the ring has changed. It is the only operation that
// holds h.mu for O(keys) time, which does not delay calls to active entities.
func (h *Host) replan() {
	clear(h.held)
	h.mover.clearQueues()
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
	h.mover.sortQueues()
}

// dropIfExpired removes r if it is dormant and has expired, and reports whether it did.
func (h *Host) dropIfExpired(r *record, now time.Duration) bool {
	if h.expire == 0 || now-r.used < h.expire || r.active != nil || r.sealed || h.pinned[r.key] || h.view.owner(r.key) != h.self || h.alarms.has(r.key) {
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
