package hashring_test

import (
	"cmp"
	"encoding/json"
	"maps"
	"math"
	"math/rand/v2"
	"reflect"
	"slices"
	"testing"

	"github.com/clusterluck/clusterluck/hashring"
)

// A controller drives a planner as an application does, and checks every step.
type controller struct {
	t       testing.TB
	planner hashring.Planner
	tables  []hashring.Assignment
	last    hashring.Step
	actions []hashring.Action // of all steps

	fails     func(partition int, c hashring.PartitionCopy) bool // selects the copies that fail; may be nil
	forgetful bool                                               // PlanID is not stored
}

func (c *controller) live(id string) bool {
	listed := slices.ContainsFunc(c.planner.Nodes, func(n hashring.Node) bool { return n.ID == id })
	return listed && !slices.Contains(c.planner.Dead, id)
}

func (c *controller) liveOf(ids []string) []string {
	return slices.DeleteFunc(slices.Clone(ids), func(id string) bool { return !c.live(id) })
}

func (c *controller) away(id string) bool { return slices.Contains(c.planner.Away, id) }

func (c *controller) presentOf(ids []string) []string {
	return slices.DeleteFunc(c.liveOf(ids), c.away)
}

func (c *controller) active() []hashring.Node {
	return slices.DeleteFunc(slices.Clone(c.planner.Nodes), func(n hashring.Node) bool {
		return !c.live(n.ID) || slices.Contains(c.planner.Draining, n.ID)
	})
}

func (c *controller) zone(id string) string {
	return c.planner.Nodes[slices.IndexFunc(c.planner.Nodes, func(n hashring.Node) bool { return n.ID == id })].Zone
}

// spread counts the nodes, but at most k in each zone. A set is spread at least as well as
// another if this number is at least as large for every k.
func (c *controller) spread(ids []string, k int) (n int) {
	inZone := make(map[string]int)
	for _, id := range ids {
		inZone[c.zone(id)]++
		if inZone[c.zone(id)] <= k {
			n++
		}
	}
	return n
}

// wellSpread reports whether ids are spread as well as any set of as many active nodes.
func (c *controller) wellSpread(ids []string) bool {
	active := idsOfNodes(c.active())
	for k := 1; k <= len(ids); k++ {
		if c.spread(ids, k) < min(len(ids), c.spread(active, k)) {
			return false
		}
	}
	return true
}

func idsOfNodes(nodes []hashring.Node) (ids []string) {
	for _, n := range nodes {
		ids = append(ids, n.ID)
	}
	return ids
}

// step takes one step, checks it, and passes the new state through JSON.
func (c *controller) step() {
	c.t.Helper()
	before, _ := json.Marshal(c.tables)
	step, err := c.planner.Next(c.tables...)
	if err != nil {
		c.t.Fatal(err)
	}
	if after, _ := json.Marshal(c.tables); string(after) != string(before) {
		c.t.Fatalf("Next changed its argument from %s to %s", before, after)
	}
	actions := make(map[[2]int][]hashring.Action)
	for _, a := range step.Actions {
		key := [2]int{a.Table, a.Partition}
		actions[key] = append(actions[key], a)
	}
	for t, table := range c.tables {
		for p, was := range table.Partitions {
			now := step.Assignments[t].Partitions[p]
			fault := cmp.Or(
				c.actionFault(was, now, actions[[2]int{t, p}]),
				c.stateFault(was, now, table.Replicas, slices.Contains(step.Unavailable[t], p)),
			)
			if fault != "" {
				c.t.Fatalf("table %d, partition %d: %s\nwas %+v\nnow %+v\nactions %+v\nplanner %+v", t, p, fault, was, now, actions[[2]int{t, p}], c.planner)
			}
		}
	}
	c.checkTotals(step)
	c.checkCapacity(step)

	stored, _ := json.Marshal(step.Assignments)
	c.tables = nil
	if err := json.Unmarshal(stored, &c.tables); err != nil {
		c.t.Fatal(err)
	}
	if c.forgetful {
		for t := range c.tables {
			c.tables[t].PlanID = 0
		}
	}
	c.last = step
	c.actions = append(c.actions, step.Actions...)
}

