package liveness

import (
	"math"
	"slices"
	"time"
)

// This file probes other nodes. The local health multiplier rises while this member itself seems slow, and stretches
// its timeouts. The round clock is a count of Periods that the members keep in step through their pings and acks.

const (
	helpersMax = 3  // members that are asked to probe an unresponsive node
	slackMax   = 3  // extra probe timeouts that a flapping node gets at most
	turnMax    = 4  // probes in one turn
	probesMax  = 64 // concurrent probes; approached only when many nodes are accused
)

// A probeKind says why a probe was started.
type probeKind uint8

const (
	regularProbe probeKind = iota // the node's turn has come in a round
	extraProbe                    // there is a sign of a failure, such as a suspicion or a failed dial
)

// A probe is a liveness check in progress. It pings the node, repeats the ping if the ack is
// late, and then also asks other members to probe indirectly.
type probe struct {
	node  string
	seq   uint32  // of the first ping; all later ones use seq+1
	pings int     // number of pings sent
	began instant // when the probe started
	due   instant // when to try again
	end   instant // when to give up
	asked int     // number of PingReqs sent; -1 before the first attempt
	heard int     // number of Nacks received
	grace bool    // end was postponed, because a message of the node arrived
	round bool    // a regular probe of a round, not one triggered by a suspicion
}

// nextTurn starts the regular probe of this round, unless the probe of an earlier round is still pending. A round lasts
// one Period. A member with poor local health has longer timeouts, and so probes less often.
func (d *Detector) nextTurn(out *Output) {
	d.pingRandomDownPeer(out)
	regularPending := slices.ContainsFunc(d.probes, func(p probe) bool { return p.round })
	if regularPending {
		return
	}

	// The number of the round selects this member's target. Members that agree on the round, and monitor the same nodes,
	// all get different targets.
	//
	// The loop normally ends after the first hop. A suspect target may be dead, and then probes nobody. So each further
	// hop probes the target of the last suspect. Otherwise, when many nodes fail at once, most would be detected late.
	roundNumber := d.count() / steps
	for hops := 1; hops <= turnMax; hops++ {
		p := d.peers.next(d.place, roundNumber, hops)
		if p == nil {
			return
		}
		if !d.probing(p.node) {
			d.probe(p.node, regularProbe, out)
		}
		if d.status(p.node) == Alive {
			return
		}
	}
}

// pingRandomDownPeer pings one random peer that is down, if there is any. Its link may work again after a partition has
// healed. The ping carries the peer's record, so that the peer can refute it.
func (d *Detector) pingRandomDownPeer(out *Output) {
	if n := len(d.peers.fallen); n > 0 {
		node := d.peers.fallen[d.rng.IntN(n)].node
		r, _ := d.recs.Get(node)
		d.sendRecord(node, r, out)
	}
}

// Heard notes that a message of any kind arrived from a node. A probe of that node gets one
// more Period, because the node runs and its ack may be queued or being retransmitted. It gets
// that only once, or a node that sends but cannot receive would never be suspected.
func (d *Detector) Heard(node string) {
	for i := range d.probes {
		if p := &d.probes[i]; p.node == node && !p.grace {
			p.grace, p.end = true, p.end+d.cfg.Period
		}
	}
}

func (d *Detector) probing(node string) bool {
	return slices.ContainsFunc(d.probes, func(p probe) bool { return p.node == node })
}

// probe starts a probe of a node.
func (d *Detector) probe(node string, kind probeKind, out *Output) {
	if len(d.probes) >= probesMax {
		return
	}
	d.seq += 2
	// A node that has repeatedly refuted suspicions is slow, not dead.
	slack := time.Duration(1 + min(math.Round(d.penalty(node)), slackMax))
	timeout := slack * d.scaled(d.cfg.Period*31/32) // ends before the next turn
	d.probes = append(d.probes, probe{
		node: node, seq: d.seq - 1, began: d.now, due: d.now, end: d.now + timeout, asked: -1, round: kind == regularProbe,
	})
	d.try(&d.probes[len(d.probes)-1], out)
}

