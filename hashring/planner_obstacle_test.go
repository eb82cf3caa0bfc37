package hashring_test

import (
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/clusterluck/clusterluck/hashring"
	"github.com/clusterluck/clusterluck/internal/testenv"
)

// retry forgets all failed copies, and lets further ones succeed.
func (c *controller) retry() {
	c.fails = nil
	for _, table := range c.tables {
		for p := range table.Partitions {
			table.Partitions[p].Failures = nil
		}
	}
}

// wantStuck checks that the last step reports n obstacles, all of one kind and node.
func (c *controller) wantStuck(n int, kind hashring.ObstacleKind, node string) {
	c.t.Helper()
	other := func(o hashring.Obstacle) bool { return o.Kind != kind || o.Node != node }
	if len(c.last.Stuck) != n || slices.ContainsFunc(c.last.Stuck, other) {
		c.t.Fatalf("got the obstacles %+v, want %d times %s %s", c.last.Stuck, n, node, kind)
	}
}

func (c *controller) wantLoads(want map[string]int64) {
	c.t.Helper()
	loads := c.loads(c.tables)
	for id, load := range want {
		if loads[id] != load {
			c.t.Fatalf("got the loads %v, want %v", loads, want)
		}
	}
}

func TestPlannerDrainsANodeThatCannotSend(t *testing.T) {
	c := controlTable(t, inZones(12, 3), 48, 3)
	c.planner.Draining, c.planner.MaxCopiesPerNode = []string{"n0"}, 1
	c.fails = func(_ int, c hashring.PartitionCopy) bool { return c.From == "n0" }
	c.converge(nil)
	if copies := c.count(hashring.ActionCopy); copies != 24 || len(c.last.Drained) != 1 {
		t.Errorf("drained %v with %d copies, want n0 with two attempts for each of 12 replicas", c.last.Drained, copies)
	}
}

func TestPlannerWorksAroundANodeThatCannotReceive(t *testing.T) {
	for name, p := range map[string]hashring.Planner{"repair": {Dead: []string{"n0"}}, "drain": {Draining: []string{"n0"}}} {
		t.Run(name, func(t *testing.T) {
			p.Nodes, p.MaxCopies = inZones(12, 3), 2
			c := controlTable(t, p.Nodes, 48, 3)
			c.planner = p
			c.fails = func(_ int, c hashring.PartitionCopy) bool { return c.To == "n3" }
			c.settle(nil)
			c.wantLoads(map[string]int64{"n0": 0, "n3": 12, "n6": 18, "n9": 18})
			c.wantStuck(4, hashring.ObstacleFailed, "n3")
			c.retry()
			c.converge(nil)
		})
	}
}

func TestPlannerGivesUpOnAnUnreadablePartition(t *testing.T) {
	c := &controller{t: t, planner: hashring.Planner{Nodes: numbered(40)}, tables: []hashring.Assignment{heldBy(2, []string{"n0"})}}
	c.fails = func(int, hashring.PartitionCopy) bool { return true }
	c.settle(nil)
	if copies := c.count(hashring.ActionCopy); copies != 64 || len(c.last.Stuck) != 1 {
		t.Errorf("got %d attempts and the obstacles %+v, want 64 and one", copies, c.last.Stuck)
	}
}

func TestPlannerCopiesNothingForARestart(t *testing.T) {
	nodes := inZones(12, 3)
	for _, stopped := range []int{1, len(nodes)} {
		c := controlTable(t, nodes, 48, 3)
		for i := range stopped + 1 {
			c.planner.Away = idsOfNodes(nodes[i:stopped])
			c.settle(nil)
		}
		c.converge(nil)
		promotions := c.count(hashring.ActionPromote)
		if promotions != len(c.actions) || stopped == 1 && promotions != 8 {
			t.Errorf("%d nodes: got %+v, want only their owners to leave and return", stopped, c.actions)
		}
	}
}

func TestPlannerRepairsWithoutANodeThatIsAway(t *testing.T) {
	c := controlTable(t, inZones(12, 3), 48, 3)
	c.planner.Dead, c.planner.Away = []string{"n0"}, []string{"n3"}
	c.settle(nil)
	loads := c.loads(c.tables)
	if loads["n3"] != 12 || loads["n6"]+loads["n9"] != 36 {
		t.Errorf("got the loads %v, want all repairs on n6 and n9", loads)
	}
	c.wantStuck(4, hashring.ObstacleAway, "n3")
}

func TestPlannerDoesNotOverfillTheSurvivorOfAZone(t *testing.T) {
	c := controlTable(t, inZones(12, 3), 48, 3)
	c.planner.Dead, c.planner.Capacity = []string{"n3", "n6", "n9"}, map[string]int64{"n0": 20}
	c.settle(nil)
	c.wantLoads(map[string]int64{"n0": 20, "n1": 12})
	c.wantStuck(28, hashring.ObstacleFull, "n0")
}