// actionFault executes the actions on one partition, and compares the result with now.
func (c *controller) actionFault(was, now hashring.PartitionState, actions []hashring.Action) string {
	data, copies, owner := c.liveOf(was.Holders), slices.Clone(was.Copies), ""
	if len(was.Holders) > 0 {
		owner = was.Holders[0]
	}
	for _, a := range actions {
		inFlight := hashring.PartitionCopy{From: a.From, To: a.Node, ID: a.CopyID}
		if a.Kind != hashring.ActionCancel && c.away(a.Node) {
			return "a node that is away has to act"
		}
		switch a.Kind {
		case hashring.ActionCreate:
			if len(was.Holders) > 0 {
				return "an empty replica replaces data"
			}
			data = append(data, a.Node)
		case hashring.ActionCopy:
			local := func(id string) bool { return c.zone(id) == c.zone(a.Node) }
			if !slices.Contains(data, a.From) || !slices.Contains(idsOfNodes(c.active()), a.Node) {
				return "a copy has an invalid source or destination"
			}
			sound := slices.DeleteFunc(c.presentOf(data), func(id string) bool {
				return slices.ContainsFunc(now.Failures, func(c hashring.PartitionCopy) bool { return c.From == id })
			})
			if !local(a.From) && slices.ContainsFunc(sound, local) {
				return "a copy crosses zones needlessly"
			}
			copies = append(copies, inFlight)
		case hashring.ActionCancel:
			copies = slices.DeleteFunc(copies, func(c hashring.PartitionCopy) bool { return c == inFlight })
		case hashring.ActionPromote:
			if !slices.Contains(data, a.Node) || a.From != owner {
				return "invalid promotion"
			}
			owner = a.Node
		case hashring.ActionDrop:
			// A copy may follow the drop only into space that the same step has freed.
			copyFollows := slices.ContainsFunc(now.Copies, func(next hashring.PartitionCopy) bool {
				_, limited := c.planner.Capacity[next.To]
				return !limited
			})
			if a.Node == owner || len(copies) > 0 || copyFollows || slices.ContainsFunc(data, c.away) {
				return "the owner is dropped, or a holder before its replacement is complete"
			}
			data = slices.DeleteFunc(data, func(id string) bool { return id == a.Node })
		}
	}
	slices.Sort(data)
	sameHolders := slices.Equal(data, slices.Sorted(slices.Values(c.liveOf(now.Holders))))
	if !sameHolders || !slices.Equal(copies, now.Copies) || len(now.Holders) > 0 && now.Holders[0] != owner {
		return "the actions do not lead to the new state"
	}
	return ""
}

// stateFault checks the safety guarantees for one partition.
func (c *controller) stateFault(was, now hashring.PartitionState, replicas int, unavailable bool) string {
	had, has := c.liveOf(was.Holders), c.liveOf(now.Holders)
	switch {
	case unavailable != (len(c.presentOf(has)) == 0):
		return "wrong entry in Unavailable"
	case unavailable && !slices.Equal(was.Holders, now.Holders):
		return "the dead holders of an unavailable partition are forgotten"
	case !unavailable && len(has) != len(now.Holders):
		return "a dead node remains a holder"
	case !unavailable && c.away(has[0]):
		return "the owner is away"
	case len(has) < min(len(had), replicas):
		return "too few replicas remain"
	case now.Size != was.Size || now.Empty != was.Empty:
		return "the size changed"
	}
	active := idsOfNodes(c.active())
	for k := 1; k <= replicas; k++ {
		if c.spread(has, k) < min(c.spread(had, k), c.spread(active, k), replicas) {
			return "the zone spread got worse"
		}
	}
	for _, inFlight := range now.Copies {
		if !c.live(inFlight.To) || c.away(inFlight.To) || inFlight.From != "" && !slices.Contains(c.presentOf(has), inFlight.From) {
			return "a copy that cannot finish remains"
		}
	}
	return ""
}

