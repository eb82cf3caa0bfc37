package measure

import (
	"iter"
	"sync"

	"github.com/clusterluck/clusterluck/cmd/ringbench/internal/algo"
	"github.com/clusterluck/clusterluck/cmd/ringbench/internal/keys"
	"github.com/clusterluck/clusterluck/hashring"
)

// A load holds the number of keys on each node of a placement.
type load struct {
	nodes    []hashring.Node
	keys     []float64 // per node, including repeated keys
	distinct []float64
	fair     []float64 // share of each node by weight; sums to 1
}

// newLoad returns a load without keys.
func newLoad(nodes []hashring.Node) *load {
	l := &load{nodes: nodes}
	total := 0.0
	for _, n := range l.nodes {
		total += float64(n.Weight)
	}
	for _, n := range l.nodes {
		l.fair = append(l.fair, float64(n.Weight)/total)
	}
	l.keys, l.distinct = make([]float64, len(l.nodes)), make([]float64, len(l.nodes))
	return l
}

// A replicaRule appends the n replicas of a key, starting with its owner.
type replicaRule func(dst []string, key string, n int) []string

// loads places every distinct key on n replicas. It returns the load of the owners alone, and that
// of all replicas.
func (j *job) loads(nodes []hashring.Node, rule replicaRule, set *keys.Set, n int) (owners, replicas *load) {
	owners, replicas = newLoad(nodes), newLoad(nodes)
	index := newNodeIndex(nodes)
	var mu sync.Mutex
	j.inParallel(set.Distinct(), func(indexes iter.Seq[int]) {
		type counts struct{ keys, distinct float64 }
		owned, held := make([]counts, len(nodes)), make([]counts, len(nodes))
		var ids []string
		for i := range indexes {
			ids = rule(ids[:0], set.Key(i), n)
			for rank, id := range ids {
				at := index.of(id)
				held[at].keys += float64(set.Count(i))
				held[at].distinct++
				if rank == 0 {
					owned[at].keys += float64(set.Count(i))
					owned[at].distinct++
				}
			}
		}

		mu.Lock()
		defer mu.Unlock()
		for at := range nodes {
			owners.keys[at] += owned[at].keys
			owners.distinct[at] += owned[at].distinct
			replicas.keys[at] += held[at].keys
			replicas.distinct[at] += held[at].distinct
		}
	})
	return owners, replicas
}

// ownerLoad places every key on its owner. Moves is that of [algo.Algorithm].
func (j *job) ownerLoad(p algo.Placement, set *keys.Set, moves bool) *load {
	if moves {
		owner := func(dst []string, key string, _ int) []string { return append(dst, p.Owner(key)) }
		l, _ := j.loads(p.Nodes(), owner, set, 1)
		return l
	}

	// A key's owner depends on the keys before it, so place them in order.
	l := newLoad(p.Nodes())
	index := newNodeIndex(l.nodes)
	record, key, end := 0, 0, 0
	for i := range j.indexes(0, set.Len()) {
		if i == end {
			key, _, end = set.Record(record)
			record++
		}
		l.keys[index.of(p.Owner(set.Key(key)))]++
	}
	return l
}

// over returns the loads as multiples of the fair share of each node.
func over(loads, fair []float64) []float64 {
	total := 0.0
	for _, l := range loads {
		total += l
	}
	out := make([]float64, len(loads))
	for i := range loads {
		out[i] = loads[i] / (fair[i] * total)
	}
	return out
}
