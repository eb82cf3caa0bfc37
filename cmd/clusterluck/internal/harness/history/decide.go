package history

import (
	"slices"
	"time"

	"github.com/clusterluck/clusterluck/membership"
)

// latest returns the last change that decided about a node before a moment.
func (c *checker) latest(node string, at time.Duration) event[*Change] {
	last := c.changes[node][0]
	for _, x := range c.changes[node] {
		if x.from < at && x.T.Outcome == Done && !x.T.Idle && !c.buried(x, at) {
			last = x
		}
	}
	return last
}

// outcomes returns the weights that a node can have in the ring once all is calm: those of
// the changes that no confirmed one came after, and of those that outlast one of these.
func (c *checker) outcomes(node string, at time.Duration) (weights []int) {
	last := c.latest(node, at)
	var open []event[*Change]
	for _, x := range c.changes[node] {
		if x == last || x.from < at && x.to > last.from && x.T.Outcome != Refused {
			open = append(open, x)
		}
	}
	for _, x := range c.changes[node] {
		outlasts := func(y event[*Change]) bool { return x == y || x.from < y.from && c.outlasts(x, y) }
		if x.T.Outcome != Refused && slices.ContainsFunc(open, outlasts) {
			weights = append(weights, x.T.weights()...)
		}
	}
	return weights
}

// weights returns those that the node may have after the change. A meeting that is idle when
// it is asked for is none if a removal arrives in the same moment.
func (c *Change) weights() []int {
	if c.Do == "meet" && c.Idle {
		return []int{c.Weight, membership.DefaultWeight}
	}
	return []int{c.Weight}
}

// outlasts reports whether a change may count though another came later.
//
// A request that was not answered may lie in front of a node that stands still, which does
// it when it can. And a meeting is what a node does to itself: what others did to it counts
// before that, if those who met had not heard of it.
func (c *checker) outlasts(x, later event[*Change]) bool {
	if x.T.Outcome == Unknown {
		return max(x.to, c.troubles[x.T.Via].last(x.to))+c.run.Settle > later.from
	}
	return later.T.Do == "meet" && c.heard(x, x.T.Via, later.T.Via, x.T.Node) > later.from
}

// buried reports whether the member that made a change was removed before others can have
// heard of it, or had been, and cannot have heard of that: nothing counts that it says from
// then on.
func (c *checker) buried(x event[*Change], at time.Duration) bool {
	via := c.changes[x.T.Via]
	return slices.ContainsFunc(via, func(r event[*Change]) bool {
		switch {
		case r.T.Do != "remove" || r.T.Outcome == Refused || r.from >= at:
			return false
		case r.from > x.from:
			return c.heard(x, x.T.Via) > r.from
		}
		back := func(y event[*Change]) bool {
			return y.from > r.from && y.from < x.from && y.T.Weight > 0 && y.T.Outcome == Done && !y.T.Idle
		}
		return c.heard(r, r.T.Via, x.T.Via) > x.from && !slices.ContainsFunc(via, back)
	})
}

// heard returns when nothing of a trouble is left that kept some nodes from hearing of a
// change, or from telling it, when it was made.
func (c *checker) heard(x event[*Change], nodes ...string) (at time.Duration) {
	for _, node := range nodes {
		if end := c.troubles[node].last(x.to); end > x.from {
			at = max(at, end+c.run.Settle)
		}
	}
	return max(at, x.to)
}
