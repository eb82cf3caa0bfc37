package main

import (
	"context"
	"fmt"
	"slices"

	"github.com/clusterluck/clusterluck/hashring"
)

// Rule 2, fill: a node serves a range that it has gained only after copying it, through the fence,
// from a quorum of the old replicas. Every write that the old ring acknowledged is on one of those.

// A gap is a range that a node must copy from some of its sources.
type gap struct {
	hashring.Range
	sources []string
	need    int
}

// fill copies the ranges that the node has gained, and stores the ring as filled. If too few sources
// reply, the error names the missing ones, and the next attempt asks only those.
func (s *store) fill(ctx context.Context, c *change) error {
	before := s.filled()
	if before != nil && before.Equal(c.ring) {
		return nil
	}
	gaps, err := findGaps(s.node.ID(), before, c.ring)
	if err != nil {
		return err
	}

	for _, id := range awaited(gaps, c.copied) {
		q := export{Ring: nameOf(c.ring), Ranges: rangesOf(gaps, id), Quorum: before != nil}
		c.copied[id] = s.pull(ctx, id, q) == nil
	}
	if ids := awaited(gaps, c.copied); len(ids) > 0 {
		return fmt.Errorf("the fill waits for %v", ids)
	}

	// The fence keeps out a ring to which a crash has taken the node back.
	return s.fenced(nameOf(c.ring), func() error {
		next := s.progress
		next.Filled = c.ring
		return s.saveLocked(next)
	})
}

// filled returns the last ring for which the data was complete, or nil.
func (s *store) filled() *hashring.Snapshot {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.progress.Filled
}

// findGaps returns the ranges that a node holds in the ring after, but not in the ring before.
func findGaps(id string, before, after *hashring.Snapshot) (gaps []gap, err error) {
	if before == nil {
		// The node cannot know where its keys have been, so it asks every member.
		gaps, err = heldRanges(id, after)
		everybody := membersOf(after)
		for i := range gaps {
			gaps[i].sources, gaps[i].need = everybody, len(everybody)
		}
		return gaps, err
	}

	delta, err := hashring.Diff(before, after)
	if err != nil {
		return nil, err
	}
	moves, err := delta.ReplicaMoves(copies, hashring.RuleZone)
	if err != nil {
		return nil, err
	}
	for m := range moves {
		if slices.Contains(m.To, id) && !slices.Contains(m.From, id) {
			gaps = append(gaps, gap{m.Range, m.From, quorum})
		}
	}
	return gaps, nil
}

// heldRanges returns all ranges that a node holds, with their replicas as the sources.
func heldRanges(id string, ring *hashring.Snapshot) (gaps []gap, err error) {
	ranges, err := ring.ReplicaRanges(copies, hashring.RuleZone)
	if err != nil {
		return nil, err
	}
	for r, replicas := range ranges {
		if slices.Contains(replicas, id) {
			gaps = append(gaps, gap{r, replicas, len(replicas)})
		}
	}
	return gaps, nil
}

// awaited returns the sources that have not been copied, of the gaps that need more of them.
func awaited(gaps []gap, copied map[string]bool) (ids []string) {
	for _, g := range gaps {
		missing := slices.DeleteFunc(slices.Clone(g.sources), func(id string) bool { return copied[id] })
		if len(g.sources)-len(missing) < g.need {
			ids = append(ids, missing...)
		}
	}
	slices.Sort(ids)
	return slices.Compact(ids)
}

// rangesOf returns the ranges of the gaps that have a source.
func rangesOf(gaps []gap, source string) (ranges []hashring.Range) {
	for _, g := range gaps {
		if slices.Contains(g.sources, source) {
			ranges = append(ranges, g.Range)
		}
	}
	return ranges
}
