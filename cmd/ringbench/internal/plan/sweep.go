package plan

import (
	"context"
	"slices"
	"sync"

	"github.com/clusterluck/clusterluck/cmd/ringbench/internal/zones"
	"github.com/clusterluck/clusterluck/hashring"
)

// circle is the number of positions on a ring.
const circle = 1 << hashring.PositionBits

// addRanges adds every range between two neighboring points of either ring to t, weighted by
// its length. The rings must have one probe.
func (t *replicaTally) addRanges(ctx context.Context) error {
	var before, after *sweep
	var wg sync.WaitGroup
	wg.Go(func() { before = newSweep(t.from, t.index, t.Replication) })
	wg.Go(func() { after = newSweep(t.to, t.index, t.Replication) })
	wg.Wait()

	for end, step := uint64(circle), 0; end > 0; step++ {
		if step%cancelInterval == 0 && ctx.Err() != nil {
			return ctx.Err()
		}
		start := max(before.nextPosition(), after.nextPosition())
		t.add(before.walk.replicas(), after.walk.replicas(), end-start)
		before.pass(start)
		after.pass(start)
		end = start
	}
	return nil
}

// A sweep yields the replicas of each range of a ring.
//
// It moves counterclockwise, so each point that it passes becomes the first of the clockwise
// walk. A step therefore does not depend on the distance to the nearest node of a small zone.
type sweep struct {
	points []point // the points not yet passed, in clockwise order
	walk   walk
}

// A point is a virtual node.
type point struct {
	position uint64
	node     int32
}

// newSweep returns a sweep at the end of the circle.
func newSweep(ring *hashring.Snapshot, index map[string]int32, rule Replication) *sweep {
	s := &sweep{points: make([]point, 0, ring.Points())}
	for p := range ring.All() {
		s.points = append(s.points, point{p.Position, index[p.Node]})
	}

	nodes := slices.Collect(ring.Nodes())
	numbers, zoneOf := make(numbering), make([]int32, len(index))
	for _, n := range nodes {
		zoneOf[index[n.ID]] = numbers.of(n.Zone)
	}

	// The walk of the last range wraps around to the first points. With enough zones, the two
	// rules are the same.
	if rule.Balanced && rule.Factor > len(numbers) {
		s.walk = newBalancedWalk(s.points, zoneOf, zones.Of(nodes), rule.Factor)
	} else {
		s.walk = newDistinctWalk(s.points, zoneOf, len(numbers), rule.Factor)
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
		s.walk.prepend(node)
	}
}

// A numbering assigns consecutive numbers to names.
type numbering map[string]int32

func (n numbering) of(name string) int32 {
	if _, ok := n[name]; !ok {
		n[name] = int32(len(n))
	}
	return n[name]
}
