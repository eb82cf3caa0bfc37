package plan

import (
	"slices"

	"github.com/clusterluck/clusterluck/cmd/ringbench/internal/zones"
	"github.com/clusterluck/clusterluck/hashring"
)

// A ringPair holds the two rings of a plan, and numbers their nodes in ID order.
type ringPair struct {
	from, to *hashring.Snapshot
	Replication
	nodes  []Node
	index  map[string]int32 // into nodes
	zoneOf []int32          // by node: its new zone, or its old one if it leaves
	leaves []bool           // by node
	spread int              // the number of zones that each new replica set spans
}

func newRingPair(from, to *hashring.Snapshot, nodes []Node, rule Replication) *ringPair {
	r := &ringPair{from: from, to: to, Replication: rule, nodes: nodes, index: make(map[string]int32, len(nodes))}

	numbers := make(numbering)
	for n := range to.Nodes() {
		numbers.of(n.Zone)
	}
	r.spread = min(rule.Factor, len(numbers))

	for i, n := range nodes {
		latest, stays := to.Get(n.ID)
		if !stays {
			latest, _ = from.Get(n.ID)
		}
		r.index[n.ID] = int32(i)
		r.zoneOf = append(r.zoneOf, numbers.of(latest.Zone))
		r.leaves = append(r.leaves, !stays)
	}
	return r
}

// A replicaTally sums the changes of replica sets. Its amounts are either keys or positions.
type replicaTally struct {
	*ringPair
	total, changed   uint64
	replaced         uint64 // the amount that keeps none of its replicas
	copies, crossing uint64
	forced           uint64 // the copies that departures and the zone rule require
	loads            []nodeTally
	flows            *flowTally // nil if flows are not recorded

	// These buffers are reused between calls.
	ids                                []string
	was, now, released, received, kept []int32
}

type nodeTally struct{ before, receives, releases uint64 }

func newReplicaTally(r *ringPair) *replicaTally {
	return &replicaTally{ringPair: r, loads: make([]nodeTally, len(r.nodes)), flows: newFlowTally(len(r.nodes))}
}

// addKey adds one key, and reports whether its replica set changes. It leaves the sets in was and now.
func (t *replicaTally) addKey(key string) bool {
	t.was = t.appendReplicas(t.was[:0], t.from, key)
	t.now = t.appendReplicas(t.now[:0], t.to, key)
	return t.add(t.was, t.now, 1)
}

func (t *replicaTally) appendReplicas(dst []int32, ring *hashring.Snapshot, key string) []int32 {
	if t.Balanced {
		t.ids = ring.AppendBalancedOwners(t.ids[:0], key, t.Factor)
	} else {
		t.ids = ring.AppendZoneOwners(t.ids[:0], key, t.Factor)
	}
	for _, id := range t.ids {
		dst = append(dst, t.index[id])
	}
	return dst
}

// add adds an amount with the given replicas before and after, and reports whether the sets differ.
func (t *replicaTally) add(was, now []int32, amount uint64) bool {
	t.total += amount
	for _, node := range was {
		t.loads[node].before += amount
	}
	t.released = appendMissing(t.released[:0], was, now)
	if len(t.released) == 0 {
		return false
	}
	t.received = appendMissing(t.received[:0], now, was)
	t.changed += amount
	if len(t.released) == len(was) {
		t.replaced += amount
	}
	t.forced += amount * uint64(t.forcedCopies(was))

	// Pair the nodes within each zone first, so that as few flows as possible cross zones.
	unpaired := t.received[:0]
	for _, to := range t.received {
		i := indexInZone(t.released, to, t.zoneOf)
		if i < 0 {
			unpaired = append(unpaired, to)
			continue
		}
		t.move(t.released[i], to, amount)
		t.released = slices.Delete(t.released, i, i+1)
	}
	for i, to := range unpaired {
		t.move(t.released[i], to, amount)
		t.crossing += amount
	}
	return true
}

// appendMissing appends the elements of list that other lacks.
func appendMissing(dst, list, other []int32) []int32 {
	for _, node := range list {
		if !slices.Contains(other, node) {
			dst = append(dst, node)
		}
	}
	return dst
}

