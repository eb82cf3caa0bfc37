package hashring

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/zeebo/xxh3"
)

// A Placement maps the hash of a key to one of a set of nodes. The hash must be well
// distributed over all 64 bits. Use xxh3, for example, which [Ring.Hash] and
// [Ring.HashBytes] compute with the [V1] layout. Each implementation in this package also
// has an Owner method, which takes the key itself.
//
// A [Ring] is the best default, because only it offers predecessors, ranges, exact diffs,
// and updates that are concurrent with lookups. Each Placement has an advantage:
//
//   - [PartitionTable] spreads a fixed number of partitions, and their replicas, over
//     nodes and zones to within one partition. It suits data that moves in whole shards.
//   - [Jump] needs no memory and balances evenly. Its nodes are numbered and
//     unweighted, and only the last can be removed. It suits shards that never
//     disappear, such as the partitions of a data set.
//   - [Rendezvous] balances evenly, follows weights exactly, and allows any node to be
//     removed. A lookup examines every node, so it suits up to a few dozen nodes.
//     [Rendezvous.AppendOwners] returns replicas.
//   - [Maglev] has the fastest lookup, a single table read, and is balanced to within
//     one table slot. Changing the nodes rebuilds the table and moves slightly more
//     keys than necessary. It suits load balancers that track connections.
//   - [MultiProbe] needs only one point per unit of weight, and has the smallest state
//     among the algorithms with named nodes. Its peak-to-mean load ratio is about 1.07.
//     Lookups are slower than on a Ring.
//   - [Anchor] is fast, balances evenly, and allows any node to be removed and
//     restored. Its nodes are numbered and unweighted, and its capacity is fixed. Two
//     Anchors agree only if the same changes were applied in the same order.
//
// All except Maglev and PartitionTable move the minimum number of keys: keys move only to
// a node that is added, or from a node that is removed. [PartitionTable.Reassign] moves
// the minimum that keeps the table even.
//
// Do not pass the same hash to two levels of placement, such as servers and their workers.
// The keys that the first level groups together may all get the same result at the second.
// See "Two levels of placement" in the package documentation.
//
// PartitionTable, Jump and Anchor work with the standard encoders, such as encoding/json.
// For the others, these encoders return an error.
//
// Results are part of the API. The same nodes, parameters and hash give the same owner
// on every platform and in every version of this package. Where nodes have IDs, the
// owner depends on the IDs and not on their order in the slice.
type Placement interface {
	// Locate returns the index of the node that owns the key with the given hash, or -1
	// if there are no nodes. It does not allocate, and concurrent calls are safe.
	Locate(hash uint64) int
	// Len returns the number of nodes.
	Len() int
}

var (
	_ Placement = (*Jump)(nil)
	_ Placement = (*Rendezvous)(nil)
	_ Placement = (*Maglev)(nil)
	_ Placement = (*MultiProbe)(nil)
	_ Placement = (*Anchor)(nil)
	_ Placement = (*PartitionTable)(nil)
)

// A placedNode holds the parts of a [Node] that the placement algorithms use.
type placedNode struct {
	id     string
	seed   uint64 // xxh3 of the id
	weight uint32
	index  int32 // the node's index in the caller's list
}

// placedNodes validates the nodes and returns them sorted by ID.
func placedNodes(nodes []Node) ([]placedNode, error) {
	if len(nodes) > MaxNodes {
		return nil, fmt.Errorf("%d nodes exceed the limit of %d: %w", len(nodes), MaxNodes, ErrTooManyNodes)
	}
	sorted := make([]placedNode, len(nodes))
	for i, n := range nodes {
		n = n.withDefaults()
		if err := n.validate(); err != nil {
			return nil, err
		}
		sorted[i] = placedNode{id: n.ID, seed: xxh3.HashString(n.ID), weight: uint32(n.Weight), index: int32(i)}
	}
	slices.SortFunc(sorted, func(a, b placedNode) int { return cmp.Compare(a.id, b.id) })
	for i := 1; i < len(sorted); i++ {
		if sorted[i].id == sorted[i-1].id {
			return nil, fmt.Errorf("node %q is listed twice: %w", sorted[i].id, ErrDuplicate)
		}
	}
	return sorted, nil
}

// evenWeights reports whether all nodes have the same weight.
func evenWeights(nodes []placedNode) bool {
	for _, n := range nodes {
		if n.weight != nodes[0].weight {
			return false
		}
	}
	return true
}

// placedIDs holds the IDs of a placement's nodes, in the caller's order.
type placedIDs []string

func placedIDsOf(nodes []Node) placedIDs {
	ids := make(placedIDs, len(nodes))
	for i, n := range nodes {
		ids[i] = n.ID
	}
	return ids
}

// at returns the ID for a result of Locate.
func (p placedIDs) at(i int) (id string, ok bool) {
	if i < 0 {
		return "", false
	}
	return p[i], true
}
