package keys

import (
	"maps"
	"slices"
	"time"
)

// The causes of a lost state.
const (
	CauseOut    = "the node left or was removed without draining"
	CauseClosed = "the host closed without draining"
	CauseMerge  = "a key had two states, and Merge is nil or failed"
	CauseImport = "a state arrived from memory mode for a key that is already in the store"
)

// A loss is reported once no state has been discarded for lossQuiet, and after lossDelayMax at the
// latest.
const (
	lossQuiet    = time.Second
	lossDelayMax = 30 * time.Second
)

// losses collects discarded states, so that one incident is reported as one event.
type losses struct {
	abandoned int            // states discarded since the node has been out
	pending   map[string]int // by cause
	since     time.Duration  // of the first pending loss
	timer     *time.Timer
}

// addLossLocked counts n discarded states.
func (t *Table) addLossLocked(n int, cause string) {
	l := &t.losses
	t.counts.Discarded += uint64(n)
	if l.pending == nil {
		l.pending = make(map[string]int)
		l.since = t.now()
		l.timer = time.AfterFunc(lossQuiet, t.reportLosses)
	}
	l.pending[cause] += n
	switch {
	case cause == CauseClosed: // Close reports them
		l.timer.Stop()
	case cause == CauseOut && t.statesLocked() == 0:
		l.timer.Reset(0)
	case cause == CauseOut:
		// Some states are still held by running handlers. Wait for them, to report all losses together.
		l.timer.Reset(StuckAfter + lossQuiet)
	case t.now()-l.since < lossDelayMax:
		l.timer.Reset(lossQuiet)
	}
}

// Close reports the states that a closed host has lost. Call it after [Table.Discard], once no
// activation or shipment is left. It abandons the merges that are still running.
func (t *Table) Close() {
	t.mu.Lock()
	for e := range t.leaving {
		if m, ok := t.holders[e].(*merge); ok {
			t.endMergeLocked(m)
		}
	}
	t.mu.Unlock()
	t.reportLosses()
}

// reportLosses publishes the pending losses.
func (t *Table) reportLosses() {
	t.mu.Lock()
	pending := t.losses.pending
	t.losses.pending = nil
	if pending != nil {
		t.losses.timer.Stop()
	}
	t.mu.Unlock()
	for _, cause := range slices.Sorted(maps.Keys(pending)) {
		t.config.Discarded(pending[cause], cause)
	}
}

// Holdings describes what keeps a host from completing a drain.
type Holdings struct {
	Epoch
	States    int  // the keys that the host holds, except for tombstones
	Receipts  bool // it holds tombstones, and a host is there to take them
	Dormant   int  // those that are neither active nor moving
	Abandoned int  // the states discarded since the node has been out
	Failover  bool // a failover delay is running
}

// Holdings returns the table's present holdings.
func (t *Table) Holdings() Holdings {
	t.mu.Lock()
	defer t.mu.Unlock()
	return Holdings{
		Epoch:     t.epoch,
		States:    t.statesLocked(),
		Receipts:  len(t.tombstones) > 0 && t.epoch.Ring.Len() > 0,
		Dormant:   t.dormantLocked(),
		Abandoned: t.losses.abandoned,
		Failover:  t.failover.waiting(),
	}
}
