package membership_test

import (
	"errors"
	"testing"

	"github.com/clusterluck/clusterluck/hashring"
	"github.com/clusterluck/clusterluck/membership"
)

func TestSettingsReachAllMembers(t *testing.T) {
	ring(t, 3, func(w *world) {
		want := membership.Settings{
			Layout:    membership.Layout{Rule: hashring.Clusterluck, Points: 2, Copies: 3},
			Conflicts: membership.RemoveWins,
		}
		before := len(events(w.Node("n3"), membership.Configured))
		o := membership.Operator{Kernel: w.Node("n2").Kernel(), Node: "n1"}
		w.ok("configure", o.Configure(w.Context(), want))
		if got, err := o.Settings(w.Context()); err != nil || got != want {
			t.Errorf("n1 returned %+v, error %v", got, err)
		}
		w.WaitAgree()
		if told := len(events(w.Node("n3"), membership.Configured)); told != before+1 {
			t.Errorf("n3 emitted %d Configured events, want 1", told-before)
		}
		for _, c := range w.Nodes() {
			if ring := c.Ring().Options(); c.Settings() != want || ring.Layout != hashring.Clusterluck || ring.Points != 2 {
				t.Errorf("%s has %+v, and a ring of %v", c.ID(), c.Settings(), ring)
			}
		}
		want.Layout.Points = -1
		if err := o.Configure(w.Context(), want); !errors.Is(err, membership.ErrConfig) {
			t.Errorf("-1 points: %v", err)
		}
		if err := o.Configure(w.Context(), membership.Settings{Conflicts: 3}); !errors.Is(err, membership.ErrConfig) {
			t.Errorf("policy 3: %v", err)
		}
	})
}

// Under AddWins and RemoveWins the order of the two changes must not matter. Users choose
// by whether a wrongly removed member or a dead one is worse for them.
func TestPolicyResolvesConflicts(t *testing.T) {
	for policy, want := range map[membership.Policy]string{
		membership.LatestWins: "n1 n2 n3 x",
		membership.AddWins:    "n1 n2 n3 x y",
		membership.RemoveWins: "n1 n2 n3",
	} {
		ring(t, 3, func(w *world) {
			n1, n3 := w.Node("n1"), w.Node("n3")
			w.ok("configure", n1.Configure(w.Context(), membership.Settings{Conflicts: policy}))
			w.ok("insert", n1.Insert(w.Context(), node("x", 1), node("y", 1)))
			w.WaitAgree()
			w.Partition("n3")
			w.ok("remove", n1.Remove(w.Context(), "x"))
			w.ok("update", n1.Update(w.Context(), node("y", 2)))
			w.WaitAgree()
			w.ok("update", n3.Update(w.Context(), node("x", 2)))
			w.ok("remove", n3.Remove(w.Context(), "y"))
			w.Heal()
			w.wantRing(want, "n1", "n3")
		})
	}
}
