package views

import "slices"

// A Range is a range of positions.
type Range struct {
	_        struct{} `cbor:",toarray"`
	From, To uint64   // To is excluded
}

// Ranges is a sorted list of ranges that do not touch.
type Ranges []Range

// Append adds a range that follows all others, as the built-in function does.
func (rs Ranges) Append(from, to uint64) Ranges {
	if last := len(rs) - 1; last >= 0 && rs[last].To == from {
		rs[last].To = to
		return rs
	}
	return append(rs, Range{From: from, To: to})
}

// Has reports whether one of the ranges has a position.
func (rs Ranges) Has(position uint64) bool {
	return slices.ContainsFunc(rs, func(r Range) bool { return r.From <= position && position < r.To })
}

// RangesOn returns the positions of which r is a replica in p.
func (p Placement) RangesOn(r Replica) (held Ranges, err error) {
	all, err := RangesOf(p)
	start := uint64(0)
	for _, keys := range all {
		if keys.Majority.Has(r) {
			held = held.Append(start, keys.end)
		}
		start = keys.end
	}
	return held, err
}

// Cut returns the parts into which some sorted positions divide s.
func (s Span) Cut(positions []uint64) (parts []Span) {
	first, _ := slices.BinarySearch(positions, s.From)
	for _, position := range positions[first:] {
		if position >= s.To {
			break
		}
		if position > s.From {
			parts, s.From = append(parts, Span{s.From, position, s.Group}), position
		}
	}
	return append(parts, s)
}
