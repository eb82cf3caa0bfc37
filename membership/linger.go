package membership

import (
	"time"

	"github.com/clusterluck/clusterluck/membership/internal/effect"
)

// A service leaves its ring before it stops its servers, so that calls by key move to other members
// first. The servers still have work then, and their handlers must be able to route requests. So the node
// lingers: its core is standalone, but its view and the identity of its links remain those of its last
// ring until it closes. The core answers gossip like any node that is out, but enters no ring again.
//
// A node that an operator has taken out of the ring lingers too, but only from the beginning of its stop, because
// it could not rejoin otherwise. Its servers still hold state, which their OnStop functions must be able to save.

// isLingering reports whether the node lingers, and records that for [Cluster.Out].
func (g *gossip) isLingering() bool {
	if g.lingers.Load() {
		return true
	}

	last := g.exitedView(g.view.Load())
	isDue := g.leaving && g.node.Out() || g.stopping && last != nil
	if !isDue {
		return false
	}

	g.lingers.Store(true)
	g.node.Retire(&g.out)
	if last != nil {
		g.restoreLastRing(last)
	}
	return true
}

// restoreLastRing publishes the view of the node's last ring again, unless that is still the current view.
func (g *gossip) restoreLastRing(last *view) {
	current := g.view.Load()
	if current == last {
		return
	}

	restored := *last
	restored.hides, restored.flips = current, current.flips
	restored.replaced = make(chan struct{})
	g.view.Store(&restored)
	close(current.replaced)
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
