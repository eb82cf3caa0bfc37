package hashring_test

import (
	"fmt"
	"math"
	"math/rand/v2"
	"reflect"
	"slices"
	"testing"

	"github.com/clusterluck/clusterluck/hashring"
	"github.com/clusterluck/clusterluck/internal/testenv"
)

// forSeeds runs a property as one subtest for each seed, so that -run can repeat a failure.
func forSeeds(t *testing.T, seeds int, property func(t *testing.T, rng *rand.Rand)) {
	for seed := range uint64(seeds) {
		if !t.Run(fmt.Sprint("seed=", seed), func(t *testing.T) { property(t, rand.New(rand.NewPCG(seed, 1))) }) {
			return
		}
	}
}

// drawPlanner returns a planner with random weights, zones and limits, some of whose nodes
// are draining or dead.
func drawPlanner(rng *rand.Rand, nodes int) hashring.Planner {
	p := hashring.Planner{Nodes: numbered(nodes), MaxCopies: rng.IntN(8), MaxCopiesPerNode: rng.IntN(3)}
	zones, weights := 1+rng.IntN(5), 1+rng.IntN(4)
	for i, n := range p.Nodes {
		p.Nodes[i].Zone = fmt.Sprint("z", rng.IntN(zones))
		p.Nodes[i].Weight = 1 + rng.IntN(weights)
		switch rng.IntN(10) {
		case 0:
			p.Draining = append(p.Draining, n.ID)
		case 1:
			p.Dead = append(p.Dead, n.ID)
		}
	}
	return p
}

// drawAssignment returns an arbitrary assignment: uneven, with too few or too many
// replicas in any zones, and with copies in flight.
func drawAssignment(rng *rand.Rand, nodes []hashring.Node, partitions, maxReplicas int) hashring.Assignment {
	a := hashring.Assignment{Replicas: 1 + rng.IntN(maxReplicas), Seed: rng.Uint64()}
	used := 1 + rng.IntN(len(nodes))
	for range partitions {
		var state hashring.PartitionState
		holders := 1 + rng.IntN(maxReplicas+1)
		for i, node := range rng.Perm(max(used, rng.IntN(len(nodes)+1))) {
			if i < holders {
				state.Holders = append(state.Holders, nodes[node].ID)
			} else if rng.IntN(8) == 0 {
				from := []string{"", state.Holders[rng.IntN(holders)]}[rng.IntN(2)]
				state.Copies = append(state.Copies, hashring.PartitionCopy{From: from, To: nodes[node].ID})
			}
		}
		a.Partitions = append(a.Partitions, state)
	}
	return a
}

// drawSizes gives the partitions similar sizes, skewed ones, or some none at all.
func drawSizes(rng *rand.Rand, a hashring.Assignment) {
	size := []func() int64{
		func() int64 { return 95 + rng.Int64N(10) },
		func() int64 { return 1 << rng.IntN(12) },
		func() int64 { return rng.Int64N(4) },
	}[rng.IntN(3)]
	for p := range a.Partitions {
		a.Partitions[p].Size = size()
		a.Partitions[p].Empty = p%2 == 0
	}
}

// disturb makes one random change of the wish or of the state.
func disturb(c *controller, rng *rand.Rand, sized bool) {
	p := &c.planner
	node, table := &p.Nodes[rng.IntN(len(p.Nodes))], &c.tables[rng.IntN(len(c.tables))]
	state := &table.Partitions[rng.IntN(len(table.Partitions))]
	switch rng.IntN(12) {
	case 0, 1:
		p.Nodes = append(p.Nodes, hashring.Node{ID: fmt.Sprint("n", len(p.Nodes)), Zone: node.Zone})
	case 2:
		p.Dead = append(p.Dead, node.ID)
	case 3:
		p.Draining = append(p.Draining, node.ID)
	case 4:
		p.Draining, p.Dead = nil, nil
	case 5:
		node.Weight = 1 + rng.IntN(8)
	case 6:
		node.Zone = fmt.Sprint("z", rng.IntN(5))
	case 7:
		table.Replicas = 1 + rng.IntN(5)
	case 8:
		if len(table.Partitions) < 20 {
			*table = testenv.Must(table.Split())
		}
	case 9:
		state.Copies = nil
	case 10:
		*state = hashring.PartitionState{}
	case 11:
		if sized {
			drawSizes(rng, *table)
		}
	}
}

