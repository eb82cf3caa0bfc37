package algo

import (
	"fmt"
	"slices"

	"github.com/clusterluck/clusterluck/cmd/ringbench/internal/zones"
	"github.com/clusterluck/clusterluck/hashring"
)

func jump() *Algorithm {
	return &Algorithm{
		Name:    "jump",
		Title:   "jump hash (Lamping and Veach 2014)",
		Use:     "numbered shards that are added and removed only at the end; needs no memory and balances evenly",
		Limits:  "no weights, no replicas; removing any node except the last moves other nodes' keys",
		Removal: RemoveLast, Moves: true,
		make: func(nodes []hashring.Node, _ Setting) (Placement, error) {
			return newIndexed(nodes, RemoveLast, false, func(nodes []hashring.Node) (*hashring.Jump, error) {
				return hashring.NewJump(len(nodes))
			})
		},
	}
}

func rendezvous() *Algorithm {
	return &Algorithm{
		Name:    "rendezvous",
		Title:   "rendezvous hash, highest random weight (Thaler and Ravishankar 1998)",
		Use:     "up to a few dozen nodes, when even load and simple state matter more than speed",
		Limits:  "a lookup scores every node, so its time is linear in the number of nodes",
		Weights: true, Replicas: true, Rule: zones.RuleIgnore, Removal: RemoveAny, Moves: true, linear: true,
		make: newRendezvous,
	}
}

func weightedRendezvous() *Algorithm {
	return &Algorithm{
		Name:    "weighted-rendezvous",
		Title:   "weighted rendezvous hash",
		Use:     "a few nodes whose load must closely match their weights",
		Limits:  "a lookup computes a score and a logarithm for every node; equal weights are replaced by 1,2,3 in rotation",
		Weights: true, Unequal: true, Replicas: true, Rule: zones.RuleIgnore, Removal: RemoveAny, Moves: true, linear: true,
		make: func(nodes []hashring.Node, s Setting) (Placement, error) {
			return newRendezvous(unequal(nodes), s)
		},
	}
}

// unequal returns nodes whose weights differ, since equal weights would measure
// plain rendezvous.
func unequal(nodes []hashring.Node) []hashring.Node {
	for i := range nodes {
		if nodes[i].Weight != nodes[0].Weight {
			return nodes
		}
	}
	out := slices.Clone(nodes)
	for i := range out {
		out[i].Weight = 1 + i%3
	}
	return out
}

func newRendezvous(nodes []hashring.Node, _ Setting) (Placement, error) {
	x, err := newIndexed(nodes, RemoveAny, true, hashring.NewRendezvous)
	return &rendezvousPlacement{*x}, err
}

// A rendezvousPlacement adds preference lists to an indexed placement.
type rendezvousPlacement struct{ indexed[*hashring.Rendezvous] }

func (r *rendezvousPlacement) Clone() (Placement, error) { return new(*r), nil }

func (r *rendezvousPlacement) AppendOwners(dst []string, key string, n int) []string {
	return r.place.AppendOwners(dst, key, n)
}

func (r *rendezvousPlacement) Top(keys []string, n int) (sum int) {
	place, top := r.place, make([]int, 0, min(n, len(r.nodes)))
	for _, key := range keys {
		sum += len(place.AppendTop(top, r.hash.Hash(key), n))
	}
	return sum
}

func maglev() *Algorithm {
	return &Algorithm{
		Name:    "maglev",
		Title:   "Maglev hash (Eisenbud et al. 2016)",
		Use:     "load balancers that tolerate a few needless moves; one table read per lookup, and even load",
		Limits:  "no replicas; every change rebuilds the table and moves some keys between unchanged nodes",
		Weights: true, Removal: RemoveAny, Moves: true,
		make: func(nodes []hashring.Node, _ Setting) (Placement, error) {
			return newIndexed(nodes, RemoveAny, true, func(nodes []hashring.Node) (*hashring.Maglev, error) {
				return hashring.NewMaglev(nodes, 0)
			})
		},
	}
}

// multiProbes is the number of probes that the paper uses, for a peak load of about
// 1.05.
const multiProbes = 21

func multiProbe() *Algorithm {
	return &Algorithm{
		Name:    "multiprobe",
		Title:   "multi-probe hash (Appleton and O'Reilly 2015)",
		Use:     "named nodes when memory matters more than lookup time; even load with one point per unit of weight",
		Limits:  "no replicas; a lookup performs 21 searches, one per probe",
		Weights: true, Removal: RemoveAny, Moves: true, fixed: Setting{Probes: multiProbes}, weightBytes: 40,
		make: func(nodes []hashring.Node, _ Setting) (Placement, error) {
			return newIndexed(nodes, RemoveAny, true, func(nodes []hashring.Node) (*hashring.MultiProbe, error) {
				return hashring.NewMultiProbe(nodes, multiProbes)
			})
		},
	}
}

