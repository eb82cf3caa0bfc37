// Package plan computes the key movement when one ring replaces another: the exact
// share of keys that move, the minimum for any balanced placement, and the effect
// on a set of real keys. [MakeReplicated] adds the keys' replicas, and [Partitions]
// compares partition tables.
//
// It only reads its arguments and keeps no state.
package plan

import (
	"cmp"
	"context"
	"encoding/hex"
	"slices"

	"github.com/clusterluck/clusterluck/cmd/ringbench/internal/keys"
	"github.com/clusterluck/clusterluck/cmd/ringbench/internal/zones"
	"github.com/clusterluck/clusterluck/hashring"
)

// A Plan describes the key movement between two rings. Shares are fractions of all
// keys, from 0 to 1.
type Plan struct {
	From Side `json:"from"`
	To   Side `json:"to"`
	// Moved is the share of keys that change owner, from hashring.Diff.
	Moved float64 `json:"moved_share"`
	Exact bool    `json:"moved_is_exact"`
	// Sampled is set by [Sample]: every share is then a share of the distinct Keys.
	Sampled bool `json:"sampled,omitempty"`
	// Optimum is the minimum share that must move if every node owns exactly its
	// weighted share, both before and after.
	Optimum float64 `json:"optimum_share"`
	// Ratio is Moved over Optimum. It is 0 if nothing must move.
	Ratio float64 `json:"moved_over_optimum"`
	// Needless is the share that moves between two unchanged nodes. It is nil with
	// several probes, for which flows are unknown.
	Needless *float64 `json:"needless_share"`
	Flows    []Flow   `json:"flows"` // largest first; nil with several probes
	Nodes    []Node   `json:"nodes"` // all of both sides, in id order
	Keys     *Keys    `json:"keys,omitempty"`
	// Replicas is set by [MakeReplicated]. The fields above describe only owners.
	Replicas *Replicas `json:"replicas,omitempty"`
	// Table is set by [Partitions].
	Table *Table `json:"table,omitempty"`
}

// A Side describes one of the two rings.
type Side struct {
	Name        string `json:"name"`
	Nodes       int    `json:"nodes"`
	Layout      string `json:"layout"`
	Points      int    `json:"points_per_weight"`
	Probes      int    `json:"probes"`
	Fingerprint string `json:"fingerprint"`

	// Scheme is set for the table of another system, which has no layout, points,
	// probes or fingerprint. Ties is the number of positions that its nodes share.
	Scheme string `json:"scheme,omitempty"`
	Ties   int    `json:"ties,omitempty"`

	// Partitions, Replicas and Seed are set for a partition table, which has no layout,
	// points or probes.
	Partitions int    `json:"partitions,omitempty"`
	Replicas   int    `json:"replicas,omitempty"`
	Seed       uint64 `json:"table_seed,omitempty,string"`

	// The caller sets these if the plan has replicas. ZonesUnknown reports that the input's
	// format cannot hold zones, so the plan assumes none.
	Zones        zones.List `json:"zones,omitempty"`
	ZonesUnknown bool       `json:"zones_unknown,omitempty"`
}

// A Flow is the share that moves from one node to another.
type Flow struct {
	From  string  `json:"from"`
	To    string  `json:"to"`
	Share float64 `json:"share"`
}

// LargerFlow orders flows by descending share, and then by their nodes.
func LargerFlow(a, b Flow) int {
	if a.Share != b.Share {
		return cmp.Compare(b.Share, a.Share)
	}
	return cmp.Or(cmp.Compare(a.From, b.From), cmp.Compare(a.To, b.To))
}

// A Node describes one node before and after the change. Its weight is 0 on a side
// where it is absent.
type Node struct {
	ID          string  `json:"id"`
	WeightFrom  int     `json:"weight_from"`
	WeightTo    int     `json:"weight_to"`
	ShareFrom   float64 `json:"share_from"`
	ShareTo     float64 `json:"share_to"`
	shareByFrom float64 // the fair share by weight
	shareByTo   float64
	pointsFrom  int
	pointsTo    int
}

