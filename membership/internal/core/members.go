package core

import (
	"iter"
	"slices"

	"github.com/clusterluck/clusterluck/membership/internal/merkle"
	"github.com/clusterluck/clusterluck/membership/internal/placement"
)

// Members yields the entries of the nodes that are in the ring now, in table order. It takes
// O(members), however many tombstones the table has. The sequence is an immutable snapshot,
// and is safe for concurrent use.
func (n *Node) Members() iter.Seq[*placement.Entry] {
	if n.index != nil {
		return slices.Values(n.index)
	}
	all, policy := n.table.All(), n.settings.Policy
	members := func(yield func(*placement.Entry) bool) {
		for e := range all {
			if e.Member(policy) && !yield(e) {
				return
			}
		}
	}
	if n.table.Len() > 2*n.members+indexSlack {
		n.index = slices.AppendSeq([]*placement.Entry{}, members)
		return slices.Values(n.index)
	}
	return members
}

// indexSlack is the number of entries, beyond two per member, up to which a scan of the table
// is cheap enough. A ring with little history thus needs no index.
const indexSlack = 32

// reindex updates the index, if there is one, for an entry that has changed. It copies the
// index, because snapshots share it.
func (n *Node) reindex(e *placement.Entry, member bool) {
	if n.index == nil {
		return
	}
	i, was := slices.BinarySearchFunc(n.index, e, merkle.Compare)
	switch {
	case was && member:
		n.index = slices.Clone(n.index)
		n.index[i] = e
	case was:
		n.index = slices.Concat(n.index[:i], n.index[i+1:])
	case member:
		n.index = slices.Concat(n.index[:i], []*placement.Entry{e}, n.index[i:])
	}
}
