package plan

import (
	"context"
	"slices"
	"sync"

	"github.com/clusterluck/clusterluck/hashring"
)

// circle is the number of positions on a ring.
const circle = 1 << hashring.PositionBits

// addRanges adds every range between two neighboring points of either ring to t, weighted by
// its length. The rings must have one probe.
func (t *replicaTally) addRanges(ctx context.Context) error {
	var before, after *sweep
	var wg sync.WaitGroup
	wg.Go(func() { before = newSweep(t.from, t.index, t.factor) })
	wg.Go(func() { after = newSweep(t.to, t.index, t.factor) })
	wg.Wait()

	for end, step := uint64(circle), 0; end > 0; step++ {
		if step%cancelInterval == 0 && ctx.Err() != nil {
			return ctx.Err()
		}
		start := max(before.nextPosition(), after.nextPosition())
		t.add(before.replicas(), after.replicas(), end-start)
		before.pass(start)
		after.pass(start)
		end = start
	}
	return nil
}

// A sweep yields the result of [hashring.Snapshot.AppendZoneOwners] for each range of a ring.
//
// It moves counterclockwise, so each point that it passes becomes the first of the clockwise
// walk. A step therefore does not depend on the distance to the nearest node of a small zone.
type sweep struct {
	points  []point // the points not yet passed, in clockwise order
	zoneOf  []int32 // by node
	leaders []int32 // the first node of each of the nearest zones
	nearest []int32 // the nearest distinct nodes
	list    []int32
}

// A point is a virtual node.
type point struct {
	position uint64
	node     int32
}

// newSweep returns a sweep at the end of the circle. The ring must have at least factor nodes.
func newSweep(ring *hashring.Snapshot, index map[string]int32, factor int) *sweep {
	s := &sweep{points: make([]point, 0, ring.Points()), zoneOf: make([]int32, len(index))}
	for p := range ring.All() {
		s.points = append(s.points, point{p.Position, index[p.Node]})
	}
	zones := make(numbering)
	for n := range ring.Nodes() {
		s.zoneOf[index[n.ID]] = zones.of(n.Zone)
	}

	// The walk of the last range wraps around to the first points.
	for _, p := range s.points {
		if len(s.leaders) == min(factor, len(zones)) && len(s.nearest) == factor {
			break
		}
		if len(s.leaders) < factor && indexInZone(s.leaders, p.node, s.zoneOf) < 0 {
			s.leaders = append(s.leaders, p.node)
		}
		if len(s.nearest) < factor && !slices.Contains(s.nearest, p.node) {
			s.nearest = append(s.nearest, p.node)
		}
	}
	return s
}

// nextPosition returns the position of the next point, or 0 if none is left.
func (s *sweep) nextPosition() uint64 {
	if len(s.points) == 0 {
		return 0
	}
	return s.points[len(s.points)-1].position
}

// pass moves past the points at a position, if the ring has any there.
func (s *sweep) pass(position uint64) {
	for len(s.points) > 0 && s.nextPosition() == position {
		node := s.points[len(s.points)-1].node
		s.points = s.points[:len(s.points)-1]
		pushFront(s.leaders, node, indexInZone(s.leaders, node, s.zoneOf))
		pushFront(s.nearest, node, slices.Index(s.nearest, node))
	}
}

// replicas returns the replicas of the current range. The next call of any method may overwrite them.
func (s *sweep) replicas() []int32 {
	switch len(s.leaders) {
	case 1:
		return s.nearest
	case len(s.nearest):
		return s.leaders
	}

	s.list = append(s.list[:0], s.leaders...)
	for _, node := range s.nearest {
		if !slices.Contains(s.leaders, node) {
			s.list = append(s.list, node)
		}
	}
	return s.list[:len(s.nearest)]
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

// A numbering assigns consecutive numbers to names.
type numbering map[string]int32

func (n numbering) of(name string) int32 {
	if _, ok := n[name]; !ok {
		n[name] = int32(len(n))
	}
	return n[name]
}
