package core

import (
	"slices"
	"time"

	"github.com/clusterluck/clusterluck/membership/internal/liveness"
	"github.com/clusterluck/clusterluck/membership/internal/merkle"
	"github.com/clusterluck/clusterluck/membership/internal/placement"
)

// itemsMax is the number of entries and records at which a message is full. A bucket is not
// divided, so it may exceed the limit.
const itemsMax = 256

// handleDigest records a peer's digest. If it differs from this node's, it schedules anti-entropy
// after a short delay, in which gossip in flight may remove the difference.
func (n *Node) handleDigest(now time.Time, from string, d Digest, out *Output) {
	p := n.peers.get(from)
	if p == nil || n.Alone() {
		return
	}
	switch {
	case d.Placement == 0:
		p.unidentified = true // it became standalone while it was linked
	case p.unidentified && d.Placement == n.table.Sum():
		p.unidentified = false // the message that marked it was stale
		n.clearForeign(now, from, out)
	}
	if p.unidentified {
		n.repeatHello(now, p, d.Placement == 0, out)
		return
	}
	mine := n.Digest()
	if d.Placement == mine.Placement {
		n.agree(now, from)
		p.matched = true
	}
	p.told, p.digest = d.Placement != mine.Placement || d.Liveness != mine.Liveness, d
	if d.Broadcasts != mine.Broadcasts {
		n.offerBroadcasts(from, out)
	}
	if p.told {
		n.syncAt = earlier(n.syncAt, now.Add(n.cfg.Period/50+time.Duration(n.rng.Int64N(int64(n.cfg.Period)/25))))
	}
}

// differs reports whether a peer's last digest differs from this node's current tables.
func (n *Node) differs(p *peer) bool {
	d := n.Digest()
	return p.up && p.told && !p.unidentified && (p.digest.Placement != d.Placement || p.digest.Liveness != d.Liveness)
}

// tickSync starts anti-entropy with a peer whose digest differs. It picks one at random, to
// spread the load.
func (n *Node) tickSync(now time.Time, out *Output) {
	if !due(n.syncAt, now) {
		return
	}
	n.syncAt = time.Time{}
	if n.transfer.active(now) || now.Before(n.synced.Add(n.syncPause(now))) {
		n.syncAt = now.Add(n.cfg.Period / 4)
		return
	}
	if n.Loading() {
		n.tickLoad(now, out)
		return
	}
	p := n.pick(n.differs)
	if p == nil {
		return
	}
	p.told, n.synced = false, now
	n.send(p.id, &Sync{n.table.Sums(), n.det.Records().Sums()}, out)
	if n.pick(n.differs) != nil {
		n.syncAt = now.Add(n.cfg.Period / 4)
	}
}

// syncPause returns the least time between two Syncs. In a sparse mesh digests differ for as
// long as floods are in flight or messages are late, and comparing tables only adds to the load.
func (n *Node) syncPause(now time.Time) time.Duration {
	if !n.around.sparse {
		return 0
	}
	periods := n.det.Health()
	placement := func(p *peer) bool { return n.differs(p) && p.digest.Placement != n.table.Sum() }
	if n.flooding(now, joins) || n.flooding(now, soft) && !slices.ContainsFunc(n.peers.list, placement) {
		periods = max(periods, 2)
	}
	return time.Duration(periods) * n.cfg.Period
}

// handleSync replies with the branches that differ. A node that is loading the tables from
// one peer ignores the others, which would send it the same items.
func (n *Node) handleSync(now time.Time, from string, m *Sync, out *Output) {
	if n.Alone() || n.transfer.active(now) && from != n.transfer.peer && n.Loading() {
		return
	}
	answer := &Branches{
		Placement: differing(&n.table.Map, m.Placement),
		Liveness:  differing(n.det.Records(), m.Liveness),
	}
	if len(answer.Placement)+len(answer.Liveness) > 0 {
		n.send(from, answer, out)
	}
}

func differing[V merkle.Item](m *merkle.Map[V], theirs merkle.Sums) (branches []Branch) {
	for i, sum := range m.Sums() {
		if sum != theirs[i] {
			branches = append(branches, Branch{uint8(i), m.Branch(i)})
		}
	}
	return branches
}

var (
	_ merkle.Item = (*placement.Entry)(nil)
	_ merkle.Item = (*liveness.Rec)(nil)
)
