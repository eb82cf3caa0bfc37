package rule

// AllCopiesInView reports whether the replicas of a view have every change that can still take effect (rule 21).
// After a handoff, a former replica or a write in flight can hold a deletion that none of them has seen, until a
// steady view has been synced. synced is the view's Synced.
func AllCopiesInView(number, synced uint64) bool { return number == synced+1 }
