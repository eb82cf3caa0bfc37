package peer

import (
	"github.com/dgryski/go-jump"
	"github.com/dgryski/go-maglev"
	"github.com/dgryski/go-mpchash"
	"github.com/dgryski/go-rendezvous"
	"github.com/edwingeng/doublejump/v2"
	kkdai "github.com/kkdai/maglev"
	"github.com/nspcc-dev/hrw/v2"
	"github.com/zeebo/xxh3"

	"github.com/clusterluck/clusterluck/hashring"
)

// The contenders in this file are not rings: they have no virtual nodes, and different costs for adding and removing nodes. They
// are shown, but excluded from the goals.

// mpchashPeer uses one point per node and 21 probes per key, which is about as even as 400 points per node.
func mpchashPeer() Peer {
	return Peer{
		Name: "mpchash", Module: "github.com/dgryski/go-mpchash", Kind: Other, Bulk: true,
		Note: "multi-probe: 1 point per node, 21 probes; immutable",
		New: func(nodes []string, _ int, _ Clock) (Placement, error) {
			return &mpcHash{mpchash.New(nodes, xxh3.HashSeed, [2]uint64{1, 2}, 21)}, nil
		},
	}
}

type mpcHash struct{ m *mpchash.Multi }

func (m *mpcHash) Owner(key string) string { return m.m.Hash(key) }

func (m *mpcHash) Owners(keys []string) (n int) {
	for _, k := range keys {
		n += len(m.m.Hash(k))
	}
	return n
}

func ourMaglevPeer() Peer {
	return Peer{
		Name: OurMaglev, Module: ourModule, Kind: Other, Bulk: true,
		Note: "this project; table of 65,537 entries; a change moves more keys than necessary",
		New: func(nodes []string, _ int, _ Clock) (Placement, error) {
			m, err := hashring.NewMaglev(ourNodes(nodes), maglev.SmallM)
			return &ourMaglev{m, nodes}, err
		},
	}
}

type ourMaglev struct {
	m   *hashring.Maglev
	ids []string
}

func (m *ourMaglev) Owner(key string) string { return m.ids[m.m.Locate(xxh3.HashString(key))] }

func (m *ourMaglev) Owners(keys []string) (n int) {
	for _, k := range keys {
		n += len(m.ids[m.m.Locate(xxh3.HashString(k))])
	}
	return n
}

// maglevPeer uses the usual table of 65,537 entries, for any number of nodes.
func maglevPeer() Peer {
	return Peer{
		Name: GoMaglev, Module: "github.com/dgryski/go-maglev", Kind: Other, Bulk: true,
		Note: "table of 65,537 entries; a change moves more keys than necessary",
		New: func(nodes []string, _ int, _ Clock) (Placement, error) {
			return &goMaglev{maglev.New(nodes, maglev.SmallM), nodes}, nil
		},
	}
}

type goMaglev struct {
	t   *maglev.Table
	ids []string
}

func (m *goMaglev) Owner(key string) string { return m.ids[m.t.Lookup(xxh3.HashString(key))] }

func (m *goMaglev) Owners(keys []string) (n int) {
	for _, k := range keys {
		n += len(m.ids[m.t.Lookup(xxh3.HashString(k))])
	}
	return n
}

// kkdaiPeer stores every node's permutation at 8 bytes per entry. That is 524 KB per node for a table of 65,537, so it is limited
// to 100 nodes.
func kkdaiPeer() Peer {
	return Peer{
		Name: "kkdai/maglev", Module: "github.com/kkdai/maglev", Kind: Other, Bulk: true, NodesMax: 100,
		Note: "table of 65,537 entries, SipHash; 524 KB per node, so not built for more than 100",
		New: func(nodes []string, _ int, _ Clock) (Placement, error) {
			m, err := kkdai.NewMaglev(nodes, 65537)
			return &kkdaiMaglev{m}, err
		},
	}
}

type kkdaiMaglev struct{ m *kkdai.Maglev }

func (m *kkdaiMaglev) Owner(key string) string {
	id, _ := m.m.Get(key)
	return id
}

