package plan

import (
	"fmt"
	"math"

	"github.com/clusterluck/clusterluck/cmd/ringbench/internal/keys"
	"github.com/clusterluck/clusterluck/cmd/ringbench/internal/memory"
	"github.com/clusterluck/clusterluck/cmd/ringbench/internal/topology"
	"github.com/clusterluck/clusterluck/hashring"
)

// Fits returns an error if building both rings and calling [Make] would exceed
// the available memory. AsJSON includes the memory for encoding the plan. Factor is
// that of [MakeReplicated], or 0.
func Fits(from, to *topology.Topology, factor int, asJSON bool) error {
	a, b := from.Size(), to.Size()
	records := float64(max(a.Nodes, b.Nodes))
	if a.Probes == 1 {
		records += flows(from, to)
	}
	extra := recordBytes(asJSON) * records
	if factor > 0 {
		extra += replicatedBytes(a, b, from.Options.Layout, factor, asJSON)
	}
	name := from.Name
	if a.Bytes() < b.Bytes() {
		name, a, b = to.Name, b, a
	}
	if err := a.Check(b.Bytes() + a.DiffBytes() + b.DiffBytes() + extra); err != nil {
		return fmt.Errorf("%s: %w", name, err)
	}
	return nil
}

// replicatedBytes estimates the memory that [MakeReplicated] needs in addition to [Make].
func replicatedBytes(a, b topology.Size, layout hashring.Layout, factor int, asJSON bool) float64 {
	pointBytes := 32.0
	if layout == hashring.Clusterluck {
		pointBytes = 256 // listing its points keeps all their labels
	}

	// Neighboring ranges differ by one replica, so a point starts about one flow.
	points, nodes := a.Points()+b.Points(), float64(a.Nodes+b.Nodes)
	flows := points
	if a.Probes > 1 {
		points, flows = 0, replicaSample*float64(factor)
	}
	flows = min(flows, float64(a.Nodes)*float64(b.Nodes))
	return pointBytes*points + recordBytes(asJSON)*(nodes+flows)
}

// SampleFits is like [Fits] for [Sample], whose placements are already in memory.
func SampleFits(from, to Placement, set *keys.Tally, asJSON bool) error {
	a, b := float64(len(from.Nodes)), float64(len(to.Nodes))
	flows := min(a*b, float64(set.Records()))
	if err := memory.Check(recordBytes(asJSON) * (a + b + flows)); err != nil {
		return fmt.Errorf("up to %.0f flows between nodes: %w; use fewer keys", flows, err)
	}
	return nil
}

// TableFits is like [Fits] for building and reassigning a partition table.
func TableFits(partitions, replicas, nodes int) error {
	// Per replica: three tables, the solver's state, and two lists of moves.
	const replicaBytes = 250
	held := float64(partitions) * float64(min(replicas, nodes))
	if err := memory.Check(replicaBytes*held + 1000*float64(nodes)); err != nil {
		return fmt.Errorf("%d partitions with %d replicas: %w; use fewer partitions", partitions, replicas, err)
	}
	return nil
}

// MovesFit returns an error if encoding the plan of a partition table as JSON would
// exceed the available memory.
func MovesFit(p *Plan, asJSON bool) error {
	if !asJSON {
		return nil
	}
	if err := memory.Check(recordBytes(asJSON) * float64(len(p.Table.Moves)+len(p.Flows)+2*len(p.Nodes))); err != nil {
		return fmt.Errorf("listing %d moves: %w; omit --json, or use fewer partitions", len(p.Table.Moves), err)
	}
	return nil
}

// StepsFit is like [Fits] for [Migrate]. In the worst case, every replica is copied and
// another is dropped.
func StepsFit(partitions, replicas int, asJSON bool) error {
	// Per partition: three assignments, and the planner's state.
	const partitionBytes = 1500
	if err := memory.Check(float64(partitions) * (partitionBytes + 2*recordBytes(asJSON)*float64(replicas))); err != nil {
		return fmt.Errorf("the steps of %d partitions with %d replicas: %w; use fewer partitions", partitions, replicas, err)
	}
	return nil
}

// recordBytes returns the memory of a flow or a node, with the maps and slices that
// collect them.
func recordBytes(asJSON bool) float64 {
	if asJSON {
		return 1000
	}
	return 250
}

// flows returns an upper bound on the number of flows. Each point that a node
// gains or loses starts at most one, and a node has at most one for each peer.
func flows(from, to *topology.Topology) float64 {
	points := make(map[string]float64)
	for sign, t := range map[float64]*topology.Topology{-1: from, 1: to} {
		perWeight := sign * float64(t.Size().PerWeight)
		for _, n := range t.Nodes {
			points[n.ID] += perWeight * float64(n.Weight)
		}
	}
	sum := 0.0
	for _, change := range points {
		sum += min(math.Abs(change), float64(len(points)))
	}
	return sum
}