func drawController(t *testing.T, rng *rand.Rand, sized bool) *controller {
	c := &controller{t: t, planner: drawPlanner(rng, 1+rng.IntN(12))}
	for range 1 + rng.IntN(3) {
		table := drawAssignment(rng, c.planner.Nodes, 1+rng.IntN(16), 4)
		if sized {
			drawSizes(rng, table)
		}
		c.tables = append(c.tables, table)
	}
	return c
}

func TestPlannerIsSafeThroughChangesAndFailures(t *testing.T) {
	forSeeds(t, testenv.Size(15, 400, 10_000), func(t *testing.T, rng *rand.Rand) {
		sized := rng.IntN(2) == 0
		c := drawController(t, rng, sized)
		c.forgetful = rng.IntN(2) == 0
		for range 12 {
			c.step()
			c.finish(rng)
			disturb(c, rng, sized)
		}
		c.converge(rng)
	})
}

// With many partitions of similar size on each node, the greedy transfers stop short of the
// bound on imbalance, and chains of transfers must meet it.
func TestPlannerBoundsTheImbalanceOfSimilarSizes(t *testing.T) {
	forSeeds(t, testenv.Size(40, 400, 10_000), func(t *testing.T, rng *rand.Rand) {
		c := &controller{t: t, planner: hashring.Planner{Nodes: drawPlanner(rng, 4+rng.IntN(6)).Nodes}}
		table := drawAssignment(rng, c.planner.Nodes, 60+rng.IntN(60), 4)
		for p := range table.Partitions {
			table.Partitions[p].Size = 95 + rng.Int64N(10)
		}
		c.tables = append(c.tables, table)
		c.converge(nil)
	})
}

// Limits and slow copies must not cost data movement: no step may abandon earlier work.
func TestPlannerCopiesNoMoreInSmallSteps(t *testing.T) {
	forSeeds(t, testenv.Size(40, 400, 10_000), func(t *testing.T, rng *rand.Rand) {
		slow := drawController(t, rng, rng.IntN(2) == 0)
		slow.removeRestores()
		fast := *slow
		fast.planner.MaxCopies, fast.planner.MaxCopiesPerNode = 0, 0
		fast.converge(nil)
		slow.forgetful = rng.IntN(2) == 0
		slow.converge(rng)
		if got, want := slow.count(hashring.ActionPromote), fast.count(hashring.ActionPromote); got > want && !slow.forgetful {
			t.Errorf("changed %d owners in small steps, and %d at once", got, want)
		}
		if got, want := slow.copiedSize(), fast.copiedSize(); got > want {
			t.Errorf("copied %d in small steps, and %d at once", got, want)
		}
	})
}

// removeRestores removes the copies of unavailable partitions. One that finished would
// change the input in the middle of a plan.
func (c *controller) removeRestores() {
	for _, table := range c.tables {
		for p, state := range table.Partitions {
			if len(c.liveOf(state.Holders)) == 0 {
				table.Partitions[p].Copies = nil
			}
		}
	}
}

func (c *controller) copiedSize() (sum int64) {
	unset := c.defaultSize()
	for _, a := range c.actions {
		if a.Kind != hashring.ActionCopy {
			continue
		}
		sum += sizeOf(c.tables[a.Table].Partitions[a.Partition], unset)
	}
	return sum
}

func TestPlannerIgnoresTheOrderOfNodes(t *testing.T) {
	forSeeds(t, 50, func(t *testing.T, rng *rand.Rand) {
		c := drawController(t, rng, rng.IntN(2) == 0)
		want := testenv.Must(c.planner.Next(c.tables...))
		slices.Reverse(c.planner.Nodes)
		slices.Reverse(c.planner.Draining)
		if got := testenv.Must(c.planner.Next(c.tables...)); !reflect.DeepEqual(got, want) {
			t.Errorf("got %+v, want %+v", got, want)
		}
	})
}

// An option is one way to place a partition.
type option struct {
	nodes []string
	cost  int
}