// checkTotals checks the limits, Done and Drained.
func (c *controller) checkTotals(step hashring.Step) {
	c.t.Helper()
	total, busy, holding := 0, make(map[string]int), make(map[string]bool)
	for _, table := range step.Assignments {
		for _, state := range table.Partitions {
			for _, inFlight := range state.Copies {
				total++
				busy[inFlight.From]++
				busy[inFlight.To]++
				holding[inFlight.To] = true
			}
			for _, id := range state.Holders {
				holding[id] = true
			}
		}
	}
	exceeds := func(n, limit int) bool { return limit > 0 && n > limit }
	for _, a := range step.Actions {
		over := exceeds(total, c.planner.MaxCopies) || exceeds(max(busy[a.From], busy[a.Node]), c.planner.MaxCopiesPerNode)
		if a.Kind == hashring.ActionCopy && over {
			c.t.Fatalf("%+v exceeds a limit of %+v: %d copies, by node %v", a, c.planner, total, busy)
		}
	}
	created := slices.ContainsFunc(step.Actions, func(a hashring.Action) bool { return a.Kind == hashring.ActionCreate })
	full := slices.ContainsFunc(step.Stuck, func(o hashring.Obstacle) bool { return o.Kind == hashring.ObstacleFull })
	continues := total > 0 || created && full
	if step.Done == continues {
		c.t.Fatalf("Done is %v with %d copies in flight", step.Done, total)
	}
	drained := slices.DeleteFunc(c.liveOf(c.planner.Draining), func(id string) bool { return holding[id] })
	slices.Sort(drained)
	if !slices.Equal(step.Drained, slices.Compact(drained)) {
		c.t.Fatalf("Drained is %v, want %v", step.Drained, drained)
	}
}

// checkCapacity checks that every node that gets more data has the space for it, and that
// the nodes beyond their capacity are reported.
func (c *controller) checkCapacity(step hashring.Step) {
	c.t.Helper()
	loads, unset := c.loads(step.Assignments), c.defaultSize()
	for _, a := range step.Actions {
		adds := a.Kind == hashring.ActionCopy || a.Kind == hashring.ActionCreate
		capacity, limited := c.planner.Capacity[a.Node]
		if adds && limited && loads[a.Node] > capacity && sizeOf(c.tables[a.Table].Partitions[a.Partition], unset) > 0 {
			c.t.Fatalf("%+v leads to a load of %d, with a capacity of %d", a, loads[a.Node], capacity)
		}
	}
	var overfull []string
	for id, capacity := range c.planner.Capacity {
		if c.live(id) && loads[id] > capacity {
			overfull = append(overfull, id)
		}
	}
	slices.Sort(overfull)
	if !slices.Equal(step.Overfull, overfull) {
		c.t.Fatalf("Overfull is %v, want %v", step.Overfull, overfull)
	}
}

// loads returns the total size of the replicas that each node holds or receives.
func (c *controller) loads(tables []hashring.Assignment) map[string]int64 {
	loads, unset := make(map[string]int64), c.defaultSize()
	for _, table := range tables {
		for _, state := range table.Partitions {
			for _, id := range state.Holders {
				loads[id] += sizeOf(state, unset)
			}
			for _, inFlight := range state.Copies {
				loads[inFlight.To] += sizeOf(state, unset)
			}
		}
	}
	return loads
}

func sizeOf(state hashring.PartitionState, unset int64) int64 {
	if state.Empty {
		return state.Size
	}
	return cmp.Or(state.Size, unset)
}

// finish ends every copy, or with a generator, about half of them.
func (c *controller) finish(rng *rand.Rand) {
	for t := range c.tables {
		for p, state := range c.tables[t].Partitions {
			for _, inFlight := range state.Copies {
				end := c.tables[t].Complete
				if c.fails != nil && c.fails(p, inFlight) {
					end = c.tables[t].Fail
				}
				if (rng == nil || rng.IntN(2) == 0) && !end(p, inFlight.To, inFlight.ID) {
					c.t.Fatalf("the report of the copy %+v of partition %d is rejected", inFlight, p)
				}
			}
		}
	}
}

// converge steps until the plan is done, and checks the result.
func (c *controller) converge(rng *rand.Rand) {
	c.t.Helper()
	c.settle(rng)
	if len(c.last.Stuck) > 0 {
		c.t.Fatalf("the plan is stuck at %+v", c.last.Stuck)
	}
	c.checkBalance()
}

// settle steps until the plan is done, and checks that it stays done.
func (c *controller) settle(rng *rand.Rand) {
	c.t.Helper()
	c.step()
	for steps := 0; !c.last.Done; steps++ {
		if steps == 2000 && c.fails == nil || steps == 20_000 {
			c.t.Fatalf("the plan does not converge: %+v", c.last.Actions)
		}
		c.finish(rng)
		c.step()
	}
	done := c.last
	c.step()
	if len(c.last.Actions) > 0 || !reflect.DeepEqual(c.last.Assignments, done.Assignments) {
		c.t.Fatalf("a step after Done has the actions %+v", c.last.Actions)
	}
}

