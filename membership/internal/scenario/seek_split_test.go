package scenario_test

import (
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/clusterluck/clusterluck/membership"
	"github.com/clusterluck/clusterluck/membership/clustertest"
)

// A partition pairs the nodes off, as the first connections of a load balancer can.
func TestRingsBehindAVirtualAddressMergeQuietly(t *testing.T) {
	s := newSchedule(t, 1)
	s.eviction, s.maxRetries = membership.Eviction{}, 0
	bubble(t, clustertest.Config{Node: s.configure}, 0, func(w *world) {
		s.deployment = newDeployment(virtualSeed, 4, 1)
		w.Add("n1")
		w.Add("n2")
		w.Partition("n1", "n2")
		w.Add("n3")
		w.Add("n4")
		elapse(8 * time.Minute)
		w.wantRing("n3 n4", "n3")

		w.Heal()
		elapse(8 * time.Minute)
		w.wantRing("n1 n2 n3 n4", "n1", "n3")
		for _, o := range s.running() {
			if o.warnings.count("level=") > 0 {
				o.errorf("it has logged a warning:\n%s", &o.warnings.text)
			}
		}
	}, s.start)
}

// A newcomer reaches the seed before any member does, and the two found a ring.
func TestSoleSeedThatWasPutOutLeadsNewcomersToTheCluster(t *testing.T) {
	for _, how := range []string{"evicted", "removed"} {
		t.Run(how, func(t *testing.T) {
			config := func(c *membership.Config) {
				seededByN1(c)
				c.Eviction.Readmit = how == "removed" // which must not undo a removal
			}
			observed(t, 3, config, func(w *world, a *audience) {
				w.Kill("n1")
				w.WaitAgree()
				if how == "evicted" {
					w.ok(how, w.Node("n2").Evict(w.Context(), "n1"))
				} else {
					w.ok(how, w.Node("n2").Remove(w.Context(), "n1"))
				}
				w.Partition("n2", "n3")
				w.Wipe("n1")
				w.Restart("n1")
				w.Add("n4")
				elapse(20 * time.Second)
				w.Restart("n1") // it must remember how it has entered that ring
				w.wantRing("n1 n4", "n4")

				w.Heal()
				elapse(2 * settlesIn)
				w.Add("n5")
				elapse(5 * time.Second)
				w.wantRing("n2 n3 n4 n5", "n2", "n4", "n5")
				if err := w.Node("n1").CheckRouting(); !errors.Is(err, membership.ErrOut) {
					w.Errorf("CheckRouting on the seed = %v, want ErrOut", err)
				}
				if a.latest["n2"].reportsSeparation() {
					w.Error("the merged cluster reports a separate one")
				}
			})
		})
	}
}

func TestForkIsReportedUntilItIsRepaired(t *testing.T) {
	config := func(c *membership.Config) {
		seededByN1(c)
		c.Eviction = membership.Eviction{After: 5 * time.Second, Side: membership.AnyStays}
	}
	observed(t, 3, config, func(w *world, a *audience) {
		reports := func() string {
			return fmt.Sprint(a.latest["n1"].reportsSeparation(), a.latest["n3"].reportsSeparation())
		}
		w.Partition("n3")
		elapse(2 * time.Minute)
		w.Heal()
		for range 3 {
			elapse(3 * time.Minute)
			if got := reports(); got != "true true" {
				w.Errorf("the two sides report the fork: %s", got)
			}
		}

		w.meet("n3", "n1")
		w.wantRing("n1 n2 n3", "n1", "n3")
		if got := reports(); got != "false false" {
			w.Errorf("after the repair, the two sides report the fork: %s", got)
		}
	})
}

// A command makes the only seed found a ring before any other node has started.
func TestSoleSeedConvergesInARingThatItFounds(t *testing.T) {
	observed(t, 1, seededByN1, func(w *world, _ *audience) {
		n1 := w.Node("n1")
		w.ok("update", n1.Update(w.Context(), membership.Node{ID: "n1", Addr: n1.Addr(), Weight: 5}))

		if !converges(n1, 10*time.Second) {
			w.Errorf("the seed does not converge in the ring %q", ids(n1))
		}
	})
}
