package report

import (
	"fmt"
	"slices"
	"strings"

	"github.com/clusterluck/clusterluck/cmd/ringbench/internal/measure"
	"github.com/clusterluck/clusterluck/cmd/ringbench/internal/result"
	"github.com/clusterluck/clusterluck/cmd/ringbench/internal/zones"
)

// probesRisk is the reason that replicated data needs one probe.
const probesRisk = "with more, one node's change can replace all replicas of a key"

// Zones describes a list of zones. Unknown reports that the input could not hold any.
func Zones(l zones.List, unknown bool) string {
	if unknown {
		return "unknown, because the input's format has none; assuming none"
	}
	return l.String()
}

// ruleOf returns the rule by which a row counts replicas, or "" if it counts none. Results before
// schema 1.3 do not store the rule, which was always that of the algorithm.
func ruleOf(r *result.Row) string {
	if r.Rule != "" || !measure.CountsReplicas(r.Metric) {
		return r.Rule
	}
	if a := algorithm(r.Algo); a != nil {
		return a.Rule
	}
	return ""
}

// zonesOf describes the zones of one cluster size. Results before schema 1.3 store only their number.
func zonesOf(f *result.File, nodes int) string {
	for _, c := range f.Settings.Clusters {
		if c.Nodes == nodes {
			return Zones(c.Zones, c.ZonesUnknown)
		}
	}
	if f.Settings.Zones <= 1 {
		return "one or none"
	}
	return fmt.Sprintf("%d, whose sizes this result does not record", min(f.Settings.Zones, nodes))
}

// zonesMatter reports whether the zones of a run constrain its replicas, or may do so.
func zonesMatter(f *result.File) bool {
	unknown := slices.ContainsFunc(f.Settings.Clusters, func(c result.Cluster) bool { return c.ZonesUnknown })
	return (f.Settings.Zones > 1 || unknown) && f.Settings.Replicas > 1
}

// ignoresZones reports whether the replicas of a row disregard the zones of its run. That makes
// their load more even and their lookup cheaper, so the row must not be ranked beside the others.
func (s *sheet) ignoresZones(r *result.Row) bool {
	if !s.zoned || r == nil {
		return false
	}
	if a := algorithm(r.Algo); a != nil && r.Metric == s.top() {
		return a.Rule == zones.RuleIgnore
	}
	return ruleOf(r) == zones.RuleIgnore
}

// contenders returns rows, with nil in place of those that ignore zones if another obeys them.
func (s *sheet) contenders(rows []*result.Row) []*result.Row {
	if !slices.ContainsFunc(rows, func(r *result.Row) bool { return r != nil && !s.ignoresZones(r) }) {
		return rows
	}
	fair := slices.Clone(rows)
	for i, r := range rows {
		if s.ignoresZones(r) {
			fair[i] = nil
		}
	}
	return fair
}

// replicaFacts states the basis of a result's replica figures: the keys, the rules and the zones.
// It returns nil if there are no such figures.
func replicaFacts(f *result.File) []fact {
	s := newSheet(f)
	var rules []string
	var sizes []int
	probes := false
	for i := range f.Rows {
		r := &f.Rows[i]
		if ruleOf(r) == "" {
			continue
		}
		rule := r.Algo + ": " + ruleOf(r)
		if s.ignoresZones(r) {
			rule += ", which ignores zones"
		}
		if !slices.Contains(rules, rule) {
			rules = append(rules, rule)
		}
		sizes = append(sizes, r.Nodes)
		probes = probes || r.Probes > 1
	}
	if rules == nil {
		return nil
	}

	facts := []fact{
		{"replicas", fmt.Sprintf("%d per key; the replica load counts all of these keys", f.Settings.Replicas)},
		{"rules", strings.Join(rules, "; ")},
	}
	if probes && f.Settings.Replicas > 1 {
		facts = append(facts, fact{"probes", "replicated data needs one; " + probesRisk})
	}
	slices.Sort(sizes)
	for _, nodes := range slices.Compact(sizes) {
		text := zonesOf(f, nodes)
		if len(s.nodes) > 1 {
			text = "of " + count(nodes, "node", "nodes") + ": " + text
		}
		facts = append(facts, fact{"zones", text})
	}
	return facts
}
