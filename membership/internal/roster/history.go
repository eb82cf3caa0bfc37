package roster

import "slices"

const (
	// ExpireAfter is the number of the observer's beats for which an entry must stay unchanged.
	ExpireAfter = 6

	// revokeAfter replaces ExpireAfter for a live member. A process that has lost the right to write
	// would otherwise keep its key for as long as it answers, through any restart of the others.
	revokeAfter = 60

	// unreachableAfter is the number of renewals that prove an instance to be running apart. One may
	// precede its death, or its first meeting.
	unreachableAfter = 2
)

// A History summarizes the records that one instance has committed in a row, by ID. A failed beat
// must reset it to nil, because the others may have been unable to write too.
type History map[string]sighting

type sighting struct {
	beat   uint64
	silent int // the observer's beats since the entry changed
	apart  int // its renewals since it was last a live member
}

// With returns the history after one more record. live reports whether gossip sees an ID alive.
func (h History) With(r Record, live func(id string) bool) History {
	next := make(History, len(r.Entries))
	for _, e := range r.Entries {
		s, seen := h[e.ID]
		switch {
		case !seen:
		case s.beat == e.Beat:
			s.silent++
		default:
			s.silent = 0
			s.apart++
		}
		if live(e.ID) {
			s.apart = 0
		}
		s.beat = e.Beat
		next[e.ID] = s
	}
	return next
}

// DeleteExpired deletes the entries that are silent both in the store and on the network, or for long in the
// store alone. h must include r.
func (h History) DeleteExpired(r *Record, live func(id string) bool) {
	r.Entries = slices.DeleteFunc(r.Entries, func(e Entry) bool {
		silent := h[e.ID].silent
		return silent >= revokeAfter || silent >= ExpireAfter && !live(e.ID)
	})
}

// Unreachable reports whether an instance keeps writing the store without being a live member.
func (h History) Unreachable(id string) bool {
	s := h[id]
	return s.apart >= unreachableAfter && s.silent < ExpireAfter/2
}
