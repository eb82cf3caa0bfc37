package membership_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/clusterluck/clusterluck/membership"
	"github.com/clusterluck/clusterluck/membership/clustertest"
	"github.com/clusterluck/clusterluck/transport/genserver"
	"github.com/clusterluck/clusterluck/transport/transporttest"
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

// wantZone waits for the ring to come to rest, and checks the zone that every member has for a node.
func (w *world) wantZone(id, want string) {
	w.Helper()
	elapse(time.Minute)
	w.WaitAgree()
	for _, c := range w.Nodes() {
		if n, ok := c.Ring().Get(id); !ok || n.Zone != want {
			w.Errorf("the ring of %s has %+v for %s, want the zone %q", c.ID(), n, id, want)
		}
	}
}

func TestInsertedNodeGetsItsConfiguredZone(t *testing.T) {
	n4 := membership.Node{ID: "n4", Addr: "n4:7022", Weight: 5}
	insert := func(w *world) { w.ok("insert", w.Node("n1").Insert(w.Context(), n4)) }
	join := func(w *world) {
		w.Add("n4")
		w.meet("n4", "n1")
		w.WaitAgree()
	}
	remove := func(w *world) { w.ok("remove", w.Node("n1").Remove(w.Context(), "n4")) }
	leave := func(w *world) {
		_, err := w.Node("n4").Leave(w.Context())
		w.ok("leave", err)
	}
	evict := func(w *world) { w.ok("evict", w.Node("n1").Evict(w.Context(), "n4")) }
	update := func(w *world) { w.ok("update", w.Node("n1").Update(w.Context(), membership.Node{ID: "n4", Weight: 7})) }
	start := func(w *world) { w.Add("n4") }
	kill := func(w *world) { w.Kill("n4") }
	restart := func(w *world) { w.Restart("n4") }
	wait := func(*world) { elapse(time.Minute) }

	for name, steps := range map[string][]func(*world){
		"running":                    {start, insert},
		"started later":              {insert, wait, start},
		"reweighted before it runs":  {insert, update, wait, start},
		"after a leave":              {join, leave, wait, insert},
		"after a removal":            {join, remove, wait, insert},
		"after a removal and a stop": {join, remove, wait, kill, insert, wait, restart},
		"removed while it was down":  {join, kill, remove, insert, wait, restart},
		"evicted while it was down":  {join, kill, wait, evict, insert, wait, restart},
	} {
		for _, disk := range []bool{false, true} {
			t.Run(fmt.Sprintf("%s/disk=%t", name, disk), func(t *testing.T) {
				configure := func(c *membership.Config) {
					c.Zone = zoneOf(c.ID)
					if !disk {
						c.Dir = ""
					}
				}
				bubble(t, clustertest.Config{Node: configure}, 3, func(w *world) {
					for _, step := range steps {
						step(w)
					}
					w.wantZone("n4", zoneOf("n4"))
					if got := weight(w.Node("n2"), "n4"); got < n4.Weight {
						t.Errorf("n4 has the weight %d, want the operator's", got)
					}
				})
			})
		}
	}
}

// The Welcome of a large ring has only some of its members.
func TestInsertedNodeGetsItsZoneInALargeRing(t *testing.T) {
	bubble(t, clustertest.Config{Node: withZones}, 1, func(w *world) {
		n1 := w.Node("n1")
		var absent []membership.Node
		for i := range 2000 {
			absent = append(absent, membership.Node{ID: fmt.Sprint("absent", i), Addr: "absent:1", Weight: 1})
		}
		w.ok("insert", n1.Insert(w.Context(), append(absent, membership.Node{ID: "n2", Addr: w.Add("n2").Addr()})...))
		w.ok("link", link(w.Context(), w.Node("n2"), n1))
		elapse(5 * time.Second)
		if m, _ := n1.Member("n2"); m.Zone != zoneOf("n2") {
			t.Errorf("n2 is in the zone %q, want %q", m.Zone, zoneOf("n2"))
		}
	})
}

// link opens a connection without a meeting.
func link(ctx context.Context, from, to *membership.Cluster) error {
	_, err := from.Kernel().Connect(ctx, to.Addr())
	return err
}

// The operator acts on the insertion at any moment before the node's declaration arrives.
func TestDeclaredZoneUndoesNoChangeOfAnOperator(t *testing.T) {
	const latency = 100 * time.Millisecond
	race := func(t *testing.T, change membership.Changes, check func(*world)) {
		for delay := latency / 2; delay < 4*latency; delay += latency {
			bubble(t, clustertest.Config{Node: withZones}, 1, func(w *world) {
				n1, n2 := w.Node("n1"), w.Add("n2")
				slow := transporttest.Faults{DelayMin: latency, DelayMax: latency}
				w.Network().Set("n1", "n2", slow)
				w.Network().Set("n2", "n1", slow)
				w.ok("link", link(w.Context(), n1, n2))
				w.ok("insert", n1.Insert(w.Context(), membership.Node{ID: "n2", Addr: n2.Addr()}))
				elapse(delay)
				p, err := n1.Plan(change)
				w.ok("plan", err)
				w.ok("commit", p.Commit(w.Context()))
				elapse(time.Minute)
				check(w)
			})
		}
	}

	race(t, membership.Changes{Remove: []string{"n2"}}, func(w *world) { w.wantRing("n1", "n1") })
	race(t, membership.Changes{Update: []membership.Node{{ID: "n2", Zone: "cellar"}}}, func(w *world) { w.wantZone("n2", "cellar") })
	race(t, membership.Changes{Update: []membership.Node{{ID: "n2", Weight: 7}}}, func(w *world) {
		w.wantZone("n2", zoneOf("n2"))
		if got := weight(w.Node("n1"), "n2"); got != 7 {
			w.Errorf("n2 has the weight %d, want 7", got)
		}
	})
}

