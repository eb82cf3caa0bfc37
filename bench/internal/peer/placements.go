package peer

import (
	"github.com/dgryski/go-jump"
	"github.com/dgryski/go-maglev"
	"github.com/dgryski/go-rendezvous"
	"github.com/edwingeng/doublejump/v2"
	"github.com/zeebo/xxh3"

	"github.com/clusterluck/clusterluck/hashring"
)

// The contenders in this file are not rings: they have no virtual nodes, and different costs for adding and removing nodes. They
// are shown, but excluded from the goals.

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
