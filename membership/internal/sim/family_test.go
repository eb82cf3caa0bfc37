package sim_test

import (
	"testing"

	"github.com/clusterluck/clusterluck/internal/testenv"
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
