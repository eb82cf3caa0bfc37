package keys

// This file reorders the requests of a table of totals, whose rows have no order.

import (
	"cmp"
	"math/rand/v2"
	"slices"
)

// LargestRecord returns the largest count of a record.
func (s *Set) LargestRecord() (largest int) {
	for i := range s.Records() {
		largest = max(largest, s.recordCount(i))
	}
	return largest
}

func (s *Set) recordCount(i int) int {
	_, from, to := s.Record(i)
	return to - from
}

// DistinctTimes returns the number of different times of the records.
func (s *Set) DistinctTimes() int {
	times := make([]int64, s.times.len)
	for i := range times {
		times[i] = s.times.at(i)
	}
	slices.Sort(times)
	return len(slices.Compact(times))
}

// IsTotals reports whether s is a table with one row and a count for each key, which gives its requests no order.
func (s *Set) IsTotals() bool {
	return !s.Timed() && s.Records() == s.Distinct() && s.LargestRecord() > 1
}

// Mixed returns a set with the same requests in a mixed order. If s is timed, the result is sorted by time, and
// only the requests of one time are mixed.
//
// If s has more than maxPieces requests, Mixed keeps runs of them together, so that there are about that many.
func (s *Set) Mixed(seed uint64, maxPieces int) *Set {
	rng := rand.New(rand.NewPCG(seed, 0))
	size := (s.total + maxPieces - 1) / maxPieces
	var pieces []uint32 // each is the index of its record
	if size == 1 && !s.Timed() {
		pieces = s.shuffle(rng)
	} else {
		pieces = s.spread(rng, size)
	}

	mixed := &Set{origin: s.origin, keys: s.keys, counts: s.counts}
	used := make([]int, s.Records())
	for _, piece := range pieces {
		i := int(piece)
		count := min(size, s.recordCount(i)-used[i])
		used[i] += count

		mixed.total += count
		mixed.order.add(s.order.at(i))
		if size > 1 {
			mixed.ends.add(mixed.total)
		}
		if s.Timed() {
			mixed.times.add(s.times.at(i))
		}
	}
	return mixed
}

// shuffle returns the index of the record of each request, in a random order.
func (s *Set) shuffle(rng *rand.Rand) []uint32 {
	pieces := make([]uint32, 0, s.total)
	for i := range s.Records() {
		for range s.recordCount(i) {
			pieces = append(pieces, uint32(i))
		}
	}
	rng.Shuffle(len(pieces), func(i, j int) { pieces[i], pieces[j] = pieces[j], pieces[i] })
	return pieces
}

// spread is like shuffle for pieces of the given number of requests, and sorts them by time. It spaces the larger pieces
// of a record evenly, because in a random order they would vary more than their requests do.
func (s *Set) spread(rng *rand.Rand, size int) []uint32 {
	type piece struct {
		record   uint32
		position float32 // from 0 to 1, among the pieces of its time
	}
	var all []piece
	for i := range s.Records() {
		n, offset := (s.recordCount(i)+size-1)/size, rng.Float64()
		for j := range n {
			position := (float64(j) + offset) / float64(n)
			if size == 1 {
				position = rng.Float64()
			}
			all = append(all, piece{uint32(i), float32(position)})
		}
	}

	slices.SortFunc(all, func(a, b piece) int {
		order := cmp.Compare(a.position, b.position)
		if s.Timed() {
			return cmp.Or(cmp.Compare(s.times.at(int(a.record)), s.times.at(int(b.record))), order)
		}
		return order
	})
	pieces := make([]uint32, len(all))
	for i, p := range all {
		pieces[i] = p.record
	}
	return pieces
}
