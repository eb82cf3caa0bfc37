package keys

import (
	"fmt"
	"time"

	"github.com/clusterluck/clusterluck/membership/entity/internal/protocol"
	"github.com/clusterluck/clusterluck/membership/entity/internal/store"
)

// A duplicate is a second state of a key.
type duplicate struct {
	state, meta string // the state of a tombstone is empty
	alarm       store.AlarmTime
	backoff     protocol.AlarmBackoff
	provisional bool // see entry
}

// A merge holds a key while Kind.Merge combines its states. That is user code, so it runs outside
// the table's lock, and is abandoned after StuckAfter. Its fields are guarded by Table.mu.
type merge struct {
	entry    *entry
	state    string // the result so far
	unmerged int    // the duplicates that state lacks
	timer    *time.Timer
}

// Deactivate does nothing, because a merge always ends within StuckAfter.
func (m *merge) Deactivate() {}

// Preempt does nothing, for the same reason.
func (m *merge) Preempt() {}

// State returns the result so far.
func (m *merge) State() string { return m.state }

// Meta returns none, because that of two states is not ready before their merge.
func (m *merge) Meta() string { return "" }

// addDuplicateLocked schedules the merge of a second state into e, after its entity has stopped.
func (t *Table) addDuplicateLocked(e *entry, d duplicate) {
	if d.state != "" && !e.tombstone() {
		t.counts.Merged++
	}
	t.duplicates[e.key] = append(t.duplicates[e.key], d)
	if e.held {
		t.deactivateLocked(e)
	} else {
		t.placeLocked(e)
	}
}

// absorbDuplicatesLocked adds the receipts of the key's duplicates to e, and the first state if e has
// none. It returns the duplicates whose states remain to be merged.
func (t *Table) absorbDuplicatesLocked(e *entry) (remaining []duplicate) {
	for _, d := range t.duplicates[e.key] {
		if e.state == "" && d.state != "" {
			delete(t.tombstones, e)
			e.state = d.state
			e.meta = mergeMeta(d.meta, e.meta)
			e.provisional = d.provisional
			t.config.Alarms.Restore(e.key, d.alarm, d.backoff)
			continue
		}
		e.meta = mergeMeta(e.meta, d.meta)
		if d.state != "" {
			remaining = append(remaining, d)
		}
	}
	delete(t.duplicates, e.key)
	return remaining
}

// startMergeLocked merges duplicates into the state of e in the background.
func (t *Table) startMergeLocked(e *entry, duplicates []duplicate) {
	m := &merge{entry: e, state: e.state, unmerged: len(duplicates)}
	here := duplicate{state: e.state, meta: e.meta, provisional: e.provisional}
	for _, d := range duplicates {
		e.provisional = e.provisional && d.provisional
	}
	t.holdLocked(e, m)
	t.deactivateLocked(e) // so that the barrier can list the key as busy
	m.timer = time.AfterFunc(StuckAfter, func() { t.abandonMerge(m) })
	go t.runMerge(m, here, duplicates)
}

func (t *Table) runMerge(m *merge, here duplicate, duplicates []duplicate) {
	key := m.entry.key
	for _, d := range duplicates {
		merged, lost, err := t.mergeTwo(key, here, d)
		here.state = merged
		here.provisional = here.provisional && d.provisional
		if !t.advanceMerge(m, merged, lost) {
			err = fmt.Errorf("no result after %v", StuckAfter)
		}
		if err != nil && t.mergeErrors.Allow(time.Second) {
			t.config.Log.Error("failed to merge two states of one entity", "key", key, "err", err)
		}
	}
	alarm := t.config.Program.AlarmOf(key, here.state, here.meta)

	t.mu.Lock()
	defer t.mu.Unlock()
	if t.holders[m.entry] == m {
		t.config.Alarms.Set(key, alarm)
		t.endMergeLocked(m)
	}
}

// mergeTwo combines two states, and reports whether that discarded one.
func (t *Table) mergeTwo(key string, here, arrived duplicate) (merged string, lost bool, err error) {
	result, err := t.config.Program.Merge(key, []byte(here.state), []byte(arrived.state))
	switch {
	case err != nil:
		return here.state, true, err
	case result != nil:
		return string(result), false, nil
	case here.provisional && !arrived.provisional: // without Kind.Merge, an established state wins
		return arrived.state, here.state != arrived.state, nil
	}
	return here.state, here.state != arrived.state, nil
}

// advanceMerge records the result of one step. It reports false if the merge was abandoned.
func (t *Table) advanceMerge(m *merge, state string, lost bool) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.holders[m.entry] != m {
		return false
	}
	m.state = state
	m.unmerged--
	if lost {
		t.addLossLocked(1, CauseMerge)
		t.publishLocked()
	}
	return true
}

// abandonMerge releases the key of a merge that is stuck, with the result so far.
func (t *Table) abandonMerge(m *merge) {
	t.mu.Lock()
	stuck := t.holders[m.entry] == m
	if stuck {
		t.counts.Killed++
		t.endMergeLocked(m)
	}
	t.mu.Unlock()
	if stuck {
		t.config.Log.Warn("killing a stuck entity; its state is that of its last update", "key", m.entry.key, "after", StuckAfter)
	}
}

// endMergeLocked releases the key of m. Duplicates that it has not merged are lost.
func (t *Table) endMergeLocked(m *merge) {
	m.timer.Stop()
	if m.unmerged > 0 {
		t.addLossLocked(m.unmerged, CauseMerge)
	}
	t.releaseLocked(m.entry, m.state)
	t.notifyLocked()
}
