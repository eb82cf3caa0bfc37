package plan

import (
	"slices"

	"github.com/clusterluck/clusterluck/cmd/ringbench/internal/zones"
)

// A walk holds the nodes clockwise from a range, as far as a rule needs them for its replicas.
type walk interface {
	// prepend makes node the first of the walk.
	prepend(node int32)
	// replicas returns the replicas in order of preference. The next call of either method may
	// overwrite them.
	replicas() []int32
}

// A distinctWalk follows [zones.RuleDistinct].
type distinctWalk struct {
	zoneOf  []int32 // by node
	leaders []int32 // the first node of each of the nearest zones
	nearest []int32 // the nearest distinct nodes
	list    []int32
}

// newDistinctWalk returns the walk over points, which must have at least factor nodes.
func newDistinctWalk(points []point, zoneOf []int32, zones, factor int) *distinctWalk {
	w := &distinctWalk{zoneOf: zoneOf}
	for _, p := range points {
		if len(w.leaders) == min(factor, zones) && len(w.nearest) == factor {
			break
		}
		if len(w.leaders) < factor && indexInZone(w.leaders, p.node, zoneOf) < 0 {
			w.leaders = append(w.leaders, p.node)
		}
		if len(w.nearest) < factor && !slices.Contains(w.nearest, p.node) {
			w.nearest = append(w.nearest, p.node)
		}
	}
	return w
}

func (w *distinctWalk) prepend(node int32) {
	pushFront(w.leaders, node, indexInZone(w.leaders, node, w.zoneOf))
	pushFront(w.nearest, node, slices.Index(w.nearest, node))
}

func (w *distinctWalk) replicas() []int32 {
	switch len(w.leaders) {
	case 1:
		return w.nearest
	case len(w.nearest):
		return w.leaders
	}

	w.list = append(w.list[:0], w.leaders...)
	for _, node := range w.nearest {
		if !slices.Contains(w.leaders, node) {
			w.list = append(w.list, node)
		}
	}
	return w.list[:len(w.nearest)]
}

// A balancedWalk follows [zones.RuleBalanced], for more replicas than zones.
type balancedWalk struct {
	factor  int
	zoneOf  []int32   // by node
	nearest []int32   // the nearest nodes of each zone, as many as a zone can hold replicas
	seen    []int     // by zone
	rounds  [][]int32 // the first node of each zone, the second of each zone, and so on
	list    []int32
}

// newBalancedWalk returns the walk over points, which must have at least factor nodes.
func newBalancedWalk(points []point, zoneOf []int32, sizes zones.List, factor int) *balancedWalk {
	depth, length := sizes.Fullest(factor), 0
	for _, z := range sizes {
		length += min(z.Nodes, depth)
	}

	w := &balancedWalk{factor: factor, zoneOf: zoneOf, seen: make([]int, len(sizes)), rounds: make([][]int32, depth)}
	for _, p := range points {
		if len(w.nearest) == length {
			break
		}
		if zone := zoneOf[p.node]; w.seen[zone] < depth && !slices.Contains(w.nearest, p.node) {
			w.nearest = append(w.nearest, p.node)
			w.seen[zone]++
		}
	}
	return w
}

func (w *balancedWalk) prepend(node int32) {
	// A node that is not listed displaces the farthest one of its zone.
	drop := 0
	for i, other := range w.nearest {
		if w.zoneOf[other] == w.zoneOf[node] {
			drop = i
		}
		if other == node {
			break
		}
	}
	pushFront(w.nearest, node, drop)
}

func (w *balancedWalk) replicas() []int32 {
	clear(w.seen)
	for _, node := range w.nearest {
		zone := w.zoneOf[node]
		round := w.seen[zone]
		w.rounds[round] = append(w.rounds[round], node)
		w.seen[zone]++
	}

	w.list = w.list[:0]
	for i, round := range w.rounds {
		w.list = append(w.list, round...)
		w.rounds[i] = round[:0]
	}
	return w.list[:w.factor]
}

// pushFront makes node the first element of list. It drops the element at the given index,
// or the last one if that is negative.
func pushFront(list []int32, node int32, drop int) {
	for i := range list {
		list[i], node = node, list[i]
		if i == drop {
			return
		}
	}
}

// indexInZone returns the index of the first element of list in the zone of node, or -1.
func indexInZone(list []int32, node int32, zoneOf []int32) int {
	for i, other := range list {
		if zoneOf[other] == zoneOf[node] {
			return i
		}
	}
	return -1
}
