package hashring_test

import (
	"fmt"
	"math/rand/v2"
	"testing"

	"github.com/clusterluck/clusterluck/hashring"
	"github.com/clusterluck/clusterluck/internal/testenv"
)

// BenchmarkPlanner times a whole plan without limits: every step from the change until
// Done. The targets are 0.5 s for 16,384 partitions, and 5 s for ten times as many.
func BenchmarkPlanner(b *testing.B) {
	for _, size := range []struct{ partitions, nodes int }{{16_384, 100}, {163_840, 100}, {163_840, 1000}} {
		for _, zones := range []int{3, 10} {
			for _, sizes := range []string{"equal", "skewed"} {
				name := fmt.Sprintf("partitions=%d/nodes=%d/zones=%d/sizes=%s", size.partitions, size.nodes, zones, sizes)
				b.Run(name, func(b *testing.B) {
					table := hashring.Assignment{Replicas: 3, Partitions: make([]hashring.PartitionState, size.partitions)}
					if sizes == "skewed" {
						setSkewedSizes(table)
					}
					benchmarkChanges(b, table, inZones(size.nodes, zones))
				})
			}
		}
	}
}

func benchmarkChanges(b *testing.B, empty hashring.Assignment, nodes []hashring.Node) {
	ids := idsOfNodes(nodes)
	for _, change := range []struct {
		name   string
		before []hashring.Node
		wish   hashring.Planner
	}{
		{"double", nodes[:len(nodes)/2], hashring.Planner{Nodes: nodes}},
		{"fail-and-drain", nodes, hashring.Planner{Nodes: nodes, Dead: ids[:1], Draining: ids[1:5]}},
	} {
		b.Run("change="+change.name, func(b *testing.B) {
			table, _ := runPlan(hashring.Planner{Nodes: change.before}, empty)
			steps := 0
			b.ReportAllocs()
			for b.Loop() {
				_, steps = runPlan(change.wish, table)
			}
			b.ReportMetric(float64(steps), "steps")
		})
	}
}

// BenchmarkPlannerStep times one limited step while 50 nodes become 100. Following the stored
// plan should be ten times as fast as planning again.
func BenchmarkPlannerStep(b *testing.B) {
	nodes := inZones(100, 3)
	for _, sizes := range []string{"equal", "skewed"} {
		table := hashring.Assignment{Replicas: 3, Partitions: make([]hashring.PartitionState, 16_384)}
		if sizes == "skewed" {
			setSkewedSizes(table)
		}
		table, _ = runPlan(hashring.Planner{Nodes: nodes[:50]}, table)
		p := hashring.Planner{Nodes: nodes, MaxCopiesPerNode: 2}
		table = testenv.Must(p.Next(table)).Assignments[0]
		for partition, state := range table.Partitions {
			for _, c := range state.Copies {
				table.Complete(partition, c.To, c.ID)
			}
		}
		step := func(b *testing.B) {
			b.ReportAllocs()
			for b.Loop() {
				testenv.Must(p.Next(table))
			}
		}
		b.Run("sizes="+sizes+"/plan=stored", step)
		table.PlanID = 0
		b.Run("sizes="+sizes+"/plan=new", step)
	}
}

// runPlan steps until the plan is done, and completes every copy at once.
func runPlan(p hashring.Planner, table hashring.Assignment) (_ hashring.Assignment, steps int) {
	for {
		step := testenv.Must(p.Next(table))
		table = step.Assignments[0]
		steps++
		if step.Done {
			return table, steps
		}
		for _, a := range step.Actions {
			if a.Kind == hashring.ActionCopy {
				table.Complete(a.Partition, a.Node, a.CopyID)
			}
		}
	}
}

// setSkewedSizes gives the partitions exponentially distributed sizes with a mean of 1 GB.
func setSkewedSizes(table hashring.Assignment) {
	rng := rand.New(rand.NewPCG(1, 1))
	for p := range table.Partitions {
		table.Partitions[p].Size = 1 + int64(rng.ExpFloat64()*1e9)
	}
}

// inZones returns n nodes that are dealt over the given number of zones.
func inZones(n, zones int) []hashring.Node {
	nodes := numbered(n)
	for i := range nodes {
		nodes[i].Zone = fmt.Sprint("z", i%zones)
	}
	return nodes
}
