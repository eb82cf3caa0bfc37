package entity

import "slices"

const (
	sketchKeep = 128 // the keys that survive a pruning, for each of the three measures
	sketchMax  = 8 * sketchKeep
)

// A sketch finds the busiest, the slowest and the largest keys in bounded memory. For calls it is
// the Space-Saving algorithm, with evictions in batches: a key that has more than 1/sketchKeep of
// all calls is always present, and its count is too low by at most that share. The zero value is empty.
type sketch struct {
	entries []sketchEntry
	index   map[string]int
	floor   uint64 // no absent key has more calls
}

type sketchEntry struct {
	key string
	usage
	missed uint64 // bounds the calls that the key had before it was added
}

func (s *sketch) add(key string, u usage) {
	if i, ok := s.index[key]; ok {
		s.entries[i].add(u)
		return
	}
	if s.index == nil {
		s.index = make(map[string]int)
	} else if len(s.entries) == sketchMax {
		s.prune()
	}
	s.index[key] = len(s.entries)
	s.entries = append(s.entries, sketchEntry{key, u, s.floor})
}

// prune keeps the entries that rank among the first sketchKeep by any measure, except for ties.
func (s *sketch) prune() {
	var calls, times, sizes [sketchMax]uint64
	for i, e := range s.entries {
		calls[i], times[i], sizes[i] = e.calls+e.missed, uint64(e.slowest), uint64(e.size)
	}
	cutoff := func(values []uint64) uint64 {
		slices.Sort(values)
		return values[len(values)-1-sketchKeep]
	}
	floor, slow, large := cutoff(calls[:]), cutoff(times[:]), cutoff(sizes[:])
	s.entries = slices.DeleteFunc(s.entries, func(e sketchEntry) bool {
		return e.calls+e.missed <= floor && uint64(e.slowest) <= slow && uint64(e.size) <= large
	})
	s.floor = max(s.floor, floor)
	clear(s.index)
	for i, e := range s.entries {
		s.index[e.key] = i
	}
}
