package hashring

import (
	"cmp"
	"fmt"
	"math/bits"
	"slices"

	"github.com/zeebo/xxh3"
)

// Limits of a [PartitionTable].
const (
	// MaxPartitions is the maximum number of partitions in a table.
	MaxPartitions = 1 << slotBits

	// MaxReplicas is the maximum replication factor of a table.
	MaxReplicas = 32
)

// A PartitionTable assigns a fixed number of partitions, also known as shards or slots,
// evenly to nodes. It is a [Placement]: a key belongs to the partition that its hash
// selects, and a lookup is a single table read. A program that numbers its own shards
// needs no keys: it can look up a partition with [PartitionTable.PartitionOwner] and
// [PartitionTable.AppendReplicas], and a node with [PartitionTable.PartitionsOwnedBy] and
// [PartitionTable.PartitionsOf]. When the nodes change, call [PartitionTable.Reassign]. If
// the partitions hold data that takes time to copy, use a [Planner] instead.
//
// Each partition has its replicas on distinct nodes, and the first is its owner. The
// tables of [NewPartitionTable] guarantee the following:
//
//   - The numbers of a partition's replicas in any two zones differ by at most one,
//     except that a zone cannot hold more replicas than it has nodes. With at least as
//     many zones as replicas, the replicas are therefore in distinct zones. All nodes
//     without a zone count as one zone.
//   - Each node holds its weighted share of the replicas, rounded up or down. Distinct
//     nodes and zones take precedence over weights: with three replicas and three zones,
//     each zone holds every partition once, and weights apply within the zone.
//   - Each node owns its weighted share of the partitions, rounded up or down. Where
//     nodes or zones override the weights, an owner must still hold a replica, which in
//     rare cases leaves the owners less even.
//
// [PartitionTable.Reassign] guarantees the first two at once, and the third in a second
// step, after the data has been copied.
//
// Zones take precedence over weights. With no more zones than replicas, a node that is
// alone in its zone therefore receives a replica of every partition. Examples are the only
// node without a zone, and the last node of a zone that is being retired. Give a zone to
// all nodes or to none, and remove or drain a zone's nodes in one change.
//
// A PartitionTable is immutable and safe for concurrent use, except that its Unmarshal
// methods require exclusive access. It uses 4 bytes per replica, in addition to its
// nodes. The zero PartitionTable has no partitions and no nodes.
//
// The assignment and the encodings are specified in [the ring format].
//
// [the ring format]: https://github.com/clusterluck/clusterluck/blob/main/docs/internals/ring-format.md
type PartitionTable struct {
	nodes      []Node // in the caller's order
	partitions int
	replicas   int
	seed       uint64
	multiplier uint64 // applied to the hash of each key
	scale      uint64 // partitions; converting that instead would keep Partition from being inlined
	direct     bool   // there are nodes and no seed, so Locate needs only this one check
	held       rows   // indexes into nodes; min(replicas, len(nodes)) for each partition
}

// A PartitionMove is the move of one replica of a partition between two nodes.
type PartitionMove struct {
	// Partition is the number of the partition.
	Partition int `json:"partition"`

	// From is the ID of the node that no longer holds the partition. It is empty if the
	// partition gains a replica, because there were fewer nodes than replicas.
	From string `json:"from,omitempty"`

	// To is the ID of the node that now holds the partition. It is empty if the
	// partition loses a replica, because there are fewer nodes than replicas.
	To string `json:"to,omitempty"`
}

// NewPartitionTable returns a table that assigns partitions 0 to partitions-1 to nodes.
// Each partition has the given number of replicas, or one on every node if there are
// fewer nodes; 0 selects the default of 1.
//
// The assignment depends only on the two numbers and on the IDs, weights and zones of
// the nodes, so processes that know the same nodes agree without coordination. The price
// is that a change of the nodes moves more replicas than necessary; [the ring format]
// has the figures. Even one node's change can replace all replicas of a partition. To move
// the minimum, keep the table and call [PartitionTable.Reassign].
//
// All tables from this function hash keys and rank nodes alike. If you have more than one
// table, or a table below another placement, use [NewSeededPartitionTable].
//
// It takes O(partitions * replicas * nodes) time on average.
//
// The error wraps [ErrOptions] if partitions is not 1 to [MaxPartitions] or replicas is
// not 0 to [MaxReplicas]. For invalid nodes it wraps [ErrID], [ErrDuplicate],
// [ErrWeight], [ErrMeta] or [ErrTooManyNodes], as with [New].
//
// [the ring format]: https://github.com/clusterluck/clusterluck/blob/main/docs/internals/ring-format.md#movement
func NewPartitionTable(nodes []Node, partitions, replicas int) (*PartitionTable, error) {
	return NewSeededPartitionTable(nodes, partitions, replicas, 0)
}