// checkBalance checks the zone rule and the bound on imbalance.
func (c *controller) checkBalance() {
	c.t.Helper()
	active := c.active()
	excess, largest, unset := make(map[string]float64), 0.0, c.defaultSize()
	for t, table := range c.tables {
		fractions := idealFractions(active, min(table.Replicas, len(active)))
		for p, state := range table.Partitions {
			if slices.Contains(c.last.Unavailable[t], p) {
				continue
			}
			placed := slices.DeleteFunc(slices.Clone(state.Holders), func(id string) bool { return slices.Contains(c.planner.Draining, id) })
			if len(placed) != min(table.Replicas, len(active)) || len(state.Holders) > table.Replicas || !c.wellSpread(placed) {
				c.t.Fatalf("partition %d ends on %v, with %d replicas and %+v", p, state.Holders, table.Replicas, c.planner)
			}
			size := float64(sizeOf(state, unset))
			largest = max(largest, size)
			for _, id := range placed {
				excess[id] += size
			}
			for id, fraction := range fractions {
				excess[id] -= size * fraction
			}
		}
	}
	for id, e := range excess {
		if largest > 0 && math.Abs(e) > largest-1e-6 {
			c.t.Fatalf("node %s is %g from its share, and the largest size is %g; %+v", id, e, largest, c.planner)
		}
	}
}

func (c *controller) defaultSize() int64 {
	var sum, known int64
	for _, table := range c.tables {
		for _, state := range table.Partitions {
			unused := len(state.Holders)+len(state.Copies)+len(state.Failures)+len(state.Target) == 0
			if state.Size > 0 && (unused || slices.ContainsFunc(state.Holders, c.live)) {
				sum += state.Size
				known++
			}
		}
	}
	return max(sum/max(known, 1), 1)
}

// idealFractions returns the fraction of the partitions that each node should hold. It
// finds them by bisection, independently of the package's exact method.
func idealFractions(nodes []hashring.Node, replicas int) map[string]float64 {
	zones := make(map[string][]hashring.Node)
	for _, n := range nodes {
		zones[n.Zone] = append(zones[n.Zone], n)
	}
	level := 0
	for ; level < replicas; level++ {
		needed := 0
		for _, members := range zones {
			needed += min(len(members), level+1)
		}
		if needed > replicas {
			break
		}
	}
	fraction := func(n hashring.Node, rate float64) float64 { return min(1, rate*float64(max(n.Weight, 1))) }
	total := func(members []hashring.Node, rate float64) (sum float64) {
		for _, n := range members {
			sum += fraction(n, rate)
		}
		return sum
	}
	allowed := func(members []hashring.Node, rate float64) float64 {
		return min(max(total(members, rate), float64(min(len(members), level))), float64(level+1))
	}
	rate := bisect(float64(replicas), func(rate float64) (sum float64) {
		for _, members := range zones {
			sum += allowed(members, rate)
		}
		return sum
	})
	fractions := make(map[string]float64)
	for members := range maps.Values(zones) {
		zoneRate := bisect(allowed(members, rate), func(rate float64) float64 { return total(members, rate) })
		for _, n := range members {
			fractions[n.ID] = fraction(n, zoneRate)
		}
	}
	return fractions
}

// bisect returns an argument in [0, 1] at which an increasing function reaches want.
func bisect(want float64, f func(float64) float64) float64 {
	lo, hi := 0.0, 1.0
	for range 60 {
		if mid := (lo + hi) / 2; f(mid) < want {
			lo = mid
		} else {
			hi = mid
		}
	}
	return hi
}

// count returns the number of actions of one kind in all steps.
func (c *controller) count(kind hashring.ActionKind) (n int) {
	for _, a := range c.actions {
		if a.Kind == kind {
			n++
		}
	}
	return n
}

// crossings returns the number of copies between zones in all steps.
func (c *controller) crossings() (n int) {
	for _, a := range c.actions {
		if a.Kind == hashring.ActionCopy && c.zone(a.From) != c.zone(a.Node) {
			n++
		}
	}
	return n
}