// try sends the next messages of a probe, and sets the time of the next try. The first try sends a ping, and later ones
// repeat it. After a quarter of a Period, a try also sends PingReqs, which ask other members (the helpers) to ping the
// node. If there is no link to the node, try dials, and relies on the helpers.
func (d *Detector) try(p *probe, out *Output) {
	quarter := d.scaled(d.cfg.Period / 4)

	// Without a link, dial the node and ask the helpers, but only once. If the dial succeeds, [Detector.Up] calls try
	// again, which then sends the first ping.
	peer := d.peers.byNode[p.node]
	if peer == nil || !peer.linked {
		if neverAsked := p.asked < 0; neverAsked {
			out.Dials = append(out.Dials, p.node)
			p.asked = d.sendPingReqs(p, out)
		}
		p.due = min(d.now+quarter, p.end)
		return
	}

	d.sendPing(p, out)

	// Schedule the next try. The helpers are asked only in the second and third quarters of a Period after the
	// probe began, because later replies could miss its end.
	switch {
	case p.pings == 1: // repeat the first ping once its ack is overdue
		p.due = d.now + d.timeout(peer)
	case d.now < p.began+quarter: // the ping has been repeated, but it is too early for the helpers
		p.due = p.began + quarter
	default:
		if d.now < p.began+3*quarter {
			p.asked = max(p.asked, 0) + d.sendPingReqs(p, out)
		}
		p.due = min(d.now+quarter, p.end)
	}
}

// sendPing sends the next ping of a probe. If the node is not listed as alive, the ping carries its record, so that the
// node can refute it.
func (d *Detector) sendPing(p *probe, out *Output) {
	// The first ping has its own sequence number, so that its ack gives an unambiguous round-trip time.
	seq := p.seq
	if p.pings > 0 {
		seq++
	}
	out.Sends = append(out.Sends, Send{p.node, &Ping{Seq: seq, Round: d.count(), Recs: d.refutable(p.node)}})
	p.pings++
}

// timeout returns the delay before a ping is repeated: three times the peer's round-trip time,
// or the average over all peers if that is unknown.
func (d *Detector) timeout(p *peer) time.Duration {
	srtt := p.srtt
	if srtt == 0 {
		srtt = d.srtt
	}
	if srtt == 0 {
		srtt = d.cfg.Period
	}
	return d.scaled(min(max(3*srtt, d.cfg.Period/20), d.cfg.Period/2))
}

// measure adds a round-trip sample to the peer's average and to the overall one.
func (d *Detector) measure(p *peer, rtt time.Duration) {
	rtt = max(rtt, time.Nanosecond) // a coarse clock measures 0, which would mean unknown
	for _, srtt := range []*time.Duration{&p.srtt, &d.srtt} {
		if *srtt == 0 {
			*srtt = rtt
		}
		*srtt += (rtt - *srtt) / 8
	}
}

// refutable returns a node's record unless it is alive, so that the node can refute it.
func (d *Detector) refutable(node string) []*Rec {
	if r, ok := d.recs.Get(node); ok && r.Status != Alive {
		return []*Rec{r}
	}
	return nil
}

// sendRecord pings a linked node with a record of its ID, so that it refutes a suspicion or
// supersedes an earlier run. The ack is not awaited.
func (d *Detector) sendRecord(node string, r *Rec, out *Output) {
	if p := d.peers.byNode[node]; p != nil && p.linked {
		d.seq++
		out.Sends = append(out.Sends, Send{node, &Ping{Seq: d.seq, Round: d.count(), Recs: []*Rec{r}}})
	}
}

// correct sends a node a record of its ID that is newer than its own, so that it supersedes
// it. It does so at most once a Period, because a process that has yielded its ID never will.
func (d *Detector) correct(r *Rec, out *Output) {
	if p := d.peers.byNode[r.Node]; p != nil && (p.corrected == 0 || d.now >= p.corrected+d.cfg.Period) {
		p.corrected = d.now
		d.sendRecord(r.Node, r, out)
	}
}

