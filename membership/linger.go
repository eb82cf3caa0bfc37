package membership

import (
	"time"

	"github.com/clusterluck/clusterluck/membership/internal/effect"
)

// A service leaves its ring before it stops its servers, so that calls by key move to other members
// first. The servers still have work then, and their handlers must be able to route requests. So the node
// lingers: its core is standalone, but its view and the identity of its links remain those of its last
// ring until it closes. The core answers gossip like any node that is out, but enters no ring again.

// isLingering reports whether the node lingers, and records that for [Cluster.Out].
func (g *gossip) isLingering() bool {
	if g.mayLinger && g.node.Out() && !g.lingers.Swap(true) {
		g.node.Retire(&g.out)
	}
	return g.lingers.Load()
}

// executeLingering is executeOutput for a node that lingers.
func (g *gossip) executeLingering(now time.Time) {
	out := g.out
	g.out = effect.Output{}
	g.send(out.Sends)
	for _, l := range out.Links {
		if l.Op == effect.Drop {
			g.applyLinkOp(now, l)
		}
	}
	if out.Save != nil {
		g.save(out.Save)
	}
	g.followReturns(now, g.view.Load(), out.Events)
	g.announce(now, out.Events)
	g.complete(out.Done)
	g.arm(now)
}
