// Package merkle has a map that two machines can compare in a few words.
//
// A [Map] spreads its items over 256 buckets by the hash of their keys and keeps
// the XOR of their hashes for each bucket, for each branch of 16 buckets, and for
// all. Maps of equal sums hold equal items, but for accidents of 64 bits; where
// sums differ, those below them say where to look.
//
// A Map is persistent: [Map.Clone] costs nothing, and a write copies the one
// bucket and the two nodes above it. So thousands of simulated members that know
// the same take little more memory than one.
//
// The package does not lock, and imports only xxh3. It is part of what a
// simulation replays, so nothing in it depends on time, chance or the order of a
// Go map.
package merkle

import (
	"cmp"
	"iter"
	"slices"
	"strings"

	"github.com/zeebo/xxh3"
)

// Fanout is the number of branches of a map, and of buckets of a branch.
const Fanout = 16

// Sums are the XORs of the hashes below the branches of a map, or below the
// buckets of a branch.
type Sums [Fanout]uint64

// An Item is a value that does not change, with its key. Its hash covers the key
// and all of the value that matters, and all 64 bits of it must look random.
type Item interface {
	Key() string
	Hash() uint64
}

// A Map holds items by their keys. The zero Map is empty. Any number of
// goroutines may read it at once; a write needs that nobody else uses this Map,
// while clones may be used as they like.
type Map[V Item] struct {
	root  *node[*node[[]V]] // nil until the first write
	sum   uint64            // of all items, as is count: members ask for them with each message
	count int
}

// A node has what is below it, with sums. It never changes once it can be reached from
// a map.
type node[C any] struct {
	child [Fanout]C
	sums  Sums
}

// Place returns where a key lies among all: a hash that is the same on every
// machine.
func Place(key string) uint64 { return xxh3.HashString(key) }

// Mix makes another hash of one: the finalizer of SplitMix64. Of places it makes further
// orders that all machines agree on.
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

// Clone returns a map that is equal now and changes on its own. It costs nothing.
func (m *Map[V]) Clone() Map[V] { return *m }

// Len returns the number of items.
func (m *Map[V]) Len() int { return m.count }

// Sum returns the XOR of the hashes of all items.
func (m *Map[V]) Sum() uint64 { return m.sum }

// Sums returns what [Map.Sum] is made of, by branch.
func (m *Map[V]) Sums() Sums {
	if m.root == nil {
		return Sums{}
	}
	return m.root.sums
}

// Branch returns what the sum of a branch is made of, by bucket. Bucket i of
// branch b is bucket b*Fanout+i of the map.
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
	if i, ok := search(bucket, key); ok {
		return bucket[i], true
	}
	return v, false
}

func search[V Item](bucket []V, key string) (int, bool) {
	return slices.BinarySearchFunc(bucket, key, func(v V, key string) int { return strings.Compare(v.Key(), key) })
}

// Set puts an item in place of the one that has its key, if there is one. It
// costs O(Fanout + items of a bucket).
func (m *Map[V]) Set(v V) {
	at := BucketOf(v.Key())
	b, i := int(at/Fanout), int(at%Fanout)
	root, branch := &node[*node[[]V]]{}, &node[[]V]{}
	if m.root != nil {
		*root = *m.root
	}
	if root.child[b] != nil {
		*branch = *root.child[b]
	}
	old, change := branch.child[i], v.Hash() // which is that of each sum above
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
	branch.child[i], root.child[b], m.root = bucket, branch, root
	branch.sums[i] ^= change
	root.sums[b] ^= change
	m.sum ^= change
}

// Delete removes the item of a key, if there is one. It costs as much as [Map.Set].
func (m *Map[V]) Delete(key string) {
	at := BucketOf(key)
	old := m.Bucket(at)
	j, there := search(old, key)
	if !there {
		return
	}
	b, i, change := at/Fanout, at%Fanout, old[j].Hash()
	root, branch := *m.root, *m.root.child[b]
	branch.child[i], root.child[b], m.root = slices.Concat(old[:j], old[j+1:]), &branch, &root
	branch.sums[i] ^= change
	root.sums[b] ^= change
	m.sum ^= change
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
		for _, branch := range root.child {
			if branch == nil {
				continue
			}
			for _, bucket := range branch.child {
				for _, v := range bucket {
					if !yield(v) {
						return
					}
				}
			}
		}
	}
}
