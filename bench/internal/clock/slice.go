package clock

import (
	"encoding/binary"
	"errors"
	"slices"
	"strings"

	"github.com/clusterluck/clusterluck/vectorclock"
)

// sliceCalls is the baseline for the goals: a slice of counters sorted by actor
// name. Compare and merge test two names for equality first, which is the common
// case, and order them only if they differ.
type sliceCalls struct{}

type counter struct {
	name  string
	count uint64
}

func (sliceCalls) load(es []entry) []counter {
	c := make([]counter, len(es))
	for i, e := range es {
		c[i] = counter{e.name, e.count}
	}
	return c
}

// searchName returns the index of name in c, or its insertion point.
func searchName(c []counter, name string) (int, bool) {
	lo, hi := 0, len(c)
	for lo < hi {
		mid := int(uint(lo+hi) >> 1)
		if c[mid].name < name {
			lo = mid + 1
		} else {
			hi = mid
		}
	}
	return lo, lo < len(c) && c[lo].name == name
}

func (sliceCalls) clone(dst, src *[]counter) { *dst = slices.Clone(*src) }

func (sliceCalls) increment(c *[]counter, a actor, _ int64) {
	i, ok := searchName(*c, a.name)
	if !ok {
		*c = slices.Insert(*c, i, counter{name: a.name})
	}
	(*c)[i].count++
}

func (s sliceCalls) repeat(c *[]counter, a actor, times int) {
	for range times {
		s.increment(c, a, 0)
	}
}

// merge updates the entries in place unless o has an actor that c lacks.
func (sliceCalls) merge(c, o *[]counter) (changed bool) {
	a, b := *c, *o
	i := 0
	for j := 0; j < len(b); i++ {
		switch {
		case i < len(a) && a[i].name == b[j].name:
			if a[i].count < b[j].count {
				a[i].count, changed = b[j].count, true
			}
			j++
		case i == len(a) || a[i].name > b[j].name:
			*c = unionNames(a, b, i, j)
			return true
		}
	}
	return changed
}

// unionNames returns a new slice with a[:i] followed by the merge of a[i:] and b[j:].
func unionNames(a, b []counter, i, j int) []counter {
	out := append(make([]counter, 0, len(a)+len(b)-j), a[:i]...)
	for i < len(a) && j < len(b) {
		switch order := strings.Compare(a[i].name, b[j].name); {
		case order < 0:
			out = append(out, a[i])
			i++
		case order > 0:
			out = append(out, b[j])
			j++
		default:
			out = append(out, counter{a[i].name, max(a[i].count, b[j].count)})
			i++
			j++
		}
	}
	return append(append(out, a[i:]...), b[j:]...)
}

func (sliceCalls) compare(c, o *[]counter) vectorclock.Ordering {
	a, b := *c, *o
	ahead, behind := false, false
	i, j := 0, 0
	for i < len(a) && j < len(b) {
		switch x, y := &a[i], &b[j]; {
		case x.name == y.name:
			i++
			j++
			if x.count == y.count {
				continue
			}
			ahead = ahead || x.count > y.count
			behind = behind || x.count < y.count
		case x.name < y.name:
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

func (sliceCalls) count(c *[]counter, a actor) uint64 {
	if i, ok := searchName(*c, a.name); ok {
		return (*c)[i].count
	}
	return 0
}

func (sliceCalls) appendTo(dst []byte, c *[]counter) []byte {
	dst = binary.AppendUvarint(dst, uint64(len(*c)))
	for _, x := range *c {
		dst = binary.AppendUvarint(dst, uint64(len(x.name)))
		dst = append(dst, x.name...)
		dst = binary.AppendUvarint(dst, x.count)
	}
	return dst
}

var errBaseline = errors.New("invalid baseline encoding")

func (sliceCalls) decode(dst *[]counter, data []byte) error {
	n, at := binary.Uvarint(data)
	if at <= 0 || n > uint64(len(data)/2) {
		return errBaseline
	}
	c := make([]counter, n)
	for i := range c {
		size, k := binary.Uvarint(data[at:])
		if k <= 0 || size > uint64(len(data)-at-k) {
			return errBaseline
		}
		at += k
		c[i].name = string(data[at : at+int(size)])
		at += int(size)
		if c[i].count, k = binary.Uvarint(data[at:]); k <= 0 || i > 0 && c[i].name <= c[i-1].name {
			return errBaseline
		}
		at += k
	}
	*dst = c
	return nil
}

func (s sliceCalls) unmarshal(dst *[]counter, data []byte) error { return s.decode(dst, data) }
