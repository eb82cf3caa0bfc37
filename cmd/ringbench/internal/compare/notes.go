package compare

import (
	"fmt"
	"math"
	"strings"

	"github.com/clusterluck/clusterluck/cmd/ringbench/internal/result"
)

func (c *comparer) note(format string, args ...any) {
	c.out.Notes = append(c.out.Notes, fmt.Sprintf(format, args...))
}

// notes records the differences between the files that limit the comparison.
func (c *comparer) notes() {
	old, now := c.before, c.after
	c.sameKeys = old.Keys.Digest == now.Keys.Digest && old.Settings.Zones == now.Settings.Zones
	c.samePlace = old.Machine.CPU == now.Machine.CPU && old.Machine.Arch == now.Machine.Arch
	c.sameClocks = digest(old.Clocks) == digest(now.Clocks)
	c.sameWeights = old.Settings.Weights == now.Settings.Weights && (!drawn(now.Settings.Weights) || old.Machine.Seed == now.Machine.Seed)
	c.speed = 1
	if !c.sameClocks && old.Clocks != nil && now.Clocks != nil {
		c.note("The files used different clocks: the affected rows are shown but not judged. Use the same --seed.")
	}
	if !c.sameKeys {
		c.note("The files used different keys or zones: the affected rows, including lookup times, are shown but not judged.")
	}
	if nodesDigest(old) != nodesDigest(now) {
		c.sameWeights = false // other nodes affect the same rows as other weights
		c.note("The files used different nodes: the affected rows are shown but not judged. Use the same --topology.")
	} else if !c.sameWeights {
		c.note("The files used different node weights: the affected rows are shown but not judged. Use the same --weights and, for random weights, the same --seed.")
	}
	if !c.samePlace {
		c.note("The files were measured on different CPUs (%s; %s): timings are shown but not judged.", old.Machine.CPU, now.Machine.CPU)
	}
	if old.Reference.Best > 0 && now.Reference.Best > 0 {
		c.speed = now.Reference.Best / old.Reference.Best
		if off := math.Abs(math.Log(c.speed)); off > speedSlack {
			c.note("The reference workload ran %+.1f %% slower in the new file: timings are adjusted for this, and the noise threshold is raised by the same amount.", 100*(c.speed-1))
		}
	}
}

// nodesDigest identifies the topology of a result, or is "" for numbered nodes.
func nodesDigest(f *result.File) string {
	if f.Settings.Topology == nil {
		return ""
	}
	return f.Settings.Topology.Digest
}

// drawn reports whether a weights rule is random, and so depends on the seed.
func drawn(weights string) bool { return strings.HasPrefix(weights, "uniform:") }

// digest returns the digest of c, or "" if c is nil.
func digest(c *result.Clocks) string {
	if c == nil {
		return ""
	}
	return c.Digest
}

// unmatched notes the rows that appear in only one file.
func (c *comparer) unmatched() {
	for _, side := range []struct {
		name      string
		has, lack *result.File
	}{{"old", c.before, c.after}, {"new", c.after, c.before}} {
		n := 0
		for i := range side.has.Rows {
			if _, ok := side.lack.Find(side.has.Rows[i].Name()); !ok {
				n++
			}
		}
		c.out.Unmatched += n
		if n > 0 {
			c.note("Rows that are only in the %s file: %d.", side.name, n)
		}
	}
}

// power marks the timings that have too few samples for any difference to be
// significant after the Holm correction.
func (c *comparer) power(tested []int) {
	least := 1.0
	for _, k := range tested {
		least = min(least, c.out.Rows[k].least)
	}
	if least*float64(len(tested)) >= Level {
		for _, k := range tested {
			c.out.Rows[k].Why = whyFew
		}
	}
	few := 0
	for i := range c.out.Rows {
		if c.out.Rows[i].Why == whyFew {
			few++
		}
	}
	if few > 0 {
		c.note("Timings with too few samples for any difference to be significant: %d. Run with a larger --count.", few)
	}
}
