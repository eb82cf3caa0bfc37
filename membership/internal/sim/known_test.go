package sim

import (
	"testing"

	"github.com/clusterluck/clusterluck/membership/internal/core"
)

func TestKnownFailures(t *testing.T) {
	var forks Family
	if err := forks.Set("forks"); err != nil {
		t.Fatal(err)
	}
	for seed := range knownForks {
		seeds := Seeds{Family: forks, From: seed, N: 1}
		stats, failures := seeds.Run()
		if stats.Violations != 1 || stats.Known != 1 || len(failures) > 0 {
			t.Fatalf("seed %d: got %d violations, %d known, and %v; want one known failure", seed, stats.Violations, stats.Known, failures)
		}

		plan := forks.Draw(seed)
		_, failure := Play(plan, nil)
		failure.At++
		if known(plan, failure) {
			t.Errorf("seed %d: a waiver covers a violation at another time", seed)
		}

		plan.Core.SplitBrain, plan.Core.Quorum = core.QuorumStays, 2
		if _, failure := Play(plan, nil); failure != nil && !known(plan, failure) {
			t.Errorf("with a quorum that both sides reach: %v", failure)
		}

		plan.Core.Quorum = len(plan.Hosts)/2 + 1 // a majority
		for _, rule := range []core.SplitBrain{core.MajorityStays, core.QuorumStays, core.OldestStays} {
			plan.Core.SplitBrain = rule
			if _, failure := Play(plan, nil); failure != nil {
				t.Errorf("with rule %v instead of AnyStays: %v", rule, failure)
			}
		}
	}
}

func TestDefaultFamilyCountsAKnownFork(t *testing.T) {
	seeds := Seeds{From: 402376301709, N: 1}
	if stats, failures := seeds.Run(); stats.Violations != 1 || stats.Known != 1 || len(failures) > 0 {
		t.Errorf("got %d violations, %d known, and %v; want one known failure", stats.Violations, stats.Known, failures)
	}
}
