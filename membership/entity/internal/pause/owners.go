package pause

import (
	"maps"
	"time"
)

// This file lets several tasks, such as imports, share a temporary pause. Each task is an owner, and renews its claim
// while it runs. The last owner that finishes ends the pause. The claim of one that was killed expires, and the pause
// then lasts until another owner finishes.
//
// A task that has failed may go on renewing its claim, so an operator's resumption revokes all claims.

// ClaimTime is how long the claim of an owner lasts after its last renewal.
const ClaimTime = 10 * time.Second

// A claim records that an owner still needs the temporary pause.
type claim struct {
	renewed time.Time
	revoked bool // the claim no longer counts, and is kept only so that its owner cannot renew it
}

// Claim begins the claim of an owner.
func (s *Switch) Claim(owner string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.claimLocked(owner)
}

// RenewClaim extends the claim of an owner, and reports false if the claim was revoked. It accepts an unknown owner,
// because a host that starts during a task learns of the task only from its renewals.
func (s *Switch) RenewClaim(owner string) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.claims[owner].revoked {
		return false
	}
	s.claimLocked(owner)
	return true
}

func (s *Switch) claimLocked(owner string) {
	if s.claims == nil {
		s.claims = make(map[string]claim)
	}
	s.claims[owner] = claim{renewed: time.Now()}
}

// RevokeClaims ends the claims of all owners.
func (s *Switch) RevokeClaims() {
	s.mu.Lock()
	defer s.mu.Unlock()
	for owner, c := range s.claims {
		c.revoked = true
		s.claims[owner] = c
	}
}

// Disclaim ends the claim of an owner. It returns the age of the latest other claim, which is at least [ClaimTime]
// if there is none.
func (s *Switch) Disclaim(owner string) time.Duration {
	s.mu.Lock()
	defer s.mu.Unlock()
	maps.DeleteFunc(s.claims, func(id string, c claim) bool { return id == owner || time.Since(c.renewed) >= ClaimTime })
	age := ClaimTime
	for _, c := range s.claims {
		if !c.revoked {
			age = min(age, time.Since(c.renewed))
		}
	}
	return age
}
