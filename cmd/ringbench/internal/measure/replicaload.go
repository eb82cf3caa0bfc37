package measure

import (
	"maps"
	"slices"

	"github.com/clusterluck/clusterluck/cmd/ringbench/internal/algo"
	"github.com/clusterluck/clusterluck/cmd/ringbench/internal/result"
	"github.com/clusterluck/clusterluck/cmd/ringbench/internal/stats"
)

// notableZoneLoad is the multiple of a zone's fair share from which unequal zones are reported.
const notableZoneLoad = 1.05

// replicaRule returns the rule by which the replica load of p is counted. P must be an
// [algo.Replicator].
func (s *subject) replicaRule(p algo.Placement) replicaRule {
	if s.algo.Zones {
		return p.(algo.Zoner).AppendZoneOwners
	}
	return p.(algo.Replicator).AppendOwners
}

// replicaPeak returns the peak of l, which is the load of all replicas of p.
func (s *subject) replicaPeak(j *job, p algo.Placement, l *load) result.Row {
	set, nodes := s.config.Keys, l.nodes
	n := min(s.config.Replicas, len(nodes))
	shares := over(l.keys, l.fair)

	// The variance is that of the owners' peak, with n times as many keys on each node.
	variance, cv := 1/(slices.Min(l.fair)*set.Effective()*float64(n)), stats.Deviation(shares)
	row := s.exact("peak-replica", slices.Max(shares))
	row = sampled(row, peakVariance(variance*row.Value, min(variance/(cv*cv), 1), float64(len(nodes))))
	row.Detail["replicas"] = float64(n)

	if s.algo.Zones {
		unzoned := func() *load {
			_, replicas := j.loads(nodes, p.(algo.Replicator).AppendOwners, set, n)
			return replicas
		}
		if forced := l.zoneLoad(n, unzoned); forced >= notableZoneLoad {
			row.Detail["zone_load"] = forced
		}
	}
	return row
}

// zoneLoad returns the multiple of their fair share that the lightest zones hold because the
// zones are unequal. Unzoned returns the load of the same placement without the zone rule.
func (l *load) zoneLoad(n int, unzoned func() *load) float64 {
	byZone := make(map[string]float64)
	for _, node := range l.nodes {
		byZone[node.Zone] += float64(node.Weight)
	}
	weights := slices.Sorted(maps.Values(byZone))
	if weights[len(weights)-1] < notableZoneLoad*weights[0] {
		return 1
	}

	// A ring overloads a light zone by more than it must. An excess that is also there without
	// the zone rule has another cause, such as too few points.
	var fair, with, without, total float64
	for i, held := range unzoned().distinct {
		total += held
		if byZone[l.nodes[i].Zone] == weights[0] {
			fair += l.fair[i]
			with += l.distinct[i]
			without += held
		}
	}
	return max(zoneFloor(weights, n), with/max(without, fair*total))
}

// zoneFloor returns a lower bound on the peak load of any placement that spreads n replicas over
// as many zones as possible. The zones' weights must be in ascending order.
func zoneFloor(weights []float64, n int) float64 {
	total := 0.0
	for _, w := range weights {
		total += w
	}
	if n >= len(weights) {
		// Even the lightest zone holds a replica of every key.
		return max(1, total/weights[0]/float64(n))
	}

	// The k heaviest zones hold at most k replicas of a key, and the others hold the rest.
	floor, others := 1.0, total
	for k := 1; k < n; k++ {
		others -= weights[len(weights)-k]
		floor = max(floor, float64(n-k)/float64(n)*total/others)
	}
	return floor
}