func bounded() *Algorithm {
	return &Algorithm{
		Name:   "bounded",
		Title:  "ring with bounded loads, c = 1.25 (Mirrokni et al. 2016)",
		Use:    "hot keys; limits each node to 1.25 times its fair share of the requests in flight",
		Limits: "placement depends on the current load, so it cannot locate stored data",
		Points: true, Probes: true, Weights: true, Removal: RemoveAny,
		make: newBounded,
	}
}

// bound is the load factor of the bounded ring.
const bound = 1.25

// A boundedPlacement acquires and releases one lease per lookup.
type boundedPlacement struct {
	*ringPlacement
	bounded *hashring.Bounded
}

func newBounded(nodes []hashring.Node, s Setting) (Placement, error) {
	r, err := newRing(nodes, s, hashring.V1)
	if err != nil {
		return nil, err
	}
	return r.bound()
}

func (p *ringPlacement) bound() (*boundedPlacement, error) {
	b, err := hashring.NewBounded(p.ring, bound)
	if err != nil {
		return nil, err
	}
	return &boundedPlacement{ringPlacement: p, bounded: b}, nil
}

// Owner acquires a lease for key and never releases it, so load accumulates.
func (p *boundedPlacement) Owner(key string) string {
	lease, _ := p.bounded.Acquire(key) // "" on an empty ring
	return lease.Node
}

func (p *boundedPlacement) Lookup(keys []string) int {
	sum := 0
	for _, key := range keys {
		lease, _ := p.bounded.Acquire(key)
		sum += len(lease.Node)
		lease.Release()
	}
	return sum
}

func (p *boundedPlacement) Clone() (Placement, error) {
	r := p.ring.Clone()
	c := &ringPlacement{ring: r, snap: r.Snapshot(), order: slices.Clone(p.order)}
	return c.bound()
}

func (p *boundedPlacement) Bytes() int {
	// Each node has a padded counter and an entry in two maps.
	return p.ringPlacement.Bytes() + p.snap.Len()*(64+2*32)
}

func anchor() *Algorithm {
	return &Algorithm{
		Name:    "anchor",
		Title:   "AnchorHash (Mendelson et al. 2020)",
		Use:     "numbered nodes that can be removed in any order; little memory and even load",
		Limits:  "no weights, no replicas; fixed capacity; nodes return in reverse order of removal; instances agree only after identical changes",
		Removal: RemoveAny, Moves: true,
		make: newAnchor,
	}
}

// An anchorPlacement maps AnchorHash's bucket numbers to nodes.
type anchorPlacement struct {
	place *hashring.Anchor
	hash  *hashring.Snapshot
	nodes []hashring.Node // by number; ID "" if the number is not in use
}

func newAnchor(nodes []hashring.Node, _ Setting) (Placement, error) {
	capacity := anchorCapacity(len(nodes))
	place, err := hashring.NewAnchor(capacity, len(nodes))
	if err != nil {
		return nil, err
	}
	var empty hashring.Ring
	a := &anchorPlacement{place: place, hash: empty.Snapshot(), nodes: make([]hashring.Node, capacity)}
	copy(a.nodes, nodes)
	return a, nil
}

// anchorCapacity returns a capacity that allows the number of nodes to double.
func anchorCapacity(nodes int) int { return min(max(2*nodes, 16), hashring.MaxNodes) }

func (a *anchorPlacement) Owner(key string) string {
	i := a.place.Locate(a.hash.Hash(key))
	if i < 0 {
		return ""
	}
	return a.nodes[i].ID
}

func (a *anchorPlacement) Lookup(keys []string) int {
	sum := 0
	for _, key := range keys {
		sum += a.place.Locate(a.hash.Hash(key))
	}
	return sum
}

func (a *anchorPlacement) Nodes() []hashring.Node {
	return slices.DeleteFunc(slices.Clone(a.nodes), func(n hashring.Node) bool { return n.ID == "" })
}

func (a *anchorPlacement) Clone() (Placement, error) {
	return &anchorPlacement{place: a.place.Clone(), hash: a.hash, nodes: slices.Clone(a.nodes)}, nil
}

func (a *anchorPlacement) Add(n hashring.Node) error {
	i, err := a.place.Add()
	if err != nil {
		return err
	}
	a.nodes[i] = n
	return nil
}

func (a *anchorPlacement) Remove(id string) error {
	i := slices.IndexFunc(a.nodes, func(n hashring.Node) bool { return n.ID == id })
	if i < 0 || id == "" {
		return fmt.Errorf("node %q: %w", id, hashring.ErrUnknown)
	}
	if err := a.place.Remove(i); err != nil {
		return err
	}
	a.nodes[i] = hashring.Node{}
	return nil
}

func (a *anchorPlacement) Reweight(id string, _ int) error {
	return fmt.Errorf("weight of node %q: %w", id, ErrCannot)
}

func (a *anchorPlacement) Bytes() int { return deepSize(a.place) }
