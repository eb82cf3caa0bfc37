package hashring_test

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/clusterluck/clusterluck/hashring"
	"github.com/clusterluck/clusterluck/internal/testenv"
)

// sizedTable returns a balanced table of three replicas, whose sizes are similar.
func sizedTable(rng *rand.Rand, nodes []hashring.Node, partitions int) hashring.Assignment {
	table := hashring.Assignment{Replicas: 3, Partitions: make([]hashring.PartitionState, partitions)}
	for p := range table.Partitions {
		table.Partitions[p].Size = 9000 + rng.Int64N(2000)
	}
	table, _ = runPlan(hashring.Planner{Nodes: nodes}, table)
	return table
}

// settleWithNoise is like settle, but before each step it sets sizes that differ from the
// initial ones by up to the given fraction.
func (c *controller) settleWithNoise(rng *rand.Rand, noise float64) {
	c.t.Helper()
	initial := slices.Clone(c.tables[0].Partitions)
	for range 2000 {
		for p, state := range initial {
			c.tables[0].Partitions[p].Size = int64(float64(state.Size) * (1 + noise*(2*rng.Float64()-1)))
		}
		c.step()
		if c.last.Done {
			return
		}
		c.finish(nil)
	}
	c.t.Fatalf("the plan does not converge: %+v", c.last.Actions)
}

// owned returns the number of partitions that each node owns.
func owned(table hashring.Assignment) map[string]int {
	counts := make(map[string]int)
	for _, state := range table.Partitions {
		counts[state.Holders[0]]++
	}
	return counts
}

func TestPlannerChangesFewOwnersDespiteNoiseDuringAPlan(t *testing.T) {
	const partitions = 72
	forSeeds(t, testenv.Size(1, 40, 400), func(t *testing.T, rng *rand.Rand) {
		nodes := inZones(9, 3)
		for _, change := range []struct {
			name   string
			before int // nodes
			after  hashring.Planner
		}{
			{"grow", 6, hashring.Planner{Nodes: nodes}},
			{"drain", 9, hashring.Planner{Nodes: nodes, Draining: idsOfNodes(nodes[6:])}},
			{"fail", 9, hashring.Planner{Nodes: nodes[:8]}},
		} {
			name := change.name
			table := sizedTable(rng, nodes[:change.before], partitions)
			change.after.MaxCopies = 2
			promotions := func(noise float64) int {
				c := &controller{t: t, planner: change.after, tables: []hashring.Assignment{table}}
				c.settleWithNoise(rng, noise)
				c.checkBalance()
				for id, n := range owned(c.tables[0]) {
					if want := partitions / len(c.active()); n != want {
						t.Errorf("%s: node %s owns %d partitions, want %d", name, id, n, want)
					}
				}
				return c.count(hashring.ActionPromote)
			}
			steady, noisy := promotions(0), promotions(0.05)
			t.Logf("%s: %d changes of owner with noise, and %d without", name, noisy, steady)
			if 2*noisy > 3*steady {
				t.Errorf("%s: want at most 1.5 times as many with noise", name)
			}
		}
	})
}

func TestPlannerReturnsPartitionsToANodeDuringAPlan(t *testing.T) {
	nodes := inZones(9, 3)
	table := sizedTable(rand.New(rand.NewPCG(1, 1)), nodes[:6], 72)
	c := &controller{t: t, planner: hashring.Planner{Nodes: nodes, Away: []string{"n0"}, MaxCopies: 1}}
	c.tables = []hashring.Assignment{table}
	c.step()
	c.planner.Away = nil
	c.step()
	if got := owned(c.tables[0])["n0"]; got < 72/9-1 || c.last.Done {
		t.Errorf("n0 owns %d partitions, and Done is %v; want about 8 while the copies continue", got, c.last.Done)
	}
}

// Partition 0 can never reach its target, which must not keep the others from changing owners.
func TestPlannerBalancesOwnersAtTheEndOfAStuckPlan(t *testing.T) {
	for _, holders := range [][]string{{"n2"}, {"n0"}} {
		t.Run(fmt.Sprint(holders), func(t *testing.T) {
			c := &controller{t: t, planner: hashring.Planner{Nodes: numbered(3), Away: []string{"n2"}}}
			all := []string{"n0", "n1", "n2"}
			c.tables = []hashring.Assignment{heldBy(3, holders, all, all, all, all, all)}
			c.fails = func(int, hashring.PartitionCopy) bool { return true }
			c.settle(nil)
			for p, state := range c.tables[0].Partitions[1:] {
				if len(state.Target) > 0 && state.Target[0] != "n2" {
					t.Errorf("partition %d ends on %v, with the target %v", p+1, state.Holders, state.Target)
				}
			}
			if got := owned(c.tables[0]); got["n1"] == 0 {
				t.Errorf("got the owners %v, want n1 among them", got)
			}
		})
	}
}
