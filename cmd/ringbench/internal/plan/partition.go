package plan

import (
	"cmp"
	"context"
	"encoding/hex"
	"slices"

	"github.com/clusterluck/clusterluck/cmd/ringbench/internal/keys"
	"github.com/clusterluck/clusterluck/hashring"
)

// A Table describes the change between two partition tables. All counts are exact.
type Table struct {
	// Copies is the number of replicas that a node must receive.
	Copies int `json:"copies"`
	// Changed is the number of partitions that gain or lose a replica.
	Changed int `json:"changed_partitions"`
	// Several is the number of partitions that lose more than one replica at once.
	Several int `json:"partitions_moving_several"`
	// NoSurvivor is the number of partitions that keep none of their replicas.
	NoSurvivor int `json:"partitions_without_survivor"`
	// NewOwners is the number of partitions whose owner changes.
	NewOwners int `json:"owner_changes"`
	// EmptyOwners is the number of partitions whose new owner did not hold them before.
	EmptyOwners int `json:"owners_without_copy"`
	// LaterOwners is the number of partitions whose owner changes in a second step, after
	// the copies are complete. The caller of [Partitions] sets it.
	LaterOwners int `json:"later_owner_changes"`
	// Nodes lists the nodes of both tables, in ID order.
	Nodes []TableNode `json:"nodes"`
	// Moves lists the replicas that move, in order of partition.
	Moves []hashring.PartitionMove `json:"moves"`
}

// A TableNode counts the partitions of one node, before and after.
type TableNode struct {
	ID           string `json:"id"`
	ReplicasFrom int    `json:"replicas_from"`
	ReplicasTo   int    `json:"replicas_to"`
	OwnedFrom    int    `json:"owned_from"`
	OwnedTo      int    `json:"owned_to"`
	Receives     int    `json:"receives"`
	Releases     int    `json:"releases"`
	// Load and Largest are the sum and the maximum of the sizes of its replicas afterward.
	Load, Largest float64 `json:"-"`
}

// DescribeTable returns the side of a partition table.
func DescribeTable(name string, t *hashring.PartitionTable) Side {
	f := t.Fingerprint()
	return Side{
		Name: name, Nodes: t.Len(), Fingerprint: hex.EncodeToString(f[:]),
		Partitions: t.Partitions(), Replicas: t.Replicas(), Seed: t.Seed(),
	}
}

// Partitions compares two partition tables. The shares and flows of the plan describe
// ownership, as they do for rings, and its Table describes the replicas. The error wraps
// [hashring.ErrOptions] if the tables differ in size or seed. The other arguments and
// errors are those of [Make].
func Partitions(ctx context.Context, from, to *hashring.PartitionTable, fromName, toName string, set *keys.Tally, hot int, progress func(n int64)) (*Plan, error) {
	moves, err := from.Moves(to)
	if err != nil {
		return nil, err
	}
	p := &Plan{
		From: DescribeTable(fromName, from), To: DescribeTable(toName, to), Exact: true,
		Nodes: pair(from.Nodes(), to.Nodes()), Flows: []Flow{},
		Table: &Table{Moves: append([]hashring.PartitionMove{}, moves...)},
	}
	p.Table.Nodes = make([]TableNode, len(p.Nodes))
	byID := make(map[string]*TableNode, len(p.Nodes))
	// A table may pass ownership between any two nodes, so no move counts as needless.
	anyMove := make(changes, len(p.Nodes))
	for i, n := range p.Nodes {
		p.Table.Nodes[i].ID = n.ID
		byID[n.ID] = &p.Table.Nodes[i]
		anyMove[n.ID] = -1
	}
	flows := make(map[Flow]int)
	var was, now []string
	for partition := range from.Partitions() {
		was = from.AppendReplicas(was[:0], partition)
		now = to.AppendReplicas(now[:0], partition)
		p.Table.add(was, now, 1, byID)
		if was[0] != now[0] {
			flows[Flow{From: was[0], To: now[0]}]++
		}
	}
	for i, n := range p.Table.Nodes {
		p.Nodes[i].ShareFrom = share(n.OwnedFrom, from.Partitions())
		p.Nodes[i].ShareTo = share(n.OwnedTo, from.Partitions())
	}
	p.setFlows(flows, from.Partitions())
	p.Moved = share(p.Table.NewOwners, from.Partitions())
	p.setOptimum()
	if set == nil {
		return p, nil
	}
	if p.Keys, err = count(ctx, from, to, set, hot, anyMove, progress, nil); err != nil {
		return nil, err
	}
	p.Keys.compare(p.Moved)
	return p, nil
}

// add counts one partition, given its replicas before and after.
func (t *Table) add(was, now []string, size float64, nodes map[string]*TableNode) {
	released, received := 0, 0
	for _, id := range was {
		nodes[id].ReplicasFrom++
		if !slices.Contains(now, id) {
			nodes[id].Releases++
			released++
		}
	}
	for _, id := range now {
		nodes[id].ReplicasTo++
		nodes[id].Load += size
		nodes[id].Largest = max(nodes[id].Largest, size)
		if !slices.Contains(was, id) {
			nodes[id].Receives++
			received++
		}
	}
	if len(now) > 0 {
		nodes[now[0]].OwnedTo++
	}
	if len(was) == 0 {
		return // a stored assignment can have partitions that do not exist yet
	}
	nodes[was[0]].OwnedFrom++
	t.Copies += received
	if released+received > 0 {
		t.Changed++
	}
	if released > 1 {
		t.Several++
	}
	if released == len(was) {
		t.NoSurvivor++
	}
	if was[0] != now[0] {
		t.NewOwners++
	}
	if !slices.Contains(was, now[0]) {
		t.EmptyOwners++
	}
}

// OwnerChanges returns the number of partitions that have different owners in two tables
// of the same size.
func OwnerChanges(from, to *hashring.PartitionTable) int {
	n := 0
	for partition := range from.Partitions() {
		was, _ := from.PartitionOwner(partition)
		now, _ := to.PartitionOwner(partition)
		if was != now {
			n++
		}
	}
	return n
}

// Busiest returns the nodes in descending order of the replicas that they receive and release.
func Busiest(nodes []TableNode) []TableNode {
	return slices.SortedStableFunc(slices.Values(nodes), func(a, b TableNode) int {
		return cmp.Compare(b.Receives+b.Releases, a.Receives+a.Releases)
	})
}
