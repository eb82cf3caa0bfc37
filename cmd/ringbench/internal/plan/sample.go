package plan

import (
	"cmp"
	"context"
	"maps"
	"slices"

	"github.com/clusterluck/clusterluck/cmd/ringbench/internal/keys"
	"github.com/clusterluck/clusterluck/hashring"
	"github.com/clusterluck/clusterluck/hashring/compat"
)

// A Placement is one side of a sampled plan: a ring, or the table of a scheme.
type Placement struct {
	Side  Side
	Nodes []hashring.Node // with weights of at least 1
	compat.Picker
}

// Sample compares two placements that share no circle, by counting the distinct keys
// of set. All shares in the plan are shares of those keys. A move is needless if the
// weights of both nodes are unchanged. The other arguments and the errors are those of
// [Make].
func Sample(ctx context.Context, from, to Placement, set *keys.Tally, hot int, progress func(n int64)) (*Plan, error) {
	p := &Plan{From: from.Side, To: to.Side, Sampled: true, Nodes: pair(from.Nodes, to.Nodes), Flows: []Flow{}}
	before, after, flows := map[string]int{}, map[string]int{}, map[Flow]int{}
	var err error
	p.Keys, err = count(ctx, from, to, set, hot, changesOf(p.Nodes), progress, func(_ keys.Count, was, now string) {
		before[was]++
		after[now]++
		if was != now {
			flows[Flow{From: was, To: now}]++
		}
	})
	if err != nil {
		return nil, err
	}
	keys := p.Keys.Distinct
	for i, n := range p.Nodes {
		p.Nodes[i].ShareFrom, p.Nodes[i].ShareTo = share(before[n.ID], keys), share(after[n.ID], keys)
	}
	p.setFlows(flows, keys)
	needless := share(p.Keys.Needless, keys)
	p.Moved, p.Needless = share(p.Keys.Moved, keys), &needless
	p.setOptimum()
	return p, nil
}

// setFlows sets Flows, the largest first, from counts out of a total.
func (p *Plan) setFlows(counts map[Flow]int, total int) {
	for f, n := range counts {
		p.Flows = append(p.Flows, Flow{f.From, f.To, share(n, total)})
	}
	slices.SortFunc(p.Flows, LargerFlow)
}

// pair lists the nodes of both sides in ID order. Schemes differ in their points, so
// the weight stands in for them.
func pair(from, to []hashring.Node) []Node {
	total := func(nodes []hashring.Node) (sum float64) {
		for _, n := range nodes {
			sum += float64(n.Weight)
		}
		return sum
	}
	byID, totalFrom, totalTo := map[string]Node{}, total(from), total(to)
	for _, n := range from {
		byID[n.ID] = Node{ID: n.ID, WeightFrom: n.Weight, pointsFrom: n.Weight, shareByFrom: float64(n.Weight) / totalFrom}
	}
	for _, n := range to {
		both := byID[n.ID]
		both.ID, both.WeightTo, both.pointsTo, both.shareByTo = n.ID, n.Weight, n.Weight, float64(n.Weight)/totalTo
		byID[n.ID] = both
	}
	return slices.SortedFunc(maps.Values(byID), func(a, b Node) int { return cmp.Compare(a.ID, b.ID) })
}
