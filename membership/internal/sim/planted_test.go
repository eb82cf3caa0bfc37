//go:build planted

package sim_test

import (
	"testing"

	"github.com/clusterluck/clusterluck/membership/internal/plant"
	"github.com/clusterluck/clusterluck/membership/internal/sim"
)

// rare has a seed that finds a bug, of those that few seeds find. With -short the
// search begins there, and goes on from there if the seed finds it no more.
var rare = map[plant.Bug]uint64{
	plant.OverclaimContext: 935, plant.BringBackLeavers: 481, plant.OfferNone: 169, plant.AcceptRemoved: 122,
}

// Each bug must be found by some seed. Bugs that do their harm in package exhaust
// alone, or in liveness, are planted there.
func TestPlantedBugsAreFound(t *testing.T) {
	const most = 3000 // seeds
	defer plant.Set(plant.None)
	for _, bug := range []plant.Bug{
		plant.AcceptRemoved, plant.RefuseInSilence, plant.OverclaimContext, plant.NewestEntryWins, plant.NewestRingWins,
		plant.ReuseAuthors, plant.ResetOnRefusal, plant.AuthorThenPull, plant.ForgetOwnExit, plant.TellBeforeSaved, plant.SaveTooLittle,
		plant.LetInWhoAsks, plant.RepeatOldGossip, plant.KeepFirstAddress,
		plant.IgnoreBreaks, plant.LeaveUnheard, plant.NeverCompare, plant.CompareAlways, plant.TellHalf, plant.EndTwice,
		plant.DeliverAgain, plant.KeepBroadcasts, plant.OfferNone, plant.BringBackLeavers,
		plant.SuppressForever, plant.TrustDeadAddress, plant.TrustSavedRing, plant.CountStopped,
	} {
		first := uint64(0)
		if testing.Short() {
			first = rare[bug]
		}
		seed := first
		var failure *sim.Failure
		for ; seed < first+most && failure == nil; seed++ {
			plant.Set(bug)
			if _, failure = sim.Play(sim.Draw(seed), nil); failure != nil {
				plant.Set(plant.None)
				if _, anyway := sim.Play(sim.Draw(seed), nil); anyway != nil {
					failure = nil // it proves nothing about the bug
				}
			}
		}
		if failure == nil {
			t.Errorf("%q is not found by %d seeds", bug, most)
		} else {
			t.Logf("%-60s found after %4d seeds: %v", bug, seed-first, failure)
			t.Attr("found-by-simulated-clusters", "1")
		}
	}
}

// What is left of a plan must break the same promise, and no step must be in it that
// it takes no part in.
func TestPlantedBugIsShrunk(t *testing.T) {
	defer plant.Set(plant.None)
	plant.Set(plant.ResetOnRefusal)
	for seed := range uint64(1000) {
		plan := sim.Draw(seed)
		_, failure := sim.Play(plan, nil)
		if failure == nil || len(plan.Steps) < 20 {
			continue
		}
		small := sim.Shrink(plan)
		if _, again := sim.Play(small, nil); again == nil || again.Broke != failure.Broke || 2*len(small.Steps) > len(plan.Steps) {
			t.Errorf("seed %d: %d steps of %d are left, with %v after %v", seed, len(small.Steps), len(plan.Steps), again, failure)
		}
		return
	}
	t.Error("no plan to shrink")
}

// Each scenario must expose its bug by the invariant that was written for it.
func TestPlantedBugsBreakScenarios(t *testing.T) {
	defer plant.Set(plant.None)
	for _, s := range scenarios {
		plant.Set(s.bug)
		found := s.bug == plant.None
		for seed := uint64(0); seed < 20 && !found; seed++ {
			_, failure := sim.Play(s.plan(seed), nil)
			found = failure != nil && failure.Broke == s.breaks
		}
		if !found {
			t.Errorf("%s: %q does not break %v", s.name, s.bug, s.breaks)
		}
	}
}
