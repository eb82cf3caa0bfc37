package hashring

import (
	"fmt"
	"math/bits"
	"slices"

	"github.com/zeebo/xxh3"
)

// An Anchor is a [Placement] that implements AnchorHash (Mendelson, Vargaftik,
// Barabash, Lorenz, Keslassy and Orda, 2021). Its nodes are unweighted and numbered
// from 0 to capacity-1. Any node can be removed, and nodes are added back in the
// reverse order of their removal. Keys are distributed evenly, and a change moves only
// the keys of the affected node.
//
// A lookup takes about 1 + ln(capacity/nodes) steps, and a change takes O(1) time. An
// Anchor uses 16 bytes per unit of capacity, plus 4 bytes per absent node.
//
// Placement depends on the history of changes. Two Anchors agree if they were created
// with the same arguments and then had the same changes applied in the same order.
//
// Concurrent reads are safe, but [Anchor.Add] and [Anchor.Remove] require exclusive
// access. To change an Anchor that is being read, modify a copy from [Anchor.Clone] and
// publish the copy. The zero Anchor has capacity 0.
//
// The algorithm first maps a key with hash h to node floor(h * capacity / 2^64). If
// that node, i, is absent, and r nodes remained just after its removal, the key is
// rehashed to the node at this index in the list of those r nodes:
//
//	floor(mix64(h + i*0x9e3779b97f4a7c15 mod 2^64) * r / 2^64)
//
// Here mix64 is the SplitMix64 finalizer. The step repeats until it reaches a node that
// is present. The list starts as 0 to capacity-1, and a removal moves the last element
// into the removed node's place. [NewAnchor] begins by removing nodes capacity-1 down
// to n.
//
// If another placement has already divided the keys, use a different hash; see [Placement].
type Anchor struct {
	nodes []anchorNode
	// The first n entries of works are the nodes that are present. For each node, places
	// holds its index in works, as of its removal if it is absent. They are W and L in
	// the paper.
	works, places []uint32
	left          []uint32 // the absent nodes in order of removal; R in the paper
	n             int
}

// An anchorNode holds the fields of one node that a lookup reads; A and K in the paper.
type anchorNode struct {
	// rest is 0 while the node is present. Otherwise it is the number of nodes that
	// remained just after its removal.
	rest uint32
	// heir is the node that replaced this one in works when it was removed.
	heir uint32
}

// NewAnchor returns an Anchor that has nodes 0 to n-1 and can grow to capacity nodes.
// Lookups are fast as long as capacity is a small multiple of n. NewAnchor takes
// O(capacity) time.
//
// The error wraps [ErrOptions] if capacity is less than 1 or n is outside the range 0
// to capacity, and [ErrTooManyNodes] if capacity exceeds [MaxNodes].
func NewAnchor(capacity, n int) (*Anchor, error) {
	switch {
	case capacity < 1:
		return nil, fmt.Errorf("hashring: anchor: capacity %d: want 1 to %d: %w", capacity, MaxNodes, ErrOptions)
	case capacity > MaxNodes:
		return nil, fmt.Errorf("hashring: anchor: capacity %d exceeds the limit of %d: %w", capacity, MaxNodes, ErrTooManyNodes)
	case n < 0 || n > capacity:
		return nil, fmt.Errorf("hashring: anchor: got %d nodes, want 0 to %d (the capacity): %w", n, capacity, ErrOptions)
	}
	a := &Anchor{
		nodes:  make([]anchorNode, capacity),
		works:  make([]uint32, capacity),
		places: make([]uint32, capacity),
		n:      capacity,
	}
	for i := range a.nodes {
		a.nodes[i].heir, a.works[i], a.places[i] = uint32(i), uint32(i), uint32(i)
	}
	for i := capacity - 1; i >= n; i-- {
		a.remove(uint32(i))
	}
	return a, nil
}

// Owner returns the number of the node that owns key, which it hashes with xxh3. ok is
// false if there are no nodes. It does not allocate.
func (a *Anchor) Owner(key string) (node int, ok bool) {
	node = a.Locate(xxh3.HashString(key))
	return node, node >= 0
}

// Locate returns the number of the node that owns the key with the given hash, or -1 if
// no node is present.
func (a *Anchor) Locate(hash uint64) int {
	if a.n == 0 {
		return -1
	}
	// A key that maps to an absent node is rehashed over the nodes that remained when
	// that node was removed. Following the heirs of nodes that were removed later
	// reconstructs the contents of works at that time.
	at, _ := bits.Mul64(hash, uint64(len(a.nodes)))
	for {
		rest := a.nodes[at].rest
		if rest == 0 {
			return int(at)
		}
		next, _ := bits.Mul64(mix64(hash+at*golden), uint64(rest))
		for a.nodes[next].rest >= rest {
			next = uint64(a.nodes[next].heir)
		}
		at = next
	}
}

// Len returns the number of nodes that are present.
func (a *Anchor) Len() int { return a.n }

// Has reports whether node i is present.
func (a *Anchor) Has(i int) bool {
	return a.n > 0 && i >= 0 && i < len(a.nodes) && a.nodes[i].rest == 0
}

// Add restores the most recently removed node and returns its number. If no node has
// been removed, it adds the next unused number, which equals [Anchor.Len] before the
// call. The node regains the keys that it owned before its removal, and no other key
// moves.
//
// The error wraps [ErrTooManyNodes] if the Anchor is at capacity.
func (a *Anchor) Add() (int, error) {
	if a.n == len(a.nodes) {
		return -1, fmt.Errorf("hashring: anchor: cannot add a node: already at the capacity of %d: %w", a.n, ErrTooManyNodes)
	}
	last := len(a.left) - 1
	i := a.left[last]
	a.left = a.left[:last]
	place, end := a.places[i], uint32(a.n)
	a.places[a.works[end]] = end
	a.works[place] = i
	a.nodes[i] = anchorNode{rest: 0, heir: i}
	a.n++
	return int(i), nil
}

// Remove removes node i. Its keys are spread evenly over the remaining nodes, and no
// other key moves.
//
// If node i is not present, the error wraps [ErrUnknown] and the Anchor is unchanged.
func (a *Anchor) Remove(i int) error {
	if !a.Has(i) {
		return fmt.Errorf("hashring: anchor: remove node %d: not present: %w", i, ErrUnknown)
	}
	a.remove(uint32(i))
	return nil
}

func (a *Anchor) remove(i uint32) {
	a.left = append(a.left, i)
	a.n--
	place, heir := a.places[i], a.works[a.n]
	a.nodes[i] = anchorNode{rest: uint32(a.n), heir: heir}
	a.works[place], a.places[heir] = heir, place
}

// Clone returns an independent copy of a. It takes O(capacity) time.
func (a *Anchor) Clone() *Anchor {
	return &Anchor{
		nodes:  slices.Clone(a.nodes),
		works:  slices.Clone(a.works),
		places: slices.Clone(a.places),
		left:   slices.Clone(a.left),
		n:      a.n,
	}
}
