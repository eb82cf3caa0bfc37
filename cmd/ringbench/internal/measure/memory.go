package measure

import (
	"cmp"
	"fmt"

	"github.com/clusterluck/clusterluck/cmd/ringbench/internal/algo"
	"github.com/clusterluck/clusterluck/cmd/ringbench/internal/memory"
	"github.com/clusterluck/clusterluck/cmd/ringbench/internal/topology"
	"github.com/clusterluck/clusterluck/hashring"
)

// fits returns an error if the run would exceed the available memory or the limit on points.
// A timed pass holds two instances of every configuration; changes and exact metrics
// work on a few copies of one.
func (c *Config) fits() error {
	var held, working, points float64
	for _, n := range c.Nodes {
		nodes, err := c.nodes(n)
		if err != nil {
			return err
		}
		held += 128 * float64(n)
		size := topology.SizeOf(hashring.Options{}, nodes)
		for _, a := range c.Algorithms {
			for _, s := range c.settings(a) {
				size.PerWeight, size.Probes = s.Points, s.Probes
				bytes := a.Estimate(n, size.Weight, s)
				if c.wants(Lookup) || c.wants(Build) || c.wants(Replicas) {
					held += 2 * bytes
				}
				points = max(points, a.TotalPoints(n, size.Weight, s))
				working = max(working, c.workingBytes(a, n, size, bytes))
			}
		}
		if err := cmp.Or(memory.Check(held+working+pool), topology.CheckPoints(points)); err != nil {
			return fmt.Errorf("configurations of up to %d nodes: %w; use fewer nodes, points or algorithms, or smaller weights", n, err)
		}
	}
	return nil
}

// workingBytes estimates the memory that changes and exact metrics need for one
// configuration of n nodes, given the bytes of one instance.
func (c *Config) workingBytes(a *algo.Algorithm, n int, size topology.Size, instance float64) float64 {
	bytes := instance
	if c.wants(Moved) || c.wants(Build) {
		bytes *= 3
	}
	if c.wants(Build) {
		// The copies of a warm-up are not collected until its batch has run.
		bytes += 2 * 160 * float64(min(n*changeMax, copiedNodes))
	}
	if a.Arcs && (c.wants(Balance) || c.wants(Moved)) {
		bytes += size.DiffBytes() / 2 // Ownership needs less than Diff
	}
	return bytes
}

func (c *Config) settings(a *algo.Algorithm) []algo.Setting {
	if c.Settings != nil {
		return c.Settings
	}
	return a.Settings(c.Points, c.Probes)
}

// fits returns an error if the run would exceed the available memory. A pass
// holds two instances of every operation, each with its own pair of clocks.
func (c *ClockConfig) fits() error {
	need := float64(pool)
	for _, n := range c.Entries {
		need += float64(max(n, turnEntries)) * float64(len(c.ops(n))+1) * 2 * 2 * entryBytes
	}
	if err := memory.Check(need); err != nil {
		return fmt.Errorf("%d clock sizes: %w; use fewer or smaller --entries", len(c.Entries), err)
	}
	return nil
}
