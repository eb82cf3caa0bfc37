package entity

import (
	"fmt"
	"time"
)

// addDuplicate schedules the merge of a second state into r. Kind.Merge is user code, so it
// runs in an activation of its own, after the entity has stopped. h.mu must be held.
func (h *Host) addDuplicate(r *record, state string, used time.Duration) {
	h.stats.Merged++
	r.used = max(r.used, used)
	h.duplicates[r.key] = append(h.duplicates[r.key], state)
	if r.active != nil {
		h.evacuate(r.active)
	} else {
		h.place(r)
	}
}

// startMerge merges states into that of r in the background. h.mu must be held.
func (h *Host) startMerge(r *record, states []string) {
	a := h.newActivation(r)
	h.evacuate(a)
	go func() {
		defer h.finish(a)
		if h.mergeStates == nil {
			return
		}
		for _, state := range states {
			merged, err := h.mergeStates(a.saved, []byte(state))
			if err == nil && !a.commit(merged) {
				err = fmt.Errorf("no result after %v", stuckAfter)
			}
			if err != nil {
				h.log.Error("failed to merge two states of one entity", "key", r.key, "err", err)
				h.count(&h.stats.Discarded)
			}
		}
	}()
}

// mergeStates applies merge to two encoded states.
func mergeStates[S any](h *Host, merge func(*S, S), here, arrived []byte) (merged []byte, err error) {
	defer func() {
		if p := recover(); p != nil {
			err = fmt.Errorf("panic in Merge: %v", p)
		}
	}()
	var a, b S
	if err := decodeState(here, &a); err != nil {
		return nil, err
	}
	if err := decodeState(arrived, &b); err != nil {
		return nil, err
	}
	merge(&a, b)
	return h.appendState(nil, &a)
}
