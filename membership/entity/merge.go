package entity

import (
	"fmt"
	"time"
)

// A duplicate is a second state of a key.
type duplicate struct {
	state       string
	alarm       int64
	provisional bool // see record
}

// addDuplicate schedules the merge of a second state into r. Kind.Merge is user code, so it
// runs in an activation of its own, after the entity has stopped. h.mu must be held.
func (h *Host) addDuplicate(r *record, d duplicate, used time.Duration) {
	h.stats.Merged++
	r.used = max(r.used, used)
	h.duplicates[r.key] = append(h.duplicates[r.key], d)
	if r.active != nil {
		h.evacuate(r.active)
	} else {
		h.place(r)
	}
}

// startMerge merges duplicates into the state of r in the background. h.mu must be held.
func (h *Host) startMerge(r *record, duplicates []duplicate) {
	a, provisional := h.newActivation(r), r.provisional
	a.unmerged = len(duplicates)
	h.evacuate(a)
	for _, d := range duplicates {
		r.provisional = r.provisional && d.provisional
	}
	go func() {
		defer h.finish(a)
		for _, d := range duplicates {
			merged, err := h.code.merge(r.key, a.saved, []byte(d.state))
			lost := err != nil
			if merged == nil && err == nil { // the default
				if merged, lost = a.saved, string(a.saved) != d.state; provisional && !d.provisional {
					merged = []byte(d.state)
				}
			}
			provisional = provisional && d.provisional
			if err == nil && !a.commit(merged, nil) {
				lost, err = true, fmt.Errorf("no result after %v", stuckAfter)
			}
			if err != nil && h.mayLog(&h.nextWarning, time.Second) {
				h.log.Error("failed to merge two states of one entity", "key", r.key, "err", err)
			}
			h.lock()
			if a.unmerged > 0 { // otherwise finish has counted it
				if a.unmerged--; lost {
					h.losses.add(1, causeMerge)
				}
			}
			h.unlock()
		}
		a.schedule(h.code.alarmOf(r.key, a.saved), false)
	}()
}

func (p *program[S]) merge(key string, here, arrived []byte) (merged []byte, err error) {
	if p.kind.Merge == nil {
		return nil, nil
	}
	defer func() {
		if v := recover(); v != nil {
			err = fmt.Errorf("panic in Merge: %v", v)
		}
	}()
	var a, b S
	if err := p.decode(key, here, &a); err != nil {
		return nil, err
	}
	if err := p.decode(key, arrived, &b); err != nil {
		return nil, err
	}
	p.kind.Merge(&a, b)
	return p.host.appendState(nil, &a)
}
