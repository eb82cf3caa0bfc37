package sim_test

import (
	"testing"

	"github.com/clusterluck/clusterluck/internal/testenv"
	"github.com/clusterluck/clusterluck/membership/internal/core"
	"github.com/clusterluck/clusterluck/membership/internal/sim"
)

func family(t *testing.T, name string) *sim.Family {
	t.Helper()
	f := new(sim.Family)
	if err := f.Set(name); err != nil {
		t.Fatal(err)
	}
	return f
}

// The ordinary seeds have few or none of these plans.
func TestFamiliesKeepTheInvariants(t *testing.T) {
	testenv.SkipUnderRace(t, "slow, and shares no memory")
	for _, name := range []string{"forks", "deployment", "statefulset", "database"} {
		t.Run(name, func(t *testing.T) {
			seeds := sim.Seeds{Family: *family(t, name), N: testenv.Size[uint64](30, 500, 2000)}
			stats, failures := seeds.Run()
			for _, f := range failures {
				t.Errorf("%v\n\t%s", f, f.Replay())
			}
			if stats.Rules[sim.Rule{Decision: "NotMember", Name: "claim"}].Runs == 0 {
				t.Error("no node was told that it is out")
			}
		})
	}
}

// Two sides of four members are tied, and one member of each changes to the other. A side must count
// its new member, or it yields to a smaller one (I25).
func TestSideCountsItsNewMember(t *testing.T) {
	plan := sim.Draw(990000209631)
	plan.Client = false
	if _, failure := sim.Play(plan, nil); failure != nil {
		t.Error(failure)
	}
}

func TestDeploymentRegressions(t *testing.T) {
	for name, seed := range map[string]uint64{
		"a rejection arrives after the node has rejoined":    165001099355,
		"a pod is stalled while its ring joins another side": 165001107756,
	} {
		if _, failure := sim.Play(family(t, "deployment").Draw(seed), nil); failure != nil {
			t.Errorf("%s: %v", name, failure)
		}
	}
}

func TestForkRegressions(t *testing.T) {
	for name, seed := range map[string]uint64{
		"a third ring inserts the members of the larger side": 612508203001,
		"one Welcome collects an entry, and brings a new one": 612508202053,
		"the same, among five members":                        612508208945,
	} {
		if _, failure := sim.Play(family(t, "forks").Draw(seed), nil); failure != nil {
			t.Errorf("%s: %v", name, failure)
		}
	}
}

// knownFailures lists the fork plans that violate an invariant until the cluster has converged. Each
// needs both sides to evict, as AnyStays or a quorum below the majority allows.
var knownFailures = []struct {
	seed, timing uint64
	breaks       sim.Invariant
}{
	// Third rings insert both sides, so a reload splits an entry by the homes of its authors. The part
	// that is kept still lacks an operation that only the dropped part had superseded. An entry records
	// neither that operation nor which one superseded it.
	{2564, 2565, sim.NothingLost},
	{612508214299, 612508214299, sim.NothingLost},
}

func TestKnownFailuresHeal(t *testing.T) {
	for _, known := range knownFailures {
		plan := family(t, "forks").Draw(known.seed)
		plan.Seed = known.timing
		if _, failure := sim.Play(plan, nil); failure == nil || failure.Broke != known.breaks {
			t.Errorf("seed %d: got %v, want a violation of %v", known.seed, failure, known.breaks)
		}
		majority := plan
		majority.Core.SplitBrain = core.MajorityStays
		if _, failure := sim.Play(majority, nil); failure != nil {
			t.Errorf("also fails if only the majority evicts: %v", failure)
		}
		plan.Waived = known.breaks
		if _, failure := sim.Play(plan, nil); failure != nil {
			t.Errorf("does not heal: %v", failure)
		}
	}
}