func (m *kkdaiMaglev) Owners(keys []string) (n int) {
	for _, k := range keys {
		id, _ := m.m.Get(k)
		n += len(id)
	}
	return n
}

// jumpPeer is jump hash, which needs no memory, but can remove only the last node.
func jumpPeer() Peer {
	return Peer{
		Name: "go-jump", Module: "github.com/dgryski/go-jump", Kind: Other, Bulk: true,
		Note: "no memory; only the last node can leave",
		New: func(nodes []string, _ int, _ Clock) (Placement, error) {
			return &goJump{nodes}, nil
		},
	}
}

type goJump struct{ ids []string }

func (j *goJump) Owner(key string) string {
	return j.ids[jump.Hash(xxh3.HashString(key), len(j.ids))]
}

func (j *goJump) Owners(keys []string) (n int) {
	for _, k := range keys {
		n += len(j.ids[jump.Hash(xxh3.HashString(k), len(j.ids))])
	}
	return n
}

// doublejumpPeer applies jump hash twice, so that any node can be removed.
func doublejumpPeer() Peer {
	return Peer{
		Name: "doublejump", Module: "github.com/edwingeng/doublejump/v2", Kind: Other,
		Note: "go-jump twice, so that any node can leave; a change moves more keys than necessary",
		New: func(nodes []string, _ int, c Clock) (Placement, error) {
			d := &doubleJump{doublejump.NewHash[string]()}
			return d, c.each(nodes, d.Add)
		},
	}
}

type doubleJump struct{ h *doublejump.Hash[string] }

func (d *doubleJump) Owner(key string) string {
	id, _ := d.h.Get(xxh3.HashString(key))
	return id
}

func (d *doubleJump) Owners(keys []string) (n int) {
	for _, k := range keys {
		id, _ := d.h.Get(xxh3.HashString(k))
		n += len(id)
	}
	return n
}

func (d *doubleJump) Add(id string) error {
	d.h.Add(id)
	return nil
}

func (d *doubleJump) Remove(id string) error {
	d.h.Remove(id)
	return nil
}

// rendezvousPeer takes the highest of n hashes, in O(n) per lookup. The library's Remove always panics, so the adapter has none.
func rendezvousPeer() Peer {
	return Peer{
		Name: GoRendezvous, Module: "github.com/dgryski/go-rendezvous", Kind: Other, Bulk: true,
		Note: "O(nodes) per lookup; its Remove panics",
		New: func(nodes []string, _ int, _ Clock) (Placement, error) {
			return &goRendezvous{rendezvous.New(nodes, xxh3.HashString)}, nil
		},
	}
}

type goRendezvous struct{ r *rendezvous.Rendezvous }

func (r *goRendezvous) Owner(key string) string { return r.r.Lookup(key) }

func (r *goRendezvous) Owners(keys []string) (n int) {
	for _, k := range keys {
		n += len(r.r.Lookup(k))
	}
	return n
}

func (r *goRendezvous) Add(id string) error {
	r.r.Add(id)
	return nil
}

// hrwPeer rehashes and sorts all nodes in place for every key, so it is limited to 100 nodes.
func hrwPeer() Peer {
	return Peer{
		Name: "nspcc/hrw", Module: "github.com/nspcc-dev/hrw/v2", Kind: Other, Bulk: true, NodesMax: 100,
		Note: "rendezvous; sorts all nodes for each key, so not built for more than 100",
		New: func(nodes []string, _ int, _ Clock) (Placement, error) {
			h := &hrwSort{}
			for _, id := range nodes {
				h.nodes = append(h.nodes, hrw.WrapBytes([]byte(id)))
			}
			return h, nil
		},
	}
}

type hrwSort struct{ nodes []hrw.HashableBytes }

func (h *hrwSort) Owner(key string) string {
	hrw.Sort(h.nodes, hrw.WrapBytes([]byte(key)))
	return string(h.nodes[0])
}

func (h *hrwSort) Owners(keys []string) (n int) {
	for _, k := range keys {
		hrw.Sort(h.nodes, hrw.WrapBytes(view(k)))
		n += len(h.nodes[0])
	}
	return n
}
