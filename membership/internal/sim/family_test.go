package sim_test

import (
	"path/filepath"
	"strconv"
	"strings"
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
	for _, name := range []string{"seeds", "forks", "deployment", "statefulset", "database"} {
		t.Run(name, func(t *testing.T) {
			seeds := sim.Seeds{Family: *family(t, name), N: testenv.Size[uint64](15, 500, 2000)}
			stats, failures := seeds.Run()
			for _, f := range failures {
				t.Errorf("%v\n\t%s", f, f.Replay())
			}
			if stats.Exempted > 0 {
				t.Errorf("in %d runs, a command in a fork needed an exemption; these fixed seeds had none", stats.Exempted)
			}
			if stats.Misjudged > 0 {
				t.Errorf("in %d runs, a node left the larger side; these fixed seeds had none", stats.Misjudged)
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
	if failure := playStrictly(plan); failure != nil {
		t.Error(failure)
	}
}

func TestDeploymentRegressions(t *testing.T) {
	for name, seed := range map[string]uint64{
		"a rejection arrives after the node has rejoined":  165001099355,
		"a pod accepts the eviction that it has contested": 543074717486,
	} {
		if failure := playStrictly(family(t, "deployment").Draw(seed)); failure != nil {
			t.Errorf("%s: %v", name, failure)
		}
	}
}

// A pod that starts as a partition heals meets both sides before its links have agreement. If it merged
// the evictions of both, it would be on neither side, and could miscount the one that it ends up on (I25).
func TestNewPodKeepsToOneSide(t *testing.T) {
	plan := family(t, "deployment").Draw(93360251965)
	for range testenv.Size(20, 200, 2000) {
		if failure := playStrictly(plan); failure != nil {
			t.Error(failure)
		}
		plan.Seed++ // another timing
	}
}

func TestDatabaseRegressions(t *testing.T) {
	for name, seed := range map[string]uint64{
		"a pod that only one side knows evicts its host":    543616426955,
		"a pod leaves the side that reloads":                1611,
		"the other side has evicted and forgotten that pod": 167,
	} {
		if failure := playStrictly(family(t, "database").Draw(seed)); failure != nil {
			t.Errorf("%s: %v", name, failure)
		}
	}
}

// An evicted seed returns with newcomers. Their ring contests the eviction, and the merge undoes it (I26).
func TestSeedingRegressions(t *testing.T) {
	for _, seed := range []uint64{531686072846, 412737761001, 608692185250} {
		if failure := playStrictly(family(t, "seeds").Draw(seed)); failure != nil {
			t.Error(failure)
		}
	}
}

func TestForkRegressions(t *testing.T) {
	for name, seed := range map[string]uint64{
		"a third ring inserts the members of the larger side":   612508203001,
		"one Welcome collects an entry, and brings a new one":   612508202053,
		"the same, among five members":                          612508208945,
		"one Welcome deletes a record, and brings an older one": 932079381144,
		"a node joins a side that has merged with a third ring": 612508201173,
		"an exit carries a join that was collected":             999697670669,
		"the same, after a reload":                              999697676559,
		"a third ring has merged an update of the losing side":  999697672375,
		"a loading node is linked only to an earlier epoch":     999697676478,
		"a member of the side was foreign until a merge":        999697683453,
		"a removed node reaches only the other side":            662145308748,
		"a node that has just started is met across a fork":     1798905731,
		"a reload drops the insertion that undid a removal":     1798931810,
		"a node that stays out refers the client":               909608918024,
		"a Fork arrives as a zone is declared again":            637461524264,
	} {
		if failure := playStrictly(family(t, "forks").Draw(seed)); failure != nil {
			t.Errorf("%s: %v", name, failure)
		}
	}
}

// A node rejects a Meet because its disk is full, and later founds a ring for a command (I30).
func TestFoundingOwesNothingToARejectedMeet(t *testing.T) {
	plan, err := sim.Draw(8086317584).Keep("8,15,18,24")
	if err != nil {
		t.Fatal(err)
	}
	if _, failure := sim.Play(plan, nil); failure != nil {
		t.Error(failure)
	}
}

// saved returns a plan from testdata. Its file is named for the family and the seed that it was minimized from.
func saved(t *testing.T, name string) sim.Plan {
	t.Helper()
	plan, err := sim.LoadPlan(filepath.Join("testdata", name+".json"))
	if err != nil {
		t.Fatal(err)
	}
	return plan
}

// Unlike a seed, a saved plan outlasts a change of the generator. One in 5 to 20 of its timings has the race.
func TestSavedRegressions(t *testing.T) {
	for name, file := range map[string]string{
		"a node that has just started is met across a fork":  "forks-1798905731",
		"a reload drops the insertion that undid a removal":  "forks-1798931810",
		"a seed welcomes a node, and rejects its gossip":     "deployment-5221",
		"a node proposes a ring while it saves an amendment": "mixed-1799190622",
	} {
		plan := saved(t, file)
		for range testenv.Size(1, 100, 1000) {
			if failure := playStrictly(plan); failure != nil {
				t.Errorf("%s: %v", name, failure)
			}
			plan.Seed++ // another timing
		}
	}
}

// Each plan was minimized with its bug injected. The seed that found the bug, which names the file, runs too.
// A change of the protocol or of the seed search can move the race to another timing; see [timedPlans].
func TestMinimizedRegressions(t *testing.T) {
	testenv.SkipUnderRace(t, "slow, and starts no goroutines")
	for file, name := range map[string]string{
		"mixed-402376341303":      "a removed node without a disk returns from the ring of its seeds",
		"deployment-165001107756": "a pod is stalled while its ring joins another side",
		"deployment-625403579840": "a pod dies before its record has spread",
		"deployment-590295737649": "a contested eviction arrives through a third pod",
		"deployment-1798762067":   "a pod that starts meets both sides of a fork at once",
		"deployment-12056119619":  "a mutual eviction arrives just after a new epoch",
		"forks-612508214086":      "a node joins a side just before that merges with a third ring",
		"forks-612508214464":      "a late Welcome makes the side reload after two joins",
		"forks-612508216778":      "a node enters a side by a merge, and broadcasts",
		"forks-612508208198":      "a node has merged the evictions of both sides",
		"forks-999697673360":      "a third ring has merged an insertion by the losing side",
		"forks-409691054820":      "a former member's new ring has evicted a duplicate",
		"forks-662145312370":      "a merge brings back a removal and an old verdict",
		"forks-60415728402":       "a side insists on a tombstone that the other ignores",
		"forks-60415736122":       "a node merges its exit in a later epoch",
		"forks-60415725019":       "a node merges its exit, changes sides, and reports both exits",
		"mixed-337604189748":      "the client refuses a removed member without a majority",
		"mixed-381192361150":      "a node changes its record after it has announced its end",
		"mixed-747566240589":      "a node that an operator has put out is no evicted stray",
		"mixed-988473691742":      "a collected tombstone supersedes the exit of a node that returns",
		"mixed-1047378":           "a node cannot catch up with the epoch of a Meet",
		"mixed-1068652":           "a NotMember comes from the other side of a fork",
		"mixed-1239875":           "the other side's removal of a node loses",
		"mixed-1324832":           "a new policy changes the client's ring",
		"mixed-460932354539":      "a node that has just resumed its ring receives a mutual eviction",
		"mixed-619669014877":      "an inserted member is dialed despite an old record",
		"mixed-781211648707":      "an evicted stray is rejected by its seed",
		"mixed-2442":              "two runs start from one backup",
		"mixed-138521554863":      "the losing side of a fork loses its own eviction",
		"mixed-138521560060":      "a merged ring reloads, and keeps its confirmed changes",
		"faults-107280":           "a node restarts with its exits",
	} {
		familyName, digits, _ := strings.Cut(file, "-")
		seed := testenv.Must(strconv.ParseUint(digits, 10, 64))
		draw := family(t, familyName).Draw
		if familyName == "faults" {
			draw = sim.DrawFaults // the seed is from before the variations
		}
		if failure := playStrictly(draw(seed)); failure != nil {
			t.Errorf("%s, as drawn: %v", name, failure)
		}

		plan := saved(t, file)
		for range testenv.Size(1, 20, 20) {
			if failure := playStrictly(plan); failure != nil {
				t.Errorf("%s, in %s: %v", name, file, failure)
			}
			plan.Seed++ // another timing
		}
	}
}

// Duplicates of two IDs join one side of a fork, and give the IDs up to processes that then change sides.
// The side that they leave behind is the smaller one (I25).
func TestSideExcludesProcessesWithoutTheirIDs(t *testing.T) {
	plan := family(t, "forks").Draw(999697672059)
	for _, rule := range []core.SplitBrain{core.AnyStays, core.QuorumStays} {
		plan.Core.SplitBrain, plan.Core.Quorum = rule, 2
		if failure := playStrictly(plan); failure != nil {
			t.Errorf("with rule %v: %v", rule, failure)
		}
	}
}

// A node restarts from a backup with a slow clock, so its epoch falls. No member has kept the record of its previous
// run, but one remembers a broadcast of that run (I16).
func TestBroadcastOfALowerEpochIsDelivered(t *testing.T) {
	if failure := playStrictly(sim.Draw(767797569574)); failure != nil {
		t.Error(failure)
	}
}

// Third rings insert both sides of a fork, so a reload splits entries by the homes of their authors (I4).
func TestReloadSplitsEntriesOfMixedHomes(t *testing.T) {
	forks := family(t, "forks")
	short := forks.Draw(612508214299)
	short.Steps = []sim.Step{short.Steps[8], short.Steps[9], short.Steps[10], short.Steps[22]}
	for i, plan := range []sim.Plan{forks.Draw(2564), forks.Draw(612508214299), short} {
		for range testenv.Size(4, 25, 25) {
			if failure := playStrictly(plan); failure != nil {
				t.Errorf("plan %d: %v", i, failure)
			}
			plan.Seed++ // another timing
		}
	}
}

// While rings merge, a member has few links that prove its side. It must not reload for that reason (I4).
func TestSidesAreComparedBeforeAReload(t *testing.T) {
	plan := family(t, "forks").Draw(612508214299)
	for _, timing := range []uint64{612508214303, 612508214308, 612508214350, 612508214422} {
		plan.Seed = timing
		if failure := playStrictly(plan); failure != nil {
			t.Error(failure)
		}
	}
}