// DescribeRing returns the side of a snapshot.
func DescribeRing(name string, s *hashring.Snapshot) Side {
	o, f := s.Options(), s.Fingerprint()
	return Side{
		Name: name, Nodes: s.Len(), Layout: o.Layout.String(), Points: o.Points, Probes: o.Probes,
		Fingerprint: hex.EncodeToString(f[:]),
	}
}

// Make compares two rings. The set may be nil; hot is the number of its most
// frequent keys to report. Progress, if not nil, receives the number of keys
// placed. Make returns the error of hashring.Diff if the rings cannot be compared,
// and ctx.Err() if ctx is done.
func Make(ctx context.Context, from, to *hashring.Snapshot, fromName, toName string, set *keys.Tally, hot int, progress func(n int64)) (*Plan, error) {
	delta, err := hashring.Diff(from, to)
	if err != nil {
		return nil, err
	}
	p := &Plan{From: DescribeRing(fromName, from), To: DescribeRing(toName, to), Moved: delta.Moved, Exact: delta.Exact}
	p.Nodes = compare(from, to)
	p.setOptimum()
	changes := changesOf(p.Nodes)
	if from.Options().Probes == 1 {
		needless := 0.0
		for _, f := range delta.Flows {
			p.Flows = append(p.Flows, Flow{f.From, f.To, f.Fraction})
			if !changes.needed(f.From, f.To) {
				needless += f.Fraction
			}
		}
		p.Needless = &needless
	}
	if set != nil {
		if err := p.countKeys(ctx, from, to, set, hot, progress, nil); err != nil {
			return nil, err
		}
	}
	return p, nil
}

// countKeys sets Keys for two rings.
func (p *Plan) countKeys(ctx context.Context, from, to *hashring.Snapshot, set *keys.Tally, hot int, progress func(n int64), visit visitor) (err error) {
	p.Keys, err = count(ctx, from, to, set, hot, changesOf(p.Nodes), progress, visit)
	if err == nil && p.Exact {
		p.Keys.compare(p.Moved)
	}
	return err
}

// setOptimum computes Optimum and Ratio from Nodes and Moved.
func (p *Plan) setOptimum() {
	for _, n := range p.Nodes {
		p.Optimum += max(0, n.shareByTo-n.shareByFrom)
	}
	// Remove the rounding error of the sum, so that no movement is exactly 0.
	if p.Optimum < 1e-12 {
		p.Optimum = 0
	}
	if p.Optimum > 0 {
		p.Ratio = p.Moved / p.Optimum
	}
}

// compare lists the nodes of both rings in ID order, with their points and exact shares.
func compare(from, to *hashring.Snapshot) []Node {
	nodes := pair(slices.Collect(from.Nodes()), slices.Collect(to.Nodes()))
	before, after := from.Ownership(), to.Ownership() // also in ID order
	for i := range nodes {
		n := &nodes[i]
		n.pointsFrom *= from.Options().Points
		n.pointsTo *= to.Options().Points
		if n.WeightFrom > 0 {
			n.ShareFrom, before = before[0].Fraction, before[1:]
		}
		if n.WeightTo > 0 {
			n.ShareTo, after = after[0].Fraction, after[1:]
		}
	}
	return nodes
}

// changes records whether each node gained points (1), lost points (-1) or neither
// (0).
type changes map[string]int

func changesOf(nodes []Node) changes {
	c := make(changes, len(nodes))
	for _, n := range nodes {
		c[n.ID] = cmp.Compare(n.pointsTo, n.pointsFrom)
	}
	return c
}

// needed reports whether a move between two nodes is justified: the source lost
// points, or the destination gained some.
func (c changes) needed(from, to string) bool { return c[from] < 0 || c[to] > 0 }
