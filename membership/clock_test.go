package membership_test

import (
	"os"
	"slices"
	"testing"
	"time"

	"github.com/clusterluck/clusterluck/membership"
	"github.com/clusterluck/clusterluck/membership/clustertest"
	"github.com/clusterluck/clusterluck/membership/internal/codec"
	"github.com/clusterluck/clusterluck/membership/internal/liveness"
	"github.com/clusterluck/clusterluck/membership/internal/message"
	"github.com/clusterluck/clusterluck/transport/genserver"
)

// withClockAhead runs a test on n1, n2 and n3, where the clock of n3 is an hour ahead. To
// get that skew, n3 starts from a state that was saved an hour in the future, since a
// node's timestamps never decrease.
func withClockAhead(t *testing.T, test func(w *world, disk string)) {
	dir := t.TempDir()
	future := func(c *membership.Config) {
		if c.ID == "n3" {
			c.Dir = dir
		} else {
			c.Dir = ""
		}
	}
	bubble(t, clustertest.Config{Node: future}, 0, func(w *world) {
		elapse(time.Hour)
		w.Add("n3")
		w.ok("update", w.Node("n3").Update(w.Context(), membership.Node{ID: "n3", Weight: 5}))
		w.ok("close", w.Node("n3").Close())
	})
	bubble(t, clustertest.Config{Node: future}, 2, func(w *world) {
		w.Add("n3")
		if at := w.Node("n3").Why("n3").Operations[0].Time; time.Until(at) < 50*time.Minute {
			t.Fatalf("the clock of n3 is at %v, and it is %v", at, time.Now())
		}
		w.meet("n3", "n1")
		w.wantRing("n1 n2 n3", "n1", "n2", "n3")
		test(w, dir)
	})
}

// In the JavaScript library, the node whose clock is ahead wins every conflict with its
// whole ring, and a node whose clock is behind can undo a removal.
func TestFastClockDoesNotOverrideOtherChanges(t *testing.T) {
	withClockAhead(t, func(w *world, _ string) {
		w.ok("insert", w.Node("n3").Insert(w.Context(), node("x", 0)))
		w.WaitAgree()
		w.ok("remove", w.Node("n1").Remove(w.Context(), "x"))
		w.wantRing("n1 n2 n3", "n1", "n2", "n3")
		together(
			func() { w.ok("insert", w.Node("n1").Insert(w.Context(), node("y", 0))) },
			func() { w.ok("insert", w.Node("n3").Insert(w.Context(), node("z", 0))) },
		)
		w.wantRing("n1 n2 n3 y z", "n1", "n2", "n3")
		w.ok("remove", w.Node("n2").Remove(w.Context(), "n3"))
		w.wantRing("n1 n2 y z", "n1", "n2")
		w.wantRing("n3", "n3")
	})
}

// A node whose clock was ahead restarts with a correct clock and no saved state. The other
// members must not discard its new records as stale.
func TestNodeRejoinsAfterClockIsSetBack(t *testing.T) {
	withClockAhead(t, func(w *world, disk string) {
		w.Kill("n3")
		w.WaitAgree()
		w.ok("lose the disk", os.RemoveAll(disk))
		w.Restart("n3")
		w.wantRing("n1 n2 n3", "n1", "n2", "n3")
		elapse(time.Minute)
		w.WaitAgree()
	})
}

// All nodes of a bubble share one clock, so the test sends the acks of a skewed n2 itself.
func TestClockSkewIsReportedUntilItEnds(t *testing.T) {
	ring(t, 2, func(w *world) {
		elapse(5 * time.Second) // n1 has compared the clocks, and does so again only after a minute
		ack := func(skew time.Duration) {
			now := time.Now()
			m := &message.Probe{Body: &liveness.Ack{}, Asked: uint64(now.Unix()), Time: uint64(now.Add(skew).Unix())}
			data, err := codec.AppendMessage(nil, m)
			w.ok("encode", err)
			w.ok("cast", genserver.Cast(w.Context(), w.Node("n2").Kernel(), membership.GossipName+"@n1", membership.GossipEvent, data))
			elapse(time.Second)
		}
		wantEvents := func(want ...membership.EventKind) {
			w.Helper()
			got := events(w.Node("n1"), membership.Drifted, membership.InTime)
			same := func(e membership.Event, kind membership.EventKind) bool { return e.Kind == kind && e.Node == "n2" }
			if !slices.EqualFunc(got, want, same) {
				w.Fatalf("got the events %+v, want %v for n2", got, want)
			}
		}

		ack(time.Minute)
		wantEvents()
		ack(61 * time.Second)
		ack(31 * time.Second)
		wantEvents(membership.Drifted)
		ack(30 * time.Second)
		wantEvents(membership.Drifted, membership.InTime)

		// The next real ack ends this skew.
		ack(-61 * time.Second)
		elapse(time.Minute)
		wantEvents(membership.Drifted, membership.InTime, membership.Drifted, membership.InTime)
	})
}
