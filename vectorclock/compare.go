package vectorclock

import (
	"cmp"
	"iter"
	"slices"
)

// Compare returns the causal ordering of c relative to o: [Before] if c happened before
// o, [After] if o happened before c, [Equal] or [Concurrent]. A missing entry is
// treated as a count of zero. Compare does not account for entries removed by
// [Clock.Trim]; use [Clock.CompareTrimmed] for trimmed clocks.
//
// Compare takes O(entries) time and does not allocate. Clocks with the same actors take
// less than a nanosecond per entry. Their first comparison takes tens of nanoseconds
// per entry, because it must also compare the names, unless the clocks are clones or
// come from the same [Decoder].
func (c *Clock) Compare(o *Clock) Ordering {
	a, b := c.read(), o.read()
	if a == b {
		return Equal
	}
	if a.actors.same(b.actors) {
		return OrderingOf(compareCounts(a.counts, b.counts))
	}
	ahead, behind := false, false
	for d := range differences(a, b) {
		if d.a.Count > d.b.Count {
			ahead = true
		} else if d.a.Count < d.b.Count {
			behind = true
		}
		if ahead && behind {
			break
		}
	}
	return OrderingOf(ahead, behind)
}

// blockLen is the number of values that are compared as one piece of memory.
const blockLen = 64

// compareCounts reports whether some count of a is larger than that of b, and
// whether some is smaller. Once both are known it stops.
func compareCounts(a, b []int64) (ahead, behind bool) {
	b = b[:len(a)]
	for len(a) >= blockLen {
		if !sameBlock(a, b) {
			more, less := compareBlock(a[:blockLen], b[:blockLen])
			if ahead, behind = ahead || more, behind || less; ahead && behind {
				return true, true
			}
		}
		a, b = a[blockLen:], b[blockLen:]
	}
	more, less := compareBlock(a, b)
	return ahead || more, behind || less
}

// sameBlock reports whether the first blockLen values are the same.
func sameBlock(a, b []int64) bool { return *(*[blockLen]int64)(a) == *(*[blockLen]int64)(b) }

// compareBlock is compareCounts for few counts. It has no branch on them: which
// clock is ahead is for the processor to guess.
func compareBlock(a, b []int64) (ahead, behind bool) {
	var more, less int64
	for i, x := range a[:len(b)] {
		y := b[i]
		more |= y - x // counts are not negative: the difference is, if x > y
		less |= x - y
	}
	return more < 0, less < 0
}

// A difference is what two clocks have for one actor; zero where they have
// nothing.
type difference struct {
	actor    string
	a, b     Entry
	inA, inB bool
}

// differences yields the actors of either body in ascending order.
func differences(a, b *body) iter.Seq[difference] {
	return func(yield func(difference) bool) {
		as, bs := a.actors.names, b.actors.names
		for i, j := 0, 0; i < len(as) || j < len(bs); {
			order := 0
			switch {
			case i == len(as):
				order = 1
			case j == len(bs):
				order = -1
			default:
				order = cmp.Compare(as[i], bs[j])
			}
			var d difference
			if order <= 0 {
				d.actor, d.a, d.inA = as[i], a.entry(i), true
				i++
			}
			if order >= 0 {
				d.actor, d.b, d.inB = bs[j], b.entry(j), true
				j++
			}
			if !yield(d) {
				return
			}
		}
	}
}

// Descends reports whether c has seen every event that o has, that is, whether
// [Clock.Compare] returns [Equal] or [After].
func (c *Clock) Descends(o *Clock) bool {
	order := c.Compare(o)
	return order == Equal || order == After
}

// Equal reports whether c and o have seen the same events. Unlike [Clock.Identical], it
// ignores timestamps and entries with a count of zero.
func (c *Clock) Equal(o *Clock) bool { return c.Compare(o) == Equal }

// Identical reports whether c and o have exactly the same state: the same entries,
// including timestamps and zero counts, and the same summary of trimmed entries.
func (c *Clock) Identical(o *Clock) bool {
	a, b := c.read(), o.read()
	return a == b || a.lost == b.lost && a.actors.same(b.actors) && slices.Equal(a.counts, b.counts) &&
		slices.Equal(a.updated, b.updated) && slices.Equal(a.inserted, b.inserted)
}

// Explain returns an iterator over the actors whose counters differ between c and o,
// sorted bytewise by name. It yields each actor with its count in c and its count in o,
// which shows why the clocks are concurrent or why one is newer.
func (c *Clock) Explain(o *Clock) iter.Seq2[string, [2]uint64] {
	return func(yield func(string, [2]uint64) bool) {
		for d := range differences(c.share(), o.share()) {
			if d.a.Count != d.b.Count && !yield(d.actor, [2]uint64{d.a.Count, d.b.Count}) {
				return
			}
		}
	}
}
