package ring

import (
	"fmt"
	"slices"

	"github.com/clusterluck/clusterluck/bench/internal/keys"
	"github.com/clusterluck/clusterluck/bench/internal/measure"
	"github.com/clusterluck/clusterluck/bench/internal/report"
	"github.com/clusterluck/clusterluck/hashring"
)

const zoneCount = 3

// zones measures the lookups that spread replicas over three zones. They pass over the nodes of
// zones that have enough replicas, so each is compared with AppendOwners for as many nodes as
// it visits. It may take at most times as long.
func (b *bench) zones(n, replicas int, times float64) report.Work {
	name := fmt.Sprintf("%d replicas in %d zones, %s nodes", replicas, zoneCount, size(n))
	run := func() ([]report.Row, error) {
		s, err := zoned(n)
		if err != nil {
			return nil, err
		}
		var rows []report.Row
		for _, l := range zoneLookups(s) {
			visited := meanVisited(s, l.call, b.keys()[:1<<12], replicas)
			all := measure.Lookups(b.lookups(), b.keys(), []measure.Contender{
				{Name: l.name, Run: replicaLoop(l.call, replicas)},
				plainLookup(s, visited),
				plainLookup(s, replicas),
			})
			row := report.NewRow(name+", "+l.name, "ns")
			for _, series := range all {
				row.Add("ours", "", series)
			}
			row.AtMost(times, all[1].Name, all[0], all[1])
			rows = append(rows, row)
		}
		return rows, nil
	}
	goal := fmt.Sprintf("ours/AppendOwners for the visited nodes <= %gx", times)
	return report.Work{Name: name, Run: run, Goals: []string{goal}, Table: variantsTable}
}

// zoned returns a ring of n nodes that are spread evenly over the zones.
func zoned(n int) (*hashring.Snapshot, error) {
	r, err := hashring.New(hashring.Options{Points: points}, zonedNodes(n)...)
	if err != nil {
		return nil, err
	}
	return r.Snapshot(), nil
}

// zonedNodes returns the nodes of [zoned].
func zonedNodes(n int) []hashring.Node {
	var nodes []hashring.Node
	for i, id := range keys.Nodes(n) {
		nodes = append(nodes, hashring.Node{ID: id, Zone: fmt.Sprintf("eu-west-1%c", 'a'+i%zoneCount)})
	}
	return nodes
}

// An appendOwners is a lookup of the replicas of a key.
type appendOwners = func(dst []string, key string, n int) []string

// A zoneLookup is a method that considers zones.
type zoneLookup struct {
	name string
	call appendOwners
}

func zoneLookups(s *hashring.Snapshot) []zoneLookup {
	return []zoneLookup{{"AppendZoneOwners", s.AppendZoneOwners}, {"AppendBalancedOwners", s.AppendBalancedOwners}}
}

// plainLookup returns the contender that looks up n replicas without zones.
func plainLookup(s *hashring.Snapshot, n int) measure.Contender {
	return measure.Contender{Name: fmt.Sprintf("AppendOwners of %d", n), Run: replicaLoop(s.AppendOwners, n)}
}

// replicaLoop returns a loop that looks up every key, and returns the number of replicas that it found.
func replicaLoop(lookup appendOwners, replicas int) func([]string) int {
	dst := make([]string, 0, replicas)
	return func(keys []string) (sum int) {
		for _, k := range keys {
			sum += len(lookup(dst, k, replicas))
		}
		return sum
	}
}

// meanVisited returns the mean number of nodes from a key to the farthest of its replicas, rounded up.
func meanVisited(s *hashring.Snapshot, lookup appendOwners, keys []string, replicas int) int {
	visited := 0
	for _, k := range keys {
		owners := lookup(nil, k, replicas)
		missing := len(owners)
		for node := range s.Successors(k) {
			visited++
			if slices.Contains(owners, node.ID) {
				missing--
			}
			if missing == 0 {
				break
			}
		}
	}
	return (visited + len(keys) - 1) / len(keys)
}
