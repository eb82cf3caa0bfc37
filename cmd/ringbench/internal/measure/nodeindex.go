package measure

import (
	"math/bits"

	"github.com/clusterluck/clusterluck/hashring"
)

// A nodeIndex maps the IDs of nodes to their indexes. Counting looks up every replica of every
// key, and a map would take a tenth of its time. It is safe for concurrent use.
type nodeIndex struct {
	hash  *hashring.Snapshot // an empty ring, used only for its hash function
	slots []indexSlot        // a hash table with linear probing, at most half full
}

type indexSlot struct {
	id    string // empty if the slot is free
	index int
}

func newNodeIndex(nodes []hashring.Node) nodeIndex {
	const minSlots = 1 << 12 // makes collisions rare in clusters of the usual sizes
	size := max(2<<bits.Len(uint(len(nodes))), minSlots)
	x := nodeIndex{hash: new(hashring.Ring).Snapshot(), slots: make([]indexSlot, size)}
	for i, n := range nodes {
		*x.slot(n.ID) = indexSlot{n.ID, i}
	}
	return x
}

// of returns the index of a node, which must exist.
func (x nodeIndex) of(id string) int { return x.slot(id).index }

// slot returns the slot that holds id, or else the free one for it.
func (x nodeIndex) slot(id string) *indexSlot {
	mask := uint64(len(x.slots) - 1)
	for at := x.hash.Hash(id); ; at++ {
		if s := &x.slots[at&mask]; s.id == id || s.id == "" {
			return s
		}
	}
}
