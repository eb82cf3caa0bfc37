package hashring

import (
	"cmp"
	"fmt"
	"maps"
	"math"
	"slices"
)

// unlimited is the capacity of a node that has no limit.
const unlimited = math.MaxInt64

// A fleet numbers the live nodes of a plan: first the active ones, which may receive
// replicas, and then the draining ones, each in order of ID. Nodes that are away count as live.
type fleet struct {
	nodes      []placedNode
	active     int
	numbers    map[string]int32 // by ID
	zones      []int32          // by node
	members    [][]int32        // by zone: its active nodes
	absent     []bool           // by node: it is away
	capacities []int64          // by node

	// These blocks save an allocation for each row.
	spareNodes rowBlock[int32]
	spareIDs   rowBlock[string]
}

func newFleet(p Planner) (*fleet, error) {
	sorted, err := placedNodes(p.Nodes)
	if err != nil {
		return nil, err
	}
	draining, err := listedIDs("Draining", p.Draining, sorted)
	if err != nil {
		return nil, err
	}
	dead, err := listedIDs("Dead", p.Dead, sorted)
	if err != nil {
		return nil, err
	}
	away, err := listedIDs("Away", p.Away, sorted)
	if err != nil {
		return nil, err
	}
	if err := checkCapacities(p.Capacity, sorted); err != nil {
		return nil, err
	}
	var active, leaving []placedNode
	for _, n := range sorted {
		switch {
		case dead[n.id]:
		case draining[n.id]:
			leaving = append(leaving, n)
		default:
			active = append(active, n)
		}
	}

	f := &fleet{nodes: slices.Concat(active, leaving), active: len(active), numbers: make(map[string]int32)}
	zones := make(map[string]int32)
	for i, n := range f.nodes {
		name := p.Nodes[n.index].Zone
		zone, ok := zones[name]
		if !ok {
			zone = int32(len(zones))
			zones[name] = zone
			f.members = append(f.members, nil)
		}
		f.numbers[n.id] = int32(i)
		f.zones = append(f.zones, zone)
		f.absent = append(f.absent, away[n.id])
		capacity, limited := p.Capacity[n.id]
		if !limited {
			capacity = unlimited
		}
		f.capacities = append(f.capacities, capacity)
		if i < f.active {
			f.members[zone] = append(f.members[zone], int32(i))
		}
	}
	return f, nil
}

func checkCapacities(capacities map[string]int64, sorted []placedNode) error {
	ids := slices.Sorted(maps.Keys(capacities))
	for _, id := range ids {
		if capacities[id] < 0 {
			return fmt.Errorf("node %q: invalid Capacity %d: %w", id, capacities[id], ErrOptions)
		}
	}
	_, err := listedIDs("Capacity", ids, sorted)
	return err
}

// listedIDs returns the IDs of a field as a set. Each must be among the sorted nodes.
func listedIDs(field string, ids []string, sorted []placedNode) (map[string]bool, error) {
	set := make(map[string]bool, len(ids))
	for _, id := range ids {
		_, listed := slices.BinarySearchFunc(sorted, id, func(n placedNode, id string) int { return cmp.Compare(n.id, id) })
		if !listed {
			return nil, fmt.Errorf("node %q is in %s but not in Nodes: %w", id, field, ErrUnknown)
		}
		set[id] = true
	}
	return set, nil
}

// number returns the number of a live node, or noNode.
func (f *fleet) number(id string) int32 {
	if node, ok := f.numbers[id]; ok {
		return node
	}
	return noNode
}

// live returns the numbers of the live nodes among ids.
func (f *fleet) live(ids []string) []int32 {
	nodes := f.spareNodes.carve(len(ids))[:0]
	for _, id := range ids {
		if node := f.number(id); node != noNode {
			nodes = append(nodes, node)
		}
	}
	return nodes
}

func (f *fleet) ids(nodes []int32) []string {
	ids := f.spareIDs.carve(len(nodes))
	for i, node := range nodes {
		ids[i] = f.nodes[node].id
	}
	return ids
}

// A rowBlock is spare memory for short rows.
type rowBlock[T any] []T

// carve cuts n elements from the block, which it replaces if that is too short. Appending to the
// result does not affect the block.
func (b *rowBlock[T]) carve(n int) []T {
	if len(*b) < n {
		*b = make([]T, max(n, 500))
	}
	row := (*b)[:n:n]
	*b = (*b)[n:]
	return row
}

func (f *fleet) draining(node int32) bool { return int(node) >= f.active }

func (f *fleet) away(node int32) bool { return f.absent[node] }

// present reports whether a node is neither dead nor away.
func (f *fleet) present(node int32) bool { return node != noNode && !f.absent[node] }

// inZone counts the nodes of row that are in a zone.
func (f *fleet) inZone(row []int32, zone int32) int { return countInZone(row, f.zones, zone) }

// A rowShape constrains the nodes that hold one partition.
type rowShape struct {
	width int // the number of replicas
	rule  zoneRule
}

// shape returns the shape for a replication factor, as far as there are active nodes.
func (f *fleet) shape(replicas int) rowShape {
	var sizes []int32
	for _, members := range f.members {
		if len(members) > 0 {
			sizes = append(sizes, int32(len(members)))
		}
	}
	slices.Sort(sizes)
	width := min(replicas, f.active)
	return rowShape{width, newZoneRule(sizes, width)}
}

// extends reports whether an active node may be added to a row.
func (f *fleet) extends(row []int32, shape rowShape, node int32) bool {
	return len(row) < shape.width && !slices.Contains(row, node) && shape.rule.admits(row, f.zones, f.zones[node])
}