// The declaration loses to a concurrent update, and is repeated. Neither step invalidates a plan.
func TestRepeatedDeclarationInvalidatesNoPlan(t *testing.T) {
	const latency = 100 * time.Millisecond
	for delay := latency / 2; delay < 4*latency; delay += latency {
		bubble(t, clustertest.Config{Node: withZones}, 1, func(w *world) {
			n1, n2 := w.Node("n1"), w.Add("n2")
			slow := transporttest.Faults{DelayMin: latency, DelayMax: latency}
			w.Network().Set("n1", "n2", slow)
			w.Network().Set("n2", "n1", slow)
			w.ok("link", link(w.Context(), n1, n2))
			w.ok("insert", n1.Insert(w.Context(), membership.Node{ID: "n2", Addr: n2.Addr()}))
			elapse(delay)
			w.ok("update", n1.Update(w.Context(), membership.Node{ID: "n2", Weight: 7}))

			p, err := n1.Plan(membership.Changes{Remove: []string{"n2"}})
			w.ok("plan", err)
			w.wantZone("n2", zoneOf("n2"))
			w.ok("commit", p.Commit(w.Context()))
		})
	}
}

// A script that plans its next change right after an insertion must not fail because of the declaration.
func TestDeclaredZoneInvalidatesNoPlan(t *testing.T) {
	remove := membership.Changes{Remove: []string{"n2"}}
	for _, tt := range []struct {
		name      string
		meanwhile []membership.Node // the updates between the plan and the declarations
		want      error
	}{
		{"only declarations", nil, nil},
		{"an operator's zone", []membership.Node{{ID: "n3", Zone: "cellar"}}, membership.ErrChanged},
		{"an operator's weight", []membership.Node{{ID: "n3", Weight: 7}}, membership.ErrChanged},
		{"a new member", []membership.Node{{ID: "n5", Addr: "n5:7022"}}, membership.ErrChanged},
	} {
		for _, remote := range []bool{false, true} {
			t.Run(fmt.Sprintf("%s/remote=%t", tt.name, remote), func(t *testing.T) {
				bubble(t, clustertest.Config{Node: withZones}, 2, func(w *world) {
					ctx, n1 := w.Context(), w.Node("n1")
					w.ok("insert", n1.Insert(ctx, membership.Node{ID: "n3", Addr: "n3:7022"}, membership.Node{ID: "n4", Addr: "n4:7022"}))
					state := n1.State()
					plan, err := n1.Plan(remove)
					w.ok("plan", err)

					if tt.meanwhile != nil {
						w.ok("update", n1.Update(ctx, tt.meanwhile...))
					}
					for _, id := range []string{"n3", "n4"} {
						w.Add(id)
						elapse(time.Minute)
					}
					if m, _ := n1.Member("n4"); m.Zone != zoneOf("n4") {
						t.Fatalf("n4 is in the zone %q, want %q", m.Zone, zoneOf("n4"))
					}

					if remote {
						err = membership.Operator{Kernel: w.Node("n3").Kernel(), Node: "n1"}.Commit(ctx, remove, state)
					} else {
						err = plan.Commit(ctx)
					}
					if !errors.Is(err, tt.want) || n1.Ring().Has("n2") != (tt.want != nil) {
						t.Errorf("got %v and the ring %v, want %v", err, n1.Ring(), tt.want)
					}
					if err := plan.Commit(ctx); !errors.Is(err, membership.ErrChanged) {
						t.Errorf("a second commit returns %v, want ErrChanged", err)
					}
				})
			})
		}
	}
}

// A node with a directory saves its declaration before that takes effect. A commit on that node
// may arrive before, during or right after the save.
func TestOwnDeclarationInvalidatesNoPlan(t *testing.T) {
	durable := func(c *membership.Config) { c.Zone = zoneOf(c.ID) }
	for range 10 {
		bubble(t, clustertest.Config{Node: durable}, 1, func(w *world) {
			ctx, n1, n2 := w.Context(), w.Node("n1"), w.Add("n2")
			committed := make(chan error)
			go func() {
				for updated := n2.Updated(); !n2.Ring().Has("n1"); updated = n2.Updated() {
					<-updated
				}
				plan, err := n2.Plan(membership.Changes{Update: []membership.Node{{ID: "n2", Weight: 7}}})
				if err == nil {
					err = plan.Commit(ctx)
				}
				committed <- err
			}()
			w.ok("insert", n1.Insert(ctx, membership.Node{ID: "n2", Addr: n2.Addr()}))
			w.ok("commit", <-committed)

			w.wantZone("n2", zoneOf("n2"))
			if m, _ := n1.Member("n2"); m.Weight != 7 {
				w.Errorf("n2 has the weight %d, want 7", m.Weight)
			}
		})
	}
}

// A release that ignored the zone of an inserted node has left such members behind.
func TestRestartDeclaresNoZone(t *testing.T) {
	for _, disk := range []bool{false, true} {
		t.Run(fmt.Sprint("disk=", disk), func(t *testing.T) {
			zone := ""
			configure := func(c *membership.Config) {
				c.Zone = zone
				if !disk {
					c.Dir = ""
				}
			}
			bubble(t, clustertest.Config{Node: configure}, 2, func(w *world) {
				w.ok("insert", w.Node("n1").Insert(w.Context(), membership.Node{ID: "n3", Addr: w.Add("n3").Addr()}))
				w.wantZone("n3", "")
				zone = "east"
				w.Restart("n3")
				w.wantZone("n3", "")
				w.ok("update", w.Node("n1").Update(w.Context(), membership.Node{ID: "n3", Weight: 7}))
				w.wantZone("n3", "")
			})
		})
	}
}
