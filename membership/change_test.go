package membership_test

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/clusterluck/clusterluck/membership"
	"github.com/clusterluck/clusterluck/transport"
	"github.com/clusterluck/clusterluck/transport/genserver"
)

func node(id string, weight int) membership.Node {
	return membership.Node{ID: id, Addr: id + ":7022", Weight: weight}
}

func TestInsertedNodesJoinAndConnect(t *testing.T) {
	ring(t, 2, func(w *world) {
		w.Add("n3")
		w.Add("n4")
		w.ok("insert", w.Node("n1").Insert(w.Context(), node("n3", 0), node("n4", 5)))
		w.wantRing("n1 n2 n3 n4", "n1", "n2", "n3", "n4")
		for id, want := range map[string]int{"n3": membership.DefaultWeight, "n4": 5} {
			if got := weight(w.Node("n2"), id); got != want {
				t.Errorf("%s has the weight %d, want %d", id, got, want)
			}
		}
		w.wantMesh()
	})
}

// wantMesh checks that all members have a connection to each other.
func (w *world) wantMesh() {
	w.Helper()
	elapse(10 * time.Second)
	for _, c := range w.Nodes() {
		for _, m := range c.Members() {
			if p, _ := c.Kernel().Peer(m.ID); m.ID != c.ID() && !p.Connected {
				w.Errorf("%s has no connection to %s", c.ID(), m.ID)
			}
		}
	}
}

func TestInsertOfAMemberChangesNothing(t *testing.T) {
	ring(t, 2, func(w *world) {
		before := w.Node("n1").Clock()
		w.ok("insert", w.Node("n1").Insert(w.Context(), membership.Node{ID: "n2", Addr: "elsewhere:1", Weight: 9}))
		if m, _ := w.Node("n1").Member("n2"); m.Weight != membership.DefaultWeight || m.Addr != "n2:7022" {
			t.Errorf("n2 is at %s with weight %d now", m.Addr, m.Weight)
		}
		if after := w.Node("n1").Clock(); !after.Equal(before) {
			t.Errorf("the clock of the ring went from %v to %v", before, after)
		}
	})
}

func TestUpdateChangesWeightsAndInsertsUnknownNodes(t *testing.T) {
	ring(t, 3, func(w *world) {
		w.Add("n4")
		w.ok("update", w.Node("n1").Update(w.Context(), membership.Node{ID: "n2", Weight: 30}, node("n4", 2)))
		w.wantRing("n1 n2 n3 n4", "n3", "n4")
		for id, want := range map[string]int{"n1": 3, "n2": 30, "n3": 3, "n4": 2} {
			if got := weight(w.Node("n3"), id); got != want {
				t.Errorf("%s has the weight %d, want %d", id, got, want)
			}
		}
		for _, s := range w.Node("n3").Ring().Ownership() {
			if s.ID == "n2" && s.Fraction < 0.6 {
				t.Errorf("a node of 30 parts in 38 owns %.0f %% of the keys", 100*s.Fraction)
			}
		}
	})
}

// The address may have been mistyped, or the node may have moved while it was down.
func TestUpdateCorrectsMemberAddress(t *testing.T) {
	standalone(t, 3, func(w *world) {
		w.meet("n1", "n2")
		w.ok("insert", w.Node("n1").Insert(w.Context(), membership.Node{ID: "n3", Addr: "elsewhere:7022"}))
		elapse(time.Minute)
		w.ok("update", w.Node("n2").Update(w.Context(), node("n3", 0)))
		elapse(time.Minute)
		w.wantRing("n1 n2 n3", "n1", "n2", "n3")
	})
}

// The JavaScript library does not notify a removed node, which keeps its ring and its
// connections, and can still send messages.
func TestRemovedNodesAreNotifiedAndDisconnected(t *testing.T) {
	ring(t, 4, func(w *world) {
		if took := w.since(func() { w.ok("remove", w.Node("n1").Remove(w.Context(), "n3", "n4")) }); took > 50*time.Millisecond {
			t.Errorf("the removed nodes were notified after %v", took)
		}
		w.wantRing("n1 n2", "n1", "n2")
		w.wantRing("n3", "n3")
		w.wantRing("n4", "n4")
		out := events(w.Node("n3"), membership.Ousted)
		if len(out) != 1 || out[0].By != "n1" || out[0].Reason != "removed" {
			t.Errorf("n3 emitted %+v", out)
		}
		elapse(10 * time.Second)
		for _, c := range w.Nodes() {
			for _, p := range c.Kernel().Peers() {
				if _, member := c.Member(p.ID); p.Connected && !member {
					t.Errorf("%s is connected to %s", c.ID(), p.ID)
				}
			}
		}
		err := genserver.Cast(w.Context(), w.Node("n3").Kernel(), "any@n1", "event", 1)
		if !errors.Is(err, transport.ErrUnknownNode) {
			t.Errorf("a removed node sends to a member: %v", err)
		}
	})
}

func TestRemovingUnknownNodeChangesNothing(t *testing.T) {
	ring(t, 2, func(w *world) {
		before := w.Node("n1").Clock()
		w.ok("remove", w.Node("n1").Remove(w.Context(), "nobody"))
		if after := w.Node("n1").Clock(); !after.Equal(before) {
			t.Errorf("the clock of the ring went from %v to %v", before, after)
		}
	})
}

