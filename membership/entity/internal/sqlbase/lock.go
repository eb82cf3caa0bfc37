package sqlbase

import (
	"errors"
	"fmt"
	"maps"
	"sync"
	"time"
)

const (
	// LockWait is the longest time for which a store lets the server wait for a lock. MySQL allows no less.
	LockWait = time.Second

	// lockMemory is the time after its last sighting for which a lock is assumed to last.
	lockMemory = 3 * time.Second
)

// The suffixes of the tables that only some writes use.
const (
	QueueSuffix     = "_queue"
	DocumentsSuffix = "_docs"
	RequestsSuffix  = "_requests"
)

// A LockError reports that a statement has had no effect, because another session holds a lock.
type LockError struct {
	// Table is the name of the table, or of each candidate. It is empty if that is not known.
	Table string

	// Suffix follows Config.Table in that name. It is empty unless the table is certain.
	Suffix string

	// NewStates reports that the wait was for the insertion of states, so that updates may not need
	// the lock.
	NewStates bool

	// Err is the server's error, if the statement has waited.
	Err error
}

func (e *LockError) Error() string {
	text := "another session holds a lock on the table " + e.Table
	if e.Table == "" {
		text = "another session holds a lock in the database"
	}
	if e.Err == nil {
		return text
	}
	return text + ": " + e.Err.Error()
}

// Unwrap returns the server's error, if any.
func (e *LockError) Unwrap() error { return e.Err }

// newStates is the scope of a lock that has NewStates set.
const newStates = "new states"

// scope returns the suffix of the table, or newStates.
func (e *LockError) scope() string {
	if e.NewStates {
		return newStates
	}
	return e.Suffix
}

// AsLock returns the LockError that err wraps, or nil.
func AsLock(err error) *LockError {
	lock, _ := errors.AsType[*LockError](err)
	return lock
}

// withLock adds a lock, unless it is nil, to the error of a wait. The result does not wrap the lock,
// because the statement may still take effect.
func withLock(err error, lock *LockError) error {
	if lock == nil || AsLock(err) != nil {
		return err
	}
	return fmt.Errorf("%w; %v", err, lock)
}

// sightings remembers locks by a name, each for lockMemory. The zero value is ready, and is safe for
// concurrent use.
type sightings struct {
	mu    sync.Mutex
	locks map[string]sighting
}

type sighting struct {
	lock *LockError
	at   time.Time
}

func (s *sightings) add(name string, lock *LockError) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.locks == nil {
		s.locks = make(map[string]sighting)
	}
	s.locks[name] = sighting{lock, time.Now()}
}

func (s *sightings) remove(name string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.locks, name)
}

// find returns the latest lock whose name matches, or nil.
func (s *sightings) find(match func(name string) bool) *LockError {
	s.mu.Lock()
	defer s.mu.Unlock()
	maps.DeleteFunc(s.locks, func(_ string, seen sighting) bool { return time.Since(seen.at) > lockMemory })
	var latest sighting
	for name, seen := range s.locks {
		if match(name) && seen.at.After(latest.at) {
			latest = seen
		}
	}
	return latest.lock
}

func (s *sightings) named(name string) *LockError {
	return s.find(func(other string) bool { return other == name })
}

func (s *sightings) latest() *LockError { return s.find(func(string) bool { return true }) }
