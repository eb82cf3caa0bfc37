package history

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"time"
)

// A watch is what has been seen of the views so far.
type watch struct {
	since  time.Duration             // when the last calm began
	digest event[*View]              // the first view that was taken late in it
	lives  map[string]int            // how often each node had been started
	seen   map[string]map[string]int // by who looks and whom it sees: which change it has seen
}

// checkRings holds what nodes say of the ring against what operators did to it.
func (c *checker) checkRings() {
	w := watch{lives: make(map[string]int), seen: make(map[string]map[string]int)}
	for _, e := range c.views {
		v := e.T
		if v.Error != "" {
			continue
		}
		life, _ := slices.BinarySearch(c.lives[v.Node], e.from)
		if v.Alone || w.seen[v.Node] == nil || w.lives[v.Node] != life {
			w.seen[v.Node] = make(map[string]int) // it may have to learn again what it had not written down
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

// compare sees that all views of a calm are of the same ring.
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

// checkRing sees that a node holds of each other what some change made of it, and goes
// from earlier changes to later ones.
func (c *checker) checkRing(e event[*View], seen map[string]int) {
	for _, node := range slices.Sorted(maps.Keys(e.T.Ring)) {
		if !slices.Contains(c.run.Nodes, node) {
			c.fail(e.to, Expected, "%s has %q in its ring, but no operation added it", e.T.Node, node)
		}
	}
	c.forget(e, seen)
	for _, node := range c.run.Nodes {
		weight, changes, from := e.T.Ring[node], c.changes[node], seen[node] // a weight of 0 is none
		made := func(x event[*Change]) bool {
			return slices.Contains(x.T.weights(), weight) && x.T.Outcome != Refused && x.from <= e.to
		}
		late := func(x event[*Change]) bool { return made(x) && c.outlasts(x, changes[from]) }
		if i := slices.IndexFunc(changes[from:], made); i >= 0 {
			seen[node] += i
		} else if slices.ContainsFunc(changes[:from], late) {
			continue // it was done after that which was seen first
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

// forget begins anew with a node that was removed and came back since its last view: it had
// forgotten the ring, and learns it again from those whom it meets.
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

// anew is [checker.forget] for a node that came back with the weight that it had. Whether it
// has forgotten the ring shows only when it has something else of it.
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

// place says what a weight in the ring is to people.
func place(weight int) string {
	if weight == 0 {
		return "no ring entry"
	}
	return fmt.Sprint("weight ", weight)
}

func say(e event[*Change]) string {
	return fmt.Sprintf("%s to %s at %.3f s", e.T.Do, place(e.T.Weight), e.from.Seconds())
}

// calm returns since when there was no trouble anywhere and nobody changed anything, or -1
// if there is something of that at the moment.
func (c *checker) calm(at time.Duration) time.Duration {
	var since time.Duration
	for _, node := range c.run.Nodes {
		since = max(since, c.troubles[node].last(at))
		changes := c.changes[node]
		i, _ := slices.BinarySearchFunc(changes, at, func(x event[*Change], at time.Duration) int { return cmp.Compare(x.from, at) })
		since = max(since, changes[i-1].to) // they come one after the other
	}
	if since > at {
		return -1
	}
	return since
}

// checkSettled holds a view that was taken long after the last trouble against the ring
// that must have come out of all changes.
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
