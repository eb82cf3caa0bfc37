package membership_test

import (
	"context"
	"fmt"
	"slices"
	"testing"

	"github.com/clusterluck/clusterluck/membership"
	"github.com/clusterluck/clusterluck/membership/clustertest"
	"github.com/clusterluck/clusterluck/transport/genserver"
)

// zoneOf assigns the six nodes of these tests to two racks, three to each.
func zoneOf(id string) string { return "rack " + string('1'+(id[1]-'1')%2) }

func withZones(c *membership.Config) {
	c.Dir, c.Zone = "", zoneOf(c.ID)
}

// Every key must keep a replica when one rack fails.
func TestCopiesAreSpreadOverZones(t *testing.T) {
	bubble(t, clustertest.Config{Node: withZones}, 6, func(w *world) {
		w.WaitAgree()
		for i := range 200 {
			key := fmt.Sprint("key ", i)
			owners := w.Node("n1").Owners(key, 3)
			if len(owners) != 3 || owners[0] != w.Node("n1").Owner(key) || zoneOf(owners[0]) == zoneOf(owners[1]) {
				t.Fatalf("%s belongs to %v", key, owners)
			}
			for _, c := range w.Nodes() {
				if got := c.Owners(key, 3); !slices.Equal(got, owners) {
					t.Fatalf("%s belongs to %v, and to %v for %s", key, owners, got, c.ID())
				}
			}
		}
	})
}

func TestBalancedOwnersSplitEvenlyBetweenZones(t *testing.T) {
	bubble(t, clustertest.Config{Node: withZones}, 6, func(w *world) {
		w.WaitAgree()
		for i := range 200 {
			key := fmt.Sprint("key ", i)
			owners, counts := w.Node("n1").BalancedOwners(key, 4), make(map[string]int)
			for _, id := range owners {
				counts[zoneOf(id)]++
			}
			if counts["rack 1"] != 2 || counts["rack 2"] != 2 || !slices.Equal(owners[:2], w.Node("n2").Owners(key, 2)) {
				t.Fatalf("%s belongs to %v, want two members of each rack, starting with those of Owners", key, owners)
			}
			remote, err := membership.Operator{Kernel: w.Node("n1").Kernel(), Node: "n2"}.BalancedOwners(w.Context(), key, 4)
			if err != nil || !slices.Equal(remote, owners) {
				t.Fatalf("%s belongs to %v, but to %v for an operator (%v)", key, owners, remote, err)
			}
		}
	})
}

// Only the last replica has the server, so the call must try exactly that list.
func TestBalancedCallsFailOverAlongBalancedOwners(t *testing.T) {
	bubble(t, clustertest.Config{Node: withZones}, 6, func(w *world) {
		w.WaitAgree()
		n1 := w.Node("n1")
		k := membership.KeyCall{Key: "k", Server: "store", Event: "get", Value: 0, Copies: 4}
		for slices.Contains(n1.Owners(k.Key, 4), n1.BalancedOwners(k.Key, 4)[3]) {
			k.Key += "k"
		}
		s, err := genserver.Start(w.Node(n1.BalancedOwners(k.Key, 4)[3]).Kernel(), k.Server, func(_ context.Context, s *genserver.Server) error {
			genserver.Handle(s, "get", func(context.Context, genserver.From, int) (int, error) { return 1, nil })
			return nil
		})
		w.ok("start a server", err)
		defer s.Kill()
		for _, k.Balanced = range []bool{false, true} {
			if _, err := membership.CallKey[int](w.Context(), n1, k); (err == nil) != k.Balanced {
				t.Errorf("with Balanced %t, CallKey = %v", k.Balanced, err)
			}
		}
	})
}

// An operator can set a node's zone on insertion, and change it later.
func TestInsertAndUpdateSetZone(t *testing.T) {
	bubble(t, clustertest.Config{Node: withZones}, 2, func(w *world) {
		n1, n2 := w.Node("n1"), w.Node("n2")
		want := func(id, zone string) {
			t.Helper()
			w.WaitAgree()
			if m, _ := n2.Member(id); m.Zone != zone {
				t.Errorf("%s is in zone %q, want %q", id, m.Zone, zone)
			}
			if n, _ := n2.Ring().Get(id); n.Zone != zone {
				t.Errorf("the ring has %s in zone %q, want %q", id, n.Zone, zone)
			}
		}
		want("n1", "rack 1")
		w.ok("insert", n1.Insert(w.Context(), membership.Node{ID: "x", Addr: "x:1", Zone: "rack 9"}))
		want("x", "rack 9")
		w.ok("update the weight", n1.Update(w.Context(), membership.Node{ID: "x", Weight: 7}))
		want("x", "rack 9")
		w.ok("update the zone", n1.Update(w.Context(), membership.Node{ID: "x", Zone: "rack 8"}))
		want("x", "rack 8")
		p, err := n1.Plan(membership.Changes{Remove: []string{"x"}})
		w.ok("plan", err)
		w.ok("commit", p.Commit(w.Context()))
		w.ok("revert", p.Revert(w.Context()))
		want("x", "rack 8")
	})
}
