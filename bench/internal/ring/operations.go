package ring

import (
	"fmt"

	"github.com/clusterluck/clusterluck/bench/internal/keys"
	"github.com/clusterluck/clusterluck/bench/internal/measure"
	"github.com/clusterluck/clusterluck/bench/internal/report"
	"github.com/clusterluck/clusterluck/hashring"
	"github.com/clusterluck/clusterluck/hashring/compat"
)

// This file measures operations that the compared libraries lack. Each is compared with the plain
// way to get its result from other calls of package hashring.

// operationsTable holds those operations.
const operationsTable = "operations"

// A call performs an operation once. It returns a number that depends on the result.
type call func() (int, error)

// An operation has our call and the plain one.
type operation struct {
	name, plainName string
	calls           func(nodes int) (ours, plain call, err error)
	batch           int // the number of calls in a sample
}

var (
	joinMoves  = operation{"Diff and ReplicaMoves of one join", "ReplicaRanges of both rings", joinCalls, 1}
	failover   = operation{"failover on a Rendezvous", "ranking all nodes", failoverCalls, 200}
	shuffle    = operation{"ShuffleShard of 4", "a new Rendezvous", shuffleCalls, 200}
	reassigned = operation{"Reassign after one join", "NewPartitionTable", reassignCalls, 1}
)

// operations lists the benchmarks of operationsTable.
func (b *bench) operations() []report.Work {
	return []report.Work{
		b.operation(joinMoves, 30, 4), b.operation(joinMoves, 300, 25), b.operation(joinMoves, 3000, 100),
		b.operation(failover, 10, 1.5), b.operation(failover, 100, 15), b.operation(failover, 1000, 50),
		b.operation(shuffle, 30, 4), b.operation(shuffle, 3000, 50),
		b.operation(reassigned, 90, 3), b.operation(reassigned, 900, 3),
	}
}

// operation returns a benchmark in which the plain call must take at least times as long as ours.
func (b *bench) operation(op operation, nodes int, times float64) report.Work {
	name := fmt.Sprintf("%s, %s nodes", op.name, size(nodes))
	run := func() ([]report.Row, error) {
		ours, plain, err := op.calls(nodes)
		if err != nil {
			return nil, err
		}
		both, err := measure.Actions(3*b.env.Count, []measure.Action{
			{Name: "hashring", Run: op.repeat(ours)},
			{Name: op.plainName, Run: op.repeat(plain)},
		})
		if err != nil {
			return nil, err
		}
		for _, series := range both {
			for i := range series.Samples {
				series.Samples[i] /= float64(op.batch)
			}
		}

		row := report.NewRow(name, op.unit())
		row.Add("ours", "", both[0])
		row.Add("ours", "", both[1])
		row.Against(times, both[0], both[1:])
		return []report.Row{row}, nil
	}
	return report.Work{Name: name, Run: run, Goals: []string{report.Speedup(times)}, Table: operationsTable}
}

// repeat returns a function that makes the calls of one sample.
func (op operation) repeat(c call) func() error {
	return func() error {
		for range op.batch {
			n, err := c()
			if err != nil {
				return err
			}
			measure.Keep(n)
		}
		return nil
	}
}

func (op operation) unit() string {
	if op.batch == 1 {
		return "ms"
	}
	return "ns"
}

func joinCalls(n int) (ours, plain call, err error) {
	before, err := zoned(n)
	if err != nil {
		return nil, nil, err
	}
	after, err := zoned(n + 1)
	if err != nil {
		return nil, nil, err
	}

	ours = func() (count int, err error) {
		delta, err := hashring.Diff(before, after)
		if err != nil {
			return 0, err
		}
		moves, err := delta.ReplicaMoves(3, hashring.RuleZone)
		if err != nil {
			return 0, err
		}
		for range moves {
			count++
		}
		return count, nil
	}
	plain = func() (count int, err error) {
		for _, s := range []*hashring.Snapshot{before, after} {
			ranges, err := s.ReplicaRanges(3, hashring.RuleZone)
			if err != nil {
				return 0, err
			}
			for range ranges {
				count++
			}
		}
		return count, nil
	}
	return ours, plain, nil
}

// failoverCalls picks the server of a key whose owner is down.
func failoverCalls(n int) (ours, plain call, err error) {
	const key = "user:42"
	ids := keys.Nodes(n)
	addrs := make(map[string]string, n)
	for i, id := range ids {
		addrs[id] = fmt.Sprintf("10.0.%d.%d:11211", i/256, i%256)
	}
	r, err := hashring.NewRendezvous(hashring.NodesOf(ids...))
	if err != nil {
		return nil, nil, err
	}
	selector, err := compat.NewSelector(r, addrs)
	if err != nil {
		return nil, nil, err
	}

	ours = func() (int, error) {
		_, err := selector.PickServer(key)
		return 1, err
	}
	plain = func() (int, error) { return len(r.AppendOwners(nil, key, n)[1]), nil }
	owner, _ := r.Owner(key)
	return ours, plain, selector.SetHealthy(owner, false)
}

func shuffleCalls(n int) (ours, plain call, err error) {
	nodes := hashring.NodesOf(keys.Nodes(n)...)
	ring, err := hashring.New(hashring.Options{Points: 1}, nodes...)
	ours = func() (int, error) { return len(ring.ShuffleShard("tenant-7", 4)), nil }
	plain = func() (int, error) {
		r, err := hashring.NewRendezvous(nodes)
		if err != nil {
			return 0, err
		}
		return len(r.AppendOwners(nil, "shuffle/tenant-7", 4)), nil
	}
	return ours, plain, err
}

// reassignCalls adds a node to a table of ten partitions per node, with three replicas in three zones.
func reassignCalls(n int) (ours, plain call, err error) {
	nodes := zonedNodes(n + 1)
	table, err := hashring.NewPartitionTable(nodes[:n], 10*n, 3)
	ours = func() (int, error) {
		_, moves, err := table.Reassign(nodes)
		return len(moves), err
	}
	plain = func() (int, error) {
		next, err := hashring.NewPartitionTable(nodes, 10*n, 3)
		if err != nil {
			return 0, err
		}
		moves, err := table.Moves(next)
		return len(moves), err
	}
	return ours, plain, err
}
