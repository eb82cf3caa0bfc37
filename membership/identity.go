package membership

import (
	"fmt"
	"time"

	"github.com/clusterluck/clusterluck/membership/internal/identity"
	"github.com/clusterluck/clusterluck/membership/internal/message"
	"github.com/clusterluck/clusterluck/transport"
)

// restrict returns the limits of a link, or nil if it has none. It is the kernel's Config.Restrict.
//
// The limits keep the nodes of different rings from serving each other's requests. Gossip always passes, because it can
// merge the two rings. The other requests depend on the peer's [identity.Relation] to this node's ring:
//
//	peer          incoming        outgoing
//	compatible    all             all
//	foreign       admin commands  admin commands, unless this ring lists the peer's ID
//	unidentified  all             the same as for foreign; the others first wait for the peer to state its ring
//
// A peer is compatible if it is in this node's ring, or could join it without a merge of two rings. It is unidentified
// until it has stated enough of its ring to tell.
func (c *Cluster) restrict(link transport.LinkID) *transport.Restriction {
	if link.Peer().Role != transport.RoleNode {
		return nil
	}

	// Record the link, and find the peer's relation from its handshake.
	id := link.Node()
	listed, heard := c.lists(id)
	expectedInRing := listed && heard
	rel := c.identities.Track(link, expectedInRing)

	// The peer may have restarted, and forgotten the permits that it granted on earlier links. A permit is its consent
	// to receive a pool's requests from this node. Discard those permits before the new link carries a request.
	c.pools.wallet.Linked(id, link)

	if rel == identity.Compatible {
		return nil
	}

	r := &transport.Restriction{
		Reason: fmt.Sprintf("nodes %q and %q belong to different rings", c.cfg.ID, id),
		Allow:  func(q transport.Request) bool { return c.allowsRestricted(id, rel, q) },
	}
	if rel == identity.Unidentified {
		r.Pending, r.Reason = true, fmt.Sprintf("node %q has not identified its ring", id)
	}
	return r
}

// allowsRestricted reports whether a request may pass a link to the peer id, which is unidentified or foreign.
func (c *Cluster) allowsRestricted(id string, rel identity.Relation, q transport.Request) bool {
	adminCommand := q.Server == EndpointName
	switch {
	case q.Server == gossipName && q.Cast: // screen and mayReceive filter gossip by its content
		return true
	case q.Incoming:
		// An unidentified peer may be a kernel without membership, which never states a ring.
		return adminCommand || rel == identity.Unidentified
	}

	// If this ring lists the peer's ID, an outgoing command is meant for that member. It must not go to a foreign node
	// with the same ID.
	listed, _ := c.lists(id)
	return adminCommand && !listed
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
func (g *gossip) screen(link transport.LinkID, m message.Message) bool {
	latest, rel := g.identities.Of(link.Node())
	switch {
	case latest == link:
	case latest == transport.LinkID{}:
		// The link has ended, and its LinkDown was handled before this last message.
		rel = g.identities.OfHandshake(link.Peer())
	case latest.Peer().Instance != link.Peer().Instance:
		return false // from a process that has been replaced
	}
	if _, hello := m.(*message.Hello); hello || rel != identity.Compatible {
		if ring, ok := message.RingOf(m); ok {
			g.identities.SetPeer(link, identity.ClaimOf(ring))
		}
	}
	if message.CrossesRings(m) {
		return true
	}
	if g.identities.ExpectHello(link) { // m has overtaken it, or it was lost
		g.awaitHello(link, g.cfg.Profile.period())
		return false
	}
	return rel == identity.Compatible
}

// mayReceive reports whether a message may be sent to the process that is linked as id.
func (g *gossip) mayReceive(id string, m message.Message) bool {
	if message.CrossesRings(m) {
		return true
	}
	_, rel := g.identities.Of(id)
	return rel == identity.Compatible
}

// awaitHello repeats HELLO, with backoff, while the peer of link is unidentified. Its
// own HELLO may have been lost, and it answers a repeated one.
func (g *gossip) awaitHello(link transport.LinkID, pause time.Duration) {
	time.AfterFunc(pause, func() {
		g.do(func(g *gossip, _ time.Time) {
			if latest, rel := g.identities.Of(link.Node()); latest == link && rel == identity.Unidentified {
				g.machine.Greet(link.Node(), &g.out)
				g.awaitHello(link, min(2*pause, 60*g.cfg.Profile.period()))
			}
		})
	})
}
