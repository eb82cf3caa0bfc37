package measure

import (
	"fmt"
	"slices"
	"strings"

	"github.com/clusterluck/clusterluck/cmd/ringbench/internal/result"
)

// A Group is a set of metrics that --only can name.
type Group string

// The metric groups for placements.
const (
	Lookup   Group = "lookup"
	Balance  Group = "balance"
	Moved    Group = "moved"
	Build    Group = "build"
	Memory   Group = "memory"
	Replicas Group = "replicas"
)

// The metric groups for clocks.
const (
	Increments Group = "increment"
	Compares   Group = "compare"
	Merges     Group = "merge"
	Clones     Group = "clone"
	Encodes    Group = "encode"
	Decodes    Group = "decode"
)

// Groups returns every metric group for placements.
func Groups() []Group { return []Group{Lookup, Balance, Moved, Build, Memory, Replicas} }

// ClockGroups returns every metric group for clocks.
func ClockGroups() []Group { return []Group{Increments, Compares, Merges, Clones, Encodes, Decodes} }

// ParseGroups parses a comma-separated list of metric groups for placements. The
// empty string selects all.
func ParseGroups(list string) ([]Group, error) { return parseGroups(list, Groups()) }

// ParseClockGroups is like [ParseGroups] for clocks.
func ParseClockGroups(list string) ([]Group, error) { return parseGroups(list, ClockGroups()) }

func parseGroups(list string, known []Group) ([]Group, error) {
	if list == "" {
		return known, nil
	}
	var groups []Group
	for name := range strings.SplitSeq(list, ",") {
		g := Group(strings.TrimSpace(name))
		if !slices.Contains(known, g) {
			return nil, fmt.Errorf("unknown metric group %q; use any of %s", name, joinGroups(known))
		}
		groups = append(groups, g)
	}
	return groups, nil
}

func joinGroups(groups []Group) string {
	names := make([]string, 0, len(groups))
	for _, g := range groups {
		names = append(names, string(g))
	}
	return strings.Join(names, ",")
}

// A Metric is a number that ringbench measures.
type Metric struct {
	Name   string
	Group  Group
	Unit   string
	Better string // lower, higher or [result.NearOne]
	Timed  bool   // differs from run to run
	Means  string
}

// Metrics returns every placement metric, in report order. In a result, topN has
// the number of replicas in place of N, as in top3. Moves and faulty preference lists are
// counted on an even sample of at most 200,000 distinct keys.
func Metrics() []Metric {
	return []Metric{
		{"lookup", Lookup, "ns/op", "lower", true, "time to find the owner of a key, including hashing the key"},
		{"lookup-allocs", Lookup, "allocs/op", "lower", false, "allocations per lookup"},
		{"topN", Replicas, "ns/op", "lower", true, "time to find the first N nodes of a key"},
		{"topN-allocs", Replicas, "allocs/op", "lower", false, "allocations per replica lookup"},
		{"replica-faults", Replicas, "keys", "lower", false, "keys whose preference list repeats a node, is too short, or repeats a zone while another is unused; must be 0"},
		{"zone-crowding", Replicas, "ratio", "lower", false, "share of keys for which AppendZoneOwners puts more replicas in one zone than necessary; measured if replicas outnumber zones"},
		{"peak-replica", Replicas, "x mean", "lower", false, "load of the busiest node divided by its fair share, when each of your keys counts on all its replicas; only algorithms with zones spread them over zones"},
		{"peak", Balance, "x mean", "lower", false, "load of the busiest owner divided by its fair share, for your keys"},
		{"cv", Balance, "ratio", "lower", false, "standard deviation of load divided by fair share, for your keys"},
		{"chi2", Balance, "x freedom", "lower", false, "chi-squared of distinct keys per node, divided by the degrees of freedom; random placement gives 1"},
		{"arc-peak", Balance, "x mean", "lower", false, "largest share of the hash space owned by a node, divided by its fair share"},
		{"arc-cv", Balance, "ratio", "lower", false, "standard deviation of hash space share divided by fair share"},
		{"weight-error", Balance, "ratio", "lower", false, "largest deviation of a node's load from its fair share by weight"},
		{"moved-add", Moved, "x optimum", result.NearOne, false, "keys moved when a node joins, divided by its fair share, mean of 4 trials; 1.00 is ideal, and lower means the node is underloaded"},
		{"needless-add", Moved, "keys", "lower", false, "keys moved to a node other than the joining one, summed over the trials; must be 0"},
		{"moved-remove", Moved, "x optimum", result.NearOne, false, "keys moved when a node leaves, divided by its fair share, mean of up to 4 trials; 1.00 is ideal"},
		{"needless-remove", Moved, "keys", "lower", false, "moved keys that the leaving node did not own, summed over the trials; must be 0"},
		{"moved-weight", Moved, "x optimum", result.NearOne, false, "keys moved when a node's weight doubles, divided by the gain in its fair share, mean of up to 4 trials; 1.00 is ideal"},
		{"needless-weight", Moved, "keys", "lower", false, "keys moved to a node other than the reweighted one, summed over the trials; must be 0"},
		{"build", Build, "ns/op", "lower", true, "time to build from a list of nodes"},
		{"add", Build, "ns/op", "lower", true, "time to add one node"},
		{"remove", Build, "ns/op", "lower", true, "time to remove one node"},
		{"bytes", Memory, "B", "lower", false, "memory used by the lookup structures"},
	}
}

// CountsReplicas reports whether a metric depends on the zones and on the rule for replicas.
func CountsReplicas(metric string) bool {
	return metric == "peak-replica" || metric == "zone-crowding" || metric == "replica-faults"
}

// clockBytes names the metric for the encoded size of a clock.
const clockBytes = "clock-bytes"

// ClockMetrics returns every metric of clocks in the order of the report.
func ClockMetrics() []Metric {
	var all []Metric
	for _, op := range clockOps() {
		all = append(all,
			Metric{op.metric(), op.group, "ns/op", "lower", true, op.means},
			Metric{op.metric() + "-allocs", op.group, "allocs/op", "lower", false, "allocations per operation"})
		if op.group == Encodes {
			all = append(all, Metric{clockBytes, op.group, "B/entry", "lower", false, "encoded size per entry"})
		}
	}
	return all
}

// describe returns the named metric. A name such as top3 matches topN.
func describe(name string) Metric {
	known := name
	if strings.HasPrefix(name, "top") {
		known = "topN"
		if strings.HasSuffix(name, "-allocs") {
			known += "-allocs"
		}
	}
	all := append(Metrics(), ClockMetrics()...)
	i := slices.IndexFunc(all, func(m Metric) bool { return m.Name == known })
	if i < 0 {
		return Metric{Name: name}
	}
	m := all[i]
	m.Name = name
	return m
}

// Describe returns the named metric, and whether it exists.
func Describe(name string) (Metric, bool) {
	m := describe(name)
	return m, m.Unit != ""
}
