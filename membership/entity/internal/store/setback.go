package store

import (
	"sync"
	"time"
)

// A Setback is a backward step of a store's clock that was ahead. The zero value is no step.
type Setback struct {
	From time.Time     // the store's time at the last read before the step
	Size time.Duration // an upper bound
}

// setbackBetween returns the step that two samples prove, if any.
func setbackBetween(earlier, later sample) Setback {
	wasAhead := earlier.now.Sub(earlier.ended) >= clockTolerance
	expected := earlier.now.Add(later.began.Sub(earlier.ended))
	if !wasAhead || expected.Sub(later.now) < clockTolerance {
		return Setback{}
	}
	elapsed := later.ended.Sub(earlier.began)
	return Setback{From: earlier.now, Size: earlier.now.Add(elapsed).Sub(later.now)}
}

// setbacks compares the times of successive reads of the queue, because a clock can go wrong and be corrected between two
// calls of [Clock.Measure]. It is safe for concurrent use.
type setbacks struct {
	mu      sync.Mutex
	last    sample
	pending []Setback
}

func (s *setbacks) observe(next sample) {
	const maxPending = 16 // a paused kind takes none
	s.mu.Lock()
	defer s.mu.Unlock()
	if step := setbackBetween(s.last, next); step != (Setback{}) && len(s.pending) < maxPending {
		s.pending = append(s.pending, step)
	}
	s.last = next
}

// TakeSetback returns the next step of the store's clock that the host has seen, or the zero value.
func (q *QueueClient) TakeSetback() (step Setback) {
	s := &q.client.setbacks
	s.mu.Lock()
	defer s.mu.Unlock()
	if len(s.pending) > 0 {
		step = s.pending[0]
		s.pending = s.pending[1:]
	}
	return step
}
