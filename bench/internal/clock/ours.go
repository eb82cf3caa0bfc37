package clock

import (
	"github.com/clusterluck/clusterluck/vectorclock"
)

// oursCalls adapts package vectorclock. Its decoder lives as long as the adapter, as
// in a long-running process.
type oursCalls struct{ decoder vectorclock.Decoder }

func (*oursCalls) load(es []entry) (c vectorclock.Clock) {
	for _, e := range es {
		if _, err := c.Set(e.name, e.count, e.updated, e.inserted); err != nil {
			panic(err) // entries are valid
		}
	}
	return c
}

func (*oursCalls) clone(dst, src *vectorclock.Clock) { *dst = src.Clone() }

func (*oursCalls) increment(c *vectorclock.Clock, a actor, now int64) {
	if _, err := c.Increment(a.name, now); err != nil {
		panic(err)
	}
}

func (*oursCalls) repeat(c *vectorclock.Clock, a actor, times int) {
	for i := range times {
		if _, err := c.Increment(a.name, int64(i)); err != nil {
			panic(err)
		}
	}
}

func (*oursCalls) merge(c, o *vectorclock.Clock) (changed bool) { return c.Merge(o) }

func (*oursCalls) compare(c, o *vectorclock.Clock) vectorclock.Ordering { return c.Compare(o) }

func (*oursCalls) count(c *vectorclock.Clock, a actor) uint64 { return c.Count(a.name) }

func (*oursCalls) appendTo(dst []byte, c *vectorclock.Clock) []byte {
	dst, err := c.AppendBinary(dst)
	if err != nil {
		panic(err) // it never fails
	}
	return dst
}

func (o *oursCalls) decode(dst *vectorclock.Clock, data []byte) (err error) {
	*dst, err = o.decoder.Decode(data)
	return err
}

func (*oursCalls) unmarshal(dst *vectorclock.Clock, data []byte) error {
	*dst = vectorclock.Clock{} // UnmarshalBinary would reuse the old names
	return dst.UnmarshalBinary(data)
}
