package hashring

import (
	"fmt"
	"math/bits"

	"github.com/zeebo/xxh3"
)

const (
	maglevSizeDefault = 65537
	maglevSizeMax     = 1 << 28
)

// A Maglev is a [Placement] that implements Maglev hashing (Eisenbud et al., NSDI 2016,
// section 3.4). A lookup is a single table read, regardless of the number of nodes.
// Each node's share is accurate to one table slot, so a table with at least 100 slots
// per node balances keys to within 1%.
//
// Changing the nodes rebuilds the table and moves slightly more keys than necessary.
// When one node is removed, these fractions of the table are reassigned in addition to
// that node's own slots:
//
//	table size   10 nodes   100 nodes   1000 nodes
//	65537        0.2%       0.6%        0.6%
//	655373       0.1%       0.1%        0.3%
//
// A Maglev is immutable and safe for concurrent use; create a new one to change the
// nodes. The zero Maglev has no nodes.
//
// The table is built as follows. A node's preference list consists of the slots (offset
// + j*skip) mod size for j = 0, 1, 2, ..., where mix64 is the SplitMix64 finalizer and
//
//	s      = xxh3(id)
//	offset = mix64(s) mod size
//	skip   = mix64(s + 0x9e3779b97f4a7c15) mod (size-1) + 1
//
// Nodes take turns claiming the first free slot on their lists. Turns are ordered by
// round and then by ID. A node of weight w takes turn 0 in round 0, and turn k in round
// ceil((2k+1) * maxWeight / 2w). With equal weights, that is one turn per round, as in
// the paper. A key with hash h belongs to the node in slot floor(h * size / 2^64).
//
// If another placement has already divided the keys, use a different hash; see [Placement].
//
// Encoders return an error for a Maglev. Encode the arguments of its constructor instead.
type Maglev struct {
	noEncoding
	narrow []uint16 // the table if node indexes fit in 16 bits, or nil
	wide   []int32  // the table otherwise
	ids    placedIDs
}

// NewMaglev returns a Maglev over nodes with a table of size slots. The size must be a
// prime that is at least len(nodes) and at most 2^28; 0 selects the default of 65537.
// Each node gets a number of slots proportional to its weight, rounded, and at least
// one.
//
// The table uses 2 bytes per slot, or 4 if there are more than 65,536 nodes, and 16 bytes
// per node. Building it takes O(size log size) time on average, plus O(log nodes) per slot
// if the weights differ.
//
// The error wraps [ErrOptions] if size is invalid. For invalid nodes it wraps [ErrID],
// [ErrDuplicate], [ErrWeight], [ErrMeta] or [ErrTooManyNodes], as with [New].
func NewMaglev(nodes []Node, size int) (*Maglev, error) {
	sorted, err := placedNodes(nodes)
	if err != nil {
		return nil, fmt.Errorf("hashring: maglev: %w", err)
	}
	if size == 0 {
		size = maglevSizeDefault
	}
	switch {
	case size < len(nodes):
		return nil, fmt.Errorf("hashring: maglev: table size %d is too small for %d nodes: want a prime of about 100 times the number of nodes: %w",
			size, len(nodes), ErrOptions)
	case size > maglevSizeMax:
		return nil, fmt.Errorf("hashring: maglev: table size %d exceeds the limit of %d: %w", size, maglevSizeMax, ErrOptions)
	case !isPrime(size):
		return nil, fmt.Errorf("hashring: maglev: table size %d is not prime: %w", size, ErrOptions)
	}
	m := &Maglev{ids: placedIDsOf(nodes)}
	if len(nodes) == 0 {
		return m, nil
	}
	table := maglevTable(sorted, uint32(size))
	if len(nodes) > 1<<16 {
		m.wide = table
		return m, nil
	}
	m.narrow = make([]uint16, size)
	for i, node := range table {
		m.narrow[i] = uint16(node)
	}
	return m, nil
}

