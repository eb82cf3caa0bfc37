package plan

import (
	"context"
	"math"
	"strconv"

	"github.com/clusterluck/clusterluck/cmd/ringbench/internal/keys"
	"github.com/clusterluck/clusterluck/hashring"
)

const (
	// replicaSample is the number of keys from which the replicas of a ring with several
	// probes are estimated. Such a ring has no ranges.
	replicaSample = 200_000

	// cancelInterval is the number of keys or ranges between two checks of a context.
	cancelInterval = 1 << 12
)

// A Replication selects the replicas of a key.
type Replication struct {
	// Factor is the replication factor, from 1 to the number of nodes of the smaller ring.
	Factor int
	// Balanced selects [zones.RuleBalanced] instead of [zones.RuleDistinct].
	Balanced bool
}

// Replicas describes how the replica sets of two rings differ. Copies are counted per key, so
// 1 is the size of the data without replication.
type Replicas struct {
	// Factor is the replication factor.
	Factor int `json:"rf"`
	// Rule is [zones.RuleBalanced] if that was selected, [zones.RuleDistinct] if either ring has
	// zones, and otherwise [zones.RuleIgnore].
	Rule string `json:"rule"`
	// Exact reports whether the figures come from the rings' ranges. Otherwise Error is set.
	Exact bool         `json:"exact"`
	Error ReplicaError `json:"sampling_error,omitzero"`
	// Changed is the share of keys whose set of replicas changes. Their order is ignored.
	Changed float64 `json:"changed_share"`
	// NoSurvivor is the share of keys that keep none of their replicas.
	NoSurvivor float64 `json:"no_survivor_share"`
	// Copies is the number of replicas that nodes must receive.
	Copies float64 `json:"copies_per_key"`
	// Minimum is a lower bound on Copies for any placement that gives the nodes the same new
	// loads, and spreads each key over as many zones.
	Minimum float64 `json:"minimum_copies_per_key"`
	// CrossZone is the sum of the Flows between nodes of different zones.
	CrossZone float64 `json:"cross_zone_copies_per_key"`
	// Flows lead from the node that releases a replica to the node that receives it. They are
	// in order of their source.
	Flows []Flow `json:"flows"`
	// Nodes lists the nodes of both rings, in ID order.
	Nodes []ReplicaNode `json:"nodes"`
	// Keys is nil if the plan has no keys.
	Keys *ReplicaKeys `json:"keys,omitempty"`
}

// A ReplicaError holds the largest errors that chance explains in sampled [Replicas].
type ReplicaError struct {
	Keys       int     `json:"sample_keys"`
	Changed    float64 `json:"changed_share"`
	NoSurvivor float64 `json:"no_survivor_share"`
	Copies     float64 `json:"copies_per_key"` // also of CrossZone
	Minimum    float64 `json:"minimum_copies_per_key"`
	Node       float64 `json:"node_share"` // of every flow, and of every share of a node
}

// A ReplicaNode holds the shares of all keys of which a node holds, receives and releases a
// replica. Its load is its share divided by its fair share by weight, or 0 if it is absent.
type ReplicaNode struct {
	ID        string  `json:"id"`
	ZoneFrom  string  `json:"zone_from"`
	ZoneTo    string  `json:"zone_to"`
	ShareFrom float64 `json:"share_from"`
	ShareTo   float64 `json:"share_to"`
	LoadFrom  float64 `json:"load_from"`
	LoadTo    float64 `json:"load_to"`
	Receives  float64 `json:"receives"`
	Releases  float64 `json:"releases"`
}

// ReplicaKeys counts the changes of the replicas of the user's keys. Only ChangedTotal
// and Peak include repeated keys.
type ReplicaKeys struct {
	Changed      int    `json:"changed_distinct_keys"`
	ChangedTotal int    `json:"changed_keys"`
	NoSurvivor   uint64 `json:"no_survivor_distinct_keys"`
	Copies       uint64 `json:"copies"`
	CrossZone    uint64 `json:"cross_zone_copies"`
	// Peak weights each key by its frequency, as requests do. DistinctPeak counts it once, as storage does.
	Peak         Peak `json:"peak_load"`
	DistinctPeak Peak `json:"distinct_peak_load"`
	// Check compares Changed with the exact share. It is nil if that is unknown.
	Check *Check `json:"distinct_check"`
}