// NewSeededPartitionTable is like [NewPartitionTable], but the seed selects both the
// partition of each key and the nodes of each partition. Tables with different seeds are
// statistically independent of each other, and a table with a nonzero seed is independent
// of the other placements in this package. Seed 0 gives the table of NewPartitionTable.
//
// Give each table its own seed in these cases:
//
//   - Several small tables share the same nodes. With equal seeds they all prefer the same
//     nodes, and may leave the others empty.
//   - A table subdivides the keys that another table or a [Ring] has routed to it. With
//     the same hash at both levels, those keys fall into only a few of its partitions.
//
// The seed is encoded with the table, and tables derived from it keep it. It is not a
// secret, and does not protect against keys that an attacker chooses.
func NewSeededPartitionTable(nodes []Node, partitions, replicas int, seed uint64) (*PartitionTable, error) {
	if replicas == 0 {
		replicas = 1
	}
	t, sorted, err := newPartitionTable(nodes, partitions, replicas, seed)
	if err != nil {
		return nil, fmt.Errorf("hashring: partition table: %w", err)
	}
	t.fill(sorted)
	return t, nil
}

// newPartitionTable checks its arguments, and returns a table that lacks only the
// contents of its rows, and the nodes in the order that breaks ties.
func newPartitionTable(nodes []Node, partitions, replicas int, seed uint64) (*PartitionTable, []placedNode, error) {
	if err := checkTableSize(partitions, replicas); err != nil {
		return nil, nil, err
	}
	sorted, err := placedNodes(nodes)
	if err != nil {
		return nil, nil, err
	}
	t := &PartitionTable{nodes: make([]Node, len(nodes)), partitions: partitions, replicas: replicas, seed: seed}
	for i, n := range nodes {
		t.nodes[i] = n.withDefaults()
	}
	t.held.width = min(replicas, len(nodes))
	t.prepareLookups()
	if seed != 0 {
		for i := range sorted {
			sorted[i].seed ^= mix64(seed)
		}
		// In order of ID, ties would favor the same nodes in every table.
		slices.SortStableFunc(sorted, func(a, b placedNode) int { return cmp.Compare(mix64(a.seed), mix64(b.seed)) })
	}
	return t, sorted, nil
}

func checkTableSize(partitions, replicas int) error {
	switch {
	case partitions < 1 || partitions > MaxPartitions:
		return fmt.Errorf("got %d partitions, want 1 to %d: %w", partitions, MaxPartitions, ErrOptions)
	case replicas < 1 || replicas > MaxReplicas:
		return fmt.Errorf("got %d replicas, want 1 to %d: %w", replicas, MaxReplicas, ErrOptions)
	}
	return nil
}

// fill assigns the partitions to the nodes, which are given in the order that breaks ties.
func (t *PartitionTable) fill(sorted []placedNode) {
	if len(sorted) == 0 {
		return
	}
	t.held = assign(sorted, func(i int) string { return t.nodes[sorted[i].index].Zone }, t.partitions, t.held.width, rows{})
	for i, node := range t.held.nodes {
		t.held.nodes[i] = sorted[node].index
	}
}

// renumbered returns the rows of t in terms of another list of n nodes, with noNode for
// the nodes that this list lacks.
func (t *PartitionTable) renumbered(n int, id func(int) string) rows {
	places := make(map[string]int32, n)
	for i := range n {
		places[id(i)] = int32(i)
	}
	numbers := make([]int32, len(t.nodes))
	for i, node := range t.nodes {
		numbers[i] = noNode
		if place, ok := places[node.ID]; ok {
			numbers[i] = place
		}
	}
	r := rows{make([]int32, len(t.held.nodes)), t.held.width}
	for i, node := range t.held.nodes {
		r.nodes[i] = numbers[node]
	}
	return r
}

// Moves returns the replicas that are on another node in next than in t, in ascending
// order of partition. A change of owner between two nodes that hold the partition in
// both tables copies no data and is not listed; [PartitionTable.AppendReplicas] shows it.
// Nodes of the same zone are paired first, so that as few moves as possible cross zones.
//
// The error wraps [ErrOptions] if the tables have different numbers of partitions or
// different seeds, because their partitions then contain different keys.
func (t *PartitionTable) Moves(next *PartitionTable) ([]PartitionMove, error) {
	if t.partitions != next.partitions {
		return nil, fmt.Errorf("hashring: moves: got a table of %d partitions, want %d: %w", next.partitions, t.partitions, ErrOptions)
	}
	if t.seed != next.seed {
		return nil, fmt.Errorf("hashring: moves: got a table with seed %d, want %d: %w", next.seed, t.seed, ErrOptions)
	}
	was := t.renumbered(len(next.nodes), func(i int) string { return next.nodes[i].ID })
	var moves []PartitionMove
	var lost, gained []Node
	for p := range t.partitions {
		lost, gained = lost[:0], gained[:0]
		for at, node := range was.row(p) {
			if !slices.Contains(next.held.row(p), node) {
				lost = append(lost, t.nodes[t.held.row(p)[at]])
			}
		}
		for _, node := range next.held.row(p) {
			if !slices.Contains(was.row(p), node) {
				gained = append(gained, next.nodes[node])
			}
		}
		moves = appendMoves(moves, p, lost, gained)
	}
	return moves, nil
}

