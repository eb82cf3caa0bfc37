package sim_test

import (
	"testing"
	"time"

	"github.com/clusterluck/clusterluck/internal/testenv"
	"github.com/clusterluck/clusterluck/membership/internal/core"
	"github.com/clusterluck/clusterluck/membership/internal/sim"
	"github.com/clusterluck/clusterluck/membership/internal/sim/world"
)

// Two nodes lose their state and change addresses. One of them meets members of two rings,
// and learns from the second ring that the other node was removed. Only then does it
// become apparent that the other node needs an operator's help too (I10).
func TestRepairThatRequiresFurtherRepair(t *testing.T) {
	const s = time.Second
	anew := int(sim.EmptyDisk | sim.Elsewhere)
	plan := sim.Plan{Core: core.Config{Durable: true}, End: 20 * s, Steps: []sim.Step{
		{At: s, Do: sim.Meet, Host: 0, Other: 1},
		{At: s, Do: sim.Meet, Host: 3, Other: 0},
		{At: s, Do: sim.Meet, Host: 4, Other: 2},
		{At: 7 * s, Do: sim.Update, Host: 2, Other: 0, N: 1},
		{At: 9 * s, Do: sim.Crash, Host: 0, Other: 0, N: anew, For: 11 * s},
		{At: 10 * s, Do: sim.InsertAll, Host: 2, Other: 2},
		{At: 15 * s, Do: sim.Crash, Host: 3, Other: 3, N: anew, For: 3 * s},
		{At: 18 * s, Do: sim.Remove, Host: 2, Other: 1},
		{At: 19 * s, Do: sim.Remove, Host: 4, Other: 3},
	}}
	for _, id := range []string{"n00", "n01", "n02", "n03", "n04"} {
		plan.Hosts = append(plan.Hosts, sim.Host{Node: id})
	}
	plan.Hosts = append(plan.Hosts, sim.Host{Node: "ghost", Ghost: true})
	for seed := range testenv.Size[uint64](20, 200, 200) {
		plan.Seed = seed
		if failure := playStrictly(plan); failure != nil {
			t.Error(failure)
		}
	}
}

// These seeds once found a bug in the protocol or in the simulator. A change to
// [sim.DrawFaults] maps them to different plans, which may no longer cover those bugs.
func TestRegressionSeeds(t *testing.T) {
	testenv.SkipUnderRace(t, "slow, and starts no goroutines")
	for _, seed := range []uint64{2323, 4285, 9893, 30909, 44692, 101371, 103476, 106810, 111767, 117146} {
		if failure := playStrictly(sim.DrawFaults(seed)); failure != nil {
			t.Errorf("%v\n\t%s", failure, failure.Replay())
		}
	}
	for _, seed := range []uint64{
		116053573870, 252318432120, 337604175059, 337604185848, 763041270008, 809522268423, 809522288864,
		550000001000, 550000003266, 550000005786,
		1000080, 1001293, 1054745, 1066371, 1078559, 1106851, 1120589, 1165582, 1315106, // seeds for DrawMerge
		550000143754, 550000154241, 731000001625, 460932357833, 460932360790, 491083573439, 1798525421, 416810984343,
		191862038877, 781211667636, 602476490229, 602476540735, 138521549078,
		138521560776, 990000079609, 990000291725,
	} {
		if failure := playStrictly(sim.Draw(seed)); failure != nil {
			t.Errorf("%v\n\t%s", failure, failure.Replay())
		}
	}
}

// Two rings form separately, and a member of one has a member of the other as its seed.
// They merge at its next seed search, up to 90 s later. The checker must wait for that
// merge before it treats the cluster as idle (I10) or times a removal (I7).
func TestLateMergeIsNotIdleness(t *testing.T) {
	const s = time.Second
	plan := sim.Plan{
		Hosts: []sim.Host{{Node: "n00", Join: []int{2}}, {Node: "n01"}, {Node: "n02"}, {Node: "n03"}},
		Core:  core.Config{Durable: true},
		World: world.Config{Latency: world.Range{Min: 40 * time.Millisecond, Max: 60 * time.Millisecond}},
		End:   20 * s, Rest: 20 * s,
		Steps: []sim.Step{
			{Do: sim.Split, N: 0b0011, For: 20 * s},
			{At: s, Do: sim.Meet, Host: 0, Other: 1},
			{At: s, Do: sim.Meet, Host: 2, Other: 3},
		},
	}
	for seed := range testenv.Size[uint64](25, 400, 400) {
		plan.Seed = seed
		if failure := playStrictly(plan); failure != nil {
			t.Error(failure)
		}
	}
}

// The only seed of a cluster dials no node, so it can return only when a member dials it.
func TestOnlySeedRejoinsWhenItIsDialed(t *testing.T) {
	const s = time.Second
	leave := sim.Step{At: 10 * s, Do: sim.Leave}
	restart := sim.Step{At: 12 * s, Do: sim.Crash, For: s}
	// Host 3 is the newcomer. It is cut off from the start.
	newcomerAt := func(at time.Duration) sim.Step { return sim.Step{Do: sim.Split, N: 0b1000, For: at} }
	membersCutOff := sim.Step{At: 11 * s, Do: sim.Split, N: 0b0110, For: 60 * s}

	for name, steps := range map[string][]sim.Step{
		"a member dials first":     {newcomerAt(120 * s), leave, restart},
		"a newcomer dials first":   {newcomerAt(14 * s), leave, membersCutOff, restart},
		"it restarts in between":   {newcomerAt(14 * s), leave, membersCutOff, restart, {At: 60 * s, Do: sim.Crash, For: s}},
		"evicted without its disk": {{At: 10 * s, Do: sim.Crash, N: int(sim.EmptyDisk), For: 110 * s}},
	} {
		t.Run(name, func(t *testing.T) {
			plan := sim.Plan{Core: core.Config{Durable: true, RemoveDownAfter: 80 * s, AutoReadmit: true}, Steps: steps, End: 125 * s, OneRing: true}
			for _, id := range []string{"n00", "n01", "n02", "n03"} {
				plan.Hosts = append(plan.Hosts, sim.Host{Node: id, Join: []int{0}})
			}
			for seed := range testenv.Size[uint64](5, 100, 1000) {
				plan.Seed = seed
				if failure := playStrictly(plan); failure != nil {
					t.Fatal(failure)
				}
			}
		})
	}
}
