package main

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/clusterluck/clusterluck/cmd/ringbench/internal/plan"
	"github.com/clusterluck/clusterluck/cmd/ringbench/internal/report"
	"github.com/clusterluck/clusterluck/cmd/ringbench/internal/zones"
)

// planReplicas prints the part of a ring's plan that --rf adds.
func planReplicas(t *printer, p *plan.Plan, top int) {
	r := p.Replicas
	rule := "the next nodes clockwise"
	switch r.Rule {
	case zones.RuleDistinct:
		rule = "distinct zones first, as in Cluster.Owners"
	case zones.RuleBalanced:
		rule = "evenly over zones, as in Cluster.BalancedOwners"
	}
	method := "exact"
	if !r.Exact {
		method = "estimated from " + plural(r.Error.Keys, "key")
	}
	t.line("%s per key, chosen by %s: %s (%s)", plural(r.Factor, "replica"), r.Rule, rule, method)
	planZones(t, p.From, p.To)
	t.line("")

	rows := [][]string{
		{"changed", withError(r.Changed, r.Error.Changed), "of all keys get another replica set"},
		{"no survivor", withError(r.NoSurvivor, r.Error.NoSurvivor), "of all keys keep none of their replicas; should be 0"},
		{"copies", withError(r.Copies, r.Error.Copies), "of the data's size without replication must be copied"},
		{"fewest", withError(r.Minimum, r.Error.Minimum), "no placement reaches these loads and zones with less"},
	}
	if p.From.Zones.Named() || p.To.Zones.Named() {
		rows = append(rows, []string{"cross-zone", withError(r.CrossZone, r.Error.Copies), "of that size moves from one zone to another"})
	}
	t.table(rows, "lrl")
	t.line("")

	planReplicaNodes(t, r, top)
	planFlows(t, "replicas to copy, as shares of all keys:", r.Flows, top)
	if r.Keys != nil {
		planReplicaKeys(t, r, p.Keys)
	}
}

// planZones prints the zones on which a plan's replicas depend.
func planZones(t *printer, from, to plan.Side) {
	before, after := report.Zones(from.Zones, from.ZonesUnknown), report.Zones(to.Zones, to.ZonesUnknown)
	if slices.Equal(from.Zones, to.Zones) && before == after {
		t.line("zones: %s", before)
		return
	}
	t.line("zones before: %s", before)
	t.line("zones after:  %s", after)
}

// withError formats a share with its sampling error, if it has one.
func withError(share, bound float64) string {
	if bound == 0 {
		return percent(share)
	}
	return percent(share) + " +- " + percent(bound)
}

// planReplicaNodes lists the nodes that receive and release the most replicas.
func planReplicaNodes(t *printer, r *plan.Replicas, top int) {
	nodes := firstSorted(r.Nodes, top, func(a, b plan.ReplicaNode) int {
		return cmp.Or(cmp.Compare(b.Receives+b.Releases, a.Receives+a.Releases), cmp.Compare(b.LoadTo, a.LoadTo), cmp.Compare(a.ID, b.ID))
	})
	rows := [][]string{{"node", "keys held", "", "load/fair", "", "receives", "releases"}}
	for _, n := range nodes {
		rows = append(rows, []string{
			n.ID, percent(n.ShareFrom), "-> " + percent(n.ShareTo),
			fmt.Sprintf("%.2f", n.LoadFrom), fmt.Sprintf("-> %.2f", n.LoadTo), percent(n.Receives), percent(n.Releases),
		})
	}
	t.table(rows, "lrlrlrr")
	t.more(len(r.Nodes)-len(nodes), "node", "")
	if !r.Exact {
		t.line("The shares of nodes and flows have a sampling error of up to +- %s.", percent(r.Error.Node))
	}
	t.line("")
}

// planReplicaKeys prints the counts of the user's keys.
func planReplicaKeys(t *printer, r *plan.Replicas, all *plan.Keys) {
	k := r.Keys
	t.line("replica sets of %s:", all.Source)
	t.line("distinct changed  %s of %s = %s; %s", report.Group(k.Changed), report.Group(all.Distinct),
		percent(ratio(k.Changed, all.Distinct)), checkText(r.Changed, k.Check))
	if all.Total != all.Distinct {
		t.line("all changed       %s of %s = %s", report.Group(k.ChangedTotal), report.Group(all.Total), percent(ratio(k.ChangedTotal, all.Total)))
	}
	t.line("no survivor       %s of %s", report.Group(float64(k.NoSurvivor)), report.Group(all.Distinct))
	t.line("copies            %s, of which %s cross zones", report.Group(float64(k.Copies)), report.Group(float64(k.CrossZone)))
	t.line("")
}

// replicaVerdict returns the conclusion about replicas in prose.
func replicaVerdict(p *plan.Plan) string {
	r := p.Replicas
	if r == nil {
		return "This plan covers owners only; add --rf N if keys have N replicas."
	}
	about := ""
	if !r.Exact {
		about = "about "
	}

	var moves string
	switch {
	case r.Changed > 0:
		moves = fmt.Sprintf("The replica set changes for %s%s of all keys: copy %[1]s%[3]s of the data's size without replication, which is %s of all replicas.",
			about, percent(r.Changed), percent(r.Copies), percent(r.Copies/float64(r.Factor)))
	case r.Exact:
		moves = "No replica set changes."
	default:
		moves = "No replica set changes in the sample."
	}

	if r.NoSurvivor > 0 {
		moves += fmt.Sprintf("\nNo replica survives for %s%s of all keys.", about, percent(r.NoSurvivor))
	}
	return moves + "\n" + peakVerdict(p, about)
}

// peakVerdict states the peak replica load, and the keys that it was counted on. About qualifies
// an estimate.
func peakVerdict(p *plan.Plan, about string) string {
	peak, k := plan.PeakOf(p.Replicas.Nodes), p.Replicas.Keys
	text := fmt.Sprintf("The peak replica load goes from %s%.2f to %.2f times the fair share. The new peak is on node %q.\n", about, peak.From, peak.To, peak.Node)
	if k == nil {
		return text + "That is the load of all possible keys; add --keys to count yours."
	}

	text += fmt.Sprintf("That is the load of all possible keys. For %s, it goes from %.2f to %.2f, on node %q.", p.Keys.Source, k.Peak.From, k.Peak.To, k.Peak.Node)
	if p.Keys.Total != p.Keys.Distinct {
		text += fmt.Sprintf("\nWith each of its keys counted once, it goes from %.2f to %.2f, on node %q.", k.DistinctPeak.From, k.DistinctPeak.To, k.DistinctPeak.Node)
	}
	return text
}
