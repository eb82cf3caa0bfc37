package liveness

import "time"

// redialsMax limits the redials after a link broke hard and the next dial was neither accepted
// nor refused. A process that is exiting may still accept a connection and drop it.
const redialsMax = 4

// Up reports a new link to a node.
func (d *Detector) Up(now time.Time, node string, out *Output) {
	d.wake(now)
	if d.firstLink.IsZero() {
		d.firstLink = now
	}
	p := d.peers.get(node)
	if p.unlinked != 0 && !d.elapsed(p.unlinked, 1) {
		d.awaitOtherLinks()
	}
	p.linked, p.broke, p.refused = true, false, false
	if r, ok := d.recs.Get(node); ok && r.Status != Alive {
		d.sendRecord(node, r, out)
	}
	for i := range d.probes {
		if q := &d.probes[i]; q.node == node && q.pings == 0 {
			d.try(q, out)
		}
	}
	for _, f := range d.indirect {
		if f.node == node {
			d.pingIndirect(f, out)
		}
	}
}

// Broke reports that the link to a node has ended. hard means that the peer closed or reset it
// without a graceful close, as the operating system does when a process dies.
func (d *Detector) Broke(now time.Time, node string, hard bool, out *Output) {
	d.wake(now)
	p := d.peers.byNode[node]
	if p == nil {
		return
	}
	p.linked = false
	p.unlinked = d.now
	if !p.watched || d.status(node) >= Down {
		d.peers.forget(p)
		return
	}
	p.broke, p.redials = hard, 0
	if hard {
		out.Dials = append(out.Dials, node)
	} else if !d.probing(node) {
		d.probe(node, extraProbe, out)
	}
}

// Unreachable reports that a dial failed. refused means that the node's host refused the connection. A refusal is hard
// evidence of a crash if the last link broke hard, that is, with an abrupt EOF or a reset.
func (d *Detector) Unreachable(now time.Time, node string, refused bool, out *Output) {
	d.wake(now) // advances d.now, which skips any stall of this process
	p := d.peers.byNode[node]
	if p == nil || !p.watched || p.linked || d.status(node) >= Down {
		return
	}

	crashed := refused && p.broke
	if !crashed {
		d.investigate(p, out)
		return
	}

	p.broke, p.refused = false, true

	// Many members may have the same evidence, but a quorum of reports suffices. All members compute the same ranking
	// of the reporters. The first quorum reports at once, and each further one a little later, if still needed.
	if turn := time.Duration(d.rank(node)/d.quorum()) * (d.cfg.Period / 40); turn > 0 {
		d.timers.add(d.now+turn, speak, node)
	} else {
		d.reportCrash(node, out)
	}
}

// investigate follows up a failed dial that is no hard evidence of a crash.
func (d *Detector) investigate(p *peer, out *Output) {
	// Dial a broken link again, because the next dial may be refused.
	if p.broke && p.redials < redialsMax {
		p.redials++
		d.timers.add(d.now+d.cfg.Period/40, redial, p.node)
	}

	// Other members may have a link, so probe through them. A probe dials too, so one probe for each failed dial would
	// loop. They are limited to one in a Period.
	probedRecently := p.sought != 0 && d.now < p.sought+d.cfg.Period
	if !d.probing(p.node) && !probedRecently {
		p.sought = d.now
		d.probe(p.node, extraProbe, out)
	}
}

// reportCrash gossips this member's hard evidence against a node, unless the node is already down or
// has returned.
func (d *Detector) reportCrash(node string, out *Output) {
	p := d.peers.byNode[node]
	if _, ok := d.recs.Get(node); !ok || p == nil || !p.refused || d.status(node) >= Down {
		return
	}
	if d.now >= d.muted {
		d.accuse(node, true, out)
	}
	if s := d.suspicions[node]; d.status(node) < Down && (s == nil || s.lacks(Accusation{From: d.self.Node, Hard: true})) {
		// The report was not made, because this member is muted or has used its quota. Try again later.
		d.timers.add(d.now+d.cfg.Period/4, speak, node)
	}
}

// confirmCrash marks a node as down if a quorum has reported hard evidence, and reports whether
// it did. The record is not gossiped, because every member derives it from the same reports.
func (d *Detector) confirmCrash(r *Rec, s *suspicion, out *Output) bool {
	votes := 0
	for _, v := range s.confirmations {
		if v.hard {
			votes++
		}
	}
	if votes < d.quorum() {
		return false
	}
	d.set(r.as(Down), "connection refused; reported by "+s.reporters(), out)
	return true
}
