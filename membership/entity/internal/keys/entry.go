package keys

import (
	"fmt"
	"time"

	"github.com/clusterluck/clusterluck/membership/entity/internal/protocol"
)

// newcomerAge is the age up to which a ring counts as one of newcomers, whose states yield to those of
// an older ring. A cluster that has served for longer may be meeting a leftover of its predecessor.
const newcomerAge = 5 * time.Minute

// An entry is a key that the host holds. The package comment lists its conditions. It fills a size
// class of 64 bytes, so data that few keys have belongs in a map of the table.
type entry struct {
	key      string
	state    string        // encoded; empty while active, and if the key has no state
	meta     string        // an encoded dedup.Meta; empty while active, and if that is zero
	used     time.Duration // Table.now at the last call, or somewhat later
	held     bool          // it is in Table.holders
	inFlight bool

	// provisional marks a state that was created on a standalone node, which may be a member that
	// has restarted and not yet rejoined, or in a ring of newcomers that has since joined an older
	// one. It lasts until the key's owner has settled in a cluster, and decides the default merge.
	provisional bool
}

// A Holder has exclusive use of a key's state, from [Table.Acquire] until [Table.Release].
type Holder interface {
	// Deactivate asks the holder to release the key within [StuckAfter], or once a handler that is
	// entitled to more time has ended. It does not block.
	Deactivate()

	// Preempt follows Deactivate if an operator waits for the key, and withdraws that entitlement.
	// It does not block, and may be repeated.
	Preempt()

	// State returns the committed state that the holder keeps in memory.
	State() string

	// Meta returns the encoded metadata of that state.
	Meta() string
}

// Check reports whether key could be acquired now, were it not active already. If not, another
// attempt is worthwhile once changed is closed. The error is ErrRetry if the host does not own the
// key, and wraps ErrTooManyKeys if it may not create it.
//
// Check counts as a use of the key, so that a state does not expire while a call waits for it.
func (t *Table) Check(key string) (ready bool, changed <-chan struct{}, err error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	ready, err = t.checkLocked(key)
	return ready, t.changed, err
}

// Acquire is like [Table.Check] for a key that is not active. If the key is ready, Acquire creates
// it if necessary, and passes its state and metadata to the holder that hold returns.
func (t *Table) Acquire(key string, hold func(state, meta string) Holder) (ready bool, changed <-chan struct{}, err error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	ready, err = t.checkLocked(key)
	if !ready {
		return false, t.changed, err
	}
	e := t.entries[key]
	if e == nil {
		e = t.addLocked(key, "", t.now(), t.epoch.Alone)
	}
	t.holdLocked(e, hold(e.state, e.meta))
	e.meta = ""
	t.publishLocked()
	return true, t.changed, nil
}

// Release returns an acquired key with its final state and metadata, each of which is empty if it
// has none. The key's last call was idle ago.
func (t *Table) Release(key, state, meta string, idle time.Duration) {
	t.mu.Lock()
	defer t.mu.Unlock()
	e := t.entries[key]
	e.used = max(e.used, t.now()-idle)
	e.meta = meta
	t.releaseLocked(e, state)
	t.publishLocked()
}

// Available reports whether key could start without waiting for another host, if this one owns it.
func (t *Table) Available(key string) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.availableLocked(key)
}

// Peek returns the state that the host holds for key, without counting as a use. It reports false
// unless the host owns the key, and the key is available.
func (t *Table) Peek(key string) (state string, active, ok bool) {
	t.awaitMembership()
	t.mu.Lock()
	defer t.mu.Unlock()
	e := t.lookupLocked(key)
	switch {
	case !t.ownsLocked(key) || !t.availableLocked(key):
		return "", false, false
	case e == nil:
		return "", false, true
	}
	return t.committedStateLocked(e), e.held, true
}

// PeekMeta returns the encoded metadata of a key in memory mode, which is empty if it has none.
func (t *Table) PeekMeta(key string) string {
	t.mu.Lock()
	defer t.mu.Unlock()
	switch e := t.lookupLocked(key); {
	case e == nil:
		return ""
	case e.held:
		return t.holders[e].Meta()
	default:
		return e.meta
	}
}

// DormantMeta returns the encoded metadata of a key. It reports false unless the key is dormant.
func (t *Table) DormantMeta(key string) (meta string, ok bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	e := t.lookupLocked(key)
	if e == nil || e.held {
		return "", false
	}
	return e.meta, true
}

