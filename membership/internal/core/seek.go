package core

import (
	"slices"

	"github.com/clusterluck/clusterluck/membership/internal/liveness"
)

// Isolated reports whether the node reaches no other member: it has no link to a node
// that is in its ring, has confirmed that on the link, and is not down. A standalone node
// is isolated, and so is one that has just restored its ring from disk, whatever its
// saved records claim.
func (n *Node) Isolated() bool {
	return !slices.ContainsFunc(n.peers.list, func(p *peer) bool {
		if !p.up || p.unidentified || !n.present(p.id) {
			return false
		}
		r, ok := n.det.Records().Get(p.id)
		return ok && r.Status < liveness.Down
	})
}

// Searching reports whether the node should look up its seeds at short intervals. It
// should while it is isolated, and while members are down or stopped, because those may
// have moved or been replaced. In a ring above Config.MeshLimit some member is always
// down, so there it takes half of them; one side of every split meets that condition.
func (n *Node) Searching() bool {
	missing := len(n.absent.list)
	switch {
	case n.StaysOut():
		return false
	case n.around.sparse:
		return 2*missing >= n.members || n.Isolated()
	}
	return missing > 0 || n.Isolated()
}

// A Contact identifies the process that last answered at a seed address. That address
// may differ from the advertised one, which can be a host name. The zero value means
// that none has answered.
type Contact struct {
	Node  string
	Epoch uint64 // a later run of the node may listen elsewhere under the same name
}

// A SeedFilter decides which seed addresses to dial. It is an immutable snapshot.
type SeedFilter struct {
	staysOut bool
	addrs    map[string]bool  // advertised by live members
	live     map[Contact]bool // the current runs of those members
}

// SeedFilter returns the filter for the node's current state. It costs O(members).
func (n *Node) SeedFilter() SeedFilter {
	if n.Isolated() {
		// An isolated node's records may be stale, so they cannot show who is at an address now.
		return SeedFilter{staysOut: n.StaysOut()}
	}
	return n.liveSeeds()
}

// liveSeeds returns the filter that skips the addresses of the other live members.
func (n *Node) liveSeeds() SeedFilter {
	f := SeedFilter{addrs: make(map[string]bool), live: make(map[Contact]bool)}
	for e := range n.Members() {
		if r, ok := n.det.Records().Get(e.Key()); ok && r.Status == liveness.Alive && r.Node != n.id {
			f.addrs[r.Addr], f.live[Contact{r.Node, r.Epoch}] = true, true
		}
	}
	return f
}

// WorthDialing reports whether addr, at which last was met, may lead to a node that this
// one is not in contact with. Only a live member accounts for an address: another node
// may have taken over that of a suspect, down, stopped or removed one. A node that must
// stay out of the ring dials nothing.
func (f SeedFilter) WorthDialing(addr string, last Contact) bool {
	return !f.staysOut && !f.addrs[addr] && !f.live[last]
}
