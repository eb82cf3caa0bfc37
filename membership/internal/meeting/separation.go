package meeting

import "time"

const (
	// A ring that merges or stops by itself does so at the first contact, and within this time.
	separationGrace = 20 * time.Second

	// separationTTL spans at least two rounds of a seed search.
	separationTTL = 3 * time.Minute
)

// A Separation is a series of contacts with members of a ring that cannot merge with this one.
type Separation struct {
	node        string // of the last contact
	since, last time.Time
}

// Add records a contact.
func (s *Separation) Add(now time.Time, node string) {
	if now.Sub(s.last) > separationTTL {
		s.since = now
	}
	s.node, s.last = node, now
}

// Node returns a member of the other ring, or "" unless the series has lasted and still continues.
func (s *Separation) Node(now time.Time) string {
	if s.last.Sub(s.since) < separationGrace || now.Sub(s.last) > separationTTL {
		return ""
	}
	return s.node
}
