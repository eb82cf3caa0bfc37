package history

import (
	"slices"
	"time"

	"github.com/clusterluck/clusterluck/membership"
)

// latest returns the last confirmed, effective change to a node that started before at.
func (c *checker) latest(node string, at time.Duration) event[*Change] {
	last := c.changes[node][0]
	for _, x := range c.changes[node] {
		if x.from < at && x.T.Outcome == Done && !x.T.Idle && !c.buried(x, at) {
			last = x
		}
	}
	return last
}

// outcomes returns the weights that a node may have once the cluster has settled. They
// come from the changes that no confirmed change followed, and from earlier changes that
// may win over one of those.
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

// weights returns the weights that the node may have after the change. A meet that was a
// no-op when it was requested still takes effect if a removal arrives at the same moment.
func (c *Change) weights() []int {
	if c.Do == "meet" && c.Idle {
		return []int{c.Weight, membership.DefaultWeight}
	}
	return []int{c.Weight}
}

// outlasts reports whether the change x may win over a later change.
//
// That happens in two cases. An unanswered request may be queued at a stopped node, which
// executes it when it resumes. And a meet is a node's own operation, so it loses to any
// change that the meeting nodes had not yet received.
func (c *checker) outlasts(x, later event[*Change]) bool {
	if x.T.Outcome == Unknown {
		return max(x.to, c.troubles[x.T.Via].last(x.to))+c.run.Settle > later.from
	}
	return later.T.Do == "meet" && c.heard(x, x.T.Via, later.T.Via, x.T.Node) > later.from
}

// buried reports whether a change may have been ignored because the member that made it was
// removed. Either the removal came before the change could spread, or it came earlier and
// the member may not have learned of it.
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

// heard returns the time by which a change must have reached the given nodes. That is the
// end of the change, or the settling time after any fault that affected them while it was
// made.
func (c *checker) heard(x event[*Change], nodes ...string) (at time.Duration) {
	for _, node := range nodes {
		if end := c.troubles[node].last(x.to); end > x.from {
			at = max(at, end+c.run.Settle)
		}
	}
	return max(at, x.to)
}
