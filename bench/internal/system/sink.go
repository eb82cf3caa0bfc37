package system

import (
	"sync/atomic"
	"time"
)

// A Sink counts the casts that arrive. The zero value is ready to use. It is safe for concurrent use.
type Sink struct {
	count, bytes, target atomic.Int64
	reached              atomic.Int64 // Unix nanoseconds at which count reached target
}

// Take counts a message.
func (s *Sink) Take(body []byte) {
	s.bytes.Add(int64(len(body)))
	if n := s.count.Add(1); n == s.target.Load() {
		s.reached.Store(time.Now().UnixNano())
	}
}

// Expect resets the counts, and sets the target to n messages.
func (s *Sink) Expect(n int) {
	s.target.Store(-1) // so that a late message cannot hit a target during the reset
	s.count.Store(0)
	s.bytes.Store(0)
	s.reached.Store(0)
	s.target.Store(int64(n))
}

// A Tally is a snapshot of a Sink's counts.
type Tally struct {
	Count int   `json:"count"`
	Bytes int   `json:"bytes"`
	Last  int64 `json:"last"` // Unix nanoseconds of the last arrival; accurate to 1 ms if some are missing
}

// Wait returns the counts once the expected messages have arrived, or none has arrived for idle.
func (s *Sink) Wait(idle time.Duration) Tally {
	now := time.Now()
	last, seen := now, s.count.Load()
	for s.reached.Load() == 0 && now.Sub(last) < idle {
		time.Sleep(time.Millisecond)
		now = time.Now()
		if n := s.count.Load(); n != seen {
			last, seen = now, n
		}
	}
	t := Tally{Count: int(s.count.Load()), Bytes: int(s.bytes.Load()), Last: s.reached.Load()}
	if t.Last == 0 {
		t.Last = last.UnixNano()
	}
	return t
}
