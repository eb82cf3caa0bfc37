// Package merkle provides a map that two nodes can compare by exchanging a few hashes.
//
// A [Map] is a two-level Merkle tree. It spreads its items over 256 buckets by the hash of
// their keys. It keeps the XOR of the items' hashes, called a sum, for each bucket, for each
// branch of 16 buckets, and for the whole map. Maps with equal sums hold equal items, barring
// a 64-bit collision. If two sums differ, those below them locate the difference.
//
// A Map is persistent: [Map.Clone] is O(1), and a write copies only one bucket and the two
// nodes above it. Thousands of simulated members with the same data therefore use little more
// memory than one.
//
// The package takes no locks, and its only dependency is xxh3. Simulations replay it, so
// nothing in it depends on time, randomness or the iteration order of a Go map.
package merkle

import (
	"cmp"
	"iter"
	"math/bits"
	"slices"
	"strings"

	"github.com/zeebo/xxh3"
)

// Fanout is the number of branches of a map, and of buckets of a branch.
const Fanout = 16

// Sums are the XORs of the hashes below the branches of a map, or below the
// buckets of a branch.
type Sums [Fanout]uint64

// An Item is an immutable value with a key. Its hash must cover the key and every significant
// part of the value, and be uniformly distributed over 64 bits.
type Item interface {
	Key() string
	Hash() uint64
}

// A Map holds items by key. The zero Map is empty. It is safe for concurrent reads, but a
// write requires exclusive access. Clones are independent of each other.
type Map[V Item] struct {
	root  *node[*node[[]V]] // nil until the first write
	sum   uint64            // of all items; cached, like count, because every message needs it
	count int
}

// A node holds its children and their sums. It is immutable once a map refers to it.
type node[C any] struct {
	child [Fanout]C
	sums  Sums
	used  uint16 // bit i is set if child i has ever been written, so that a scan skips the others
}

// Place returns the hash of a key, which is the same on every machine.
func Place(key string) uint64 { return xxh3.HashString(key) }

// Mix is the finalizer of SplitMix64. Callers apply it to a [Place] to derive further orders
// of keys that are the same on every machine.
func Mix(x uint64) uint64 {
	x = (x ^ x>>30) * 0xbf58476d1ce4e5b9
	x = (x ^ x>>27) * 0x94d049bb133111eb
	return x ^ x>>31
}

// BucketOf returns the bucket that a key falls into.
func BucketOf(key string) uint8 { return uint8(Place(key) >> 56) }

// Compare orders items as [Map.All] yields them.
func Compare[V Item](a, b V) int {
	return cmp.Or(cmp.Compare(BucketOf(a.Key()), BucketOf(b.Key())), strings.Compare(a.Key(), b.Key()))
}

// Clone returns an independent copy of the map, in O(1).
func (m *Map[V]) Clone() Map[V] { return *m }

// Len returns the number of items.
func (m *Map[V]) Len() int { return m.count }

// Sum returns the XOR of the hashes of all items.
func (m *Map[V]) Sum() uint64 { return m.sum }

// Sums returns the sum of each branch.
func (m *Map[V]) Sums() Sums {
	if m.root == nil {
		return Sums{}
	}
	return m.root.sums
}

// Branch returns the sum of each bucket in branch b. Bucket i of branch b is bucket b*Fanout+i
// of the map.
func (m *Map[V]) Branch(b int) Sums {
	if m.root == nil || m.root.child[b] == nil {
		return Sums{}
	}
	return m.root.child[b].sums
}

// Bucket returns the items of a bucket, in the order of their keys. The caller
// must not change the slice.
func (m *Map[V]) Bucket(i uint8) []V {
	if m.root == nil || m.root.child[i/Fanout] == nil {
		return nil
	}
	return m.root.child[i/Fanout].child[i%Fanout]
}

// Get returns the item of a key.
func (m *Map[V]) Get(key string) (v V, ok bool) {
	bucket := m.Bucket(BucketOf(key))
	if len(bucket) == 1 && bucket[0].Key() == key { // the usual case in a small map
		return bucket[0], true
	}
	if i, ok := search(bucket, key); ok {
		return bucket[i], true
	}
	return v, false
}

func search[V Item](bucket []V, key string) (int, bool) {
	return slices.BinarySearchFunc(bucket, key, func(v V, key string) int { return strings.Compare(v.Key(), key) })
}

// Set inserts an item, or replaces the one with the same key. It costs O(Fanout + items of a
// bucket).
func (m *Map[V]) Set(v V) {
	at := BucketOf(v.Key())
	old, change := m.Bucket(at), v.Hash()
	j, there := search(old, v.Key())
	var bucket []V
	if there {
		change ^= old[j].Hash()
		bucket = slices.Clone(old)
		bucket[j] = v
	} else {
		bucket = make([]V, len(old)+1)
		copy(bucket, old[:j])
		bucket[j] = v
		copy(bucket[j+1:], old[j:])
		m.count++
	}
	m.replace(at, bucket, change)
}

// Delete removes the item of a key, if there is one. It costs as much as [Map.Set].
func (m *Map[V]) Delete(key string) {
	at := BucketOf(key)
	old := m.Bucket(at)
	j, there := search(old, key)
	if !there {
		return
	}
	m.replace(at, slices.Concat(old[:j], old[j+1:]), old[j].Hash())
	m.count--
}

// All yields the items by bucket, and by key within a bucket: an order that all
// machines share. Writes during the loop do not change what it yields.
func (m *Map[V]) All() iter.Seq[V] {
	root := m.root
	return func(yield func(V) bool) {
		if root == nil {
			return
		}
		for branches := root.used; branches != 0; branches &= branches - 1 {
			branch := root.child[bits.TrailingZeros16(branches)]
			for buckets := branch.used; buckets != 0; buckets &= buckets - 1 {
				for _, v := range branch.child[bits.TrailingZeros16(buckets)] {
					if !yield(v) {
						return
					}
				}
			}
		}
	}
}
