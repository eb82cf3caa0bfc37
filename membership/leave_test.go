package membership_test

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/clusterluck/clusterluck/membership"
	"github.com/clusterluck/clusterluck/membership/clustertest"
	"github.com/clusterluck/clusterluck/transport/transporttest"
)

func (w *world) leave(id string) (acks int) {
	w.Helper()
	acks, err := w.Node(id).Leave(w.Context())
	w.ok(id+" leaves", err)
	return acks
}

// The JavaScript library notifies two nodes and waits for neither. If both then crash, the
// others keep the departed node permanently.
func TestLeaveSurvivesCrashOfTwoMembers(t *testing.T) {
	ring(t, 6, func(w *world) {
		if acks := w.leave("n6"); acks < 3 {
			t.Errorf("a node left a ring of six and %d confirmed it", acks)
		}
		w.Kill("n1", "n2")
		w.wantRing("n1 n2 n3 n4 n5", "n3", "n4", "n5")
		w.wantRing("n6", "n6")
	})
}

// In the JavaScript library, a node that has left stops receiving messages, so a later
// join or meet has no effect.
func TestNodeCanMeetAgainAfterLeave(t *testing.T) {
	ring(t, 3, func(w *world) {
		for range 3 {
			w.leave("n3")
			w.wantRing("n3", "n3")
			w.meet("n3", "n1")
			w.wantRing("n1 n2 n3", "n1", "n2", "n3")
		}
		w.leave("n3")
		w.ok("join", w.Node("n3").Join(w.Context(), "another"))
		w.Add("n4")
		w.meet("n4", "n3")
		w.wantRing("n3 n4", "n3", "n4")
		if err := w.Node("n3").Meet(w.Context(), "n1:7022"); !errors.Is(err, membership.ErrOtherRing) {
			t.Errorf("rings of different names met: %v", err)
		}
		w.wantRing("n1 n2", "n1", "n2")
	})
}

// If a node leaves while it is joining, the join must not complete afterward and leave a
// dead member in the ring.
func TestLeaveDuringJoin(t *testing.T) {
	join := clustertest.Config{Node: func(c *membership.Config) {
		if c.ID == "n2" {
			c.Join = []string{"n1:7022"}
		}
	}}
	for after := range 20 {
		bubble(t, join, 0, func(w *world) {
			w.Network().Change(transporttest.Any, transporttest.Any, func(f *transporttest.Faults) { f.DelayMin, f.DelayMax = 10*time.Millisecond, 10*time.Millisecond })
			w.Add("n1")
			w.Add("n2")
			elapse(time.Duration(after) * 10 * time.Millisecond)
			w.leave("n2")
			elapse(time.Minute)
			w.wantRing("n2", "n2")
			w.wantRing("n1", "n1")
		})
	}
}

// The event can still be read after Leave returns, unlike in the JavaScript library.
func TestLeaveEmitsEvents(t *testing.T) {
	ring(t, 2, func(w *world) {
		w.leave("n2")
		if left := events(w.Node("n2"), membership.Left); len(left) != 1 {
			t.Errorf("n2 emitted %+v", left)
		}
		w.WaitAgree()
		out := events(w.Node("n1"), membership.Exited)
		if len(out) != 1 || out[0].Node != "n2" || out[0].By != "n2" || out[0].Reason != "left" {
			t.Errorf("n1 emitted %+v", out)
		}
		if c := w.Node("n2"); !c.Alone() || c.RingName() != "" {
			t.Errorf("the node that left is in ring %q", c.RingName())
		}
	})
}

// In the JavaScript library, a node that has left still has the old ring on disk, and
// considers itself a member after a restart.
func TestLeaveSurvivesRestart(t *testing.T) {
	ringOnDisk(t, 3, func(w *world) {
		w.leave("n3")
		w.Restart("n3")
		elapse(time.Minute)
		w.wantRing("n3", "n3")
		w.wantRing("n1 n2", "n1", "n2")
		w.meet("n3", "n2")
		w.wantRing("n1 n2 n3", "n1", "n2", "n3")
	})
}

