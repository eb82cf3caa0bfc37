package algo

import (
	"slices"

	"github.com/clusterluck/clusterluck/hashring"
	"github.com/clusterluck/clusterluck/hashring/compat"
)

// Schemes returns the placements of other systems, with those systems' default
// options. They are measured only when named: "all" does not include them.
func Schemes() []*Algorithm {
	const ketama = "some changes move keys between unchanged nodes"
	var all []*Algorithm
	for _, s := range []struct {
		scheme        compat.Scheme
		title, limits string
		weights       bool
	}{
		{compat.Libmemcached, "libmemcached with KETAMA_WEIGHTED", ketama, true},
		{compat.LibmemcachedPlain, "libmemcached with KETAMA", "the first weight above 1 moves most keys", true},
		{compat.Spymemcached, "spymemcached's KetamaNodeLocator", "with weights, " + ketama, true},
		{compat.Twemproxy, "twemproxy with ketama and fnv1a_64", ketama, true},
		{compat.Nginx, "nginx's consistent hash", "every change rebuilds the table", true},
		{compat.RingHash, "gRPC's ring_hash", "at most 4,096 points in all; most changes move keys between unchanged nodes", true},
		{compat.Groupcache, "groupcache's consistenthash", "no weights; 50 CRC-32 points per node balance unevenly", false},
		{compat.Stathat, "stathat/consistent", "no weights; 20 CRC-32 points per node balance unevenly", false},
		{compat.GoRedis, "go-redis's Ring", "no weights; a lookup scores every node", false},
		{compat.BuraksezerV0, "buraksezer/consistent v0", "no weights; 271 partitions, and at most as many nodes", false},
		{compat.BuraksezerV1, "buraksezer/consistent v1", "no weights; 271 partitions", false},
		{compat.Serialx, "serialx/hashring", "one point per unit of weight balances very unevenly", true},
	} {
		all = append(all, &Algorithm{
			Name: s.scheme.String(), Title: "the placement of " + s.title,
			Use: "sharing servers with that system, or comparing it with the ring", Limits: "no replicas; " + s.limits,
			Scheme: s.scheme, Weights: s.weights, Removal: RemoveAny, Moves: true, linear: s.scheme == compat.GoRedis,
			make: func(nodes []hashring.Node, _ Setting) (Placement, error) {
				return newScheme(nodes, s.scheme, s.weights)
			},
		})
	}
	return all
}

// TableBytes estimates the peak memory of building a [compat.Table] of n nodes with the
// given total weight.
func TableBytes(o compat.Options, n int, weight int64) float64 {
	return 256*float64(n) + 24*TablePoints(o, n, weight) + 4*float64(o.Partitions)
}

// TablePoints estimates the number of points that building such a table computes.
func TablePoints(o compat.Options, n int, weight int64) float64 {
	var points float64
	switch o.Scheme {
	case compat.GoRedis:
	case compat.Nginx:
		points = 160 * float64(weight)
	case compat.RingHash:
		points = float64(max(o.MaxSize, 4096))
	case compat.Serialx:
		points = float64(weight)
	case compat.Groupcache, compat.Stathat, compat.BuraksezerV0, compat.BuraksezerV1:
		points = float64(max(o.Points, 50)) * float64(n)
	default:
		points = 160 * float64(n)
	}
	if points > hashring.MaxPoints {
		points = 0 // rejected without allocating
	}
	return points
}

// A schemePlacement builds a new table for every change, as the other systems do.
type schemePlacement struct{ rebuilt[*compat.Table] }

func newScheme(nodes []hashring.Node, scheme compat.Scheme, weights bool) (Placement, error) {
	r, err := newRebuilt(nodes, RemoveAny, weights, func(nodes []hashring.Node) (*compat.Table, error) {
		o, given := compat.Options{Scheme: scheme}, slices.Clone(nodes)
		for i, n := range nodes {
			if !weights {
				given[i].Weight = 1 // like the other algorithms that have no weights
			}
			o.Weighted = o.Weighted || scheme == compat.Spymemcached && n.Weight > 1
		}
		return compat.New(o, given...)
	})
	return &schemePlacement{r}, err
}

func (p *schemePlacement) Owner(key string) string {
	id, _ := p.place.Owner(key)
	return id
}

func (p *schemePlacement) Lookup(keys []string) int {
	table, sum := p.place, 0
	for _, key := range keys {
		id, _ := table.Owner(key)
		sum += len(id)
	}
	return sum
}

func (p *schemePlacement) Clone() (Placement, error) { return new(*p), nil }
