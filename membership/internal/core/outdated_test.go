package core_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/clusterluck/clusterluck/membership/internal/core"
	"github.com/clusterluck/clusterluck/membership/internal/effect"
	"github.com/clusterluck/clusterluck/membership/internal/message"
)

// The ring of x and y meets c, which was restored from a backup. When the current members of c's
// ring make contact, x and y must keep their places and their changes, and must not bring back the
// member that the backup lists.
func TestRingThatMeetsARestoredNodeSurvives(t *testing.T) {
	for _, first := range []string{"c", "x", "y"} {
		for _, evictAfter := range []time.Duration{0, time.Hour} {
			t.Run(fmt.Sprintf("first=%s,evict=%v", first, evictAfter), func(t *testing.T) {
				w := collecting(t, core.Config{RemoveDownAfter: evictAfter}, "a", "b", "c", "gone")
				backup := w.nodes["c"].disk
				w.leave("gone")
				w.kill("gone")
				w.run(4 * retention)
				w.churn("a")
				w.churn("a")

				w.partition([]string{"c", "x", "y"})
				w.fresh("x")
				w.fresh("y")
				w.must(w.meet("y", "x"))
				w.must(w.insert("y", "ghost", 2))
				w.must(w.update("x", "b", 5)) // concurrent with b's own entry in the backup
				w.restart("c", backup)
				w.must(w.meet("x", "c"))
				w.run(40 * time.Second)
				w.must(w.update("y", "x", 3))
				w.run(time.Second)

				w.partition([]string{"a", "b", first})
				w.run(3 * time.Second)
				w.partition()
				w.run(time.Minute)
				w.agree("a:1 b:5 c:1 ghost:2 x:3 y:1", "a", "b", "c", "x", "y")
				for _, name := range []string{"a", "b", "x", "y"} {
					if w.count(name, effect.Ousted, name) > 0 {
						t.Errorf("%s was ousted", name)
					}
				}
				if w.count("a", effect.Entered, "gone") != 1 {
					t.Error("the former member has returned")
				}
			})
		}
	}
}

// Node a collects just before it is cut off, and updates itself. The others evict it, collect too,
// and are replaced. Either of the two epochs may have the greater ID.
func TestSiblingEpochsMerge(t *testing.T) {
	for round := range 12 {
		explicit := round%2 == 1
		w := collecting(t, core.Config{RemoveDownAfter: time.Second, StableAfter: time.Second, AutoReadmit: true}, "a", "b", "c", "old")
		for range round {
			w.rng.Uint64()
		}
		w.config.ForgetAfter = time.Minute // so that the eviction is not collected too
		for _, name := range []string{"a", "b", "c"} {
			w.restart(name, w.nodes[name].disk)
		}
		w.run(5 * time.Second)
		w.leave("old")
		w.kill("old")
		w.loses = func(from string, _ message.Message) bool { return from == "a" && w.collections("a") > 0 }
		for w.collections("a") == 0 {
			w.run(time.Second)
		}
		w.partition([]string{"a"})
		w.loses = nil
		for w.collections("b") == 0 {
			w.run(time.Second)
		}
		w.must(w.update("a", "a", 4))
		for _, name := range []string{"d", "e"} {
			w.fresh(name)
			w.must(w.meet(name, "b"))
		}
		for _, name := range []string{"b", "c"} {
			w.leave(name)
			w.kill(name)
		}

		w.partition()
		if explicit {
			w.must(w.meet("a", "d"))
		} else {
			// At first a may still count b and c, and take d for the other side of a fork.
			for range 3 {
				_ = w.rejoin("a", "d")
				w.run(30 * time.Second)
			}
		}
		w.run(30 * time.Second)
		w.agree("a:4 d:1 e:1", "a", "d", "e")
	}
}

// A node that joins through x belongs with x, whichever of the merged ring's IDs is the lowest.
func TestNewMemberSurvivesWithItsHost(t *testing.T) {
	for draws := range 6 {
		w := collecting(t, core.Config{}, "a", "b", "c")
		backup := w.nodes["c"].disk
		w.churn("a")
		w.churn("a")

		w.partition([]string{"c", "x", "y", "new"})
		for range draws {
			w.rng.Uint64() // varies the ring ID of x
		}
		w.fresh("x")
		w.fresh("y")
		w.must(w.meet("y", "x"))
		w.restart("c", backup)
		w.must(w.meet("x", "c"))
		w.run(time.Second)
		w.fresh("new")
		w.must(w.meet("new", "x"))
		w.run(40 * time.Second)

		w.partition()
		w.run(time.Minute)
		w.agree("a:1 b:1 c:1 new:1 x:1 y:1", "a", "x", "new")
	}
}

// A backup lists a forgotten member whose clock was fast, so its join looks recent. An adopted epoch
// has the horizon of another ring, which has never seen that join.
func TestFastClockRestoresNoForgottenMember(t *testing.T) {
	for _, adopts := range []bool{false, true} {
		t.Run(fmt.Sprintf("adopts=%t", adopts), func(t *testing.T) {
			w := collecting(t, core.Config{RemoveDownAfter: 2 * time.Second}, "a", "b", "c")
			w.config.RemoveDownAfter = 0 // of the nodes that start later
			w.ahead = map[string]time.Duration{"gone": time.Hour}
			w.fresh("gone")
			w.must(w.meet("gone", "a"))
			w.run(2 * time.Second)
			backup := w.nodes["c"].disk
			w.kill("gone")
			w.run(time.Minute)
			w.churn("a")
			w.churn("a")
			if w.knows("a", "gone") {
				t.Fatal("a has not forgotten the evicted member")
			}

			w.fresh("p")
			for adopts && w.collections("p") <= w.collections("a") {
				w.churn("p")
			}
			w.must(w.meet("p", "a"))
			w.run(5 * time.Second)

			w.partition([]string{"c", "x", "y"})
			w.fresh("x")
			w.fresh("y")
			w.must(w.meet("y", "x"))
			w.restart("c", backup)
			w.must(w.meet("x", "c"))
			w.run(time.Second)
			if !w.knows("x", "gone") {
				t.Fatal("the backup does not list the evicted member")
			}

			w.partition()
			w.run(time.Minute)
			w.agree("a:1 b:1 c:1 p:1 x:1 y:1", "a", "c", "p", "x")
			if w.count("a", effect.Entered, "gone") != 1 {
				t.Error("the former member has returned")
			}
		})
	}
}
