package peer

import (
	"fmt"
	"math/big"

	"github.com/buraksezer/consistent"
	lafikl "github.com/lafikl/consistent"
	"github.com/zeebo/xxh3"
)

// lafiklPeer has a fixed ten points per node, hashed with BLAKE2b, under a read-write lock. It is the only alternative that
// bounds loads per request.
func lafiklPeer() Peer {
	return Peer{
		Name: "lafikl", Module: "github.com/lafikl/consistent", Kind: Other,
		Note: "10 points per node, fixed; hash BLAKE2b, fixed; sorts the whole ring for each node added",
		New: func(nodes []string, _ int, c Clock) (Placement, error) {
			r := lafikl.New()
			err := c.each(nodes, func(id string) error {
				r.Add(id)
				return nil
			})
			return &lafiklRing{r: r}, err
		},
	}
}

type lafiklRing struct {
	r      *lafikl.Consistent
	window []string
	next   int
}

func (l *lafiklRing) Owner(key string) string {
	id, _ := l.r.Get(key)
	return id
}

func (l *lafiklRing) Owners(keys []string) (n int) {
	for _, k := range keys {
		id, _ := l.r.Get(k)
		n += len(id)
	}
	return n
}

// NewBoundedLafikl returns a contender that keeps held requests in flight.
func NewBoundedLafikl(nodes []string, held int, keys []string) Bounder {
	l := &lafiklRing{r: lafikl.New(), window: make([]string, held)}
	for _, id := range nodes {
		l.r.Add(id)
	}
	for i := range l.window {
		id, _ := l.r.GetLeast(keys[i%len(keys)])
		l.r.Inc(id)
		l.window[i] = id
	}
	return l
}

func (l *lafiklRing) Rounds(keys []string) {
	for _, k := range keys {
		l.r.Done(l.window[l.next])
		id, _ := l.r.GetLeast(k)
		l.r.Inc(id)
		l.window[l.next] = id
		if l.next++; l.next == len(l.window) {
			l.next = 0
		}
	}
}

// buraksezerPeer maps keys to a fixed number of partitions by modulo, and places only the partitions on a ring, with bounded
// loads. A lookup is a hash and a map access. It keeps its default of 20 virtual nodes.
func buraksezerPeer() Peer {
	return Peer{
		Name: "buraksezer", Module: "github.com/buraksezer/consistent", Kind: Other, Bulk: true, NodesMax: 1000,
		Note: "271 partitions (its default), 2,711 with 1000 nodes; hash xxh3; 20 replicas, load 1.25",
		New: func(nodes []string, _ int, _ Clock) (Placement, error) {
			return NewBuraksezer(nodes, partitions(len(nodes)))
		},
	}
}

// NewBuraksezer returns a table of buraksezer/consistent with the given number of partitions.
func NewBuraksezer(nodes []string, partitions int) (p Placement, err error) {
	members := make([]consistent.Member, len(nodes))
	for i, id := range nodes {
		members[i] = member(id)
	}
	defer func() {
		if r := recover(); r != nil {
			p, err = nil, fmt.Errorf("panic: %v", r)
		}
	}()
	return &buraksezer{consistent.New(members, consistent.Config{
		Hasher:            xxh3Hasher{},
		PartitionCount:    partitions,
		ReplicationFactor: consistent.DefaultReplicationFactor,
		Load:              consistent.DefaultLoad,
	})}, nil
}

// partitions returns the default partition count of buraksezer if it is enough for the
// nodes. The library panics with fewer partitions than nodes, so a larger cluster gets
// the first prime that gives each node as many as the default gives each of 100.
func partitions(nodes int) int {
	n := consistent.DefaultPartitionCount
	if nodes > n {
		n = nodes * n / 100
	}
	for !big.NewInt(int64(n)).ProbablyPrime(0) {
		n++
	}
	return n
}

type xxh3Hasher struct{}

func (xxh3Hasher) Sum64(b []byte) uint64 { return xxh3.Hash(b) }

type buraksezer struct{ r *consistent.Consistent }

func (b *buraksezer) Owner(key string) string { return b.r.LocateKey([]byte(key)).String() }

func (b *buraksezer) Owners(keys []string) (n int) {
	for _, k := range keys {
		n += len(b.r.LocateKey(view(k)).String())
	}
	return n
}

func (b *buraksezer) Top(key string, n int) []string {
	ids, _ := b.r.GetClosestN([]byte(key), n)
	out := make([]string, len(ids))
	for i, id := range ids {
		out[i] = id.String()
	}
	return out
}

func (b *buraksezer) Tops(keys []string, n int) (sum int) {
	for _, k := range keys {
		ids, _ := b.r.GetClosestN(view(k), n)
		sum += len(ids)
	}
	return sum
}

func (b *buraksezer) Add(id string) error {
	b.r.Add(member(id))
	return nil
}

func (b *buraksezer) Remove(id string) error {
	b.r.Remove(id)
	return nil
}
