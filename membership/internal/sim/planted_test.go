//go:build planted

package sim_test

import (
	"testing"

	"github.com/clusterluck/clusterluck/membership/internal/sim"
)

// Package plant runs this file with an injected bug. Without one, it fails.

// Some seed must find the injected bug. Package plant reads that seed from the log, and
// verifies that it passes without the bug.
func TestPlantedBugIsFound(t *testing.T) {
	const seeds = 3000
	for seed := *from; seed < *from+seeds; seed++ {
		if _, failure := sim.Play(sim.Draw(seed), nil); failure != nil {
			t.Logf("found by seed %d: %v", seed, failure)
			return
		}
	}
	t.Errorf("%d seeds violate no invariant", seeds)
}

// A shrunk plan must violate the same invariant with at most half of the steps.
func TestPlantedBugIsShrunk(t *testing.T) {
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

// A scenario must expose its bug through the invariant that was written for it. Package
// plant selects the subtest.
func TestPlantedBugBreaksScenario(t *testing.T) {
	for _, s := range scenarios {
		t.Run(s.name, func(t *testing.T) {
			for seed := range uint64(20) {
				if _, failure := sim.Play(s.plan(seed), nil); failure != nil && failure.Broke == s.breaks {
					t.Log(failure)
					return
				}
			}
			t.Errorf("no seed violates %v", s.breaks)
		})
	}
}

// A load must expose its bug through its own invariant. Package plant selects the subtest.
func TestPlantedBugBreaksStress(t *testing.T) {
	for _, s := range stresses {
		t.Run(s.name, func(t *testing.T) {
			result, failure := s.Run()
			if t.Log(result, failure); failure == nil || failure.Broke != s.breaks {
				t.Errorf("the run does not violate %v", s.breaks)
			}
		})
	}
}
