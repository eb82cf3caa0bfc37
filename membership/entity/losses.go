package entity

import (
	"maps"
	"slices"
	"time"
)

// The causes of a lost state.
const (
	causeOut    = "the node left or was removed without draining"
	causeClosed = "the host closed without draining"
	causeMerge  = "a key had two states, and Merge is nil or failed"
	causeImport = "a state arrived from memory mode for a key that is already in the store"
)

// A loss is reported once no state has been discarded for lossQuiet, and after lossDelayMax
// at the latest.
const (
	lossQuiet    = time.Second
	lossDelayMax = 30 * time.Second
)

// losses collects discarded states, so that one incident is reported as one event. Its fields
// require Host.mu.
type losses struct {
	host      *Host
	abandoned int            // states discarded since the node has been out
	pending   map[string]int // by cause
	since     time.Duration  // of the first pending loss
	timer     *time.Timer
}

// add counts n discarded states. Host.mu must be held.
func (l *losses) add(n int, cause string) {
	h := l.host
	h.stats.Discarded += uint64(n)
	if l.pending == nil {
		l.pending, l.since, l.timer = make(map[string]int), h.now(), time.AfterFunc(lossQuiet, l.report)
	}
	l.pending[cause] += n
	switch {
	case cause == causeClosed: // the host reports when it has closed
		l.timer.Stop()
	case cause == causeOut && len(h.records) == 0:
		l.timer.Reset(0)
	case cause == causeOut: // a handler may delay its state
		l.timer.Reset(stuckAfter + lossQuiet)
	case h.now()-l.since < lossDelayMax:
		l.timer.Reset(lossQuiet)
	}
}

// report publishes the pending losses.
func (l *losses) report() {
	h := l.host
	h.lock()
	pending := l.pending
	if l.pending = nil; pending != nil {
		l.timer.Stop()
	}
	h.unlock()
	for _, cause := range slices.Sorted(maps.Keys(pending)) {
		h.cluster.ReportDiscarded(h.name, pending[cause], cause)
	}
}