// A Peak is the highest load of any node before and after, as a multiple of its fair share.
type Peak struct {
	From float64 `json:"from"`
	To   float64 `json:"to"`
	Node string  `json:"node"` // the node with the load To
}

// PeakOf returns the peak loads of nodes.
func PeakOf(nodes []ReplicaNode) (p Peak) {
	for _, n := range nodes {
		p.From = max(p.From, n.LoadFrom)
		if n.LoadTo > p.To {
			p.To, p.Node = n.LoadTo, n.ID
		}
	}
	return p
}

// MakeReplicated is like [Make], but also sets the plan's Replicas.
func MakeReplicated(ctx context.Context, from, to *hashring.Snapshot, fromName, toName string, rule Replication, set *keys.Tally, hot int, progress func(n int64)) (*Plan, error) {
	p, err := Make(ctx, from, to, fromName, toName, nil, hot, nil)
	if err != nil {
		return nil, err
	}
	rings := newRingPair(from, to, p.Nodes, rule)
	if p.Replicas, err = rings.replicas(ctx); err != nil {
		return nil, err
	}
	if set == nil {
		return p, nil
	}

	own, requests, k := newReplicaTally(rings), newReplicaTally(rings), &ReplicaKeys{}
	own.flows, requests.flows = nil, nil // they would grow with the keys
	err = p.countKeys(ctx, from, to, set, hot, progress, func(key keys.Count, _, _ string) {
		if own.addKey(key.Key) {
			k.Changed++
			k.ChangedTotal += key.N
		}
		requests.add(own.was, own.now, uint64(key.N))
	})
	if err != nil {
		return nil, err
	}
	k.NoSurvivor, k.Copies, k.CrossZone = own.replaced, own.copies, own.crossing
	k.Peak, k.DistinctPeak = PeakOf(requests.nodeLoads()), PeakOf(own.nodeLoads())
	if p.Replicas.Exact {
		k.Check = check(own.share(own.changed), p.Replicas.Changed, float64(own.total))
	}
	p.Replicas.Keys = k
	return p, nil
}

// replicas compares the replica sets of all possible keys.
func (r *ringPair) replicas(ctx context.Context) (*Replicas, error) {
	t := newReplicaTally(r)
	if r.from.Options().Probes == 1 {
		if err := t.addRanges(ctx); err != nil {
			return nil, err
		}
		out := t.result()
		out.Exact = true
		return out, nil
	}

	for i := range replicaSample {
		if i%cancelInterval == 0 && ctx.Err() != nil {
			return nil, ctx.Err()
		}
		t.addKey("sample:" + strconv.Itoa(i))
	}
	out := t.result()
	out.Error = out.samplingError(replicaSample)
	return out, nil
}

// samplingError returns the errors of figures that were counted on n keys.
func (r *Replicas) samplingError(n int) ReplicaError {
	// The second term covers events that are too rare for the sample to show their variance.
	bound := func(variance float64) float64 {
		return standardErrors*math.Sqrt(variance/float64(n)) + standardErrors*standardErrors/float64(n)
	}
	e := ReplicaError{
		Keys:       n,
		Changed:    bound(r.Changed * (1 - r.Changed)),
		NoSurvivor: bound(r.NoSurvivor * (1 - r.NoSurvivor)),
		Copies:     bound(r.Copies * float64(r.Factor)), // no key needs more than Factor copies
	}

	e.Minimum = e.Copies
	for _, node := range r.Nodes {
		share := min(max(node.ShareFrom, node.ShareTo), 0.5) // where the variance is greatest
		e.Node = max(e.Node, bound(share*(1-share)))

		// Minimum sums the nodes' net gains and ignores their losses. If a node both receives
		// and releases replicas, noise raises its term by up to half a standard error.
		e.Minimum += math.Sqrt(2*min(node.Receives, node.Releases)/float64(n)) / 2
	}
	return e
}
