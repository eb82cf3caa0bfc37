package vectorclock

import "strconv"

// An Ordering is the causal relationship between two clocks, as returned by
// a.Compare(b).
type Ordering int8

const (
	// Equal means that a and b have seen the same events.
	Equal Ordering = iota

	// Before means that a happened before b: b has seen all of a's events, and more.
	Before

	// After means that a supersedes b: a has seen all of b's events, and more.
	After

	// Concurrent means that each clock has seen an event that the other has not.
	Concurrent
)

// String returns "equal", "before", "after" or "concurrent".
func (o Ordering) String() string {
	switch o {
	case Equal:
		return "equal"
	case Before:
		return "before"
	case After:
		return "after"
	case Concurrent:
		return "concurrent"
	}
	return "Ordering(" + strconv.Itoa(int(o)) + ")"
}

// Reverse returns the ordering with the two clocks swapped. It exchanges [Before] and
// [After], and leaves the other values unchanged.
func (o Ordering) Reverse() Ordering {
	switch o {
	case Before:
		return After
	case After:
		return Before
	}
	return o
}

// OrderingOf returns the ordering of a clock a relative to a clock b, for use in other
// clock implementations. Pass ahead as true if a has seen an event that b has not, and
// behind as true if b has seen an event that a has not.
func OrderingOf(ahead, behind bool) Ordering {
	switch {
	case ahead && behind:
		return Concurrent
	case ahead:
		return After
	case behind:
		return Before
	}
	return Equal
}
