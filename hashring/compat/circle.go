package compat

import (
	"cmp"
	"math"
	"math/bits"
	"slices"
)

// A point is a position on the circle and the index of the server that owns it.
type point struct {
	pos    uint64
	server uint32
}

// A circle finds the first point at or after a position.
type circle struct {
	// points is sorted, with one point per position. It ends with a sentinel at the
	// highest position that belongs to the first point's server, so a search never wraps.
	points []point

	// first[pos>>shift] is the index of the first point whose top bits are at least
	// those of pos. There are more buckets than points, so a search from there is short.
	first []uint32
	shift uint8
}

// newCircle sorts and keeps points, which must not be empty. It also returns the number
// of positions that different servers share.
func newCircle(points []point, laterWins bool) (c circle, ties int) {
	slices.SortFunc(points, func(a, b point) int {
		if a.pos != b.pos {
			return cmp.Compare(a.pos, b.pos)
		}
		return cmp.Compare(a.server, b.server)
	})
	kept := points[:0]
	for i := 0; i < len(points); {
		earliest, latest := points[i], points[i]
		for ; i < len(points) && points[i].pos == earliest.pos; i++ {
			latest = points[i]
		}
		if earliest.server != latest.server {
			ties++
		}
		if laterWins {
			kept = append(kept, latest)
		} else {
			kept = append(kept, earliest)
		}
	}

	width := bits.Len(uint(len(kept)))
	c.points = append(kept, point{math.MaxUint64, kept[0].server})
	c.first, c.shift = make([]uint32, 1<<width), uint8(64-width)
	i := uint32(0)
	for bucket := range c.first {
		for c.points[i].pos>>c.shift < uint64(bucket) {
			i++
		}
		c.first[bucket] = i
	}
	return c, ties
}

func (c *circle) owner(pos uint64) uint32 {
	i := c.first[pos>>(c.shift&63)]
	for c.points[i].pos < pos {
		i++
	}
	return c.points[i].server
}

// widen maps a 32-bit hash to a position, preserving order.
func widen(hash uint32) uint64 { return uint64(hash) << 32 }
