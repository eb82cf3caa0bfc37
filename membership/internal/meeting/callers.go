package meeting

import "time"

// callerTTL exceeds the longest pause of a seed search. An older address may belong to another cluster.
const callerTTL = 2 * time.Minute

// Callers holds the last two members whose seed search has reached a node that stays out. Processes
// whose only seed is that node have no other way to find each other, so it refers each caller to the
// previous one. If the callers are in several rings, two consecutive ones must be in different rings.
type Callers struct{ last, previous caller }

type caller struct {
	id, addr string
	at       time.Time
}

// Add records the call of a member.
func (c *Callers) Add(now time.Time, id, addr string) {
	if id != c.last.id {
		c.previous = c.last
	}
	c.last = caller{id, addr, now}
}

// Referral returns the address of the latest caller other than id, or "" if none is recent.
func (c *Callers) Referral(now time.Time, id string) string {
	other := c.last
	if other.id == id {
		other = c.previous
	}
	if now.Sub(other.at) > callerTTL {
		return ""
	}
	return other.addr
}
