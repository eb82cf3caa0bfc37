package liveness

// quotas bound how much one member can accuse others: one that is ill, or lies,
// cannot bring down many.
type quotas struct {
	since instant        // when the Period began that is counted
	used  map[string]int // accusations by member
}

// accepts counts an accusation of a member, and reports whether it is to be heard. It is
// not if the member is unknown, or suspected itself: its own network may be broken. Nor
// is it if the member has accused a sixteenth of all in this Period, or a few.
func (d *Detector) accepts(from string) bool {
	if r, ok := d.recs.Get(from); !ok || r.Status != Alive {
		return false
	}
	q := &d.quotas
	if q.used == nil || d.now-q.since >= d.cfg.Period {
		q.used, q.since = make(map[string]int), d.now
	}
	if q.used[from] >= max(3, d.members/16) {
		return false
	}
	q.used[from]++
	return true
}
