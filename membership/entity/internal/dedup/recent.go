package dedup

import (
	"math"
	"time"

	"github.com/zeebo/xxh3"
)

// recentTTL is how long an entity recognizes the copy of a message. Copies wait in the queues of
// several hosts for as long as the entity has a backlog.
const recentTTL = 15 * time.Minute

// uncommitted stands for the time of a commit that has not ended.
const uncommitted time.Duration = math.MaxInt64

// A RecentSet remembers an ID for at least recentTTL, unless many more follow it, and then forgets
// it. That limits the delay of a message which a restore has brought back, or whose hash
// collides with that of another. The zero value is empty.
type RecentSet struct {
	young, old map[uint64]time.Duration // by the hash of an ID, the time from origin until its commit had ended
	origin     time.Time
	since      time.Time // when young was created
}

// Has reports whether the set remembers id.
func (s *RecentSet) Has(id string, now time.Time) bool {
	if now.Sub(s.since) >= 2*recentTTL { // nothing was added for at least recentTTL
		*s = RecentSet{}
	}
	return s.holder(xxh3.HashString(id)) != nil
}

// holder returns the map that has a hash, or nil.
func (s *RecentSet) holder(hash uint64) map[uint64]time.Duration {
	if _, ok := s.young[hash]; ok {
		return s.young
	}
	if _, ok := s.old[hash]; ok {
		return s.old
	}
	return nil
}

// Commit records that the commit which consumes ids has succeeded.
func (s *RecentSet) Commit(ids []string, now time.Time) {
	for _, id := range ids {
		hash := xxh3.HashString(id)
		if m := s.holder(hash); m != nil {
			m[hash] = now.Sub(s.origin)
		}
	}
}

// CommittedBefore reports whether [RecentSet.Commit] has recorded a time before t for id.
func (s *RecentSet) CommittedBefore(id string, t time.Time) bool {
	hash := xxh3.HashString(id)
	committed, ok := s.holder(hash)[hash]
	return ok && committed < t.Sub(s.origin)
}

// Add adds id. The set holds at most twice limit IDs.
func (s *RecentSet) Add(id string, limit int, now time.Time) {
	if s.young == nil {
		s.origin = now
	}
	if s.young == nil || len(s.young) >= limit || now.Sub(s.since) >= recentTTL {
		s.old = s.young
		s.young = make(map[uint64]time.Duration)
		s.since = now
	}
	s.young[xxh3.HashString(id)] = uncommitted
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
