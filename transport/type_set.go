package transport

import (
	"reflect"
	"sync"
)

// A typeSet is a set of types that is safe for concurrent use. It is no sync.Map, whose generic
// methods every package that uses a Kernel would compile again.
type typeSet struct {
	mu    sync.RWMutex
	types map[reflect.Type]bool
}

// add adds t, and reports whether it is new.
func (s *typeSet) add(t reflect.Type) bool {
	s.mu.RLock()
	known := s.types[t]
	s.mu.RUnlock()
	if known {
		return false
	}

	s.mu.Lock()
	defer s.mu.Unlock()
	if s.types == nil {
		s.types = make(map[reflect.Type]bool)
	}
	known = s.types[t]
	s.types[t] = true
	return !known
}
