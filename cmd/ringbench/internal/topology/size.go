package topology

import (
	"fmt"

	"github.com/clusterluck/clusterluck/cmd/ringbench/internal/memory"
	"github.com/clusterluck/clusterluck/hashring"
)

// Size holds the dimensions of a ring, for estimating memory before it is built.
type Size struct {
	Nodes     int
	Weight    int64 // of all nodes
	PerWeight int   // points per unit of weight
	Probes    int
}

// SizeOf returns the size of a ring of nodes.
func SizeOf(o hashring.Options, nodes []hashring.Node) Size {
	if empty, err := hashring.New(o); err == nil {
		o = empty.Options() // with the defaults applied
	}
	s := Size{Nodes: len(nodes), PerWeight: o.Points, Probes: o.Probes}
	for _, n := range nodes {
		s.Weight += int64(max(n.Weight, 1))
	}
	return s
}

// Points returns the number of points of the ring. It returns 0 above
// [hashring.MaxPoints], because hashring rejects such a ring without allocating.
func (s Size) Points() float64 {
	if points := float64(s.Weight) * float64(s.PerWeight); points <= hashring.MaxPoints {
		return points
	}
	return 0
}

// Bytes estimates the memory of the ring and its list of nodes.
func (s Size) Bytes() float64 { return 16*s.Points() + 256*float64(s.Nodes) }

// DiffBytes estimates the ring's share of the working memory of [hashring.Diff],
// excluding flows. It also covers [hashring.Snapshot.Ownership].
func (s Size) DiffBytes() float64 {
	if s.Probes > 1 {
		return 176 * s.Points()
	}
	return 8 * s.Points()
}

// Check returns an error wrapping [memory.ErrLimit] unless the ring and extra
// more bytes fit in memory.
func (s Size) Check(extra float64) error {
	if err := memory.Check(s.Bytes() + extra); err != nil {
		return fmt.Errorf("total weight %d at %d points per unit of weight: %w; use smaller weights or fewer points", s.Weight, s.PerWeight, err)
	}
	return nil
}
