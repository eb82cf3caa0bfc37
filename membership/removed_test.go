package membership_test

import (
	"errors"
	"io"
	"log/slog"
	"sync/atomic"
	"testing"
	"time"

	"github.com/clusterluck/clusterluck/membership"
	"github.com/clusterluck/clusterluck/membership/clustertest"
)

// In the JavaScript library, the next change by a removed node restores that node, and
// drops every node that has joined since.
func TestChangesByRemovedNodeAreIgnored(t *testing.T) {
	ring(t, 4, func(w *world) {
		w.Partition("n4") // so that it does not learn of its removal
		w.WaitAgree()
		w.ok("remove", w.Node("n1").Remove(w.Context(), "n4"))
		w.Add("late")
		w.Heal()
		w.Partition("n4")
		w.meet("late", "n1")
		exile := w.Node("n4")
		w.ok("insert", exile.Insert(w.Context(), node("x", 0)))
		w.ok("remove", exile.Remove(w.Context(), "n2"))
		w.ok("update", exile.Update(w.Context(), membership.Node{ID: "n3", Weight: 9}))
		w.Heal()
		w.wantRing("late n1 n2 n3", "n1", "n2", "n3", "late")
		w.wantRing("n4", "n4")
		if got := weight(w.Node("n1"), "n3"); got != membership.DefaultWeight {
			t.Errorf("a removed node gave n3 the weight %d", got)
		}
	})
}

// In the JavaScript library, a meet with a node that was removed while it was down fails
// until the other node restarts.
func TestRemovedNodeRejoinsByMeet(t *testing.T) {
	ring(t, 3, func(w *world) {
		for _, from := range []string{"n3 n1", "n2 n3"} {
			w.Kill("n3")
			w.WaitAgree()
			w.ok("remove", w.Node("n1").Remove(w.Context(), "n3"))
			w.wantRing("n1 n2", "n1", "n2")
			w.Restart("n3")
			elapse(time.Minute)
			w.wantRing("n3", "n3")
			w.meet(from[:2], from[3:])
			w.wantRing("n1 n2 n3", "n1", "n2", "n3")
		}
	})
}

func TestRemovedNodeRejoinsByInsert(t *testing.T) {
	ring(t, 3, func(w *world) {
		w.ok("remove", w.Node("n1").Remove(w.Context(), "n3"))
		w.wantRing("n3", "n3")
		w.ok("insert", w.Node("n2").Insert(w.Context(), node("n3", 0)))
		w.wantRing("n1 n2 n3", "n1", "n2", "n3")
	})
}

// In the JavaScript library, the node restarts from its file and considers itself a
// member, although no other node does.
func TestNodeRemovedWhileDownIsNotifiedOnRestart(t *testing.T) {
	ringOnDisk(t, 3, func(w *world) {
		w.Kill("n3")
		w.WaitAgree()
		w.ok("remove", w.Node("n1").Remove(w.Context(), "n3"))
		elapse(time.Hour)
		back := w.Restart("n3")
		if got := ids(back); got != "n1 n2 n3" {
			t.Errorf("before contacting any member, n3 has the ring %q", got)
		}
		w.wantRing("n3", "n3")
		w.wantRing("n1 n2", "n1", "n2")
		if out := events(back, membership.Ousted); len(out) != 1 || out[0].By != "n1" {
			t.Errorf("n3 emitted %+v", out)
		}
		w.Kill("n3")
		if back = w.Restart("n3"); !back.Out() || w.Node("n1").Out() {
			t.Errorf("after a restart n3 is out: %v, and n1: %v", back.Out(), w.Node("n1").Out())
		}
		w.meet("n3", "n1")
		if back.Out() {
			t.Error("n3 is out although it came back")
		}
	})
}

