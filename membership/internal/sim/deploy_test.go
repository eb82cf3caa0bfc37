package sim_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/clusterluck/clusterluck/internal/testenv"
	"github.com/clusterluck/clusterluck/membership/internal/core"
	"github.com/clusterluck/clusterluck/membership/internal/sim"
)

// A scenario is one step of a deployment, with the invariant that fails if package plant
// injects the corresponding bug.
type scenario struct {
	name   string
	slots  int
	step   sim.Step
	evict  time.Duration
	breaks sim.Invariant
}

var scenarios = []scenario{
	{"one link breaks, then all peers die", 3, sim.Step{Do: sim.Isolate, Other: 1, For: 8 * time.Second, N: int(sim.PowerLoss)}, 0, sim.IsolatedKnows},
	{"the only seed gets a new ID", 3, sim.Step{Do: sim.Replace, N: int(sim.SameAddress)}, 0, sim.Discovers},
	{"all nodes move while discovery lags", 3, sim.Step{Do: sim.Relocate, For: time.Second}, 0, sim.Discovers},
	{"six nodes scale down to three", 6, sim.Step{Do: sim.ScaleDown, Host: 3, Other: 3}, time.Minute, sim.Evicts},
	{"another ring reuses an address and its ID", 3, sim.Step{Do: sim.Reuse, Other: 6, For: time.Second}, 0, sim.None},
}

// plan returns a deployment with disks whose only seed is slot 0. It has a spare for each
// slot, and then a foreign host.
func (s scenario) plan(seed uint64) sim.Plan {
	p := sim.Plan{Seed: seed, Slots: s.slots, Steps: []sim.Step{s.step}, Core: core.Config{Durable: true, RemoveDownAfter: s.evict}}
	for i := range 2 * s.slots {
		p.Hosts = append(p.Hosts, sim.Host{Node: fmt.Sprintf("n%02d", i), Join: []int{0}, Spare: i >= s.slots})
	}
	p.Hosts = append(p.Hosts, sim.Host{Node: "n00", Spare: true, Foreign: true})
	return p
}

func TestDeploymentScenarios(t *testing.T) {
	for _, s := range scenarios {
		t.Run(s.name, func(t *testing.T) {
			for seed := range testenv.Size[uint64](5, 50, 500) {
				if failure := playStrictly(s.plan(seed)); failure != nil {
					t.Error(failure)
				}
			}
		})
	}
}

// In a sparse mesh, a member that appears to be in another ring is replaced as a neighbor. It
// must still be declared down (I20).
func TestReusedAddressInSparseMesh(t *testing.T) {
	s := scenario{slots: 8, step: sim.Step{Do: sim.Reuse, Other: 16, For: time.Second}}
	for seed := range testenv.Size[uint64](5, 50, 500) {
		plan := s.plan(seed)
		plan.Core.MeshLimit = 4
		if failure := playStrictly(plan); failure != nil {
			t.Error(failure)
		}
	}
}

// In this run a member of a sparse mesh is declared down, and its ID then answers from another
// ring. It must be probed although it is no neighbor, or an isolated node keeps it alive (I17).
func TestForeignMemberIsProbedInSparseMesh(t *testing.T) {
	testenv.SkipUnderRace(t, "slow, and starts no goroutines")
	if failure := playStrictly(sim.Draw(197800939825)); failure != nil {
		t.Error(failure)
	}
}

// In this run all nodes move, and one of them is still dialing the former address of the only
// seed when discovery returns the new one. It must join all the same (I18).
func TestSeedIsFoundWhileItsFormerAddressIsDialed(t *testing.T) {
	if failure := playStrictly(sim.Draw(45865775348)); failure != nil {
		t.Error(failure)
	}
}

// A deployment uses ten times as many IDs as its table can hold.
func TestDeploymentOutlivesItsTable(t *testing.T) {
	testenv.SkipUnderRace(t, "slow, and starts no goroutines")
	const limit = 12
	for seed := range testenv.Size[uint64](1, 10, 100) {
		p := sim.Plan{Seed: seed, Slots: 3, Core: core.Config{Durable: true, AutoReadmit: true, MaxEntries: limit, ForgetAfter: time.Second}}
		for i := range 10*limit + p.Slots {
			p.Hosts = append(p.Hosts, sim.Host{Node: fmt.Sprintf("n%03d", i), Join: []int{0, 1, 2}, Spare: i >= p.Slots})
		}
		for i := range 10 * limit / 4 { // each step replaces four nodes
			p.Steps = append(p.Steps, sim.Step{Do: sim.Churn, Host: i % p.Slots, Other: i % p.Slots, N: i})
		}
		if failure := playStrictly(p); failure != nil {
			t.Error(failure)
		}
	}
}

// A failed dial to a member's former address must not make a client forget that the member has
// answered at a seed address, or it rejects a cluster that was replaced as a whole.
func TestClientFollowsAReplacedCluster(t *testing.T) {
	if failure := playStrictly(sim.Draw(7100001746)); failure != nil {
		t.Error(failure)
	}
}

// In this run a removed node starts another cluster, and its former cluster finds it after a
// collection. It must not rejoin that one automatically (I7).
func TestRemovalSurvivesASeedSearchAcrossEras(t *testing.T) {
	if failure := playStrictly(sim.Draw(7300003877)); failure != nil {
		t.Error(failure)
	}
}
