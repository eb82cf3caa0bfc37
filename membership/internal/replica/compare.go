package replica

import (
	"iter"

	"slices"

	"github.com/clusterluck/clusterluck/membership/internal/merkle"
	"github.com/clusterluck/clusterluck/membership/internal/message"
)

// Compare returns the branches in which the tables differ from a peer's, or nil if none does.
func (r *Replica) Compare(m *message.Sync) *message.Branches {
	answer := &message.Branches{Placement: Differing(&r.Table.Map, m.Placement), Liveness: Differing(r.Detector.Records(), m.Liveness)}
	if len(answer.Placement)+len(answer.Liveness) == 0 {
		return nil
	}
	return answer
}

// BucketsOf returns the buckets of each table whose hashes differ from a peer's.
func (r *Replica) BucketsOf(m *message.Branches) (entries, recs []uint8) {
	return slices.Collect(Buckets(&r.Table.Map, m.Placement)), slices.Collect(Buckets(r.Detector.Records(), m.Liveness))
}

// Items returns messages that carry the items in some buckets, and ask for those that this node lacks.
func (r *Replica) Items(entries, recs []uint8) (all []*message.Items) {
	fresh := func() *message.Items { return &message.Items{Ring: r.Ring, Self: r.Own(), Want: true} }
	m := fresh()
	flush := func(least int) {
		if len(m.Placement)+len(m.Liveness) > 0 && len(m.Entries)+len(m.Recs) >= least {
			all = append(all, m)
			m = fresh()
		}
	}
	for _, at := range entries {
		m.Placement = append(m.Placement, at)
		m.Entries = append(m.Entries, r.Table.Bucket(at)...)
		flush(message.MaxItems)
	}
	for _, at := range recs {
		m.Liveness = append(m.Liveness, at)
		m.Recs = append(m.Recs, r.Detector.Records().Bucket(at)...)
		flush(message.MaxItems)
	}
	flush(0)
	return all
}

// Differing returns the branches of m whose hashes differ from those of a peer.
func Differing[V merkle.Item](m *merkle.Map[V], theirs merkle.Sums) (branches []message.Branch) {
	for i, sum := range m.Sums() {
		if sum != theirs[i] {
			branches = append(branches, message.Branch{Index: uint8(i), Sums: m.Branch(i)})
		}
	}
	return branches
}

// Buckets yields the buckets whose hashes differ from those of a peer.
func Buckets[V merkle.Item](m *merkle.Map[V], theirs []message.Branch) func(func(uint8) bool) {
	return func(yield func(uint8) bool) {
		for _, b := range theirs {
			if b.Index >= merkle.Fanout {
				continue
			}
			for i, sum := range m.Branch(int(b.Index)) {
				if sum != b.Sums[i] && !yield(b.Index*merkle.Fanout+uint8(i)) {
					return
				}
			}
		}
	}
}

// Diff yields the items that differ between two tables, as pairs with the same key. The item
// of a table that lacks the key is zero.
func Diff[V merkle.Item](before, after merkle.Map[V]) iter.Seq2[V, V] {
	return func(yield func(old, cur V) bool) {
		for at := range Buckets(&before, Differing(&after, before.Sums())) {
			for _, cur := range after.Bucket(at) {
				if old, ok := before.Get(cur.Key()); (!ok || old.Hash() != cur.Hash()) && !yield(old, cur) {
					return
				}
			}
			for _, old := range before.Bucket(at) {
				if cur, ok := after.Get(old.Key()); !ok && !yield(old, cur) {
					return
				}
			}
		}
	}
}
