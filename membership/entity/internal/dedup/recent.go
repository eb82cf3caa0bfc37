package dedup

import (
	"time"

	"github.com/zeebo/xxh3"
)

// recentTTL is how long an entity recognizes the copy of a message. Copies wait in the queues of
// several hosts for as long as the entity has a backlog.
const recentTTL = 15 * time.Minute

// A RecentSet remembers an ID for at least recentTTL, unless many more follow it, and then forgets
// it. That limits the delay of a message which a restore has brought back, or whose hash
// collides with that of another. The zero value is empty.
type RecentSet struct {
	young, old map[uint64]bool
	since      time.Time // when young was created
}

// Has reports whether the set remembers id.
func (s *RecentSet) Has(id string, now time.Time) bool {
	if now.Sub(s.since) >= 2*recentTTL { // nothing was added for at least recentTTL
		*s = RecentSet{}
	}
	hash := xxh3.HashString(id)
	return s.young[hash] || s.old[hash]
}

// Add adds id. The set holds at most twice limit IDs.
func (s *RecentSet) Add(id string, limit int, now time.Time) {
	if s.young == nil || len(s.young) >= limit || now.Sub(s.since) >= recentTTL {
		s.old = s.young
		s.young = make(map[uint64]bool)
		s.since = now
	}
	s.young[xxh3.HashString(id)] = true
}

// Size estimates the memory of the set in bytes.
func (s *RecentSet) Size() int {
	const perSet, perID = 200, 32
	if s.young == nil {
		return 0
	}
	return perSet + perID*(len(s.young)+len(s.old))
}

// Remove forgets ids.
func (s *RecentSet) Remove(ids []string) {
	for _, id := range ids {
		hash := xxh3.HashString(id)
		delete(s.young, hash)
		delete(s.old, hash)
	}
}
