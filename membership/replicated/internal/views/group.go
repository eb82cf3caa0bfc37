package views

import "slices"

// A Quorum is satisfied by any need of its replicas.
type Quorum struct {
	Replicas []Replica
	Need     int
}

func (q Quorum) equal(o Quorum) bool { return q.Need == o.Need && slices.Equal(q.Replicas, o.Replicas) }

// Has reports whether r is one of the replicas of q.
func (q Quorum) Has(r Replica) bool { return slices.Contains(q.Replicas, r) }

// MetBy reports whether enough replicas of q satisfy answered.
func (q Quorum) MetBy(answered func(Replica) bool) bool {
	count := 0
	for _, r := range q.Replicas {
		if answered(r) {
			count++
		}
	}
	return count >= q.Need
}

// A Group holds the replicas of a request, which needs a quorum in both placements.
type Group struct {
	Old, New Quorum

	// All has the replicas of both, in the order in which the node prefers them: its own, and then those that
	// follow it by ID. Each node thus sends its reads to few others, in large batches, and all get a share.
	All []Replica
}

// NewGroup returns the group of two quorums, in the order that the given node prefers.
func NewGroup(old, new Quorum, node string) Group {
	all := slices.Concat(old.Replicas, new.Replicas)
	slices.SortFunc(all, Replica.Compare)
	all = slices.Compact(all)
	first := max(0, slices.IndexFunc(all, func(r Replica) bool { return r.Node >= node }))
	return Group{old, new, slices.Concat(all[first:], all[:first])}
}

// MetBy reports whether the replicas that satisfy answered are a quorum in both placements.
func (g *Group) MetBy(answered func(Replica) bool) bool {
	return g.Old.MetBy(answered) && g.New.MetBy(answered)
}

// FirstOf returns the first of some replicas that is in g, or the zero Replica.
func (g *Group) FirstOf(replicas []Replica) Replica {
	if i := slices.IndexFunc(replicas, func(r Replica) bool { return slices.Contains(g.All, r) }); i >= 0 {
		return replicas[i]
	}
	return Replica{}
}
