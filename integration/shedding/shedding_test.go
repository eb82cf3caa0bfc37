package shedding_test

import (
	"cmp"
	"flag"
	"math"
	"strconv"
	"testing"

	"github.com/clusterluck/clusterluck/internal/testenv"
)

var (
	firstSeed = flag.Uint64("first-seed", 1, "seed of the first workload")
	seedCount = flag.Int("seeds", 0, "number of workloads of each test; by default it depends on -long")
)

func TestMain(m *testing.M) {
	testenv.PreferOneCPU()
	testenv.Main(m)
}

// forSeeds runs a subtest for each seed, and returns their number.
func forSeeds(t *testing.T, n int, test func(t *testing.T, seed uint64)) int {
	n = cmp.Or(*seedCount, n)
	for seed := *firstSeed; seed < *firstSeed+uint64(n); seed++ {
		t.Run(strconv.FormatUint(seed, 10), func(t *testing.T) { test(t, seed) })
	}
	t.Attr("workloads", strconv.Itoa(n))
	return n
}

// checkShare checks that the violations among n workloads agree with a share. It allows two standard deviations, so
// that a correct rule passes on nearly every range of seeds.
func checkShare(t *testing.T, what string, violations, n int, share float64) {
	t.Helper()
	expected := share * float64(n)
	t.Logf("%d of %d workloads %s", violations, n, what)
	if float64(violations) > expected+2*math.Sqrt(expected) {
		t.Errorf("that exceeds a share of %.1f%%", 100*share)
	}
}

// isHarmed reports whether the failed items exceed those of the baseline by three times their noise, and a share of
// all items.
func isHarmed(baseline, got tally, share float64) bool {
	return float64(got.failed) > float64(baseline.failed)+3*math.Sqrt(float64(baseline.failed))+share*float64(got.items)
}

func (r result) total() (sum tally) {
	for _, g := range r.groups {
		sum.items += g.items
		sum.failed += g.failed
	}
	return sum
}

// The total is the main measure, because a full server that serves one group more must serve another less.
func TestSheddingRarelyDoesHarm(t *testing.T) {
	var inTotal, inOneGroup, byEstimate int
	n := forSeeds(t, testenv.Size(2, 120, 600), func(t *testing.T, seed uint64) {
		w := drawWithHedges(seed)
		baseline, got := play(t, w, false), play(t, w, true)

		severe := false
		for i, g := range got.groups {
			if isHarmed(baseline.groups[i], g, 0.10) {
				severe = true
				t.Logf("group %d fails %d of %d items, and %d without shedding:\n%v", i, g.failed, g.items, baseline.groups[i].failed, w)
			}
			if g.earliest < 0.49 && w.target != "stored" { // that refuses a write which would probably time out
				t.Errorf("a call of group %d was refused after %.2f of its time:\n%v", i, g.earliest, w)
			}
		}
		if severe {
			inOneGroup++
		}

		before, after := baseline.total(), got.total()
		if isHarmed(before, after, 0.02) {
			inTotal++
			t.Logf("%d of %d items fail, and %d without shedding:\n%v", after.failed, after.items, before.failed, w)
		}
		if before.failed == 0 && after.failed > 0 {
			t.Logf("%d items fail, and none without shedding:\n%v", after.failed, w)
			byEstimate++
			if w.target != "entity" { // that refuses a call shortly before it would time out
				t.Fail()
			}
		}
	})
	checkShare(t, "fail more items than without shedding", inTotal, n, 0.03)
	checkShare(t, "fail a further tenth of one group's items", inOneGroup, n, 0.05)
	checkShare(t, "fail only with shedding", byEstimate, n, 0.005)
}

func TestOverloadKeepsTheCapacity(t *testing.T) {
	low, veryLow, lowest := 0, 0, 1.0
	n := forSeeds(t, testenv.Size(1, 48, 240), func(t *testing.T, seed uint64) {
		w := drawOverload(seed)
		goodput := play(t, w, true).goodput
		lowest = min(lowest, goodput)
		if goodput < 0.95 {
			low++
			t.Logf("the goodput is %.2f:\n%v", goodput, w)
		}
		if goodput < 0.80 {
			veryLow++
		}
		if goodput < 0.70 {
			t.Error("that is a collapse")
		}
	})
	checkShare(t, "have a goodput below 95%", low, n, 1.0/12)
	checkShare(t, "have a goodput below 80%", veryLow, n, 0.01)
	t.Logf("the lowest goodput is %.1f%%", 100*lowest)
}
