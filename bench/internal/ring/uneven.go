package ring

import (
	"fmt"
	"slices"

	"github.com/clusterluck/clusterluck/bench/internal/keys"
	"github.com/clusterluck/clusterluck/bench/internal/measure"
	"github.com/clusterluck/clusterluck/bench/internal/peer"
	"github.com/clusterluck/clusterluck/bench/internal/report"
	"github.com/clusterluck/clusterluck/hashring"
)

// This file compares lookups under uneven zones, keys and weights with their even cases.

// uneven returns a benchmark in which the first of two contenders may take at most times as long as the second.
func (b *bench) uneven(name string, times float64, contenders func() ([]measure.Contender, error)) report.Work {
	run := func() ([]report.Row, error) {
		cs, err := contenders()
		if err != nil {
			return nil, err
		}
		both := measure.Lookups(b.lookups(), b.keys(), cs)
		row := report.NewRow(name, "ns")
		row.Add("ours", "", both[0])
		row.Add("ours", "", both[1])
		row.AtMost(times, both[1].Name, both[0], both[1])
		return []report.Row{row}, nil
	}
	return report.Work{Name: name, Run: run, Goals: []string{fmt.Sprintf("uneven/even <= %gx", times)}, Table: variantsTable}
}

// loneNode measures three replicas in three zones, of which one has a single node.
func (b *bench) loneNode(n int, times float64) report.Work {
	return b.uneven(fmt.Sprintf("3 replicas, a lone node in its zone, %s nodes", size(n)), times, func() ([]measure.Contender, error) {
		nodes := hashring.NodesOf(keys.Nodes(n)...)
		for i := range nodes {
			nodes[i].Zone = []string{"east", "west"}[i%2]
		}
		nodes[0].Zone = "north"
		r, err := hashring.New(hashring.Options{Points: points}, nodes...)
		if err != nil {
			return nil, err
		}
		s := r.Snapshot()
		return []measure.Contender{{Name: "AppendBalancedOwners", Run: replicaLoop(s.AppendBalancedOwners, 3)}, plainLookup(s, 3)}, nil
	})
}

// hotKey measures an acquire and a release under bounded loads, while 1000 leases of the same key are held.
func (b *bench) hotKey(n int, times float64) report.Work {
	const bound, held = 1.25, 1000
	return b.uneven(fmt.Sprintf("bounded load, one hot key, %s nodes", size(n)), times, func() ([]measure.Contender, error) {
		h, err := peer.NewHashring(keys.Nodes(n), hashring.Options{Points: points})
		if err != nil {
			return nil, err
		}
		same := slices.Repeat([]string{"hot"}, len(b.keys()))
		hot, err := peer.NewBoundedHashring(h, bound, held, same)
		if err != nil {
			return nil, err
		}
		uniform, err := peer.NewBoundedHashring(h, bound, held, b.keys())
		if err != nil {
			return nil, err
		}
		return []measure.Contender{
			{Name: "one key", Run: func(ks []string) int { hot.Rounds(same[:len(ks)]); return 0 }},
			{Name: "uniform keys", Run: func(ks []string) int { uniform.Rounds(ks); return 0 }},
		}, nil
	})
}

// twoWeights measures a Rendezvous in which every other node has weight 2.
func (b *bench) twoWeights(n int, times float64) report.Work {
	return b.uneven(fmt.Sprintf("Rendezvous, two weights, %s nodes", size(n)), times, func() ([]measure.Contender, error) {
		var cs []measure.Contender
		for _, c := range []struct {
			name    string
			weights int
		}{{"two weights", 2}, {"equal weights", 1}} {
			nodes := hashring.NodesOf(keys.Nodes(n)...)
			for i := range nodes {
				nodes[i].Weight = 1 + i%c.weights
			}
			r, err := hashring.NewRendezvous(nodes)
			if err != nil {
				return nil, err
			}
			cs = append(cs, measure.Contender{Name: c.name, Run: func(ks []string) (sum int) {
				for _, k := range ks {
					id, _ := r.Owner(k)
					sum += len(id)
				}
				return sum
			}})
		}
		return cs, nil
	})
}
