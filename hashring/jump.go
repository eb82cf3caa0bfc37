package hashring

import (
	"fmt"

	"github.com/dgryski/go-jump"
	"github.com/zeebo/xxh3"
)

// A Jump is a [Placement] that implements jump consistent hashing (Lamping and Veach,
// 2014) over unweighted nodes numbered 0 to n-1. It stores only n, distributes keys
// evenly, and takes O(log n) steps per lookup. For a given hash, it returns the same
// node as the algorithm in the paper.
//
// It also matches Guava's Hashing.consistentHash(long, int), if both are given the same
// 64 bits. The exceptions are very rare hashes for which Guava departs from the paper,
// because its generator overflows or its division rounds differently.
//
// Only the highest-numbered node can be added or removed. Growing from n to n+1 nodes
// moves keys only to node n, and shrinking back moves only those keys.
//
// A Jump is immutable and safe for concurrent use; create a new one to change n. The
// zero Jump has no nodes.
//
// If another placement has already divided the keys, use a different hash; see [Placement].
type Jump struct {
	n int
}

// NewJump returns a Jump with n nodes. It takes O(1) time.
//
// The error wraps [ErrOptions] if n is negative, and [ErrTooManyNodes] if n exceeds
// [MaxNodes].
func NewJump(n int) (*Jump, error) {
	switch {
	case n < 0:
		return nil, fmt.Errorf("hashring: jump: got %d nodes, want 0 to %d: %w", n, MaxNodes, ErrOptions)
	case n > MaxNodes:
		return nil, fmt.Errorf("hashring: jump: %d nodes exceed the limit of %d: %w", n, MaxNodes, ErrTooManyNodes)
	}
	return &Jump{n}, nil
}

// Owner returns the number of the node that owns key, which it hashes with xxh3. ok is
// false if there are no nodes. It does not allocate.
func (j *Jump) Owner(key string) (node int, ok bool) {
	node = j.Locate(xxh3.HashString(key))
	return node, node >= 0
}

// Locate returns the number of the node that owns the key with the given hash, or -1 if
// there are no nodes.
func (j *Jump) Locate(hash uint64) int {
	if j.n == 0 {
		return -1
	}
	return int(jump.Hash(hash, j.n))
}

// Len returns the number of nodes.
func (j *Jump) Len() int { return j.n }