// forcedCopies returns the number of copies that any placement must make for a replica set,
// to replace the nodes that leave and to span enough zones.
func (t *replicaTally) forcedCopies(was []int32) int {
	leaving := 0
	t.kept = t.kept[:0] // one node for each zone
	for _, node := range was {
		if t.leaves[node] {
			leaving++
		} else if indexInZone(t.kept, node, t.zoneOf) < 0 {
			t.kept = append(t.kept, node)
		}
	}
	return max(leaving, t.spread-len(t.kept))
}

func (t *replicaTally) move(from, to int32, amount uint64) {
	t.copies += amount
	t.loads[from].releases += amount
	t.loads[to].receives += amount
	if t.flows != nil {
		t.flows.add(from, to, amount)
	}
}

func (t *replicaTally) share(amount uint64) float64 { return float64(amount) / float64(t.total) }

// result returns the sums as shares of the total.
func (t *replicaTally) result() *Replicas {
	r := &Replicas{
		Factor: t.Factor, Nodes: t.nodeLoads(), Flows: t.flows.list(t.nodes, t.total),
		Changed: t.share(t.changed), NoSurvivor: t.share(t.replaced), Copies: t.share(t.copies), CrossZone: t.share(t.crossing),
	}

	switch {
	case t.Balanced:
		r.Rule = zones.RuleBalanced
	case slices.ContainsFunc(r.Nodes, func(n ReplicaNode) bool { return n.ZoneFrom != "" || n.ZoneTo != "" }):
		r.Rule = zones.RuleDistinct
	default:
		r.Rule = zones.RuleIgnore
	}

	var gains uint64
	for _, l := range t.loads {
		if l.receives > l.releases {
			gains += l.receives - l.releases
		}
	}
	// One copy can serve both needs, so the bounds cannot be added.
	r.Minimum = t.share(max(gains, t.forced))
	return r
}

// nodeLoads returns the sums of each node as shares of the total.
func (t *replicaTally) nodeLoads() []ReplicaNode {
	nodes := make([]ReplicaNode, len(t.loads))
	for i, l := range t.loads {
		node := t.nodes[i]
		n := ReplicaNode{
			ID: node.ID, ShareFrom: t.share(l.before), ShareTo: t.share(l.before + l.receives - l.releases),
			Receives: t.share(l.receives), Releases: t.share(l.releases),
		}
		if before, ok := t.from.Get(n.ID); ok {
			n.ZoneFrom = before.Zone
			n.LoadFrom = n.ShareFrom / (node.shareByFrom * float64(t.Factor))
		}
		if after, ok := t.to.Get(n.ID); ok {
			n.ZoneTo = after.Zone
			n.LoadTo = n.ShareTo / (node.shareByTo * float64(t.Factor))
		}
		nodes[i] = n
	}
	return nodes
}

// A flowTally sums amounts by pair of nodes. A change of zones yields about one pair for each
// point, and with so many, a map would miss the CPU's caches on every access.
type flowTally struct {
	bySource [][]outflow
	sums     []uint64 // by destination; all zero between calls
}

type outflow struct {
	to     int32
	amount uint64
}

func newFlowTally(nodes int) *flowTally {
	return &flowTally{bySource: make([][]outflow, nodes), sums: make([]uint64, nodes)}
}

func (f *flowTally) add(from, to int32, amount uint64) {
	f.bySource[from] = append(f.bySource[from], outflow{to, amount})
	if len(f.bySource[from]) > 2*len(f.sums) { // at least half are repetitions
		f.merge(int(from))
	}
}

// merge leaves a source with one entry for each destination.
func (f *flowTally) merge(from int) {
	flows := f.bySource[from]
	for _, flow := range flows {
		f.sums[flow.to] += flow.amount
	}

	merged := flows[:0]
	for _, flow := range flows {
		if sum := f.sums[flow.to]; sum > 0 {
			merged = append(merged, outflow{flow.to, sum})
			f.sums[flow.to] = 0
		}
	}
	f.bySource[from] = merged
}

// list returns the flows as shares of a total, in order of their source.
func (f *flowTally) list(nodes []Node, total uint64) []Flow {
	count := 0
	for from := range f.bySource {
		f.merge(from)
		count += len(f.bySource[from])
	}

	all := make([]Flow, 0, count)
	for from, flows := range f.bySource {
		for _, flow := range flows {
			all = append(all, Flow{nodes[from].ID, nodes[flow.to].ID, float64(flow.amount) / float64(total)})
		}
	}
	return all
}
