package topology

import (
	"bytes"
	"errors"
	"fmt"

	"github.com/clusterluck/clusterluck/cmd/ringbench/internal/memory"
	"github.com/clusterluck/clusterluck/hashring"
)

// parseBytes estimates the memory that parsing data takes. The decoders allocate for
// every field and every line, however short it is.
func parseBytes(data []byte) float64 {
	fields := countBytes(data, separators+"{")
	lines := countBytes(data, "\n")
	nodes := min(fields+lines, hashring.MaxNodes)
	return 3*float64(len(data)) + 100*float64(fields+lines) + 200*float64(nodes)
}

// yamlBytes estimates the additional memory of the YAML decoder, which builds a tree.
// Every value in the tree follows one of a few indicators.
func yamlBytes(data []byte) float64 {
	values := countBytes(data, "\n,[{?") + bytes.Count(data, []byte("- ")) + 2*bytes.Count(data, []byte(": "))
	return 3*float64(len(data)) + 250*float64(values)
}

// nginxBytes estimates the additional memory of the words of an nginx configuration.
func nginxBytes(data []byte) float64 { return 50 * float64(countBytes(data, ` "'`)) }

// countBytes returns the number of bytes of data that are in set.
func countBytes(data []byte, set string) int {
	n := 0
	for _, b := range []byte(set) {
		n += bytes.Count(data, []byte{b})
	}
	return n
}

const (
	// SlowPoints is the number of points from which a ring takes seconds to build.
	SlowPoints = 1 << 24

	// SlowRepeatedPoints is like SlowPoints for the commands that build a ring many times.
	SlowRepeatedPoints = 1 << 21

	// MaxPoints is the number of points of the largest ring that ringbench builds from a
	// topology or from flags. Commands on larger ones would take minutes.
	MaxPoints = 1 << 25
)

// ErrPoints reports a ring of more than [MaxPoints] points.
var ErrPoints = errors.New("ring too large")

// CheckPoints returns an error wrapping [ErrPoints] if points exceeds [MaxPoints].
func CheckPoints(points float64) error {
	if points > MaxPoints {
		return fmt.Errorf("%w: %.0f points exceed the limit of %d", ErrPoints, points, MaxPoints)
	}
	return nil
}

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

// total is like [Size.Points] for a ring of any size.
func (s Size) total() int64 { return s.Weight * int64(s.PerWeight) }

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

// Check is like [Size.CheckMemory], but also applies [CheckPoints].
func (s Size) Check(extra float64) error {
	if err := s.CheckMemory(extra); err != nil {
		return err
	}
	return s.explain(CheckPoints(float64(s.total())))
}

// CheckMemory returns an error wrapping [memory.ErrLimit] unless the ring and extra
// more bytes fit in memory.
func (s Size) CheckMemory(extra float64) error { return s.explain(memory.Check(s.Bytes() + extra)) }

// explain adds the size and the remedy to err, unless it is nil.
func (s Size) explain(err error) error {
	if err == nil {
		return nil
	}
	return fmt.Errorf("total weight %d at %d points per unit of weight: %w; use smaller weights or fewer points", s.Weight, s.PerWeight, err)
}
