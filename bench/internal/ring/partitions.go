package ring

import (
	"fmt"

	"github.com/clusterluck/clusterluck/bench/internal/keys"
	"github.com/clusterluck/clusterluck/bench/internal/measure"
	"github.com/clusterluck/clusterluck/bench/internal/peer"
	"github.com/clusterluck/clusterluck/bench/internal/report"
	"github.com/clusterluck/clusterluck/hashring"
)

const (
	tablePartitions, tableNodes = 16384, 100

	ourTable, theirTable = "hashring.PartitionTable", "buraksezer"
	theirTableNote       = "hash xxh3; its default of 20 points and load 1.25, so it is less even"
)

// partitionLookup compares the lookup of a key's owner in two partition tables.
func (b *bench) partitionLookup(times float64) report.Work {
	name := fmt.Sprintf("partition table owner, %s partitions, %d nodes", size(tablePartitions), tableNodes)
	run := func() ([]report.Row, error) {
		nodes := keys.Nodes(tableNodes)
		ours, err := hashring.NewPartitionTable(hashring.NodesOf(nodes...), tablePartitions, 1)
		if err != nil {
			return nil, err
		}
		theirs, err := peer.NewBuraksezer(nodes, tablePartitions)
		if err != nil {
			return nil, err
		}
		owners := func(keys []string) (n int) {
			for _, key := range keys {
				id, _ := ours.Owner(key)
				n += len(id)
			}
			return n
		}
		all := measure.Lookups(b.lookups(), b.keys(), []measure.Contender{{Name: ourTable, Run: owners}, {Name: theirTable, Run: theirs.Owners}})
		return tableRow(report.NewRow(name, "ns"), times, all), nil
	}
	return report.Work{Name: name, Run: run, Goals: []string{report.Speedup(times)}}
}

// partitionBuild compares building two partition tables from the nodes alone.
func (b *bench) partitionBuild(times float64) report.Work {
	name := fmt.Sprintf("partition table build, %s partitions, %d nodes", size(tablePartitions), tableNodes)
	run := func() ([]report.Row, error) {
		nodes := keys.Nodes(tableNodes)
		all, err := measure.Actions(3*b.env.Count, []measure.Action{{Name: ourTable, Run: func() error {
			_, err := hashring.NewPartitionTable(hashring.NodesOf(nodes...), tablePartitions, 1)
			return err
		}}, {Name: theirTable, Run: func() error {
			_, err := peer.NewBuraksezer(nodes, tablePartitions)
			return err
		}}})
		if err != nil {
			return nil, err
		}
		return tableRow(report.NewRow(name, "ms"), times, all), nil
	}
	return report.Work{Name: name, Run: run, Goals: []string{report.Speedup(times)}}
}

func tableRow(row report.Row, times float64, all []measure.Series) []report.Row {
	row.Add(peer.Ours.String(), "", all[0])
	row.Add(peer.Other.String(), theirTableNote, all[1])
	row.Against(times, all[0], all[1:])
	return []report.Row{row}
}