// A node is removed concurrently with a meet that could restore it. The JavaScript library
// takes the union of the two rings, which undoes the removal in two of three runs.
func TestRemovalSurvivesConcurrentMeet(t *testing.T) {
	for range 10 {
		standalone(t, 5, func(w *world) {
			for _, id := range []string{"n2", "n3", "n4"} {
				w.meet("n1", id)
			}
			w.WaitAgree()
			together(
				func() { w.ok("remove", w.Node("n2").Remove(w.Context(), "n4")) },
				func() { w.meet("n5", "n3") },
			)
			w.wantRing("n1 n2 n3 n5", "n1", "n2", "n3", "n5")
			w.wantRing("n4", "n4")
		})
	}
}

// A node that was restored from an old backup lists members that have since been removed.
// Its entries for them are stale, and must not take effect.
func TestStaleStateDoesNotRestoreRemovedNodes(t *testing.T) {
	ringOnDisk(t, 4, func(w *world) {
		w.Kill("n3") // its state serves as the old backup
		w.WaitAgree()
		w.ok("remove", w.Node("n1").Remove(w.Context(), "n4"))
		w.ok("update", w.Node("n1").Update(w.Context(), membership.Node{ID: "n2", Weight: 9}))
		w.Kill("n1", "n2", "n4")
		elapse(48 * time.Hour) // the JavaScript library forgets its history after a day
		for _, id := range []string{"n3", "n4", "n2", "n1"} {
			w.Restart(id)
		}
		w.wantRing("n1 n2 n3", "n1", "n2", "n3")
		if got := weight(w.Node("n1"), "n2"); got != 9 {
			t.Errorf("the weight that was changed meanwhile is %d again", got)
		}
	})
}

func TestRemovedNodesCanFormNewRing(t *testing.T) {
	ring(t, 4, func(w *world) {
		w.ok("remove", w.Node("n1").Remove(w.Context(), "n3", "n4"))
		w.WaitAgree()
		w.meet("n3", "n4")
		w.wantRing("n3 n4", "n3", "n4")
		w.wantRing("n1 n2", "n1", "n2")
		elapse(time.Minute)
		w.wantRing("n3 n4", "n3", "n4")
	})
}

// Leave succeeds on a node that has been removed but has not learned of it yet.
func TestRemovedNodesCanLeave(t *testing.T) {
	ring(t, 3, func(w *world) {
		w.Partition("n3")
		w.WaitAgree()
		w.ok("remove", w.Node("n1").Remove(w.Context(), "n3"))
		together(
			func() { w.leave("n3") },
			func() { elapse(time.Second); w.Heal() },
		)
		w.wantRing("n3", "n3")
		w.wantRing("n1 n2", "n1", "n2")
	})
}

// The seed search has no caller, so its error reaches the program through the logger.
func TestRemovedNodeCannotRejoinThroughItsSeed(t *testing.T) {
	var logged atomic.Bool
	options := &slog.HandlerOptions{Level: slog.LevelError, ReplaceAttr: func(_ []string, a slog.Attr) slog.Attr {
		if err, ok := a.Value.Any().(error); ok && errors.Is(err, membership.ErrRemoved) {
			logged.Store(true)
		}
		return a
	}}
	config := func(c *membership.Config) {
		noDisk(c)
		if c.ID == "n3" {
			c.Join = []string{"n1:7022"}
			c.Logger = slog.New(slog.NewTextHandler(io.Discard, options))
		}
	}
	bubble(t, clustertest.Config{Node: config}, 3, func(w *world) {
		w.Kill("n3")
		w.ok("remove", w.Node("n1").Remove(w.Context(), "n3"))
		w.wantRing("n1 n2", "n1", "n2")

		back := w.Restart("n3")
		elapse(time.Minute)
		if !logged.Load() {
			w.Error("n3 logged no error that wraps ErrRemoved")
		}
		if err := back.CheckRouting(); !errors.Is(err, membership.ErrOut) {
			w.Errorf("CheckRouting() = %v, want ErrOut", err)
		}

		w.meet("n3", "n1")
		w.wantRing("n1 n2 n3", "n1", "n2", "n3")
	})
}