// appendMoves pairs the nodes that lose and gain a partition, within each zone first. It
// overwrites both lists.
func appendMoves(moves []PartitionMove, partition int, lost, gained []Node) []PartitionMove {
	unpaired := lost[:0]
	for _, from := range lost {
		at := slices.IndexFunc(gained, func(to Node) bool { return to.Zone == from.Zone })
		if at < 0 {
			unpaired = append(unpaired, from)
			continue
		}
		moves = append(moves, PartitionMove{partition, from.ID, gained[at].ID})
		gained = slices.Delete(gained, at, at+1)
	}
	for i := range max(len(unpaired), len(gained)) {
		move := PartitionMove{Partition: partition}
		if i < len(unpaired) {
			move.From = unpaired[i].ID
		}
		if i < len(gained) {
			move.To = gained[i].ID
		}
		moves = append(moves, move)
	}
	return moves
}

// Locate returns the owner of the key with the given hash, as an index into
// [PartitionTable.Nodes], or -1 if there are no nodes. Without a seed, the key is in
// partition floor(hash * partitions / 2^64).
func (t *PartitionTable) Locate(hash uint64) int {
	if !t.direct {
		if len(t.nodes) == 0 {
			return -1
		}
		hash *= t.multiplier
	}
	p, _ := bits.Mul64(hash, t.scale)
	return int(t.held.nodes[int(p)*t.held.width])
}

// prepareLookups sets the fields that are derived from the parameters and the nodes.
func (t *PartitionTable) prepareLookups() {
	t.multiplier = keyMultiplier(t.seed)
	t.scale = uint64(t.partitions)
	t.direct = t.seed == 0 && len(t.nodes) > 0
}

// keyMultiplier returns the factor of each key's hash. Multiplying by an odd number permutes
// the hashes, and makes their high bits depend on all the others. For seed 0, it is 1.
func keyMultiplier(seed uint64) uint64 { return mix64(seed) | 1 }

// Owner returns the ID of the node that owns the partition of key; ok is false if there
// are no nodes. It does not allocate.
func (t *PartitionTable) Owner(key string) (id string, ok bool) {
	if i := t.Locate(xxh3.HashString(key)); i >= 0 {
		return t.nodes[i].ID, true
	}
	return "", false
}

// Partition returns the partition of key, which depends only on xxh3(key), the number
// of partitions and the seed.
func (t *PartitionTable) Partition(key string) int {
	p, _ := bits.Mul64(xxh3.HashString(key)*t.multiplier, t.scale)
	return int(p)
}

// PartitionOwner returns the ID of the node that owns a partition; ok is false if there
// are no nodes or the table has no such partition. It does not allocate.
func (t *PartitionTable) PartitionOwner(partition int) (id string, ok bool) {
	if len(t.nodes) == 0 || partition < 0 || partition >= t.partitions {
		return "", false
	}
	return t.nodes[t.held.row(partition)[0]].ID, true
}

// AppendReplicas appends the IDs of the nodes that hold a partition to dst, starting with
// its owner, and returns the extended slice. It appends nothing if the table has no such
// partition, and does not allocate if dst has enough capacity.
func (t *PartitionTable) AppendReplicas(dst []string, partition int) []string {
	if partition < 0 || partition >= t.partitions {
		return dst
	}
	for _, node := range t.held.row(partition) {
		dst = append(dst, t.nodes[node].ID)
	}
	return dst
}

// PartitionsOf returns the partitions of which node id holds a replica, as owner or not,
// in ascending order. It takes O(partitions * replicas + nodes) time.
func (t *PartitionTable) PartitionsOf(id string) []int {
	node := slices.IndexFunc(t.nodes, func(n Node) bool { return n.ID == id })
	var partitions []int
	for i, holder := range t.held.nodes {
		if int(holder) == node {
			partitions = append(partitions, i/t.held.width)
		}
	}
	return partitions
}

// PartitionsOwnedBy returns the partitions that node id owns, in ascending order. It takes
// O(partitions + nodes) time.
func (t *PartitionTable) PartitionsOwnedBy(id string) []int {
	node := slices.IndexFunc(t.nodes, func(n Node) bool { return n.ID == id })
	if node < 0 {
		return nil
	}
	var partitions []int
	for p := range t.partitions {
		if int(t.held.row(p)[0]) == node {
			partitions = append(partitions, p)
		}
	}
	return partitions
}

// Nodes returns a copy of the nodes, including drained ones, in the order in which the
// caller listed them. Encoding preserves that order.
func (t *PartitionTable) Nodes() []Node { return slices.Clone(t.nodes) }

// Len returns the number of nodes.
func (t *PartitionTable) Len() int { return len(t.nodes) }

// Partitions returns the number of partitions.
func (t *PartitionTable) Partitions() int { return t.partitions }

// Replicas returns the replication factor, even if the table has fewer nodes.
func (t *PartitionTable) Replicas() int { return t.replicas }

// Seed returns the seed that was passed to [NewSeededPartitionTable], or 0.
func (t *PartitionTable) Seed() uint64 { return t.seed }
