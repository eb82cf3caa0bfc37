package membership

import (
	"encoding/binary"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/clusterluck/clusterluck/membership/internal/core"
	"github.com/clusterluck/clusterluck/transport"
	"github.com/zeebo/xxh3"
)

// A relation is how a node relates to this node's ring.
type relation uint8

const (
	compatible   relation = iota // in this ring, standalone, or a plain kernel; or this node is standalone
	unidentified                 // its HELLO will decide
	otherID                      // in a ring that has no ID in common with this one; a Meet can merge them
	otherName                    // has another ring name
)

func (r relation) foreign() bool { return r >= otherID }

// A claim is a peer's statement of its ring.
type claim struct {
	name    uint64 // hash of the ring name; 0 if it has none
	ids     []uint64
	partial bool // the ring has more IDs
}

func claimOf(ring core.Identity) claim {
	c := claim{ids: ring.RingIDs}
	if ring.Name != "" {
		c.name = max(xxh3.HashString(ring.Name), 1)
	}
	return c
}

// relate returns how a node that claims o relates to one that claims c.
func (c claim) relate(o claim) relation {
	switch {
	case slices.ContainsFunc(o.ids, func(id uint64) bool { return slices.Contains(c.ids, id) }):
		return compatible
	case c.name != 0 && o.name != 0 && c.name != o.name:
		return otherName
	case len(c.ids) == 0 || len(o.ids) == 0:
		return compatible
	case o.partial:
		return unidentified
	}
	return otherID
}

// The encoding of a claim in a handshake: see docs/internals/protocol.md.
const (
	claimMagic  = "R"
	claimHead   = len(claimMagic) + 1 + 8
	claimIDsMax = 4
)

func (c claim) encode() []byte {
	b := append([]byte(claimMagic), byte(min(len(c.ids), 255)))
	b = binary.BigEndian.AppendUint64(b, c.name)
	for _, id := range c.ids[:min(len(c.ids), claimIDsMax)] {
		b = binary.BigEndian.AppendUint64(b, id)
	}
	return b
}

// parseClaim reports false if b is no claim, as from a plain kernel or an earlier release.
func parseClaim(b []byte) (claim, bool) {
	if len(b) < claimHead || string(b[:len(claimMagic)]) != claimMagic {
		return claim{}, false
	}
	count := int(b[len(claimMagic)])
	sent := min(count, claimIDsMax)
	if len(b) < claimHead+8*sent {
		return claim{}, false
	}
	c := claim{name: binary.BigEndian.Uint64(b[claimHead-8:]), partial: count > sent}
	for i := range sent {
		c.ids = append(c.ids, binary.BigEndian.Uint64(b[claimHead+8*i:]))
	}
	return c, true
}

// identities records the ring of this node, and of the process behind each link. The
// kernel calls it with its own locks held, so it never calls the kernel under mu.
type identities struct {
	mu    sync.Mutex
	own   claim
	peers map[string]peerIdentity // by node ID
}

// A peerIdentity describes the process behind the latest link to a node ID.
type peerIdentity struct {
	link     transport.LinkID
	claim    claim
	claimed  bool
	expected bool // it has the ID of a member, or has sent gossip, so it must send HELLO
}

func (t *identities) relate(p peerIdentity) relation {
	if !p.claimed && p.expected {
		return unidentified
	}
	return t.own.relate(p.claim)
}

// ownClaim returns this node's ring.
func (t *identities) ownClaim() claim {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.own
}

// ofHandshake returns the relation of a peer that is not linked yet.
func (t *identities) ofHandshake(p transport.Peer) relation {
	c, _ := parseClaim(p.App)
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.own.relate(c)
}

// of returns the latest link to a node, which is zero if there is none, and the
// relation of its peer.
func (t *identities) of(id string) (transport.LinkID, relation) {
	t.mu.Lock()
	defer t.mu.Unlock()
	p := t.peers[id]
	return p.link, t.relate(p)
}

// track records a link if it is new, and returns the relation of its peer.
func (t *identities) track(link transport.LinkID, expected bool) relation {
	about := link.Peer()
	t.mu.Lock()
	defer t.mu.Unlock()
	p := t.peers[about.ID]
	if p.link != link {
		p = peerIdentity{link: link, expected: expected}
		p.claim, p.claimed = parseClaim(about.App)
		if t.peers == nil {
			t.peers = make(map[string]peerIdentity)
		}
		t.peers[about.ID] = p
	}
	return t.relate(p)
}

