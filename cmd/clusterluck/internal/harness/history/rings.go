package history

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"time"
)

// A watch is the state that checkRings keeps about earlier views.
type watch struct {
	since  time.Duration             // the start of the latest calm period
	digest event[*View]              // the first view taken after the cluster had settled in that period
	lives  map[string]int            // the number of times that each node had been started
	seen   map[string]map[string]int // by observer and then by node: the index of the last change seen
}

// checkRings checks the rings that nodes report against the operator's changes.
func (c *checker) checkRings() {
	w := watch{lives: make(map[string]int), seen: make(map[string]map[string]int)}
	for _, e := range c.views {
		v := e.T
		if v.Error != "" {
			continue
		}
		life, _ := slices.BinarySearch(c.lives[v.Node], e.from)
		if v.Alone || w.seen[v.Node] == nil || w.lives[v.Node] != life {
			w.seen[v.Node] = make(map[string]int) // it may have lost changes that it had not saved
		}
		w.lives[v.Node] = life
		if !v.Alone {
			c.checkRing(e, w.seen[v.Node])
		}
		if since := c.calm(e.from); since >= 0 && e.from-since > c.run.Settle {
			c.checkSettled(e)
			w.compare(c, e, since)
		}
	}
}

// compare checks that all views in one calm period have the same ring digest.
func (w *watch) compare(c *checker, e event[*View], since time.Duration) {
	if e.T.Alone {
		return
	}
	if first := w.digest.T; first != nil && w.since == since && first.Digest != e.T.Digest {
		c.fail(e.to, Heals, "%s has ring %x, but %s had %x %.3f s earlier", e.T.Node, e.T.Digest, first.Node, first.Digest, (e.to - w.digest.to).Seconds())
	} else if first == nil || w.since != since {
		w.since, w.digest = since, e
	}
}

// checkRing checks that each weight in a view results from some change, and that the
// observer never goes back to an earlier change.
func (c *checker) checkRing(e event[*View], seen map[string]int) {
	for _, node := range slices.Sorted(maps.Keys(e.T.Ring)) {
		if !slices.Contains(c.run.Nodes, node) {
			c.fail(e.to, Expected, "%s has %q in its ring, but no operation added it", e.T.Node, node)
		}
	}
	c.forget(e, seen)
	for _, node := range c.run.Nodes {
		weight, changes, from := e.T.Ring[node], c.changes[node], seen[node] // a weight of 0 means absent
		made := func(x event[*Change]) bool {
			return slices.Contains(x.T.weights(), weight) && x.T.Outcome != Refused && x.from <= e.to
		}
		late := func(x event[*Change]) bool { return made(x) && c.outlasts(x, changes[from]) }
		if i := slices.IndexFunc(changes[from:], made); i >= 0 {
			seen[node] += i
		} else if slices.ContainsFunc(changes[:from], late) {
			continue // it may have taken effect after the change that was seen first
		} else if slices.ContainsFunc(changes[:from], made) {
			if c.anew(e, seen) {
				c.checkRing(e, seen)
				return
			}
			c.fail(e.to, NoReturn, "%s lists %s with %s again, after %s", e.T.Node, node, place(weight), say(changes[from]))
		} else {
			c.fail(e.to, Expected, "%s lists %s with %s, which no operation set", e.T.Node, node, place(weight))
		}
	}
}

// forget resets what an observer has seen, if it was removed and has rejoined since its
// last view. It dropped its ring then, and fetches it again from the members that it meets.
func (c *checker) forget(e event[*View], seen map[string]int) {
	self := e.T.Node
	own := c.changes[self][seen[self]:]
	i := slices.IndexFunc(own, func(x event[*Change]) bool {
		return slices.Contains(x.T.weights(), e.T.Ring[self]) && x.T.Outcome != Refused && x.from <= e.to
	})
	if i > 0 && slices.ContainsFunc(own[:i], func(x event[*Change]) bool { return x.T.Do == "remove" && x.T.Outcome != Refused }) {
		clear(seen)
	}
}

// anew is like [checker.forget], for an observer that rejoined with its old weight. That it
// dropped its ring shows only when its view of another node goes back.
func (c *checker) anew(e event[*View], seen map[string]int) bool {
	self, removed := e.T.Node, false
	for i, x := range c.changes[self] {
		switch {
		case i < seen[self] || x.T.Outcome == Refused || x.from > e.to:
		case x.T.Do == "remove":
			removed = true
		case removed && slices.Contains(x.T.weights(), e.T.Ring[self]) && e.from <= c.heard(x, self, x.T.Via)+c.run.Settle:
			clear(seen)
			seen[self] = i
			return true
		}
	}
	return false
}

// place describes a weight for messages.
func place(weight int) string {
	if weight == 0 {
		return "no ring entry"
	}
	return fmt.Sprint("weight ", weight)
}

func say(e event[*Change]) string {
	return fmt.Sprintf("%s to %s at %.3f s", e.T.Do, place(e.T.Weight), e.from.Seconds())
}

// calm returns the start of the current period without faults or changes, or -1 if a fault
// or a change is in progress.
func (c *checker) calm(at time.Duration) time.Duration {
	var since time.Duration
	for _, node := range c.run.Nodes {
		since = max(since, c.troubles[node].last(at))
		changes := c.changes[node]
		i, _ := slices.BinarySearchFunc(changes, at, func(x event[*Change], at time.Duration) int { return cmp.Compare(x.from, at) })
		since = max(since, changes[i-1].to) // changes do not overlap
	}
	if since > at {
		return -1
	}
	return since
}

// checkSettled checks a view that was taken after the cluster settled against the ring
// that all the changes must produce.
func (c *checker) checkSettled(e event[*View]) {
	v := e.T
	own := c.outcomes(v.Node, e.from)
	switch out := slices.Contains(own, 0); {
	case v.Alone && !out:
		c.fail(e.to, NothingLost, "%s is standalone after %s", v.Node, say(c.latest(v.Node, e.from)))
		return
	case !v.Alone && out && len(own) == 1:
		c.fail(e.to, Fence, "%s has not learned of %s", v.Node, say(c.latest(v.Node, e.from)))
		return
	case v.Alone:
		return
	}
	for _, node := range c.run.Nodes {
		weight, status := v.Ring[node], v.Status[node]
		if !slices.Contains(c.outcomes(node, e.from), weight) {
			c.fail(e.to, NothingLost, "%s lists %s with %s, after %s", v.Node, node, place(weight), say(c.latest(node, e.from)))
		} else if weight > 0 && status != "" {
			c.fail(e.to, Heals, "%s reports %s as %s", v.Node, node, status)
		}
	}
}
