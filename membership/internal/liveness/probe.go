package liveness

import (
	"math"
	"slices"
	"time"
)

const (
	helpersMax = 3  // members that are asked to probe a node that does not answer
	slackMax   = 3  // times that a node which often came back gets longer than others to answer
	turnMax    = 4  // probes in one turn
	probesMax  = 64 // probes at a time; many only after many nodes were accused
)

// A probe is a question that a node has not answered yet. It goes to the node, once
// more after a round trip's time and so on, and to others that may reach it.
type probe struct {
	node  string
	seq   uint32  // of the first ping; that of the others is one more
	pings int     // that were sent
	began instant // when the first was
	due   instant // when to try again
	end   instant // when to give up
	asked int     // others that were asked; -1 before that
	heard int     // and answered, be it that they got no answer either
	grace bool    // end was postponed, because a message of the node arrived
	round bool    // the node was probed in its turn, not because it is suspected
}

// nextTurn probes the next of those that are watched, unless the last did not answer
// yet: a member in bad health gives others more time, and asks less.
func (d *Detector) nextTurn(out *Output) {
	if n := len(d.peers.fallen); n > 0 {
		// Its link may be up, if the network was cut and is not any more.
		node := d.peers.fallen[d.rng.IntN(n)].node
		r, _ := d.recs.Get(node)
		d.tell(node, r, out)
	}
	if slices.ContainsFunc(d.probes, func(p probe) bool { return p.round }) {
		return
	}
	// The turn of a suspect is taken over, for nobody else may: of many that fall
	// silent at once most would be found late.
	for times := range turnMax {
		p := d.peers.next(d.place, d.count()/steps, times+1)
		if p == nil {
			return
		}
		if !d.probing(p.node) {
			d.probe(p.node, true, out)
		}
		if d.status(p.node) == Alive {
			return
		}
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

// probe begins to ask a node whether it is there.
func (d *Detector) probe(node string, round bool, out *Output) {
	if len(d.probes) >= probesMax {
		return
	}
	d.seq += 2
	// A node that has repeatedly refuted suspicions is slow, not dead.
	slack := time.Duration(1 + min(math.Round(d.penalty(node)), slackMax))
	patience := slack * d.scaled(d.cfg.Period*31/32) // so that it is over before the next turn
	d.probes = append(d.probes, probe{
		node: node, seq: d.seq - 1, began: d.now, due: d.now, end: d.now + patience, asked: -1, round: round,
	})
	d.try(&d.probes[len(d.probes)-1], out)
}

// try sends what a probe has to send now: a ping, a second one where the answer is
// late, and later on requests to others too. A node without a link is left to those
// that have one.
func (d *Detector) try(p *probe, out *Output) {
	quarter := d.scaled(d.cfg.Period / 4)
	peer := d.peers.byNode[p.node]
	if peer == nil || !peer.linked {
		if p.asked < 0 {
			out.Dials = append(out.Dials, p.node)
			p.asked = d.ask(p, out)
		}
		p.due = min(d.now+quarter, p.end)
		return
	}
	out.Sends = append(out.Sends, Send{p.node, &Ping{Seq: p.seq + uint32(min(p.pings, 1)), Round: d.count(), Recs: d.refutable(p.node)}})
	p.pings++
	switch {
	case p.pings == 1:
		p.due = d.now + d.timeout(peer)
	case d.now < p.began+quarter:
		p.due = p.began + quarter
	default:
		if d.now < p.began+3*quarter {
			p.asked = max(p.asked, 0) + d.ask(p, out)
		}
		p.due = min(d.now+quarter, p.end)
	}
}

// timeout returns how long a ping may take before it is sent again: three round trips
// to the node, or to others as long as it has not answered yet.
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

// measure takes note of a round trip.
func (d *Detector) measure(p *peer, rtt time.Duration) {
	for _, srtt := range []*time.Duration{&p.srtt, &d.srtt} {
		if *srtt == 0 {
			*srtt = rtt
		}
		*srtt += (rtt - *srtt) / 8
	}
}

// refutable returns the record of a node for the node to see, if it has reason to
// object to it.
func (d *Detector) refutable(node string) []*Rec {
	if r, ok := d.recs.Get(node); ok && r.Status != Alive {
		return []*Rec{r}
	}
	return nil
}

// tell shows a node a record of it, if there is a link: so that it objects, or goes
// above a former self. Its answer is not waited for.
func (d *Detector) tell(node string, r *Rec, out *Output) {
	if p := d.peers.byNode[node]; p != nil && p.linked {
		d.seq++
		out.Sends = append(out.Sends, Send{node, &Ping{Seq: d.seq, Round: d.count(), Recs: []*Rec{r}}})
	}
}

// correct tells a node that it is below another record of its id, so that it goes above
// it. A node that does not, because it yields the id, is told once a Period and not
// whenever it says something.
func (d *Detector) correct(r *Rec, out *Output) {
	if p := d.peers.byNode[r.Node]; p != nil && (p.corrected == 0 || d.now >= p.corrected+d.cfg.Period) {
		p.corrected = d.now
		d.tell(r.Node, r, out)
	}
}

// ask requests others to probe a node too, and returns how many. It looks for
// members of different zones among some that are linked, from a random one on.
func (d *Detector) ask(p *probe, out *Output) int {
	var zones [helpersMax]string
	var spare [helpersMax]string
	asked, spared := 0, 0
	send := func(to string) {
		out.Sends = append(out.Sends, Send{to, &PingReq{Seq: p.seq + 1, Target: p.node}})
		asked++
	}
	n := len(d.peers.turns)
	from := d.rng.IntN(max(n, 1))
	for i := 0; i < min(n, 8*helpersMax) && asked < helpersMax; i++ {
		helper := d.peers.turns[(from+i)%n]
		r, ok := d.recs.Get(helper.node)
		switch {
		case !helper.linked || helper.node == p.node || !ok || r.Status != Alive:
		case r.Zone != "" && !slices.Contains(zones[:asked], r.Zone):
			zones[asked] = r.Zone
			send(helper.node)
		case spared < helpersMax:
			spare[spared] = helper.node
			spared++
		}
	}
	for i := 0; i < spared && asked < helpersMax; i++ {
		send(spare[i])
	}
	return asked
}

// tickProbes goes on with the probes that are due.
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
			d.unanswered(failed, out)
		}
	}
}