// forgetClosed forgets the link to a node if it has ended, or all that have if id is empty.
func (t *identities) forgetClosed(id string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if id == "" {
		maps.DeleteFunc(t.peers, func(_ string, p peerIdentity) bool { return p.link.Closed() })
	} else if p, ok := t.peers[id]; ok && p.link.Closed() {
		delete(t.peers, id)
	}
}

// setPeer records the ring that a message on link has stated.
func (t *identities) setPeer(link transport.LinkID, c claim) {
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

// expectHello records that the peer of link is a cluster node, and reports whether that
// makes it unidentified.
func (t *identities) expectHello(link transport.LinkID) bool {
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

// setOwn records this node's ring.
func (t *identities) setOwn(c claim) {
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

// restrict limits a link to a node of another ring to the messages that can merge the
// two rings, and to admin requests. It is the kernel's Config.Restrict.
func (c *Cluster) restrict(link transport.LinkID) *transport.Restriction {
	if link.Peer().Role != transport.RoleNode {
		return nil
	}
	id := link.Node()
	listed, heard := c.lists(id)
	rel := c.identities.track(link, listed && heard)
	if rel == compatible {
		return nil
	}
	r := &transport.Restriction{Reason: fmt.Sprintf("nodes %q and %q belong to different rings", c.cfg.ID, id)}
	if rel == unidentified {
		r.Pending, r.Reason = true, fmt.Sprintf("node %q has not identified its ring", id)
	}
	r.Allow = func(q transport.Request) bool {
		switch {
		case q.Server == gossipName && q.Cast:
			return true
		case q.Incoming: // an unidentified peer may be a plain kernel
			return rel == unidentified || q.Server == EndpointName
		}
		// A command that is meant for a member must not go to a foreign node with the same ID.
		listed, _ := c.lists(id)
		return q.Server == EndpointName && !listed
	}
	return r
}

// lists reports whether id is a member, and whether it has a liveness record.
func (c *Cluster) lists(id string) (listed, heard bool) {
	v := c.view.Load()
	if v == nil {
		return false, false
	}
	e, _ := v.entries.Get(id)
	_, heard = v.recs.Get(id)
	return e.Member(v.settings.Policy), heard
}

// screen reports whether the core may receive a message that arrived on link, and
// records the ring that the message states.
func (g *gossip) screen(link transport.LinkID, m core.Message) bool {
	latest, rel := g.identities.of(link.Node())
	switch {
	case latest == link:
	case latest == transport.LinkID{}:
		// The link has ended, and its LinkDown was handled before this last message.
		rel = g.identities.ofHandshake(link.Peer())
	case latest.Peer().Instance != link.Peer().Instance:
		return false // from a process that has been replaced
	}
	if _, hello := m.(*core.Hello); hello || rel != compatible {
		if ring, ok := core.RingOf(m); ok {
			g.identities.setPeer(link, claimOf(ring))
		}
	}
	if core.CrossesRings(m) {
		return true
	}
	if g.identities.expectHello(link) { // m has overtaken it, or it was lost
		g.awaitHello(link, g.cfg.Profile.period())
		return false
	}
	return rel == compatible
}

// mayReceive reports whether a message may be sent to the process that is linked as id.
func (g *gossip) mayReceive(id string, m core.Message) bool {
	if core.CrossesRings(m) {
		return true
	}
	_, rel := g.identities.of(id)
	return rel == compatible
}

// awaitHello repeats HELLO, with backoff, while the peer of link is unidentified. Its
// own HELLO may have been lost, and it answers a repeated one.
func (g *gossip) awaitHello(link transport.LinkID, pause time.Duration) {
	time.AfterFunc(pause, func() {
		g.do(func(g *gossip, _ time.Time) {
			if latest, rel := g.identities.of(link.Node()); latest == link && rel == unidentified {
				g.machine.Greet(link.Node(), &g.out)
				g.awaitHello(link, min(2*pause, 60*g.cfg.Profile.period()))
			}
		})
	})
}
