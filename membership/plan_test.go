package membership_test

import (
	"errors"
	"testing"
	"time"

	"github.com/clusterluck/clusterluck/hashring"
	"github.com/clusterluck/clusterluck/internal/testenv"
	"github.com/clusterluck/clusterluck/membership"
	"github.com/clusterluck/clusterluck/membership/clustertest"
)

// A change that is still being saved is not visible yet, but it already invalidates other
// plans.
func TestOnlyOneOfTwoConcurrentPlansCommits(t *testing.T) {
	ringOnDisk(t, 2, func(w *world) {
		c := w.Node("n1")
		plan := func(id string) *membership.Plan {
			p, err := c.Plan(membership.Changes{Insert: []membership.Node{node(id, 1)}})
			w.ok("plan", err)
			return p
		}
		x, y := plan("x"), plan("y")
		var errX, errY error
		together(func() { errX = x.Commit(w.Context()) }, func() { errY = y.Commit(w.Context()) })
		if errors.Is(errX, membership.ErrChanged) == errors.Is(errY, membership.ErrChanged) || len(c.Members()) != 3 {
			t.Errorf("the ring has %s; errors: %v; %v", ids(c), errX, errY)
		}
	})
}

func TestRevertOfUncommittedPlanChangesNothing(t *testing.T) {
	ring(t, 2, func(w *world) {
		c := w.Node("n1")
		p, err := c.Plan(membership.Changes{Insert: []membership.Node{node("x", 1)}})
		w.ok("plan", err)
		w.ok("insert", w.Node("n2").Insert(w.Context(), node("x", 1)))
		elapse(time.Second)
		if err := p.Commit(w.Context()); !errors.Is(err, membership.ErrChanged) {
			t.Errorf("commit: %v, want ErrChanged", err)
		}
		w.ok("revert", p.Revert(w.Context()))
		w.wantRing("n1 n2 x", "n1", "n2")
	})
}

func TestRevertRestoresWeightAfterLaterChange(t *testing.T) {
	ring(t, 2, func(w *world) {
		c := w.Node("n1")
		w.ok("insert", c.Insert(w.Context(), node("x", 7)))
		w.WaitAgree()
		p, err := c.Plan(membership.Changes{Remove: []string{"x"}})
		w.ok("plan", err)
		w.ok("commit", p.Commit(w.Context()))
		w.ok("insert", c.Insert(w.Context(), membership.Node{ID: "x", Addr: "moved:7022", Weight: 2}))
		w.ok("revert", p.Revert(w.Context()))
		w.WaitAgree()
		for _, id := range []string{"n1", "n2"} {
			if m, _ := w.Node(id).Member("x"); m.Weight != 7 || m.Addr != "moved:7022" {
				t.Errorf("%s has x with %+v, want the weight 7 that it had before the plan, and the new address", id, m)
			}
		}
	})
}

// A node without a weight gets the ring's default, and the plan must predict that.
func TestPlanPredictsMovedKeys(t *testing.T) {
	layout := clustertest.Config{Node: func(c *membership.Config) { c.Dir, c.Layout.Weight = "", 9 }}
	for _, n := range []int{1, 2} { // a standalone node has only its own settings
		bubble(t, layout, n, func(w *world) {
			c := w.Node("n1")
			before := c.Ring()
			p, err := c.Plan(membership.Changes{Insert: []membership.Node{node("x", 0)}})
			w.ok("plan", err)
			w.ok("commit", p.Commit(w.Context()))
			moved, err := hashring.Diff(before, c.Ring())
			w.ok("compare", err)
			if p.Delta.Moved != moved.Moved {
				t.Errorf("in a ring of %d, %v of all keys were to move, and %v did", n, p.Delta.Moved, moved.Moved)
			}
		})
	}
}

// Changes that are made concurrently with Plan must not appear in its delta.
func TestEmptyPlanMovesNoKeys(t *testing.T) {
	ring(t, 1, func(w *world) {
		c := w.Node("n1")
		together(
			func() {
				for i := range testenv.Size(100, 500, 500) {
					w.ok("update", c.Update(w.Context(), node("x", 1+i%9)))
				}
			},
			func() {
				for range testenv.Size(1000, 5000, 5000) {
					p, err := c.Plan(membership.Changes{})
					w.ok("plan", err)
					if p.Delta.Moved > 0 {
						t.Errorf("%v of all keys are to move", p.Delta.Moved)
						return
					}
				}
			},
		)
	})
}
