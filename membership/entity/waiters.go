package entity

import "sync"

// waiters limits the calls that wait on a host for their entities. Keys that the host can
// activate and keys that are still elsewhere have separate limits, so that a slow move or a
// failover delay does not exclude the former.
type waiters struct {
	mu              sync.Mutex
	here, elsewhere shares
}

// admit counts a waiting call, unless that would exceed its share of limit.
func (w *waiters) admit(key string, here bool, limit int) (release func(), ok bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	s := &w.elsewhere
	if here {
		s = &w.here
	}
	if !s.add(key, limit) {
		return nil, false
	}
	return func() {
		w.mu.Lock()
		defer w.mu.Unlock()
		s.remove(key)
	}, true
}

func (w *waiters) len() int {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.here.total + w.elsewhere.total
}

// shares divides a capacity among keys. A key may hold as many units as remain free, so n
// greedy keys leave 1/(n+1) of the capacity to the others. The zero value is empty.
type shares struct {
	total int
	byKey map[string]int
}

// add gives key a unit of the capacity, and reports whether it could.
func (s *shares) add(key string, capacity int) bool {
	if s.byKey[key] >= capacity-s.total {
		return false
	}
	if s.byKey == nil {
		s.byKey = make(map[string]int)
	}
	s.byKey[key]++
	s.total++
	return true
}

func (s *shares) remove(key string) {
	s.total--
	if s.byKey[key]--; s.byKey[key] == 0 {
		delete(s.byKey, key)
	}
}
