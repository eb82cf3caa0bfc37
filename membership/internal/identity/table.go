package identity

import (
	"maps"
	"slices"
	"sync"

	"github.com/clusterluck/clusterluck/transport"
)

// A Table records the ring of this node, and of the process behind each link. The zero
// value is ready to use, and is safe for concurrent use. The kernel calls it with its own
// locks held, so it never calls the kernel under mu.
type Table struct {
	mu    sync.Mutex
	own   Claim
	peers map[string]peerIdentity // by node ID
	downs int                     // the calls of LinkDown since the last sweep

	exempt [][16]byte // see [Table.Exempt]
}

// A peerIdentity describes the process behind the latest link to a node ID.
type peerIdentity struct {
	link     transport.LinkID
	instance [16]byte
	claim    Claim
	claimed  bool
	expected bool // it has the ID of a member, or has sent gossip, so it must send HELLO
}

func (t *Table) relate(p peerIdentity) Relation {
	if !p.claimed && p.expected {
		return Unidentified
	}
	if slices.Contains(t.exempt, p.instance) {
		return t.own.WithoutIDs().relate(p.claim)
	}
	return t.own.relate(p.claim)
}

// Own returns this node's ring.
func (t *Table) Own() Claim {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.own
}

// OfHandshake returns the relation of a peer that is not linked yet.
func (t *Table) OfHandshake(p transport.Peer) Relation {
	c, _ := parseClaim(p.App)
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.own.relate(c)
}

// Of returns the latest link to a node, which is zero if there is none, and the
// relation of its peer.
func (t *Table) Of(id string) (transport.LinkID, Relation) {
	t.mu.Lock()
	defer t.mu.Unlock()
	p := t.peers[id]
	return p.link, t.relate(p)
}

// Track records a link if it is new, and returns the relation of its peer.
func (t *Table) Track(link transport.LinkID, expected bool) Relation {
	about := link.Peer()
	t.mu.Lock()
	defer t.mu.Unlock()
	p := t.peers[about.ID]
	if p.link != link {
		p = peerIdentity{link: link, instance: about.Instance, expected: expected}
		p.claim, p.claimed = parseClaim(about.App)
		if t.peers == nil {
			t.peers = make(map[string]peerIdentity)
		}
		t.peers[about.ID] = p
	}
	return t.relate(p)
}

// ForgetClosed forgets the link to a node if it has ended.
func (t *Table) ForgetClosed(id string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.forgetClosedLocked(id)
}

func (t *Table) forgetClosedLocked(id string) {
	if p, ok := t.peers[id]; ok && p.link.Closed() {
		delete(t.peers, id)
	}
}

// sweepShare is the number of links that LinkDown examines per call, on average.
const sweepShare = 32

// LinkDown is like ForgetClosed for a link that takes no more requests. A retired link ends only after
// that event, so LinkDown also sweeps the table. It sweeps a large one only now and then: calls by
// key link most pairs of members, and dozens of those links expire each second.
func (t *Table) LinkDown(id string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.forgetClosedLocked(id)

	t.downs++
	if t.downs*sweepShare >= len(t.peers) {
		t.downs = 0
		maps.DeleteFunc(t.peers, func(_ string, p peerIdentity) bool { return p.link.Closed() })
	}
}

// SetPeer records the ring that a message on link has stated.
func (t *Table) SetPeer(link transport.LinkID, c Claim) {
	t.mu.Lock()
	p := t.peers[link.Node()]
	changed := false
	if p.link == link {
		before := t.relate(p)
		p.claim, p.claimed = c, true
		t.peers[link.Node()] = p
		changed = t.relate(p) != before
	}
	t.mu.Unlock()
	if changed {
		link.Review()
	}
}

// ExpectHello records that the peer of link is a cluster node, and reports whether that
// makes it unidentified.
func (t *Table) ExpectHello(link transport.LinkID) bool {
	t.mu.Lock()
	p := t.peers[link.Node()]
	changed := p.link == link && !p.claimed && !p.expected
	if changed {
		p.expected = true
		t.peers[link.Node()] = p
	}
	t.mu.Unlock()
	if changed {
		link.Review()
	}
	return changed
}

// SetOwn records this node's ring.
func (t *Table) SetOwn(c Claim) {
	var changed []transport.LinkID
	t.mu.Lock()
	if old := t.own; old.name != c.name || !slices.Equal(old.ids, c.ids) {
		t.own = c
		for _, p := range t.peers {
			if old.relate(p.claim) != c.relate(p.claim) {
				changed = append(changed, p.link)
			}
		}
	}
	t.mu.Unlock()
	for _, link := range changed {
		link.Review()
	}
}

// Exempt replaces the list of the processes whose ring IDs are ignored, because this node is a
// client that may adopt their ring. The table keeps the slice.
func (t *Table) Exempt(instances [][16]byte) {
	var changed []transport.LinkID
	t.mu.Lock()
	if old := t.exempt; !slices.Equal(old, instances) {
		t.exempt = instances
		for _, p := range t.peers {
			if slices.Contains(old, p.instance) != slices.Contains(instances, p.instance) {
				changed = append(changed, p.link)
			}
		}
	}
	t.mu.Unlock()
	for _, link := range changed {
		link.Review()
	}
}
