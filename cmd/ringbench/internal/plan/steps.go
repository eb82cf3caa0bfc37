package plan

import (
	"cmp"
	"context"
	"slices"

	"github.com/clusterluck/clusterluck/hashring"
)

// A Migration is the sequence of steps that a planner takes if each step's copies finish
// before the next step.
type Migration struct {
	// Partitions and Replicas are the parameters of the table at the end.
	Partitions int `json:"partitions"`
	Replicas   int `json:"replicas"`
	// Total adds up the counts of all steps.
	Total Counts `json:"total"`
	// Nodes lists the nodes of the planner, in ID order.
	Nodes []TableNode `json:"nodes"`
	// Steps lists the steps that have actions.
	Steps []Step `json:"steps"`
	// Unavailable lists the partitions whose holders are all dead.
	Unavailable []int `json:"unavailable"`
	// Undrained lists the draining nodes that cannot be replaced.
	Undrained []string `json:"undrained"`
	// Result is the assignment after the last step.
	Result hashring.Assignment `json:"-"`
}

// A Step is one step of a [Migration].
type Step struct {
	Counts
	Actions []hashring.Action `json:"actions"`
}

// Counts summarizes a list of actions.
type Counts struct {
	Copies int `json:"copies"`
	// Crossings is the number of copies between different zones.
	Crossings  int `json:"cross_zone_copies"`
	Promotions int `json:"promotions"`
	Drops      int `json:"drops"`
}

// Migrate runs a planner from the given assignment until it is done. It calls progress
// with 1 after each step. The error is that of ctx or of [hashring.Planner.Next].
func Migrate(ctx context.Context, planner hashring.Planner, from hashring.Assignment, progress func(n int64)) (*Migration, error) {
	zones := make(map[string]string, len(planner.Nodes))
	for _, n := range planner.Nodes {
		zones[n.ID] = n.Zone
	}
	m := &Migration{Partitions: len(from.Partitions), Replicas: from.Replicas, Steps: []Step{}, Result: from}
	var last hashring.Step
	for !last.Done || len(last.Stuck) > 0 { // only stored failures can be obstacles, and they are retried
		if err := ctx.Err(); err != nil {
			return nil, err
		}
		var err error
		last, err = planner.Next(m.Result)
		if err != nil {
			return nil, err
		}
		m.Result = last.Assignments[0]
		m.record(last.Actions, zones)
		for p, state := range m.Result.Partitions {
			for _, c := range state.Copies {
				m.Result.Complete(p, c.To, c.ID)
			}
			m.Result.Partitions[p].Failures = nil
		}
		progress(1)
	}

	m.Unavailable = append([]int{}, last.Unavailable[0]...)
	m.Undrained = []string{}
	for _, id := range slices.Compact(slices.Sorted(slices.Values(planner.Draining))) {
		if !slices.Contains(last.Drained, id) && !slices.Contains(planner.Dead, id) {
			m.Undrained = append(m.Undrained, id)
		}
	}
	m.countNodes(planner.Nodes, from)
	return m, nil
}

// record records the actions of one step.
func (m *Migration) record(actions []hashring.Action, zones map[string]string) {
	if len(actions) == 0 {
		return
	}
	step := Step{Actions: actions}
	for _, a := range actions {
		step.add(a, zones)
		m.Total.add(a, zones)
	}
	m.Steps = append(m.Steps, step)
}

func (c *Counts) add(a hashring.Action, zones map[string]string) {
	switch a.Kind {
	case hashring.ActionCopy:
		c.Copies++
		if zones[a.From] != zones[a.Node] {
			c.Crossings++
		}
	case hashring.ActionPromote:
		c.Promotions++
	case hashring.ActionDrop:
		c.Drops++
	}
}

// countNodes compares the partitions of each node before and after.
func (m *Migration) countNodes(nodes []hashring.Node, from hashring.Assignment) {
	m.Nodes = make([]TableNode, len(nodes))
	for i, n := range nodes {
		m.Nodes[i].ID = n.ID
	}
	slices.SortFunc(m.Nodes, func(a, b TableNode) int { return cmp.Compare(a.ID, b.ID) })
	byID := make(map[string]*TableNode, len(nodes))
	for i, n := range m.Nodes {
		byID[n.ID] = &m.Nodes[i]
	}
	var total, sized float64
	for _, state := range from.Partitions {
		total += float64(state.Size)
		sized += float64(min(state.Size, 1))
	}
	var table Table
	for p, was := range from.Partitions {
		size := float64(was.Size)
		if size == 0 && !was.Empty {
			size = max(total, 1) / max(sized, 1)
		}
		table.add(was.Holders, m.Result.Partitions[p].Holders, size, byID)
	}
}
