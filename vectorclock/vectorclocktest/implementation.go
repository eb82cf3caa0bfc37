package vectorclocktest

import "github.com/clusterluck/clusterluck/vectorclock"

// An Implementation adapts a clock type C for testing. The functions New, Clone,
// Increment, Merge, Compare and Count are required. The others may be nil, in which
// case the laws that need them are skipped.
//
// Only Increment and Insert may modify their arguments, and the result of Merge must
// not share mutable state with its arguments. The laws check both rules.
type Implementation[C any] struct {
	// New returns an empty clock.
	New func() C

	// Clone returns an independent copy of a clock.
	Clone func(C) C

	// Increment records one event by actor at time now, and returns the updated clock.
	// It may modify c in place.
	Increment func(c C, actor string, now int64) C

	// Merge returns a clock that has seen the events of both a and b, and reports
	// whether it differs from a.
	Merge func(a, b C) (merged C, changed bool)

	// Compare returns the causal ordering of a relative to b.
	Compare func(a, b C) vectorclock.Ordering

	// Count returns the counter for actor, or 0 if it has no entry.
	Count func(c C, actor string) uint64

	// Insert adds an entry with a count of zero, unless actor has an entry, and returns
	// the updated clock. It may modify c in place. It is optional.
	Insert func(c C, actor string, now int64) C

	// Entry returns the entry for actor, including its timestamps, and reports whether
	// there is one. It is optional; without it, only counts are checked.
	Entry func(c C, actor string) (vectorclock.Entry, bool)

	// Meet returns a clock that has seen only the events that both a and b have seen.
	// It is optional.
	Meet func(a, b C) C

	// Encode serializes a clock. It is optional, and is used only if Decode is also
	// set.
	Encode func(C) ([]byte, error)

	// Decode parses the output of Encode. It is optional, and is used only if Encode is
	// also set.
	Decode func([]byte) (C, error)

	// Covers reports whether a clock has seen an event. It is optional.
	Covers func(C, vectorclock.Dot) bool

	// Delta encodes the difference between base and a clock c that descends from it. It
	// is optional, and is used only if Apply is also set.
	Delta func(c, base C) ([]byte, error)

	// Apply reconstructs a clock from base and the output of Delta, without modifying
	// base. It must return an error if the delta was made for a different base. It is
	// optional, and is used only if Delta is also set.
	Apply func(base C, delta []byte) (C, error)

	// Loose allows Decode to accept non-canonical input, which Encode never produces.
	// By default Decode must reject such input.
	Loose bool
}
