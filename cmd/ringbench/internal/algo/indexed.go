package algo

import (
	"fmt"
	"slices"

	"github.com/clusterluck/clusterluck/hashring"
)

// An indexed placement adapts an algorithm that maps a key to an index into the
// list of nodes. Every change rebuilds it, which is the real cost of a change in
// such an algorithm.
type indexed struct {
	nodes   []hashring.Node
	hash    *hashring.Snapshot // an empty ring, used only for its hash function
	place   hashring.Placement
	remake  func(nodes []hashring.Node) (hashring.Placement, error)
	lookup  func(p hashring.Placement, hash *hashring.Snapshot, keys []string) int
	removal Removal
	weights bool
}

// locator is a placement of one concrete type, so that the timed loop calls it
// directly and not through an interface.
type locator interface {
	hashring.Placement
	comparable
}

// newIndexed returns an indexed placement that remake builds and rebuilds.
func newIndexed[P locator](nodes []hashring.Node, removal Removal, weights bool,
	remake func(nodes []hashring.Node) (P, error),
) (*indexed, error) {
	var empty hashring.Ring
	x := &indexed{
		nodes:   slices.Clone(nodes),
		hash:    empty.Snapshot(),
		removal: removal,
		weights: weights,
		remake: func(nodes []hashring.Node) (hashring.Placement, error) {
			return remake(nodes)
		},
		lookup: func(p hashring.Placement, hash *hashring.Snapshot, keys []string) int {
			direct, sum := p.(P), 0
			for _, key := range keys {
				sum += direct.Locate(hash.Hash(key))
			}
			return sum
		},
	}
	return x, x.build(x.nodes)
}

// build replaces the nodes and the placement. On error, both are unchanged.
func (x *indexed) build(nodes []hashring.Node) error {
	place, err := x.remake(nodes)
	if err != nil {
		return err
	}
	x.nodes, x.place = nodes, place
	return nil
}

func (x *indexed) Owner(key string) string {
	i := x.place.Locate(x.hash.Hash(key))
	if i < 0 {
		return ""
	}
	return x.nodes[i].ID
}

func (x *indexed) Lookup(keys []string) int { return x.lookup(x.place, x.hash, keys) }

func (x *indexed) Nodes() []hashring.Node { return slices.Clone(x.nodes) }

func (x *indexed) Clone() (Placement, error) {
	c := *x
	return &c, nil // build never changes a list in place
}

func (x *indexed) Add(n hashring.Node) error {
	return x.build(append(slices.Clip(x.nodes), n))
}

func (x *indexed) Remove(id string) error {
	i, err := indexOf(x.nodes, id)
	if err != nil {
		return err
	}
	if x.removal == RemoveLast && i != len(x.nodes)-1 {
		return fmt.Errorf("remove node %q, which is not the last: %w", id, ErrCannot)
	}
	return x.build(slices.Delete(slices.Clone(x.nodes), i, i+1))
}

func (x *indexed) Reweight(id string, weight int) error {
	if !x.weights {
		return fmt.Errorf("weight of node %q: %w", id, ErrCannot)
	}
	i, err := indexOf(x.nodes, id)
	if err != nil {
		return err
	}
	nodes := slices.Clone(x.nodes)
	nodes[i].Weight = weight
	return x.build(nodes)
}

func indexOf(nodes []hashring.Node, id string) (int, error) {
	i := slices.IndexFunc(nodes, func(n hashring.Node) bool { return n.ID == id })
	if i < 0 {
		return 0, fmt.Errorf("node %q: %w", id, hashring.ErrUnknown)
	}
	return i, nil
}

func (x *indexed) Bytes() int { return deepSize(x.place) }
