package algo

import (
	"fmt"
	"slices"

	"github.com/clusterluck/clusterluck/hashring"
)

// rebuilt implements the changes of a placement whose lookup structure is an immutable P.
// Every change builds a new P, which is the real cost of a change in such an algorithm.
type rebuilt[P any] struct {
	nodes   []hashring.Node // never modified in place, so a shallow copy is a clone
	place   P
	remake  func(nodes []hashring.Node) (P, error)
	removal Removal
	weights bool
}

func newRebuilt[P any](nodes []hashring.Node, removal Removal, weights bool, remake func([]hashring.Node) (P, error)) (rebuilt[P], error) {
	r := rebuilt[P]{remake: remake, removal: removal, weights: weights}
	err := r.build(slices.Clone(nodes))
	return r, err
}

// build replaces the nodes and the placement. On error, both are unchanged.
func (r *rebuilt[P]) build(nodes []hashring.Node) error {
	place, err := r.remake(nodes)
	if err != nil {
		return err
	}
	r.nodes, r.place = nodes, place
	return nil
}

func (r *rebuilt[P]) Nodes() []hashring.Node { return slices.Clone(r.nodes) }

func (r *rebuilt[P]) Add(n hashring.Node) error {
	return r.build(append(slices.Clip(r.nodes), n))
}

func (r *rebuilt[P]) Remove(id string) error {
	i, err := indexOf(r.nodes, id)
	if err != nil {
		return err
	}
	if r.removal == RemoveLast && i != len(r.nodes)-1 {
		return fmt.Errorf("remove node %q, which is not the last: %w", id, ErrCannot)
	}
	return r.build(slices.Delete(slices.Clone(r.nodes), i, i+1))
}

func (r *rebuilt[P]) Reweight(id string, weight int) error {
	if !r.weights {
		return fmt.Errorf("weight of node %q: %w", id, ErrCannot)
	}
	i, err := indexOf(r.nodes, id)
	if err != nil {
		return err
	}
	nodes := slices.Clone(r.nodes)
	nodes[i].Weight = weight
	return r.build(nodes)
}

func indexOf(nodes []hashring.Node, id string) (int, error) {
	i := slices.IndexFunc(nodes, func(n hashring.Node) bool { return n.ID == id })
	if i < 0 {
		return 0, fmt.Errorf("node %q: %w", id, hashring.ErrUnknown)
	}
	return i, nil
}

func (r *rebuilt[P]) Bytes() int { return deepSize(r.place) }

// An indexed placement adapts an algorithm that maps a hash to an index into the nodes.
type indexed[P hashring.Placement] struct {
	rebuilt[P]
	hash *hashring.Snapshot // an empty ring, used only for its hash function
}

func newIndexed[P hashring.Placement](nodes []hashring.Node, removal Removal, weights bool, remake func([]hashring.Node) (P, error)) (*indexed[P], error) {
	r, err := newRebuilt(nodes, removal, weights, remake)
	return &indexed[P]{r, new(hashring.Ring).Snapshot()}, err
}

func (x *indexed[P]) Owner(key string) string {
	i := x.place.Locate(x.hash.Hash(key))
	if i < 0 {
		return ""
	}
	return x.nodes[i].ID
}

func (x *indexed[P]) Lookup(keys []string) int {
	place, hash, sum := x.place, x.hash, 0
	for _, key := range keys {
		sum += place.Locate(hash.Hash(key))
	}
	return sum
}

func (x *indexed[P]) Clone() (Placement, error) { return new(*x), nil }