// cheapest searches all combinations of one option for each partition. It returns the
// lowest cost of those in which every node has its share, rounded up or down.
func cheapest(options [][]option, shares map[string]float64, loads map[string]int) int {
	const impossible = math.MaxInt32 / 2
	if len(options) == 0 {
		for id, share := range shares {
			if math.Abs(float64(loads[id])-share) > 1-1e-6 {
				return impossible
			}
		}
		return 0
	}
	least := impossible
	for _, o := range options[0] {
		for _, id := range o.nodes {
			loads[id]++
		}
		least = min(least, o.cost+cheapest(options[1:], shares, loads))
		for _, id := range o.nodes {
			loads[id]--
		}
	}
	return least
}

// copyCost outweighs any number of crossings in a small case.
const copyCost = 100

// placements returns every well-spread set of active nodes for a partition. Each new copy
// costs copyCost, and 1 more if it must cross zones.
func (c *controller) placements(state hashring.PartitionState, width int) (options []option) {
	active, holders := c.active(), c.liveOf(state.Holders)
	for set := range 1 << len(active) {
		var o option
		for i, n := range active {
			if set>>i&1 == 0 {
				continue
			}
			o.nodes = append(o.nodes, n.ID)
			receiving := slices.ContainsFunc(state.Copies, func(inFlight hashring.PartitionCopy) bool {
				return inFlight.To == n.ID && (inFlight.From == "" || c.live(inFlight.From))
			})
			if receiving || slices.Contains(holders, n.ID) {
				continue
			}
			o.cost += copyCost
			if !slices.ContainsFunc(holders, func(id string) bool { return c.zone(id) == n.Zone }) {
				o.cost++
			}
		}
		if len(o.nodes) == width && c.wellSpread(o.nodes) {
			options = append(options, o)
		}
	}
	return options
}

func TestPlannerMatchesExhaustiveSearch(t *testing.T) {
	forSeeds(t, testenv.Size(200, 3000, 50_000), func(t *testing.T, rng *rand.Rand) {
		c := &controller{t: t, planner: drawPlanner(rng, 2+rng.IntN(5))}
		var options [][]option
		shares := make(map[string]float64)
		for range 2 {
			// Fewer partitions on more nodes keep the search below 200,000 combinations.
			table := drawAssignment(rng, c.planner.Nodes, 1+rng.IntN(12/max(len(c.planner.Nodes), 3)), 3)
			c.tables = append(c.tables, table)
			c.removeRestores()
			width := min(table.Replicas, len(c.active()))
			for _, state := range table.Partitions {
				if len(c.liveOf(state.Holders)) == 0 {
					continue
				}
				options = append(options, c.placements(state, width))
				for id, fraction := range idealFractions(c.active(), width) {
					shares[id] += fraction
				}
			}
		}
		want := cheapest(options, shares, make(map[string]int))
		c.converge(rng)
		// A finished copy can be a local source for a later one, which saves a crossing.
		if copies := c.count(hashring.ActionCopy); copies != want/copyCost || c.crossings() > want%copyCost {
			t.Errorf("got %d copies and %d crossings, want %d and %d", copies, c.crossings(), want/copyCost, want%copyCost)
		}
	})
}

func TestPlannerChangesTheFewestOwners(t *testing.T) {
	forSeeds(t, testenv.Size(100, 2000, 20_000), func(t *testing.T, rng *rand.Rand) {
		nodes := numbered(2 + rng.IntN(4))
		table := testenv.Must(hashring.NewSeededPartitionTable(nodes, 1+rng.IntN(7), 1+rng.IntN(3), rng.Uint64())).Assignment()
		var options [][]option
		shares := make(map[string]float64)
		for _, state := range table.Partitions {
			rng.Shuffle(len(state.Holders), reflect.Swapper(state.Holders))
			var owners []option
			for i, id := range state.Holders {
				owners = append(owners, option{[]string{id}, min(i, 1)})
			}
			options = append(options, owners)
			for _, n := range nodes {
				shares[n.ID] += 1 / float64(len(nodes))
			}
		}
		c := &controller{t: t, planner: hashring.Planner{Nodes: nodes}, tables: []hashring.Assignment{table}}
		c.converge(nil)
		if want := cheapest(options, shares, make(map[string]int)); len(c.actions) != want {
			t.Errorf("got the actions %+v, want %d promotions", c.actions, want)
		}
	})
}
