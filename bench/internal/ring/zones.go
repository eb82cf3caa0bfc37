package ring

import (
	"fmt"

	"github.com/clusterluck/clusterluck/bench/internal/keys"
	"github.com/clusterluck/clusterluck/bench/internal/measure"
	"github.com/clusterluck/clusterluck/bench/internal/report"
	"github.com/clusterluck/clusterluck/hashring"
)

const zoneCount = 3

// zones compares the lookups that spread replicas over three zones with AppendOwners on
// the same ring. The goals are that AppendZoneOwners takes at most zoneTimes as long, and
// AppendBalancedOwners at most balancedTimes.
func (b *bench) zones(n, replicas int, zoneTimes, balancedTimes float64) report.Work {
	name := fmt.Sprintf("%d replicas in %d zones, %s nodes", replicas, zoneCount, size(n))
	run := func() ([]report.Row, error) {
		s, err := zoned(n)
		if err != nil {
			return nil, err
		}
		all := measure.Lookups(b.lookups(), b.keys(), zoneContenders(s, replicas))
		plain := all[0]
		var rows []report.Row
		for i, times := range []float64{zoneTimes, balancedTimes} {
			spread := all[1+i]
			row := report.NewRow(name+", "+spread.Name, "ns")
			row.Add("ours", "", spread)
			row.Add("ours", "", plain)
			row.AtMost(times, plain.Name, spread, plain)
			rows = append(rows, row)
		}
		return rows, nil
	}
	goal := fmt.Sprintf("ours/AppendOwners <= %gx, and %gx if balanced", zoneTimes, balancedTimes)
	return report.Work{Name: name, Run: run, Goals: []string{goal}, Table: variantsTable}
}

// zoned returns a ring of n nodes that are spread evenly over the zones.
func zoned(n int) (*hashring.Snapshot, error) {
	var nodes []hashring.Node
	for i, id := range keys.Nodes(n) {
		nodes = append(nodes, hashring.Node{ID: id, Zone: fmt.Sprintf("eu-west-1%c", 'a'+i%zoneCount)})
	}
	r, err := hashring.New(hashring.Options{Points: points}, nodes...)
	if err != nil {
		return nil, err
	}
	return r.Snapshot(), nil
}

// zoneContenders returns AppendOwners, followed by the lookups that consider zones. Each
// returns the number of replicas that it found.
func zoneContenders(s *hashring.Snapshot, replicas int) []measure.Contender {
	each := func(lookup func(dst []string, key string, n int) []string) func([]string) int {
		dst := make([]string, 0, replicas)
		return func(keys []string) (sum int) {
			for _, k := range keys {
				sum += len(lookup(dst, k, replicas))
			}
			return sum
		}
	}
	return []measure.Contender{
		{Name: "AppendOwners", Run: each(s.AppendOwners)},
		{Name: "AppendZoneOwners", Run: each(s.AppendZoneOwners)},
		{Name: "AppendBalancedOwners", Run: each(s.AppendBalancedOwners)},
	}
}
