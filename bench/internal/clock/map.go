package clock

import (
	"encoding/json"
	"maps"

	"github.com/clusterluck/clusterluck/vectorclock"
)

// mapCalls is the map baseline, the design of most vector clock libraries.
type mapCalls struct{}

type mapClock map[string]uint64

func (mapCalls) load(es []entry) mapClock {
	c := make(mapClock, len(es))
	for _, e := range es {
		c[e.name] = e.count
	}
	return c
}

func (mapCalls) clone(dst, src *mapClock) { *dst = maps.Clone(*src) }

func (mapCalls) increment(c *mapClock, a actor, _ int64) { (*c)[a.name]++ }

func (m mapCalls) repeat(c *mapClock, a actor, times int) {
	for range times {
		m.increment(c, a, 0)
	}
}

func (mapCalls) merge(c, o *mapClock) (changed bool) {
	a, b := *c, *o
	for name, n := range b {
		if a[name] < n {
			a[name], changed = n, true
		}
	}
	return changed
}

func (mapCalls) compare(c, o *mapClock) vectorclock.Ordering {
	a, b := *c, *o
	ahead, behind := false, false
	for name, n := range a {
		switch m := b[name]; {
		case n > m:
			ahead = true
		case n < m:
			behind = true
		}
		if ahead && behind {
			return vectorclock.Concurrent
		}
	}
	if len(b) == len(a) && !ahead && !behind {
		return vectorclock.Equal // no count is zero, so b has exactly the actors of a
	}
	for name, m := range b {
		if a[name] < m {
			behind = true
			break
		}
	}
	return vectorclock.OrderingOf(ahead, behind)
}

func (mapCalls) count(c *mapClock, a actor) uint64 { return (*c)[a.name] }

func (mapCalls) appendTo(dst []byte, c *mapClock) []byte {
	data, err := json.Marshal(*c)
	if err != nil {
		panic(err) // a map of numbers always encodes
	}
	return append(dst, data...)
}

func (mapCalls) decode(dst *mapClock, data []byte) error {
	*dst = nil // package json would add to the old entries
	return json.Unmarshal(data, dst)
}

func (m mapCalls) unmarshal(dst *mapClock, data []byte) error { return m.decode(dst, data) }