// checkLocked reports whether the entity of key may start now. If not, and there is no error, the caller waits for a
// change of the table.
func (t *Table) checkLocked(key string) (ready bool, err error) {
	switch {
	case t.life.Err() != nil:
		return false, protocol.ErrRetry
	case t.epoch.Stale():
		// The membership has changed, and the table has yet to apply the new placement, which the caller may already
		// have seen. Wait for it: a node that has just joined a cluster must not create a key as if it were still
		// standalone.
		return false, nil
	case !t.ownsLocked(key) || !t.epoch.Routable(): // Routable is false if fewer than MinMembers are live, for example
		return false, protocol.ErrRetry
	case t.seized[key]: // an operator has reserved the key
		return false, nil
	}

	// The host has the key's state, so it need not wait for other hosts. A tombstone has no state, and only keeps the
	// receipts of a deleted key.
	if e := t.lookupLocked(key); e != nil && !e.tombstone() {
		e.used = t.now()

		// The key is not ready while its state is on the way to another host, or is being merged with a second state.
		_, merging := t.holders[e].(*merge)
		return !e.inFlight && !merging, nil
	}

	// The key must be created, which is safe only if no other host can hold it.
	if !t.availableLocked(key) {
		return false, nil
	}

	// MaxKeys does not apply to a pinned key.
	if limit := t.config.MaxKeys; limit > 0 && t.statesLocked() >= limit && !t.config.Pinned[key] {
		return false, fmt.Errorf("%w: host %s has reached the limit of %d", protocol.ErrTooManyKeys, t.config.Self, limit)
	}
	return true, nil
}

func (t *Table) availableLocked(key string) bool {
	if e := t.entries[key]; e != nil {
		return !e.inFlight
	}
	return t.mode.activatesBeforeBarrier() || t.barrier.passed(key)
}

// lookupLocked returns the entry of key, if it has one after the expiry of its state.
func (t *Table) lookupLocked(key string) *entry {
	if e := t.entries[key]; e != nil && !t.expireLocked(e, t.now()) {
		return e
	}
	return t.entries[key] // a state may leave a tombstone
}

func (t *Table) committedStateLocked(e *entry) string {
	if e.held {
		return t.holders[e].State()
	}
	return e.state
}

// addLocked creates the entry of a key that the host owns.
func (t *Table) addLocked(key, state string, used time.Duration, provisional bool) *entry {
	e := &entry{key: key, state: state, used: used, provisional: provisional}
	t.entries[key] = e
	t.held[t.config.Self]++
	if provisional {
		t.anyProvisional = true
	}
	return e
}

func (t *Table) removeLocked(e *entry) {
	delete(t.entries, e.key)
	delete(t.tombstones, e)
	t.held[t.epoch.Owner(e.key)]--
	t.config.Alarms.Set(e.key, 0)
}

func (t *Table) holdLocked(e *entry, h Holder) {
	delete(t.tombstones, e)
	t.holders[e] = h
	e.held = true
	e.state = ""
}

func (t *Table) releaseLocked(e *entry, state string) {
	delete(t.holders, e)
	e.held = false
	e.state = state
	delete(t.leaving, e)
	t.placeLocked(e)
}

// deactivateLocked asks the holder of e, if it has one, to release it.
func (t *Table) deactivateLocked(e *entry) {
	if _, asked := t.leaving[e]; e.held && !asked {
		t.leaving[e] = t.now()
		t.holders[e].Deactivate()
	}
}

// placeLocked decides what happens to an entry that is not active, queued or in flight. The entry is removed, merged
// with other states of its key, queued for its owner, or left dormant.
func (t *Table) placeLocked(e *entry) {
	duplicates := t.absorbDuplicatesLocked(e) // other states of the key that have arrived, and still need a merge

	// If an entry without a state has recent receipts, buryLocked makes it a tombstone, which keeps them. Otherwise
	// buryLocked removes the entry, and reports false.
	if e.state == "" && !t.buryLocked(e) {
		return
	}

	// A node that has left its cluster, or was removed from it, abandons its states. A node that the others have
	// evicted keeps its states, because it may rejoin with the only copies. No key has an owner until it rejoins, so
	// those states are not queued, and stay dormant.
	abandoned := t.epoch.Out && !t.epoch.Evicted
	switch owner := t.epoch.Owner(e.key); {
	case e.tombstone() && (abandoned || t.life.Err() != nil): // a tombstone has no state, so no loss is reported
		t.removeLocked(e)
	case abandoned:
		t.removeLocked(e)
		t.losses.abandoned++
		t.addLossLocked(1+len(duplicates), CauseOut)
	case t.life.Err() != nil:
		t.removeLocked(e)
		t.addLossLocked(1+len(duplicates), CauseClosed)
	case len(duplicates) > 0:
		t.startMergeLocked(e, duplicates)
	case owner != t.config.Self && owner != "":
		t.enqueueLocked(owner, e)
	}
}

// makeProvisionalLocked makes all states yield to those of the older ring that the node has joined.
func (t *Table) makeProvisionalLocked() {
	for _, e := range t.entries {
		e.provisional = true
		t.anyProvisional = true
	}
}

// confirmLocked ends the provisional status of the keys that the host owns, unless a merge has yet
// to use it.
func (t *Table) confirmLocked() {
	if !t.anyProvisional {
		return
	}
	t.anyProvisional = false
	for _, e := range t.entries {
		if e.provisional && t.ownsLocked(e.key) && t.duplicates[e.key] == nil {
			e.provisional = false
		}
		if e.provisional {
			t.anyProvisional = true
		}
	}
}