// sendPingReqs asks up to helpersMax linked members to ping the target of p, and returns the number that it has asked.
// It prefers helpers in distinct zones, whose paths to the target are less likely to fail together.
func (d *Detector) sendPingReqs(p *probe, out *Output) int {
	var zones [helpersMax]string // of the helpers that were asked
	var spare [helpersMax]string // helpers that add no zone, and are asked only if too few others exist
	asked, spares := 0, 0
	send := func(to string) {
		out.Sends = append(out.Sends, Send{to, &PingReq{Seq: p.seq + 1, Target: p.node}})
		asked++
	}

	// d.peers.turns lists the monitored peers that are not down. Scan it from a random peer, to spread the work. The
	// scan is bounded, so that its cost does not grow with the cluster.
	n := len(d.peers.turns)
	from := d.rng.IntN(max(n, 1))
	for i := 0; i < min(n, 8*helpersMax) && asked < helpersMax; i++ {
		helper := d.peers.turns[(from+i)%n]
		r, ok := d.recs.Get(helper.node)
		canHelp := helper.linked && helper.node != p.node && ok && r.Status == Alive
		switch {
		case !canHelp:
		case r.Zone != "" && !slices.Contains(zones[:asked], r.Zone):
			zones[asked] = r.Zone
			send(helper.node)
		case spares < helpersMax:
			spare[spares] = helper.node
			spares++
		}
	}

	// Fill the remaining places with helpers that add no zone.
	for i := 0; i < spares && asked < helpersMax; i++ {
		send(spare[i])
	}
	return asked
}

// tickProbes retries or fails the probes that are due.
func (d *Detector) tickProbes(out *Output) {
	for i := 0; i < len(d.probes); i++ {
		p := &d.probes[i]
		switch {
		case p.due > d.now:
		case p.end > d.now:
			d.try(p, out)
		default:
			failed := *p
			d.probes = slices.Delete(d.probes, i, i+1)
			i--
			d.probeFailed(failed, out)
		}
	}
}

// probeFailed handles a probe that has timed out: it accuses the node if this member can trust
// the result. If no helper replied either, it also raises the local health multiplier.
func (d *Detector) probeFailed(p probe, out *Output) {
	if p.heard == 0 {
		d.adjustHealth(1)
	}
	peer := d.peers.byNode[p.node]
	if peer == nil || !peer.watched || d.status(p.node) >= Down {
		return
	}
	if peer.failures == 0 {
		peer.failing = d.now
	}
	peer.failures = min(peer.failures+1, 100)
	if d.trustsProbes() && !d.Overloaded() || d.elapsed(peer.failing, suppressMax) {
		d.accuse(p.node, false, out)
	}
	if s := d.suspicions[p.node]; s == nil || s.accuserIndex(d.self.Node) >= 0 {
		d.probe(p.node, extraProbe, out) // until it answers, or is down
	}
}

// probeOf returns the index of the probe with the given sequence number, or -1.
func (d *Detector) probeOf(seq uint32) int {
	return slices.IndexFunc(d.probes, func(p probe) bool { return seq-p.seq < 2 })
}

// handleAck completes a probe, with a direct ack or one that a helper has relayed.
func (d *Detector) handleAck(from string, m *Ack, out *Output) {
	// Any ack synchronizes the round clock. It also shows that this member is not cut off, so reset the two measures of
	// isolation: the time since the last ack, and the stalls since then. See isolation.go.
	d.align(m.Round)
	d.answered, d.stalls = d.now, 0
	i := d.probeOf(m.Seq)
	if i < 0 { // it may answer a ping that this member sent as a helper
		d.forwardAck(from, m, out)
		d.learnAll(m.Recs, out)
		return
	}

	p := d.probes[i]
	d.probes = slices.Delete(d.probes, i, i+1)

	// A completed probe improves the local health. m.Reach tells whether the probed node can reach this member.
	d.heal()
	d.noteReach(m.Reach)

	switch peer := d.peers.byNode[p.node]; {
	case peer == nil:
	case from == p.node: // a direct ack
		// astray counts the probes in a row that were answered only through helpers, and failures the unanswered ones.
		peer.astray, peer.failures = 0, 0
		if p.seq == m.Seq { // the ack of a repeated ping would give a false round-trip time
			d.measure(peer, d.now-p.began)
		}
	default:
		d.noteIndirectAck(peer, out)
	}
	d.learnAll(m.Recs, out) // merges the records that the ack carries
}

// noteIndirectAck records that a helper has relayed the ack of a peer. That shows that the peer is alive, but not that
// the direct path works.
func (d *Detector) noteIndirectAck(p *peer, out *Output) {
	p.failures = 0
	p.astray = min(p.astray+1, 100) // counts the indirect acks in a row
	p.strayed = d.now
	if p.linked {
		out.Dials = append(out.Dials, p.node) // the link may be dead
	}
}

// handleNack records that a helper is reachable, although the target did not answer it.
func (d *Detector) handleNack(m *Nack) {
	if i := d.probeOf(m.Seq); i >= 0 {
		d.probes[i].heard = min(d.probes[i].heard+1, d.probes[i].asked)
	}
}