func TestStandaloneLeaveReturnsImmediately(t *testing.T) {
	standalone(t, 1, func(w *world) {
		start := time.Now()
		if acks := w.leave("n1"); acks != 0 || time.Since(start) > 0 {
			t.Errorf("Leave on a standalone node returned %d acknowledgments after %v", acks, time.Since(start))
		}
		if !w.Node("n1").Out() {
			t.Error("Out is false after Leave")
		}
	})
}

// A node that cannot reach the other members leaves anyway. They learn of it on their next
// contact with the node.
func TestLeaveDuringPartition(t *testing.T) {
	ring(t, 4, func(w *world) {
		w.Partition("n3")
		w.Partition("n4")
		ctx, cancel := context.WithTimeout(w.Context(), time.Second)
		defer cancel()
		if acks, err := w.Node("n3").Leave(ctx); acks != 0 || !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("Leave during a partition returned %d acknowledgments: %v", acks, err)
		}
		start := time.Now()
		if acks, err := w.Node("n4").Leave(w.Context()); acks != 0 || !errors.Is(err, membership.ErrNoAnswer) || time.Since(start) > 10*time.Second {
			t.Errorf("Leave during a partition returned %d acknowledgments after %v: %v", acks, time.Since(start), err)
		}
		w.wantRing("n3", "n3")
		w.Heal()
		elapse(time.Minute)
		w.wantRing("n1 n2", "n1", "n2")
		w.wantRing("n3", "n3")
		w.wantRing("n4", "n4")
	})
}

// Members that are down do not acknowledge a leave, and do not delay it.
func TestLeaveWithMembersDown(t *testing.T) {
	ring(t, 4, func(w *world) {
		w.Kill("n1", "n2")
		w.WaitAgree()
		start := time.Now()
		if acks := w.leave("n3"); acks != 1 || time.Since(start) > time.Second {
			t.Errorf("%d nodes confirmed it, after %v", acks, time.Since(start))
		}
		acks, err := w.Node("n4").Leave(w.Context()) // an error, since the down members may return and still list n4
		if acks != 0 || !errors.Is(err, membership.ErrNoAnswer) || time.Since(start) > 10*time.Second {
			t.Errorf("%d dead nodes confirmed it, after %v: %v", acks, time.Since(start), err)
		}
	})
}

// A node of the JavaScript library receives no messages after it is stopped and started.
func TestClosedNodeRestarts(t *testing.T) {
	ringOnDisk(t, 3, func(w *world) {
		w.ok("close", w.Node("n3").Close())
		w.WaitAgree()
		if m, _ := w.Node("n1").Member("n3"); m.Status != membership.StatusStopped {
			t.Errorf("a node that was closed is %s", m.Status)
		}
		w.Restart("n3")
		w.wantRing("n1 n2 n3", "n1", "n2", "n3")
		w.ok("update", w.Node("n3").Update(w.Context(), membership.Node{ID: "n1", Weight: 5}))
		w.WaitAgree()
		if got := weight(w.Node("n2"), "n1"); got != 5 {
			t.Errorf("an update by the restarted node arrived as weight %d, want 5", got)
		}
	})
}

// Stopped and Down mean that the node is still in the ring.
func TestFormerMemberIsNotReportedStoppedOrDown(t *testing.T) {
	ring(t, 4, func(w *world) {
		_, err := w.Node("n3").Leave(w.Context())
		w.ok("leave", err)
		w.Kill("n4")
		elapse(time.Minute)
		w.ok("remove", w.Node("n1").Remove(w.Context(), "n4"))
		elapse(time.Second)
		w.Add("n5")
		w.meet("n5", "n1")
		elapse(time.Minute)
		for id, want := range map[string]string{"n1": "down n4;", "n2": "down n4;", "n5": ""} {
			got := ""
			for _, e := range events(w.Node(id), membership.Stopped, membership.Down) {
				got += string(e.Kind) + " " + e.Node + ";"
			}
			if got != want {
				t.Errorf("%s emitted %q, want %q", id, got, want)
			}
		}
	})
}