func TestPlannerGivesTheShareBeyondACapacityToOthers(t *testing.T) {
	for zones, want := range map[int]map[string]int64{
		1: {"n0": 4, "n1": 28, "n3": 28},
		3: {"n0": 4, "n1": 24, "n3": 44},
	} {
		c := controlTable(t, inZones(6, zones), 48, 3)
		c.planner.Capacity = map[string]int64{"n0": 4}
		c.settle(nil)
		c.wantLoads(want)
		c.wantStuck(0, "", "")
	}
}

// The large nodes must not keep space in reserve while the small one overflows.
func TestPlannerUsesTightCapacities(t *testing.T) {
	c := controlTable(t, numbered(3), 200, 1)
	for p := range c.tables[0].Partitions {
		c.tables[0].Partitions[p].Size = 1
	}
	c.tables[0].Partitions[0].Size = 21
	c.planner.Capacity = map[string]int64{"n0": 30, "n1": 96, "n2": 96}
	c.settle(nil)
	if loads := c.loads(c.tables); loads["n0"] > 30 {
		t.Errorf("got the loads %v, with the capacities %v", loads, c.planner.Capacity)
	}
}

func TestPlannerReportsANodeThatStaysOverfull(t *testing.T) {
	c := controlTable(t, inZones(3, 3), 8, 3)
	c.planner.Capacity = map[string]int64{"n0": 8, "n1": 7}
	c.settle(nil)
	if !slices.Equal(c.last.Overfull, []string{"n1"}) {
		t.Errorf("Overfull is %v, want n1", c.last.Overfull)
	}
}

// The loads are too close for a move to improve the balance.
func TestPlannerRelievesAnOverfullNode(t *testing.T) {
	table := heldBy(1, []string{"n0"}, []string{"n0"}, []string{"n1"}, []string{"n1"})
	for p, size := range []int64{50, 55, 45, 50} {
		table.Partitions[p].Size = size
	}
	p := hashring.Planner{Nodes: numbered(2), Capacity: map[string]int64{"n0": 100}}
	c := &controller{t: t, planner: p, tables: []hashring.Assignment{table}, forgetful: true}
	c.settle(nil)
	if len(c.last.Overfull) > 0 || len(c.last.Stuck) > 0 || c.count(hashring.ActionCopy) > 2 {
		t.Errorf("got the loads %v and the obstacles %+v after %+v", c.loads(c.tables), c.last.Stuck, c.actions)
	}
}

// Sizes change, so a controller plans again at every step, or soon after it.
func TestPlannerSettlesWithinTightCapacities(t *testing.T) {
	forSeeds(t, testenv.Size(20, 200, 5000), func(t *testing.T, rng *rand.Rand) {
		c := controlTable(t, inZones(6, 1+rng.IntN(2)), 24, 2)
		for p := range c.tables[0].Partitions {
			c.tables[0].Partitions[p].Size = 10 + rng.Int64N(90)
		}
		c.converge(nil)
		loads := c.loads(c.tables)
		c.planner.Capacity = map[string]int64{"n0": loads["n0"] - 1, "n1": loads["n1"] / 2, "n2": loads["n2"] + 20}
		c.forgetful = true
		c.settle(rng)
		if len(c.last.Overfull) > 0 {
			t.Errorf("got the loads %v, with the capacities %v", c.loads(c.tables), c.planner.Capacity)
		}
	})
}

func TestPlannerIgnoresNoiseInSizes(t *testing.T) {
	for _, tt := range []struct {
		name              string
		partitions        int
		spread, tolerance float64
	}{
		{"skewed", 512, 1, 0},
		{"few on each node", 64, 0.5, 0},
		{"similar", 512, 0, 0.05},
	} {
		rng := rand.New(rand.NewPCG(1, 1))
		p := hashring.Planner{Nodes: inZones(12, 3), Tolerance: tt.tolerance}
		table := hashring.Assignment{Replicas: 3, Partitions: make([]hashring.PartitionState, tt.partitions)}
		for i := range table.Partitions {
			table.Partitions[i].Size = int64(1e6 * math.Exp(tt.spread*rng.NormFloat64()))
		}
		measured := table.Partitions
		table, _ = runPlan(p, table)
		for range 20 {
			for i, state := range measured {
				table.Partitions[i].Size = int64(float64(state.Size) * (0.9 + 0.2*rng.Float64()))
			}
			table, _ = runPlan(p, table)
		}
		if table.LastCopyID > 0 {
			t.Errorf("%s: noise caused %d copies", tt.name, table.LastCopyID)
		}
		for i, state := range table.Partitions {
			if slices.Contains(state.Holders, "n0") {
				table.Partitions[i].Size += state.Size / 2
			}
		}
		if _, steps := runPlan(p, table); steps == 1 {
			t.Errorf("%s: a load that grew by half caused no copies", tt.name)
		}
	}
}

