package history

import (
	"cmp"
	"slices"
	"time"
)

// checkCalls checks each counter's replies against the requests that it was sent.
func (c *checker) checkCalls() {
	for _, node := range c.run.Nodes {
		c.checkCounter(node, c.calls[node])
	}
}

// A total is a value that a counter had reported by a given time.
type total struct {
	at time.Duration
	n  uint64
}

// checkCounter checks the calls to one node.
func (c *checker) checkCounter(node string, calls []event[*Call]) {
	var asked, told []time.Duration // start times of possible increments, and end times of acknowledged ones
	var highest []total
	slices.SortStableFunc(calls, func(a, b event[*Call]) int { return cmp.Compare(a.to, b.to) })
	for _, e := range calls {
		if !e.T.Read && e.T.Outcome != Refused {
			asked = append(asked, e.from)
		}
		if e.T.Outcome != Done {
			continue
		}
		if !e.T.Read {
			told = append(told, e.to)
		}
		if n := len(highest); n == 0 || e.T.Total > highest[n-1].n {
			highest = append(highest, total{e.to, e.T.Total})
		}
	}
	slices.Sort(asked)
	seen := make(map[uint64]bool) // the totals returned so far
	for _, e := range calls {
		if e.T.Outcome != Done {
			continue
		}
		if e.T.Echo != e.T.Token {
			c.fail(e.to, OwnWord, "%s answered call %d with the reply to call %d", node, e.T.Token, e.T.Echo)
		}
		least, most := before(told, e.from), before(asked, e.to)
		if i, _ := slices.BinarySearchFunc(highest, e.from, func(t total, at time.Duration) int { return cmp.Compare(t.at, at) }); i > 0 {
			least = max(least, highest[i-1].n)
		}
		if !e.T.Read {
			least++ // the call's own increment
			if seen[e.T.Total] {
				c.fail(e.to, Counted, "%s acknowledged two increments with the same total %d", node, e.T.Total)
			}
			seen[e.T.Total] = true
		}
		if e.T.Total < least {
			c.fail(e.to, Counted, "%s reports a total of %d, want at least %d", node, e.T.Total, least)
		}
		if e.T.Total > most {
			c.fail(e.to, Once, "%s reports a total of %d, but was sent only %d increments", node, e.T.Total, most)
		}
	}
}

// before returns the number of elements of the sorted times that precede at.
func before(times []time.Duration, at time.Duration) uint64 {
	i, _ := slices.BinarySearch(times, at)
	return uint64(i)
}

// checkAnswers checks that every call and change succeeded if no fault affected the nodes
// involved.
func (c *checker) checkAnswers() {
	for _, node := range c.run.Nodes {
		for _, e := range c.calls[node] {
			if e.T.Outcome != Done && c.well(e.from, e.to, node) {
				c.fail(e.to, Answered, "%s failed to increment: %s", node, e.T.Error)
			}
		}
		for _, e := range c.changes[node] {
			if e.T.Outcome != Done && c.well(e.from, e.to, c.run.Nodes...) {
				c.fail(e.to, Answered, "%s failed to %s %s: %s", e.T.Via, e.T.Do, node, e.T.Error)
			}
		}
	}
	for _, e := range c.views {
		if e.T.Error != "" && c.well(e.from, e.to, e.T.Node) {
			c.fail(e.to, Answered, "%s failed to report its view: %s", e.T.Node, e.T.Error)
		}
	}
}
