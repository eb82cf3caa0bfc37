package queue

import (
	"cmp"
	"slices"

	"github.com/clusterluck/clusterluck/hashring"
	"github.com/clusterluck/clusterluck/membership/entity/internal/store"
)

// A Share is the keys whose rows one host takes. It is immutable.
type Share struct {
	Ring *hashring.Snapshot // of the hosts that have the store
	Self string
}

// Has reports whether key belongs to the share.
func (s *Share) Has(key string) bool {
	id, _ := s.Ring.Owner(key)
	return id == s.Self
}

// positional reports whether the ring places keys as store.Position does.
func (s *Share) positional() bool { return s.Ring.Options().Layout == hashring.V1 }

// arcs returns the positions of the share, in ascending order.
func (s *Share) arcs() (arcs []store.Arc) {
	ranges, _ := s.Ring.Ranges(s.Self) // a host that is not in the ring has none
	for _, r := range ranges {
		arc := store.Arc{First: int64(r.First) << 1, Last: int64(r.Last)<<1 + 1}
		if arc.First > arc.Last {
			arcs = append(arcs, store.Arc{First: arc.First, Last: store.MaxPosition})
			arc.First = 0
		}
		arcs = append(arcs, arc)
	}
	slices.SortFunc(arcs, func(a, b store.Arc) int { return cmp.Compare(a.First, b.First) })
	return arcs
}

// remainingArcs returns the positions of some arcs from a cursor on, without the skipped ones, which are sorted.
func remainingArcs(arcs []store.Arc, cursor int64, skipped []int64) (rest []store.Arc) {
	for _, arc := range arcs {
		arc.First = max(arc.First, cursor)
		for ; len(skipped) > 0 && skipped[0] <= arc.Last; skipped = skipped[1:] {
			if skipped[0] > arc.First {
				rest = append(rest, store.Arc{First: arc.First, Last: skipped[0] - 1})
			}
			arc.First = max(arc.First, skipped[0]+1)
		}
		if arc.First <= arc.Last {
			rest = append(rest, arc)
		}
	}
	return rest
}