func TestPlannerDoesNotBalanceEmptyPartitions(t *testing.T) {
	table := heldBy(1, slices.Repeat([][]string{{"n0"}}, 10)...)
	for p := range table.Partitions {
		table.Partitions[p].Empty = true
	}
	table.Partitions[0].Size, table.Partitions[1].Size = 100, 90
	c := &controller{t: t, planner: hashring.Planner{Nodes: numbered(2)}, tables: []hashring.Assignment{table}}
	c.converge(nil)
	if c.count(hashring.ActionCopy) != 1 {
		t.Errorf("got %+v, want one copy", c.actions)
	}
}

// obstruct adds or removes a random obstacle.
func obstruct(c *controller, rng *rand.Rand) {
	p := &c.planner
	id := p.Nodes[rng.IntN(len(p.Nodes))].ID
	switch rng.IntN(8) {
	case 0:
		p.Away = append(p.Away, id)
	case 1:
		p.Away = nil
	case 2:
		c.fails = func(_ int, c hashring.PartitionCopy) bool { return c.To == id }
	case 3:
		c.fails = func(partition int, c hashring.PartitionCopy) bool { return c.From == id && partition%4 == 0 }
	case 4:
		c.fails = func(int, hashring.PartitionCopy) bool { return rng.IntN(3) == 0 }
	default:
		p.Capacity[id] = rng.Int64N(2*c.loads(c.tables)[id] + 2)
	}
}

func TestPlannerIsSafeThroughObstacles(t *testing.T) {
	forSeeds(t, testenv.Size(15, 400, 10_000), func(t *testing.T, rng *rand.Rand) {
		sized := rng.IntN(2) == 0
		c := drawController(t, rng, sized)
		c.planner.Capacity = make(map[string]int64)
		for range 12 {
			c.step()
			c.finish(rng)
			obstruct(c, rng)
			if rng.IntN(2) == 0 {
				disturb(c, rng, sized)
			}
		}
		c.settle(rng)
		c.checkReports()

		c.retry()
		c.planner.Away, c.planner.Capacity = nil, nil
		c.converge(rng)
	})
}

// checkReports checks that every partition that lacks a replica on the active nodes is reported.
func (c *controller) checkReports() {
	c.t.Helper()
	for t, table := range c.tables {
		for p, state := range table.Partitions {
			placed := slices.DeleteFunc(idsOfNodes(c.active()), func(id string) bool { return !slices.Contains(state.Holders, id) })
			sound := len(placed) == min(table.Replicas, len(c.active())) && c.wellSpread(placed)
			stuck := slices.ContainsFunc(c.last.Stuck, func(o hashring.Obstacle) bool { return o.Table == t && o.Partition == p })
			if !sound && !stuck && !slices.Contains(c.last.Unavailable[t], p) {
				c.t.Fatalf("table %d, partition %d ends unreported as %+v, with %+v", t, p, state, c.planner)
			}
		}
	}
}

// fits searches all combinations of options for n partitions for one within the capacities.
func fits(options []option, n int, free map[string]int64) bool {
	if n == 0 {
		return true
	}
	for i, o := range options {
		ok := true
		for _, id := range o.nodes {
			free[id]--
			ok = ok && free[id] >= 0
		}
		ok = ok && fits(options[i:], n-1, free)
		for _, id := range o.nodes {
			free[id]++
		}
		if ok {
			return true
		}
	}
	return false
}

func TestPlannerFitsATableWheneverExhaustiveSearchDoes(t *testing.T) {
	forSeeds(t, testenv.Size(200, 3000, 50_000), func(t *testing.T, rng *rand.Rand) {
		nodes, partitions, replicas := drawPlanner(rng, 3+rng.IntN(4)).Nodes, 1+rng.IntN(6), 1+rng.IntN(3)
		c := &controller{t: t, planner: hashring.Planner{Nodes: nodes, Capacity: make(map[string]int64)}}
		c.tables = []hashring.Assignment{{Replicas: replicas, Partitions: make([]hashring.PartitionState, partitions)}}
		for i := range nodes {
			c.planner.Capacity[fmt.Sprint("n", i)] = rng.Int64N(6)
		}
		want := fits(c.placements(hashring.PartitionState{}, replicas), partitions, c.planner.Capacity)
		c.settle(nil)
		if got := len(c.last.Stuck) == 0; got != want {
			t.Errorf("got the obstacles %+v with %+v; a placement exists: %v", c.last.Stuck, c.planner, want)
		}
	})
}
