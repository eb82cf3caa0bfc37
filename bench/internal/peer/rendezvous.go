package peer

import (
	"math"
	"math/bits"

	"github.com/zeebo/xxh3"

	"github.com/clusterluck/clusterluck/hashring"
)

// A Ranker finds three replicas by rendezvous hashing. It is not [Replicated], whose rows
// compare rings.
type Ranker interface {
	// AppendThree appends the three best nodes for a key. There must be at least three.
	AppendThree(dst []string, key string) []string
	// Threes finds those nodes for every key, and returns the total length of the third ones.
	Threes(keys []string) int
}

func ourRendezvousPeer() Peer {
	return Peer{
		Name: OurRendezvous, Module: ourModule, Kind: Other, Bulk: true,
		Note: "this project; O(nodes) per lookup",
		New: func(nodes []string, _ int, _ Clock) (Placement, error) {
			r, err := hashring.NewRendezvous(ourNodes(nodes))
			return &ourRendezvous{r, nodes}, err
		},
	}
}

type ourRendezvous struct {
	r   *hashring.Rendezvous
	ids []string
}

func (r *ourRendezvous) Owner(key string) string { return r.ids[r.r.Locate(xxh3.HashString(key))] }

func (r *ourRendezvous) Owners(keys []string) (n int) {
	for _, k := range keys {
		n += len(r.ids[r.r.Locate(xxh3.HashString(k))])
	}
	return n
}

func (r *ourRendezvous) AppendThree(dst []string, key string) []string {
	return r.r.AppendOwners(dst, key, 3)
}

func (r *ourRendezvous) Threes(keys []string) (n int) {
	dst := make([]string, 0, 3)
	for _, k := range keys {
		n += len(r.AppendThree(dst, k)[2])
	}
	return n
}

// scalarRendezvousPeer is the baseline for hashring.Rendezvous: the same placement,
// computed with one whole mix per node.
func scalarRendezvousPeer() Peer {
	return Peer{
		Name: ScalarRendezvous, Kind: Other, Bulk: true, NodesMax: 1000,
		Note: "our own baseline: the placement of hashring.Rendezvous in a plain loop",
		New: func(nodes []string, _ int, _ Clock) (Placement, error) {
			r := &scalarRendezvous{ids: nodes}
			for _, id := range nodes {
				r.seeds = append(r.seeds, mix(xxh3.HashString(id)))
			}
			return r, nil
		},
	}
}

type scalarRendezvous struct {
	seeds []uint64
	ids   []string
}

// locate returns the index of the node with the lowest draw.
func (r *scalarRendezvous) locate(hash uint64) uint64 {
	// The low bits of a draw hold the index. A new minimum is frequent among the
	// first nodes, so those are compared without a branch.
	const indexMask, branchless = 1<<16 - 1, 64
	best, few := uint64(math.MaxUint64), min(len(r.seeds), branchless)
	for i, seed := range r.seeds[:few] {
		draw := mix(hash^seed)&^indexMask | uint64(i)
		_, less := bits.Sub64(draw, best, 0)
		best ^= (best ^ draw) & -less
	}
	for i, seed := range r.seeds[few:] {
		if draw := mix(hash ^ seed); draw < best {
			best = min(best, draw&^indexMask|uint64(few+i))
		}
	}
	return best & indexMask
}

func (r *scalarRendezvous) Owner(key string) string { return r.ids[r.locate(xxh3.HashString(key))] }

func (r *scalarRendezvous) Owners(keys []string) (n int) {
	for _, k := range keys {
		n += len(r.ids[r.locate(xxh3.HashString(k))])
	}
	return n
}

func (r *scalarRendezvous) AppendThree(dst []string, key string) []string {
	const indexMask = 1<<16 - 1
	hash := xxh3.HashString(key)
	first, second, third := uint64(math.MaxUint64), uint64(math.MaxUint64), uint64(math.MaxUint64)
	for i, seed := range r.seeds {
		switch draw := mix(hash^seed)&^indexMask | uint64(i); {
		case draw >= third:
		case draw >= second:
			third = draw
		case draw >= first:
			second, third = draw, second
		default:
			first, second, third = draw, first, second
		}
	}
	return append(dst, r.ids[first&indexMask], r.ids[second&indexMask], r.ids[third&indexMask])
}

func (r *scalarRendezvous) Threes(keys []string) (n int) {
	dst := make([]string, 0, 3)
	for _, k := range keys {
		n += len(r.AppendThree(dst, k)[2])
	}
	return n
}
