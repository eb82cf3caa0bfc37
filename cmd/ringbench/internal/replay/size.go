package replay

import (
	"fmt"

	"github.com/clusterluck/clusterluck/cmd/ringbench/internal/keys"
	"github.com/clusterluck/clusterluck/cmd/ringbench/internal/memory"
	"github.com/clusterluck/clusterluck/cmd/ringbench/internal/topology"
)

// MaxRows is the maximum number of rows of CSV, about 2 GB. There is one for
// each window and node.
const MaxRows = 50_000_000

// Check estimates the size of a replay before its ring is built. It returns an
// error wrapping [ErrWindow] or [memory.ErrLimit] if the replay is too large.
// AsCSV states that the result will be written as CSV.
func Check(t *topology.Topology, set *keys.Set, c Config, asCSV bool) error {
	windows, err := newWindows(set, c)
	if err != nil {
		return err
	}
	events, _, err := place(c.ChurnName, c.Events, set)
	if err != nil {
		return err
	}
	size := largest(t, events)
	cells := float64(windows.n) * float64(size.Nodes)
	if asCSV && cells > MaxRows {
		return fmt.Errorf("%w: %d windows times %d nodes exceeds the limit of %d CSV rows; use a larger --window", ErrWindow, windows.n, size.Nodes, MaxRows)
	}
	extra := 12 * float64(set.Distinct())
	if len(events) > 0 {
		extra += size.Bytes() + 2*size.DiffBytes()
	}
	if err := size.Check(extra); err != nil {
		return fmt.Errorf("%s: %w", t.Name, err)
	}
	perCell := 16.0
	if c.Bound > 0 {
		perCell += 8
		extra += 48 * float64(min(c.InFlight, set.Len()))
	}
	open := windows.mostOpen()
	if err := memory.Check(size.Bytes() + extra + perCell*float64(open)*float64(size.Nodes)); err != nil {
		return fmt.Errorf("%d open windows of %d nodes: %w; sort the trace by time, or use a larger --window", open, size.Nodes, err)
	}
	return nil
}

// largest returns the greatest total weight that the events lead to, and the
// number of nodes that ever exist.
func largest(t *topology.Topology, events []Event) topology.Size {
	size := t.Size()
	weights := make(map[string]int, len(t.Nodes))
	for _, n := range t.Nodes {
		weights[n.ID] = n.Weight
	}
	now := size
	for _, e := range events {
		weight := e.Weight
		if e.Op == "remove" {
			weight = 0
		}
		now.Weight += int64(weight - weights[e.ID])
		weights[e.ID] = weight
		if now.Points() > size.Points() {
			size = now
		}
	}
	size.Nodes = len(weights)
	return size
}
