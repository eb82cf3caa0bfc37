package clock

import (
	"encoding/binary"
	"slices"

	"github.com/clusterluck/clusterluck/vectorclock"
)

// integerCalls is a slice of counters sorted by 64-bit actor ID, the design of
// Syncthing's version vector. The caller maps names to IDs, which is not timed.
//
// It repeats the algorithms of [sliceCalls] instead of sharing generic code, so that
// each baseline compiles to the code that its author would get.
type integerCalls struct{}

type idCounter struct{ id, count uint64 }

func (integerCalls) load(es []entry) []idCounter {
	c := make([]idCounter, len(es))
	for i, e := range es {
		c[i] = idCounter{e.id, e.count}
	}
	return c
}

// searchID returns the index of id in c, or its insertion point.
func searchID(c []idCounter, id uint64) (int, bool) {
	lo, hi := 0, len(c)
	for lo < hi {
		mid := int(uint(lo+hi) >> 1)
		if c[mid].id < id {
			lo = mid + 1
		} else {
			hi = mid
		}
	}
	return lo, lo < len(c) && c[lo].id == id
}

func (integerCalls) clone(dst, src *[]idCounter) { *dst = slices.Clone(*src) }

func (integerCalls) increment(c *[]idCounter, a actor, _ int64) {
	i, ok := searchID(*c, a.id)
	if !ok {
		*c = slices.Insert(*c, i, idCounter{id: a.id})
	}
	(*c)[i].count++
}

func (p integerCalls) repeat(c *[]idCounter, a actor, times int) {
	for range times {
		p.increment(c, a, 0)
	}
}

// merge updates the entries in place unless o has an actor that c lacks.
func (integerCalls) merge(c, o *[]idCounter) (changed bool) {
	a, b := *c, *o
	i := 0
	for j := 0; j < len(b); i++ {
		switch {
		case i < len(a) && a[i].id == b[j].id:
			if a[i].count < b[j].count {
				a[i].count, changed = b[j].count, true
			}
			j++
		case i == len(a) || a[i].id > b[j].id:
			*c = unionIDs(a, b, i, j)
			return true
		}
	}
	return changed
}

// unionIDs returns a new slice with a[:i] followed by the merge of a[i:] and b[j:].
func unionIDs(a, b []idCounter, i, j int) []idCounter {
	out := append(make([]idCounter, 0, len(a)+len(b)-j), a[:i]...)
	for i < len(a) && j < len(b) {
		switch {
		case a[i].id < b[j].id:
			out = append(out, a[i])
			i++
		case a[i].id > b[j].id:
			out = append(out, b[j])
			j++
		default:
			out = append(out, idCounter{a[i].id, max(a[i].count, b[j].count)})
			i++
			j++
		}
	}
	return append(append(out, a[i:]...), b[j:]...)
}

func (integerCalls) compare(c, o *[]idCounter) vectorclock.Ordering {
	a, b := *c, *o
	ahead, behind := false, false
	i, j := 0, 0
	for i < len(a) && j < len(b) {
		switch x, y := &a[i], &b[j]; {
		case x.id == y.id:
			i++
			j++
			if x.count == y.count {
				continue
			}
			ahead = ahead || x.count > y.count
			behind = behind || x.count < y.count
		case x.id < y.id:
			ahead = true
			i++
		default:
			behind = true
			j++
		}
		if ahead && behind {
			return vectorclock.Concurrent
		}
	}
	return vectorclock.OrderingOf(ahead || i < len(a), behind || j < len(b))
}

func (integerCalls) count(c *[]idCounter, a actor) uint64 {
	if i, ok := searchID(*c, a.id); ok {
		return (*c)[i].count
	}
	return 0
}

func (integerCalls) appendTo(dst []byte, c *[]idCounter) []byte {
	dst = binary.AppendUvarint(dst, uint64(len(*c)))
	for _, x := range *c {
		dst = binary.LittleEndian.AppendUint64(dst, x.id)
		dst = binary.AppendUvarint(dst, x.count)
	}
	return dst
}

func (integerCalls) decode(dst *[]idCounter, data []byte) error {
	const idBytes = 8
	n, k := binary.Uvarint(data)
	if k <= 0 || n > uint64(len(data)/idBytes) {
		return errBaseline
	}
	c := make([]idCounter, n)
	for i := range c {
		if data = data[k:]; len(data) < idBytes {
			return errBaseline
		}
		c[i].id, data = binary.LittleEndian.Uint64(data), data[idBytes:]
		if c[i].count, k = binary.Uvarint(data); k <= 0 || i > 0 && c[i].id <= c[i-1].id {
			return errBaseline
		}
	}
	*dst = c
	return nil
}

func (p integerCalls) unmarshal(dst *[]idCounter, data []byte) error { return p.decode(dst, data) }
