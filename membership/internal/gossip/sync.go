package gossip

import (
	"slices"
	"time"

	"github.com/clusterluck/clusterluck/membership/internal/effect"
	"github.com/clusterluck/clusterluck/membership/internal/mesh"
	"github.com/clusterluck/clusterluck/membership/internal/message"
	"github.com/clusterluck/clusterluck/membership/internal/timer"
)

// HandleDigest compares a peer's digest, which holds the hashes of its tables, with this node's. If they differ, it
// schedules anti-entropy after a short delay, in which gossip in flight may remove the difference.
func (g *Gossip) HandleDigest(now time.Time, from string, d message.Digest, out *effect.Output) {
	p := g.mesh.Peer(from)
	if p == nil || g.replica.Alone() {
		return
	}

	// The placement table says who is a member, so its hash also shows whether the peer is in this ring. A peer that
	// is not known to be in this ring is unidentified. It is greeted again, and takes no part in anti-entropy.
	standalone := d.Placement == 0 // the peer's table is empty
	switch {
	case standalone:
		p.Unidentified = true // it became standalone while it was linked
	case p.Unidentified && d.Placement == g.replica.Table.Sum():
		p.Unidentified = false // its table equals this node's, so the mark came from a stale message
		g.mesh.ClearForeign(now, from, out)
	}
	if p.Unidentified {
		g.mesh.RepeatHello(now, p, standalone, out)
		return
	}

	mine := g.replica.Digest()
	if d.Placement == mine.Placement {
		g.mesh.Confirm(now, p) // equal tables prove that the two are on the same side of any split of the ring
	}
	p.Differs = message.Digest{} // d replaces any earlier digest of the peer
	if d.Broadcasts != mine.Broadcasts {
		g.offerBroadcasts(from, out)
	}
	if d.Placement != mine.Placement || d.Liveness != mine.Liveness {
		// TickSync picks among the peers whose Differs is set. The delay is random, from 2% to 6% of a Period.
		p.Differs = d
		g.syncAt = timer.Earlier(g.syncAt, now.Add(g.period/50+time.Duration(g.rng.Int64N(int64(g.period)/25))))
	}
}

// differs reports whether a peer's last digest differs from this node's current tables.
func (g *Gossip) differs(p *mesh.Peer) bool {
	d := g.replica.Digest()
	return p.Member() && p.Differs != message.Digest{} && (p.Differs.Placement != d.Placement || p.Differs.Liveness != d.Liveness)
}

// TickSync starts anti-entropy with a peer whose digest differs. It picks one at random, to
// spread the load.
func (g *Gossip) TickSync(now time.Time, out *effect.Output) {
	if !timer.Due(g.syncAt, now) {
		return
	}
	g.syncAt = time.Time{}
	if g.transfer.active(now) || now.Before(g.synced.Add(g.syncPause(now))) {
		g.syncAt = now.Add(g.period / 4)
		return
	}
	if g.Loading() {
		g.tickLoad(now, out)
		return
	}
	p := g.mesh.Pick(g.differs)
	if p == nil {
		return
	}
	p.Differs, g.synced = message.Digest{}, now
	g.mesh.Send(p.ID, &message.Sync{Placement: g.replica.Table.Sums(), Liveness: g.replica.Detector.Records().Sums()}, out)
	if g.mesh.Pick(g.differs) != nil {
		g.syncAt = now.Add(g.period / 4)
	}
}

// syncPause returns the least time between two Syncs. In a sparse mesh digests differ for as
// long as floods are in flight or messages are late, and comparing tables only adds to the load.
func (g *Gossip) syncPause(now time.Time) time.Duration {
	if !g.mesh.Sparse() {
		return 0
	}
	periods := g.replica.Detector.Health()
	placement := func(p *mesh.Peer) bool { return g.differs(p) && p.Differs.Placement != g.replica.Table.Sum() }
	if g.flooding(now, joins) || g.flooding(now, soft) && !slices.ContainsFunc(g.mesh.Peers(), placement) {
		periods = max(periods, 2)
	}
	return time.Duration(periods) * g.period
}

// HandleSync replies with the branches that differ. A node that is loading the tables from
// one peer ignores the others, which would send it the same items.
func (g *Gossip) HandleSync(now time.Time, from string, m *message.Sync, out *effect.Output) {
	if g.replica.Alone() || g.transfer.active(now) && from != g.transfer.peer && g.Loading() {
		return
	}
	if answer := g.replica.Compare(m); answer != nil {
		g.mesh.Send(from, answer, out)
	}
}
