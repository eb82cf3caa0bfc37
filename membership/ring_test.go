package membership_test

import (
	"fmt"
	"maps"
	"slices"
	"testing"
	"time"

	"github.com/clusterluck/clusterluck/hashring"
	"github.com/clusterluck/clusterluck/membership"
	"github.com/clusterluck/clusterluck/membership/clustertest"
)

// A member's ring must equal the ring that package hashring builds from the same nodes.
func TestRingMatchesHashringOfMembers(t *testing.T) {
	layouts := map[string]struct {
		membership.Layout
		want hashring.Options
	}{
		"default":     {membership.Layout{}, hashring.Options{Points: 54}},
		"clusterluck": {membership.Layout{Rule: hashring.Clusterluck}, hashring.Options{Layout: hashring.Clusterluck}},
		"points":      {membership.Layout{Points: 7}, hashring.Options{Points: 7}},
	}
	for name, layout := range layouts {
		t.Run(name, func(t *testing.T) {
			configure := clustertest.Config{Node: func(c *membership.Config) { c.Dir, c.Layout = "", layout.Layout }}
			bubble(t, configure, 4, func(w *world) {
				w.ok("update", w.Node("n1").Update(w.Context(), membership.Node{ID: "n2", Weight: 5}))
				w.ok("remove", w.Node("n2").Remove(w.Context(), "n3"))
				w.WaitAgree()
				want, err := hashring.New(layout.want, hashring.Node{ID: "n1", Weight: 3}, hashring.Node{ID: "n2", Weight: 5}, hashring.Node{ID: "n4", Weight: 3})
				if err != nil {
					t.Fatal(err)
				}
				for _, c := range []string{"n1", "n2", "n4"} {
					if got := w.Node(c).Ring(); got.Fingerprint() != want.Fingerprint() {
						t.Errorf("%s has the ring %v of %v", c, got.Options(), slices.Collect(got.Nodes()))
					}
				}
				alone := w.Node("n3").Ring()
				if alone.Len() != 1 || alone.Options() != want.Options() {
					t.Errorf("the node that is alone has the ring %v of %d nodes", alone.Options(), alone.Len())
				}
			})
		})
	}
}

func TestLookupsAllocateNothing(t *testing.T) {
	ring(t, 3, func(w *world) {
		n := w.Node("n1")
		n.Owner("key")
		if allocs := testing.AllocsPerRun(100, func() { n.Owner("key") }); allocs != 0 {
			t.Errorf("Owner allocates %v times", allocs)
		}
	})
}

// The cached ring must be replaced even if Ring is not called between leaving one cluster
// and joining the next.
func TestRingIsRebuiltAfterSwitchingClusters(t *testing.T) {
	ring(t, 3, func(w *world) {
		c := w.Node("n3")
		c.Ring()
		w.Add("x")
		_, err := c.Leave(w.Context())
		w.ok("leave", err)
		w.meet("n3", "x")
		want, err := hashring.New(c.Ring().Options(), hashring.Node{ID: "n3", Weight: 3}, hashring.Node{ID: "x", Weight: 3})
		w.ok("make the ring of n3 and x", err)
		if got := c.Ring(); got.Fingerprint() != want.Fingerprint() {
			t.Errorf("n3 is in a ring with x, and has that of %v", slices.Collect(got.Nodes()))
		}
	})
}

func TestFindOwnersMatchesOwners(t *testing.T) {
	ring(t, 4, func(w *world) {
		c := w.Node("n1")
		for i := range 50 {
			key := fmt.Sprint("key ", i)
			owner := c.FindOwner(key)
			if owner.ID != c.Owner(key) || owner.Addr != owner.ID+":7022" || owner.Status != membership.StatusAlive {
				t.Errorf("%s belongs to %s, and is found at %+v", key, c.Owner(key), owner)
			}
			for n, want := range map[int]int{-1: 0, 0: 0, 1: 1, 3: 3, 9: 4} {
				var got []string
				for _, m := range c.FindOwners(key, n) {
					if got = append(got, m.ID); m.Addr != m.ID+":7022" {
						t.Errorf("copy of %s on %+v", key, m)
					}
				}
				if len(got) != want || !slices.Equal(got, c.Owners(key, n)) || want > 0 && got[0] != owner.ID {
					t.Errorf("%d copies of %s, which %s owns, are on %v", n, key, owner.ID, got)
				}
			}
		}
	})
}

// Each side of a partition can make a change that is within the point limit, while the two
// together exceed it.
func TestRingBeyondPointLimitCanBeRepaired(t *testing.T) {
	ring(t, 2, func(w *world) {
		n1, n2 := w.Node("n1"), w.Node("n2")
		before, last := n1.Settings(), n1.Ring()
		w.Partition("n2")
		w.ok("configure", n1.Configure(w.Context(), membership.Settings{Layout: membership.Layout{Points: 1 << 15}}))
		w.ok("update", n2.Update(w.Context(), node("n2", 10_000)))
		w.Heal()
		elapse(10 * time.Second)
		if got := n1.Ring(); !got.Equal(last) {
			t.Errorf("beyond the point limit, Ring() = %v, want the last valid ring, %v", got, last)
		}
		w.ok("configure again", n1.Configure(w.Context(), before))
		if got := maps.Collect(n1.Ring().Weights())["n2"]; got != 10_000 {
			t.Errorf("after the repair, n2 has weight %d, want 10000", got)
		}
	})
}
