package merkle

import (
	"slices"
	"sort"
)

// SetBucket replaces the items of a bucket. It ignores items that belong to other buckets,
// and all but the first of those with the same key.
func (m *Map[V]) SetBucket(at uint8, items []V) {
	bucket := slices.DeleteFunc(slices.Clone(items), func(v V) bool { return BucketOf(v.Key()) != at })
	// Every package that uses a membership.Cluster would compile the generic sort of package slices again.
	sort.SliceStable(bucket, func(i, j int) bool { return Compare(bucket[i], bucket[j]) < 0 })
	bucket = slices.CompactFunc(bucket, func(a, b V) bool { return a.Key() == b.Key() })

	change := m.Branch(int(at / Fanout))[at%Fanout] // the old items leave the sums, and the new ones enter
	for _, v := range bucket {
		change ^= v.Hash()
	}
	m.count += len(bucket) - len(m.Bucket(at))
	m.replace(at, slices.Clip(slices.Clone(bucket)), change)
}

// replace stores a bucket, and XORs change into every sum above it. It copies the two nodes above the bucket,
// because clones may share them.
func (m *Map[V]) replace(at uint8, bucket []V, change uint64) {
	b, i := at/Fanout, at%Fanout
	root, branch := &node[*node[[]V]]{}, &node[[]V]{}
	if m.root != nil {
		*root = *m.root
	}
	if root.child[b] != nil {
		*branch = *root.child[b]
	}

	branch.child[i], root.child[b], m.root = bucket, branch, root
	branch.used |= 1 << i
	root.used |= 1 << b
	branch.sums[i] ^= change
	root.sums[b] ^= change
	m.sum ^= change
}
