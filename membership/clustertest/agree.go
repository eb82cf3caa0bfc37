package clustertest

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing/synctest"
	"time"

	"github.com/clusterluck/clusterluck/membership"
)

// patience is the timeout of WaitAgree, in fake time. It exceeds the time that a node needs to
// be redialed and seen as alive after an absence of hours.
const patience = 5 * time.Minute

// linesMax is how many differences an error lists.
const linesMax = 12

// WaitAgree advances the fake clock until [Cluster.Agree] returns nil. It then waits
// until all other goroutines are blocked, so that the test can safely read their
// results. If the nodes have not converged after five minutes of fake time, it fails
// the test and lists the differences.
func (c *Cluster) WaitAgree() {
	c.t.Helper()
	start := time.Now()
	pause := time.Millisecond
	for {
		err := c.Agree()
		if err == nil {
			synctest.Wait()
			return
		}
		if time.Since(start) > patience {
			c.t.Fatalf("clustertest: nodes did not converge within %v:\n%v", patience, err)
		}
		time.Sleep(pause)
		pause = min(pause*5/4, 100*time.Millisecond)
	}
}

// Agree returns nil if the running nodes have converged on a correct view:
//   - Nodes that are in the same ring and can reach each other list the same members,
//     with the same weights, addresses, zones and metadata.
//   - Each node sees the members that it can reach as alive, and sees those that are
//     not running or are across a partition as down or stopped. One that is not running
//     may also be unheard.
//   - So does each client that can reach a member, and its ring is current.
//
// Otherwise the error lists the differences.
func (c *Cluster) Agree() error {
	views := c.views()
	var lines []error
	for i := range views {
		lines = append(lines, views[i].wrong(c)...)
	}
	for len(views) > 0 {
		ring := circle(&views)
		usual := ring[0]
		for _, v := range ring {
			if count(ring, v) > count(ring, usual) {
				usual = v
			}
		}
		for _, v := range ring {
			lines = append(lines, v.differs(usual)...)
		}
	}
	if n := len(lines); n > linesMax {
		lines = append(lines[:linesMax], fmt.Errorf("and %d more differences", n-linesMax))
	}
	return errors.Join(lines...)
}

// A view is one node's ring name and member list.
type view struct {
	node    *node
	ring    string
	members map[string]membership.Member
}

func (c *Cluster) views() []view {
	var views []view
	for _, n := range c.nodes {
		if !n.runs() || n.client && !c.served(n) {
			continue
		}
		v := view{node: n, ring: n.live.RingName(), members: make(map[string]membership.Member)}
		for _, m := range n.live.Members() {
			v.members[m.ID] = m
		}
		views = append(views, v)
	}
	return views
}

// served reports whether a client can reach a node that has a ring to offer.
func (c *Cluster) served(client *node) bool {
	return slices.ContainsFunc(c.nodes, func(n *node) bool {
		return n.runs() && !n.client && n.side == client.side && (!n.live.Alone() || n.live.CheckRouting() == nil)
	})
}

// wrong returns an error for each member whose status in the view contradicts the actual
// state.
func (v *view) wrong(c *Cluster) (lines []error) {
	if n := v.node; n.client && (n.live.Alone() || n.minimum <= 1 && n.live.CheckRouting() != nil) {
		return []error{fmt.Errorf("client %s has no current ring", n.id)}
	}
	for _, n := range c.nodes {
		m, ok := v.members[n.id]
		if !ok {
			continue
		}
		away := m.Status == membership.StatusDown || m.Status == membership.StatusStopped
		switch {
		case !n.runs() && m.Status == membership.StatusUnheard: // it is never reached, and so never declared down
		case !n.runs() && !away:
			lines = append(lines, fmt.Errorf("%s sees %s as %s, but it is not running", v.node.id, n.id, m.Status))
		case n.runs() && n.side != v.node.side && !away:
			lines = append(lines, fmt.Errorf("%s sees %s as %s, but cannot reach it", v.node.id, n.id, m.Status))
		case n.runs() && n.side == v.node.side && m.Status != membership.StatusAlive:
			lines = append(lines, fmt.Errorf("%s sees %s as %s, but can reach it%s", v.node.id, n.id, m.Status, evidence(v.node.live, n.id)))
		}
	}
	return lines
}

// evidence returns the latest reason for a node's view of the member id, as a suffix for an
// error.
func evidence(c *membership.Cluster, id string) string {
	for _, e := range slices.Backward(c.Why(id).Evidence) {
		if e.Why != "" {
			return fmt.Sprintf(": %s, %v ago", e.Why, time.Since(e.Time).Round(time.Millisecond))
		}
	}
	return ""
}

// circle removes and returns the first view, and all views that must agree with it:
// transitively, those of nodes on the same side of which one lists the other.
func circle(views *[]view) []view {
	ring := []view{(*views)[0]}
	*views = (*views)[1:]
	for i := 0; i < len(ring); i++ {
		*views = slices.DeleteFunc(*views, func(v view) bool {
			met := ring[i].node.side == v.node.side && (ring[i].has(v) || v.has(ring[i]))
			if met {
				ring = append(ring, v)
			}
			return met
		})
	}
	return ring
}

func (v view) has(o view) bool {
	_, ok := v.members[o.node.id]
	return ok
}

// count returns how many views of a ring are the same as v.
func count(ring []view, v view) (n int) {
	for _, o := range ring {
		if o.differs(v) == nil {
			n++
		}
	}
	return n
}

// followsNameless reports whether v is a client's view, and o that of a standalone node without a ring name.
// A client keeps the name of its first ring.
func (v view) followsNameless(o view) bool { return v.node.client && o.ring == "" }

// differs returns an error for each difference between two views.
func (v view) differs(o view) (lines []error) {
	say := func(format string, args ...any) {
		lines = append(lines, fmt.Errorf(v.node.id+" "+format, args...))
	}
	if v.ring != o.ring && !v.followsNameless(o) && !o.followsNameless(v) {
		say("is in ring %q, but %s is in ring %q", v.ring, o.node.id, o.ring)
	}
	ids := slices.Collect(maps.Keys(v.members))
	for id := range o.members {
		if _, ok := v.members[id]; !ok {
			ids = append(ids, id)
		}
	}
	slices.SortFunc(ids, func(a, b string) int { return strings.Compare(a, b) })
	for _, id := range ids {
		mine, here := v.members[id]
		its, there := o.members[id]
		switch {
		case !here:
			say("lacks %s, which %s has", id, o.node.id)
		case !there:
			say("has %s, which %s lacks", id, o.node.id)
		case mine.Weight != its.Weight:
			say("has weight %[2]d for %[1]s, but %[3]s has %[4]d", id, mine.Weight, o.node.id, its.Weight)
		case mine.Addr != its.Addr:
			say("has %s at %s, but %s has it at %s", id, mine.Addr, o.node.id, its.Addr)
		case mine.Zone != its.Zone || !maps.Equal(mine.Meta, its.Meta):
			say("has a different zone or metadata for %s than %s", id, o.node.id)
		}
	}
	return lines
}
