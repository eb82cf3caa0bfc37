package hashring_test

import (
	"fmt"
	"log"

	"github.com/clusterluck/clusterluck/hashring"
)

// The owner fails while node c is still copying from it. The other complete replica takes
// over, and the copy starts again from there.
func ExamplePlanner_Next_failure() {
	table := hashring.Assignment{Replicas: 2, Partitions: []hashring.PartitionState{
		{Holders: []string{"a", "b"}, Copies: []hashring.PartitionCopy{{From: "a", To: "c"}}},
	}}
	step, err := hashring.Planner{Nodes: hashring.NodesOf("a", "b", "c"), Dead: []string{"a"}}.Next(table)
	if err != nil {
		log.Fatal(err)
	}
	for _, a := range step.Actions {
		fmt.Println(a.Kind, a.From, "->", a.Node)
	}
	// Output:
	// cancel a -> c
	// promote a -> b
	// copy b -> c
}

// Two new tables are balanced together by size: the large partition gets a node to itself.
func ExamplePlanner_Next_sizes() {
	orders := hashring.Assignment{Replicas: 1, Partitions: []hashring.PartitionState{{Size: 30}, {Size: 10}}}
	users := hashring.Assignment{Replicas: 1, Partitions: []hashring.PartitionState{{Size: 10}, {Size: 10}}}
	step, err := hashring.Planner{Nodes: hashring.NodesOf("a", "b")}.Next(orders, users)
	if err != nil {
		log.Fatal(err)
	}
	load := make(map[string]int64)
	for _, table := range step.Assignments {
		for _, partition := range table.Partitions {
			load[partition.Holders[0]] += partition.Size
		}
	}
	fmt.Println(load)
	// Output:
	// map[a:30 b:30]
}

// Doubling the partitions leaves every key on its nodes.
func ExampleAssignment_Split() {
	table, err := hashring.NewPartitionTable(hashring.NodesOf("a", "b", "c"), 6, 2)
	if err != nil {
		log.Fatal(err)
	}
	before := table.Assignment()
	after, err := before.Split()
	if err != nil {
		log.Fatal(err)
	}
	for _, a := range []hashring.Assignment{before, after} {
		p := a.Partition("user:42")
		fmt.Println("partition", p, "of", len(a.Partitions), "on", a.Partitions[p].Holders)
	}
	// Output:
	// partition 3 of 6 on [b a]
	// partition 7 of 12 on [b a]
}
