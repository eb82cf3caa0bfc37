package pause

import (
	"maps"
	"time"
)

// This file lets several tasks, such as imports, share a temporary pause. Each task is an owner, and renews its claim
// while it runs. The last owner that finishes ends the pause. The claim of one that was killed expires, and the pause
// then lasts until another owner finishes.

// ClaimTime is how long the claim of an owner lasts after its last renewal.
const ClaimTime = 10 * time.Second

// Claim records that an owner still needs the temporary pause.
func (s *Switch) Claim(owner string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.claims == nil {
		s.claims = make(map[string]time.Time)
	}
	s.claims[owner] = time.Now()
}

// Disclaim ends the claim of an owner. It returns the age of the latest other claim, which is at least [ClaimTime]
// if there is none.
func (s *Switch) Disclaim(owner string) time.Duration {
	s.mu.Lock()
	defer s.mu.Unlock()
	maps.DeleteFunc(s.claims, func(id string, renewed time.Time) bool { return id == owner || time.Since(renewed) >= ClaimTime })
	age := ClaimTime
	for _, renewed := range s.claims {
		age = min(age, time.Since(renewed))
	}
	return age
}
