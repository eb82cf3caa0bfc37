package hashring_test

import (
	"fmt"
	"log"
	"time"

	"github.com/clusterluck/clusterluck/hashring"
)

// control runs a plan to its end, and returns the last step. The function execute performs
// one action on a node, and sleep waits before a retry.
func control(planner hashring.Planner, table hashring.Assignment,
	sleep func(time.Duration), execute func(hashring.Action) error,
) (hashring.Step, error) {
	for {
		step, err := planner.Next(table)
		if err != nil {
			return step, err
		}
		table = step.Assignments[0] // store and publish this before you act
		for _, a := range step.Actions {
			switch err := execute(a); {
			case a.Kind == hashring.ActionCopy && err == nil:
				table.Complete(a.Partition, a.Node, a.CopyID)
			case a.Kind == hashring.ActionCopy:
				table.Fail(a.Partition, a.Node, a.CopyID)
			case err != nil:
				return step, err
			}
		}
		if !step.Done {
			continue
		}

		// The planner gives up after a few attempts, which a short outage can use up.
		retry := false
		for _, obstacle := range step.Stuck {
			if state := &table.Partitions[obstacle.Partition]; len(state.Failures) > 0 {
				state.Failures = nil
				retry = true
			}
		}
		if !retry {
			return step, nil
		}
		sleep(10 * time.Second)
	}
}

// Node d replaces node a, one copy at a time. Until a replica's replacement is complete,
// a keeps it.
func ExamplePlanner() {
	table := hashring.Assignment{Replicas: 2, Partitions: []hashring.PartitionState{
		{Holders: []string{"a", "b"}},
		{Holders: []string{"b", "c"}},
		{Holders: []string{"c", "a"}},
	}}
	planner := hashring.Planner{Nodes: hashring.NodesOf("a", "b", "c", "d"), Draining: []string{"a"}, MaxCopies: 1}
	step, err := control(planner, table, time.Sleep, func(a hashring.Action) error {
		fmt.Println(a.Kind, "partition", a.Partition, "on", a.Node)
		return nil
	})
	if err != nil {
		log.Fatal(err)
	}
	fmt.Println("drained:", step.Drained)
	// Output:
	// copy partition 2 on d
	// drop partition 2 on a
	// copy partition 0 on d
	// promote partition 0 on d
	// drop partition 0 on a
	// drained: [a]
}
