package peer

import (
	group "github.com/golang/groupcache/consistenthash"
	galaxy "github.com/vimeo/galaxycache/consistenthash"
	"github.com/zeebo/xxh3"
)

// xxh3Low returns the low 32 bits of xxh3, for libraries with a 32-bit ring.
func xxh3Low(b []byte) uint32 { return uint32(xxh3.Hash(b)) }

// groupcachePeer uses a sorted []int of 32-bit hashes and a map from hash to node. It has no lock, and cannot remove a node. With
// xxh3 instead of its default crc32, it is faster and more even. About 300 of 1.6 million points collide, and the node added last
// wins each collision.
func groupcachePeer() Peer {
	return Peer{
		Name: "groupcache", Module: "github.com/golang/groupcache",
		Kind: Ring, Bulk: true,
		Note: "hash xxh3, low 32 bits; no Remove; not safe for concurrent updates",
		New: func(nodes []string, points int, _ Clock) (Placement, error) {
			m := group.New(points, xxh3Low)
			m.Add(nodes...)
			return &groupcache{m}, nil
		},
	}
}

type groupcache struct{ m *group.Map }

func (g *groupcache) Owner(key string) string { return g.m.Get(key) }

func (g *groupcache) Owners(keys []string) (n int) {
	for _, k := range keys {
		n += len(g.m.Get(k))
	}
	return n
}

func (g *groupcache) Add(id string) error {
	g.m.Add(id)
	return nil
}

// galaxycachePeer is a fork of groupcache's ring. It uses 32-bit hashes, breaks ties by name, and finds several owners by
// rehashing the key instead of walking the ring. It has no lock, and cannot remove a node.
func galaxycachePeer() Peer {
	return Peer{
		Name: "galaxycache", Module: "github.com/vimeo/galaxycache",
		Kind: Ring, Bulk: true,
		Note: "hash xxh3, low 32 bits; no Remove; not safe for concurrent updates",
		New: func(nodes []string, points int, _ Clock) (Placement, error) {
			m := galaxy.New(points, xxh3Low)
			m.Add(nodes...)
			return &galaxycache{m}, nil
		},
	}
}

type galaxycache struct{ m *galaxy.Map }

func (g *galaxycache) Owner(key string) string { return g.m.Get(key) }

func (g *galaxycache) Owners(keys []string) (n int) {
	for _, k := range keys {
		n += len(g.m.Get(k))
	}
	return n
}

func (g *galaxycache) Top(key string, n int) []string { return g.m.GetReplicated(key, n) }

func (g *galaxycache) Tops(keys []string, n int) (sum int) {
	for _, k := range keys {
		sum += len(g.m.GetReplicated(k, n))
	}
	return sum
}

func (g *galaxycache) Add(id string) error {
	g.m.Add(id)
	return nil
}