// Owner returns the ID of the node that owns key, which it hashes with xxh3. ok is false
// if there are no nodes. It does not allocate.
func (m *Maglev) Owner(key string) (id string, ok bool) {
	return m.ids.at(m.Locate(xxh3.HashString(key)))
}

// Locate returns the owner of the key with the given hash, as an index into the slice
// passed to [NewMaglev], or -1 if there are no nodes.
func (m *Maglev) Locate(hash uint64) int {
	if len(m.narrow) > 0 {
		slot, _ := bits.Mul64(hash, uint64(len(m.narrow)))
		return int(m.narrow[slot])
	}
	if len(m.wide) > 0 {
		slot, _ := bits.Mul64(hash, uint64(len(m.wide)))
		return int(m.wide[slot])
	}
	return -1
}

// Len returns the number of nodes.
func (m *Maglev) Len() int { return len(m.ids) }

// A maglevNode is a cursor in a node's preference list.
type maglevNode struct{ next, skip uint32 }

// maglevTable fills a table for nodes that are sorted by id.
func maglevTable(sorted []placedNode, size uint32) []int32 {
	table := make([]int32, size)
	for i := range table {
		table[i] = -1
	}
	walks := make([]maglevNode, len(sorted))
	for i, n := range sorted {
		walks[i] = maglevNode{
			next: uint32(mix64(n.seed) % uint64(size)),
			skip: uint32(mix64(n.seed+golden)%uint64(size-1)) + 1,
		}
	}
	turns := newMaglevTurns(sorted)
	for range table {
		node := turns.next()
		w := &walks[node]
		for table[w.next] >= 0 {
			w.next += w.skip
			if w.next >= size {
				w.next -= size
			}
		}
		table[w.next] = sorted[node].index
	}
	return table
}

// maglevTurns determines the order in which nodes claim slots. It keeps each node's next
// turn in a min-heap, as round<<20 | node. With equal weights, the order is round-robin,
// and the heap is not needed.
type maglevTurns struct {
	sorted   []placedNode
	heaviest uint64
	heap     []uint64 // nil if weights are equal
	taken    []uint64 // by node: the number of turns taken
	last     int      // the node of the previous turn, if weights are equal
}

func newMaglevTurns(sorted []placedNode) *maglevTurns {
	t := &maglevTurns{sorted: sorted, last: len(sorted) - 1}
	if evenWeights(sorted) {
		return t
	}
	t.heap = make([]uint64, len(sorted))
	t.taken = make([]uint64, len(sorted))
	for i, n := range sorted {
		t.heap[i] = uint64(i)
		t.heaviest = max(t.heaviest, uint64(n.weight))
	}
	return t
}

// next returns the node whose turn it is.
func (t *maglevTurns) next() int {
	if t.heap == nil {
		t.last++
		if t.last == len(t.sorted) {
			t.last = 0
		}
		return t.last
	}
	node := int(t.heap[0] & slotMask)
	t.taken[node]++
	// The heaviest node takes a turn in every round except one, so the round is below
	// 2^28 + 2^17, and fits above the 20 bits of the node.
	twice := 2 * uint64(t.sorted[node].weight)
	round := ((2*t.taken[node]+1)*t.heaviest + twice - 1) / twice
	replaceLeast(t.heap, round<<slotBits|uint64(node))
	return node
}

// replaceLeast replaces the least element of a binary min-heap with x.
func replaceLeast(heap []uint64, x uint64) {
	at := 0
	for {
		child := 2*at + 1
		if child >= len(heap) {
			break
		}
		if child+1 < len(heap) && heap[child+1] < heap[child] {
			child++
		}
		if x <= heap[child] {
			break
		}
		heap[at] = heap[child]
		at = child
	}
	heap[at] = x
}

func isPrime(n int) bool {
	for d := 2; d*d <= n; d++ {
		if n%d == 0 {
			return false
		}
	}
	return n > 1
}
