package core_test

import (
	"testing"
	"time"

	"github.com/clusterluck/clusterluck/membership/internal/core"
	"github.com/clusterluck/clusterluck/membership/internal/effect"
	"github.com/clusterluck/clusterluck/membership/internal/message"
	"github.com/clusterluck/clusterluck/membership/internal/placement"
)

// halfMerged returns a world in which x has adopted the epoch of a, but none of its entries reach a.
// The other member of its ring, y, is cut off from x, has inserted a ghost, and is linked to a.
func halfMerged(t *testing.T) *world {
	w := collecting(t, core.Config{}, "a", "b")
	w.churn("a")
	w.churn("a")
	w.fresh("x")
	w.fresh("y")
	w.must(w.meet("y", "x"))
	w.run(2 * time.Second)

	w.partition([]string{"y"})
	w.must(w.insert("y", "ghost", 2))
	w.beginMerge()
	return w
}

// beginMerge makes x meet a while its entries are lost, and then links y to a, but not to x.
func (w *world) beginMerge() {
	w.loses = func(from string, m message.Message) bool {
		switch m := m.(type) {
		case *message.Rumor:
			return from == "x" && len(m.Entries) > 0
		case *message.Items, *message.Welcome:
			return from == "x"
		}
		return false
	}
	w.must(w.meet("x", "a"))
	if ids := w.nodes["a"].Identity().RingIDs; len(ids) != 1 || w.knows("a", "y") {
		w.t.Fatalf("a has the ring IDs %v and the ring [%s], want only its own ID and no y", ids, w.ring("a"))
	}

	w.apart = func(one, other string) bool { return one+other == "xy" || one+other == "yx" }
	w.must(w.insert("y", "a", 1))
}

// Until the entry with the adoption arrives, the later ring must not make the other members of the
// merging one conclude that they have missed collections.
func TestAdoptionArrivesLate(t *testing.T) {
	for _, delay := range []time.Duration{time.Second, 200 * time.Second} {
		t.Run(delay.String(), func(t *testing.T) {
			w := halfMerged(t)
			w.run(delay)
			w.loses = nil
			w.run(5 * time.Second)
			w.partition()
			w.run(time.Minute)

			w.agree("a:1 b:1 ghost:2 x:1 y:1", "a", "b", "x", "y")
			if w.count("y", effect.Reloaded, "y")+w.count("y", effect.Ousted, "y") > 0 {
				t.Error("y has dropped its tables")
			}
		})
	}
}

// The only node that has the adoption may die or stall. Another member can then merge the rings.
func TestMergeOutlivesItsAdopter(t *testing.T) {
	for _, adopter := range []string{"dead", "slow"} {
		t.Run(adopter, func(t *testing.T) {
			w := halfMerged(t)
			if adopter == "dead" {
				w.kill("x")
			}
			w.run(200 * time.Second)
			w.must(w.meet("y", "a"))
			w.loses = nil
			w.partition()
			w.run(time.Minute)
			w.agree("a:1 b:1 ghost:2 x:1 y:1", "a", "b", "y")
		})
	}
}

// A member names a ring ID before it can show the entry with the adoption.
func TestRingIDWithoutItsEntryCostsNoTables(t *testing.T) {
	w := halfMerged(t)
	a, y := w.nodes["a"], w.nodes["y"]
	self, _ := a.Entries().Get("a")
	ringID, _ := a.Entries().Get(message.RingIDKey(a.Identity().RingIDs[0]))
	welcome := &message.Welcome{Ring: a.Ring(), Self: self, Epoch: a.Epoch(), RingIDs: []*placement.Entry{ringID}, MoreIDs: y.Identity().RingIDs}
	for range 60 {
		w.do("y", func(m *member, out *effect.Output) { m.Receive(w.now, "a", welcome, out) })
		w.run(time.Second)
	}
	w.wantRule("ContestInvitation/incomplete")
	w.loses = nil
	w.partition()
	w.run(time.Minute)
	w.agree("a:1 b:1 ghost:2 x:1 y:1", "a", "b", "x", "y")
}

// restoredDuringMerge is like halfMerged, but y runs from a backup that lists a forgotten member.
func restoredDuringMerge(t *testing.T) *world {
	w := collecting(t, core.Config{}, "x", "y", "gone")
	backup := w.nodes["y"].disk
	w.leave("gone")
	w.kill("gone")
	w.run(4 * retention)
	w.churn("x")
	w.churn("x")
	w.fresh("a")
	w.fresh("b")
	w.must(w.meet("b", "a"))
	for w.collections("a") <= w.collections("x") {
		w.churn("a")
	}

	w.partition([]string{"y"})
	w.restart("y", backup)
	w.beginMerge()
	w.run(200 * time.Second)
	return w
}

// If the adopter dies, the backup is all that remains of its ring, and merges like any other ring.
func TestRestoredNodeOutlivesTheAdopter(t *testing.T) {
	w := restoredDuringMerge(t)
	w.kill("x")
	w.must(w.meet("y", "a"))
	w.run(time.Minute)
	w.agree("a:1 b:1 gone:1 x:1 y:1", "a", "b", "y")
}

// A node from an old backup must not take a merge that is in progress for an adoption of its own,
// however long that merge takes.
func TestRestoredNodeDoesNotAdopt(t *testing.T) {
	w := restoredDuringMerge(t)
	w.loses = nil
	w.partition()
	w.run(time.Minute)
	w.must(w.meet("y", "a"))
	w.run(time.Minute)
	w.agree("a:1 b:1 x:1 y:1", "a", "b", "x", "y")
}
