package keys

import (
	"time"

	"github.com/clusterluck/clusterluck/hashring"
	"github.com/clusterluck/clusterluck/membership/entity/internal/protocol"
)

// A host lists up to maxBusy keys in Status.Busy, once they have been stopping for busyAfter.
const (
	maxBusy   = 1024
	busyAfter = 100 * time.Millisecond
)

// A Settlement is one attempt to pass the ownership barrier.
type Settlement struct {
	Epoch

	// OnlyBusy reports that an earlier attempt has settled all keys except busy ones.
	OnlyBusy bool

	generation uint64
}

// BeginSettlement starts an attempt if the host has gained keys, and is able to settle. Otherwise
// it reports false, and the caller should try again once changed is closed.
func (t *Table) BeginSettlement() (_ Settlement, due bool, changed <-chan struct{}) {
	t.mu.Lock()
	defer t.mu.Unlock()
	// The receiver of a returning key may take it after it has answered the survey.
	blocked := t.returningLocked() || t.failover.waiting() || !t.mode.maySettle()
	s := Settlement{Epoch: t.epoch, OnlyBusy: t.barrier.busy != nil, generation: t.barrier.generation}
	return s, t.awaitsKeysLocked() && !blocked, t.changed
}

// Settle completes an attempt whose survey found that no other host holds a key of this one,
// except the busy ones. It reports whether all keys are now settled. It has no effect if the table
// has changed in a way that invalidates the survey.
func (t *Table) Settle(s Settlement, busy map[string]bool, onlyStores bool) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.barrier.generation != s.generation || t.failover.waiting() {
		return false
	}
	defer t.notifyLocked()
	if len(busy) > 0 {
		t.barrier.busy = busy
		return false
	}
	t.barrier.busy = nil
	t.barrier.rings = []*hashring.Snapshot{s.Ring}
	t.mode.settle(onlyStores)
	if !s.Alone {
		t.confirmLocked()
	}
	return true
}

// MayCreate reports whether no other host can hold the state of key in memory. If not, that may
// change once changed is closed.
func (t *Table) MayCreate(key string) (ok bool, changed <-chan struct{}) {
	// The node may have just joined a cluster that has hosts in memory mode.
	t.awaitMembership()
	t.mu.Lock()
	defer t.mu.Unlock()
	return !t.mode.statesInMemory() || t.barrier.passed(key), t.changed
}

// Rollout reports whether other hosts may hold states in memory.
func (t *Table) Rollout() protocol.Rollout {
	t.awaitMembership()
	t.mu.Lock()
	defer t.mu.Unlock()
	return protocol.Rollout{Complete: !t.mode.statesInMemory(), Settled: !t.awaitsKeysLocked()}
}

// awaitsKeysLocked reports whether other hosts may hold keys that this one owns.
func (t *Table) awaitsKeysLocked() bool {
	return !t.barrier.settled() && t.mode.statesInMemory() && t.epoch.Ring.Has(t.config.Self)
}

// Status returns the host's reply to a status request from the node with the given ID. That node is draining, or needs
// to know whether other hosts still hold certain keys.
//
// A host that has gained keys settles them by a survey: two rounds of status requests to the other hosts. The survey is
// valid only if no host's Generation changes between the rounds.
func (t *Table) Status(caller string, req protocol.StatusRequest) protocol.Status {
	t.awaitMembership()
	t.mu.Lock()
	defer t.mu.Unlock()

	// req.Drained is set if the caller is completing a drain. States may have passed through the caller between two
	// rounds, so a new drain raises this host's generation. The new generation invalidates this host's own survey, and
	// every survey in progress that includes this host.
	t.barrier.noteDrain(caller, req.Drained)

	// Remember the drain for a while. A sender that was cut off from the caller may later ask, in req.About, whether the
	// caller has drained or crashed.
	if req.Drained != "" {
		t.drained.note(req, time.Now())
		t.drained.prune(t.epoch.Placement, time.Now())
	}

	s := protocol.Status{
		Placement:  t.epoch.ID,
		Instance:   t.config.Instance.Name,
		Generation: t.barrier.generation,
		Lists:      req.List,                                // confirms a request for the owners of all held keys
		Sending:    t.sendingLocked(caller),                 // a draining caller must wait for what is in flight to it
		Drained:    time.Now().Before(t.drained[req.About]), // whether the instance that req.About names has drained
	}
	if t.failover.waiting() {
		// A member has recently been declared down, and may still hold states. This host waits for it during the
		// failover delay, but the caller may not know of that member. So reply as if this host held the member's states
		// and were sending them. Silent tells the caller how much longer to wait.
		s.Holds, s.Sending = true, true
		s.Silent = t.failover.remaining()
		return s
	}

	// Add whether this host holds keys that the caller owns or, for req.List, which hosts own the keys that it holds.
	t.mode.report(&s, req, heldKeys{t, caller})
	return s
}

// heldKeys describes the table's entries to the caller of a status. Table.mu must be held.
type heldKeys struct {
	table  *Table
	caller string
}

// ofCaller returns the number of entries that the caller owns.
func (h heldKeys) ofCaller() int { return h.table.held[h.caller] }

// owners returns the other hosts that own an entry.
func (h heldKeys) owners() (ids []string) {
	for owner, n := range h.table.held {
		if n > 0 && owner != h.table.config.Self && owner != "" {
			ids = append(ids, owner)
		}
	}
	return ids
}

// busy returns the caller's keys if a running handler delays every one of them.
func (h heldKeys) busy() (keys [][]byte) {
	t, n := h.table, h.ofCaller()
	if n == 0 || n > min(maxBusy, len(t.leaving)) {
		return nil
	}
	now := t.now()
	for e, since := range t.leaving {
		if now-since >= busyAfter && t.epoch.Owner(e.key) == h.caller {
			keys = append(keys, []byte(e.key))
		}
	}
	if len(keys) != n {
		return nil
	}
	return keys
}

// DrainsKept returns the number of peers whose last drain the table remembers.
func (t *Table) DrainsKept() int {
	t.mu.Lock()
	defer t.mu.Unlock()
	return len(t.barrier.drains)
}
