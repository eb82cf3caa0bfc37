package clusterhttp

import "github.com/clusterluck/clusterluck/hashring"

const (
	circleSize = 1 << hashring.PositionBits
	arcsMax    = 2048 // limit on the arcs of a drawing
)

// An Arc is a contiguous range of ring positions that one node owns. Element 0 is its
// length, and element 1 is the owner's index in Arcs.Nodes. Positions have 44 bits, so
// JavaScript numbers represent them exactly.
type Arc [2]uint64

// Arcs describes a ring as a list of arcs, for drawing it. The route api/v1/ring replies
// with these fields and the ring's fingerprint.
type Arcs struct {
	// Circle is the total length of the arcs.
	Circle uint64 `json:"circle"`
	// Exact is false if the ring has more than 2,048 arcs. Arcs then approximates it with
	// 2,048 equal parts, each assigned to the owner of its midpoint.
	Exact bool `json:"exact"`
	// Nodes holds the node IDs.
	Nodes []string `json:"nodes"`
	// Arcs holds the arcs in order, from position 0.
	Arcs []Arc `json:"arcs"`
}

// NewArcs returns the arcs of a ring, in O(points) time. A key belongs to the first point
// at or after it, so each arc ends at a point.
func NewArcs(ring *hashring.Snapshot) Arcs {
	drawing := Arcs{Circle: circleSize, Exact: true, Nodes: []string{}, Arcs: []Arc{}}
	index := make(map[string]uint64)
	for n := range ring.Nodes() {
		index[n.ID] = uint64(len(drawing.Nodes))
		drawing.Nodes = append(drawing.Nodes, n.ID)
	}
	if len(drawing.Nodes) == 0 {
		return drawing
	}

	// next is the first position that no arc covers yet.
	firstOwner, next := uint64(0), uint64(0)
	for point := range ring.All() {
		if next == 0 { // true only for the first point
			firstOwner = index[point.Node]
		}

		// A point's arc runs from next up to and including the point.
		if point.Position >= next { // of several points at one position, the first owns it
			drawing.Arcs = join(drawing.Arcs, Arc{point.Position + 1 - next, index[point.Node]})
			next = point.Position + 1
		}
	}

	// The positions after the last point wrap around to the first.
	if next < circleSize {
		drawing.Arcs = join(drawing.Arcs, Arc{circleSize - next, firstOwner})
	}

	// If there are too many arcs, approximate them. coarse gives each of arcsMax equal parts to the owner of its
	// midpoint.
	if len(drawing.Arcs) > arcsMax {
		drawing.Arcs, drawing.Exact = coarse(ring, index), false
	}
	return drawing
}

// join appends an arc, or extends the last one if it has the same owner.
func join(arcs []Arc, a Arc) []Arc {
	if n := len(arcs); n > 0 && arcs[n-1][1] == a[1] {
		arcs[n-1][0] += a[0]
		return arcs
	}
	return append(arcs, a)
}

// coarse divides the circle into equal parts, and assigns each to the owner of its midpoint. A
// node's parts then add up to about its share of the keys.
func coarse(ring *hashring.Snapshot, index map[string]uint64) (parts []Arc) {
	const part = circleSize / arcsMax
	for middle := uint64(part / 2); middle < circleSize; middle += part {
		owner, _ := ring.OwnerHash(middle << (64 - hashring.PositionBits))
		parts = join(parts, Arc{part, index[owner]})
	}
	return parts
}