// The JavaScript library allows this, and the node then considers itself a member of a
// ring that no longer lists it.
func TestNodeCannotRemoveItself(t *testing.T) {
	ring(t, 2, func(w *world) {
		if err := w.Node("n1").Remove(w.Context(), "n2", "n1"); !errors.Is(err, membership.ErrSelf) {
			t.Errorf("n1 removed itself: %v", err)
		}
		w.wantRing("n1 n2", "n1", "n2")
	})
}

func TestInvalidWeightsAreRejected(t *testing.T) {
	ring(t, 2, func(w *world) {
		for _, weight := range []int{-1, membership.MaxWeight + 1} {
			for what, f := range map[string]func() error{
				"insert": func() error { return w.Node("n1").Insert(w.Context(), node("n3", weight)) },
				"update": func() error { return w.Node("n1").Update(w.Context(), node("n2", weight)) },
			} {
				if err := f(); !errors.Is(err, membership.ErrConfig) {
					t.Errorf("%s with the weight %d: %v", what, weight, err)
				}
			}
		}
		w.wantRing("n1 n2", "n1", "n2")
	})
}

// The JavaScript library keeps the whole ring of the last writer, and lost one of the two
// nodes in each of 100 runs.
func TestConcurrentInsertsAreBothKept(t *testing.T) {
	ring(t, 4, func(w *world) {
		together(
			func() { w.ok("insert", w.Node("n1").Insert(w.Context(), node("x", 0))) },
			func() { w.ok("insert", w.Node("n3").Insert(w.Context(), node("y", 0))) },
		)
		w.wantRing("n1 n2 n3 n4 x y", "n1", "n2", "n3", "n4")
	})
}

// The JavaScript library discards the changes of one side, and disconnects the nodes that
// this side inserted.
func TestChangesOnBothSidesOfPartitionSurvive(t *testing.T) {
	ring(t, 4, func(w *world) {
		w.Partition("n3", "n4")
		w.WaitAgree()
		w.Add("x")
		w.meet("x", "n1")
		w.ok("remove", w.Node("n3").Remove(w.Context(), "n2"))
		w.ok("update", w.Node("n4").Update(w.Context(), membership.Node{ID: "n1", Weight: 8}))
		w.WaitAgree()
		w.Heal()
		w.wantRing("n1 n3 n4 x", "n1", "n3", "n4", "x")
		w.wantRing("n2", "n2")
		if got := weight(w.Node("x"), "n1"); got != 8 {
			t.Errorf("the weight that the other side gave is %d, want 8", got)
		}
	})
}

// Conflicting concurrent changes resolve the same way on every member, and every member
// emits a Conflict event.
func TestConflictsResolveIdenticallyAndEmitEvents(t *testing.T) {
	for round := range 10 {
		ring(t, 4, func(w *world) {
			for i, id := range []string{"n1", "n3"} { // both writers have an earlier operation on n4
				w.ok("update", w.Node(id).Update(w.Context(), membership.Node{ID: "n4", Weight: 10 + i}))
				w.WaitAgree()
			}
			together(
				func() { w.ok("remove", w.Node("n1").Remove(w.Context(), "n4")) },
				func() { w.ok("update", w.Node("n3").Update(w.Context(), membership.Node{ID: "n4", Weight: 5})) },
			)
			w.WaitAgree()
			first := ids(w.Node("n1"))
			for _, id := range []string{"n1", "n2", "n3"} {
				told := events(w.Node(id), membership.Conflict)
				if len(told) != 1 || told[0].Node != "n4" {
					t.Errorf("round %d: %s emitted %+v", round, id, told)
				}
				if got := ids(w.Node(id)); got != first {
					t.Errorf("round %d: n1 has %q, %s has %q", round, first, id, got)
				}
			}
		})
	}
}

// The members take turns changing the ring, each as soon as it has received the previous
// change. The JavaScript library treats most of these changes as concurrent, and orders
// them by wall clock.
func TestCausallyLaterChangesWin(t *testing.T) {
	ring(t, 4, func(w *world) {
		for round := range 25 {
			at := w.Node(fmt.Sprintf("n%d", 1+round%3))
			if round%2 == 0 {
				w.ok("remove", at.Remove(w.Context(), "x"))
			} else {
				w.ok("insert", at.Insert(w.Context(), node("x", round)))
			}
			w.WaitAgree()
			if m, there := w.Node("n4").Member("x"); there != (round%2 == 1) || there && m.Weight != round {
				t.Fatalf("after change %d n4 has x: %t, %+v", round, there, m)
			}
		}
		if told := events(w.Node("n4"), membership.Conflict); len(told) > 0 {
			t.Errorf("changes that knew of each other are conflicts: %+v", told)
		}
	})
}

// Inserting a node does not insert the other members of that node's ring.
func TestInsertIsNotTransitive(t *testing.T) {
	standalone(t, 4, func(w *world) {
		w.meet("n1", "n2")
		w.meet("n3", "n4")
		w.ok("insert", w.Node("n1").Insert(w.Context(), node("n3", 0)))
		elapse(time.Minute)
		for _, id := range []string{"n1", "n2"} {
			if got := ids(w.Node(id)); strings.Contains(got, "n4") {
				t.Errorf("n3 was inserted, and %s has %s", id, got)
			}
		}
	})
}

func TestNodesAgreeOnAnInsertedNodeThatIsNotRunning(t *testing.T) {
	ring(t, 2, func(w *world) {
		w.Add("n3")
		w.Kill("n3")
		w.ok("insert", w.Node("n1").Insert(w.Context(), node("n3", 0)))
		w.wantRing("n1 n2 n3", "n1", "n2")
	})
}