// unanswered draws the conclusion from a probe without an answer. If others that
// were asked said nothing in time either, that speaks against this member.
func (d *Detector) unanswered(p probe, out *Output) {
	if p.heard == 0 {
		d.ail(1)
	}
	peer := d.peers.byNode[p.node]
	if peer == nil || !peer.watched || d.status(p.node) >= Down {
		return
	}
	if peer.failures == 0 {
		peer.failing = d.now
	}
	peer.failures = min(peer.failures+1, 100)
	if d.sound() && !d.Overloaded() || d.elapsed(peer.failing, suppressMax) {
		d.accuse(p.node, false, out)
	}
	if s := d.suspicions[p.node]; s == nil || s.said(d.self.Node) >= 0 {
		d.probe(p.node, false, out) // until it answers, or is down
	}
}

// probeOf returns the index of the probe that an answer belongs to, -1 if there is none.
func (d *Detector) probeOf(seq uint32) int {
	return slices.IndexFunc(d.probes, func(p probe) bool { return seq-p.seq < 2 })
}

// handleAck takes an answer, of the node itself or of another that reached it.
func (d *Detector) handleAck(from string, m *Ack, out *Output) {
	d.align(m.Round)
	d.answered, d.stalls = d.now, 0
	i := d.probeOf(m.Seq)
	if i < 0 {
		d.forwardAck(from, m, out)
		d.learnAll(m.Recs, out)
		return
	}
	p := d.probes[i]
	d.probes = slices.Delete(d.probes, i, i+1)
	d.heal()
	d.noteReach(m.Reach)
	if peer := d.peers.byNode[p.node]; peer != nil && p.node == from {
		peer.astray, peer.failures = 0, 0
		if p.seq == m.Seq {
			d.measure(peer, d.now-p.began)
		}
	} else if peer != nil {
		peer.astray, peer.strayed, peer.failures = min(peer.astray+1, 100), d.now, 0
		if peer.linked {
			out.Dials = append(out.Dials, p.node) // the link may be dead
		}
	}
	d.learnAll(m.Recs, out)
}

// handleNack notes that another is there, though the node that it was asked about did
// not answer it.
func (d *Detector) handleNack(m *Nack) {
	if i := d.probeOf(m.Seq); i >= 0 {
		d.probes[i].heard = min(d.probes[i].heard+1, d.probes[i].asked)
	}
}
