package vectorclock

import "fmt"

// FromCounts returns a clock with the given counter for each actor, which is the form that
// most other libraries store. Both timestamps of every entry are now, in Unix microseconds.
// It takes O(n log n) time for n actors, and does not keep the map.
//
// The error wraps [ErrActor] if a name is invalid, and [ErrCount] if a counter exceeds
// [MaxCount].
func FromCounts(counts map[string]uint64, now int64) (Clock, error) {
	entries := make([]named, 0, len(counts))
	for actor, count := range counts {
		entries = append(entries, named{actor, Entry{count, now, now}})
	}
	b, err := bodyOf(entries, lost{})
	if err != nil {
		return Clock{}, fmt.Errorf("vectorclock: %w", err)
	}
	return Clock{b: b}, nil
}

// Counts returns a new map with the counter of each actor, including counters of zero. The
// map has neither the timestamps nor the summary of trimmed entries, so store a clock that
// [Clock.Trim] has pruned in one of its encodings instead.
func (c *Clock) Counts() map[string]uint64 {
	counts := make(map[string]uint64, c.Len())
	for i, actor := range c.actors().names {
		counts[actor] = c.entry(i).Count
	}
	return counts
}
