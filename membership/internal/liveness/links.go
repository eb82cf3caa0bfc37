package liveness

import "time"

// redialsMax is how often a node is dialed again whose link ended hard, and that then
// neither answered nor refused: a process that is about to end may still take a
// connection and drop it.
const redialsMax = 4

// Up says that there is a link to a node now.
func (d *Detector) Up(now time.Time, node string, out *Output) {
	d.wake(now)
	p := d.peers.get(node)
	p.linked, p.broke, p.refused = true, false, false
	if r, ok := d.recs.Get(node); ok && r.Status != Alive {
		d.tell(node, r, out)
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

// Broke says that the link to a node is gone. It went hard if the other end closed
// or reset it without a farewell, as the system does for a process that died.
func (d *Detector) Broke(now time.Time, node string, hard bool, out *Output) {
	d.wake(now)
	p := d.peers.byNode[node]
	if p == nil {
		return
	}
	p.linked = false
	if !p.watched || d.status(node) >= Down {
		d.peers.forget(p)
		return
	}
	p.broke, p.redials = hard, 0
	if hard {
		out.Dials = append(out.Dials, node)
	} else if !d.probing(node) {
		d.probe(node, false, out)
	}
}

// Unreachable says that a node could not be dialed; refused, that its machine is
// there and nobody listens. After a link that broke hard, that is hard evidence.
func (d *Detector) Unreachable(now time.Time, node string, refused bool, out *Output) {
	d.wake(now)
	p := d.peers.byNode[node]
	if p == nil || !p.watched || p.linked || d.status(node) >= Down {
		return
	}
	if !refused || !p.broke {
		if p.broke && p.redials < redialsMax {
			p.redials++
			d.timers.add(d.now+d.cfg.Period/40, redial, node)
		}
		// Others may have a link. If they do, this member dials again at its own pace: a
		// probe for each attempt would be the next attempt.
		if !d.probing(node) && (p.sought == 0 || d.now >= p.sought+d.cfg.Period) {
			p.sought = d.now
			d.probe(node, false, out)
		}
		return
	}
	p.broke, p.refused = false, true
	// The first few speak at once, others in turn and only if it is needed.
	if turn := time.Duration(d.rank(node)/d.quorum()) * (d.cfg.Period / 40); turn > 0 {
		d.timers.add(d.now+turn, speak, node)
	} else {
		d.speak(node, out)
	}
}

// speak says that this member has hard evidence, unless the node is down by now or
// came back.
func (d *Detector) speak(node string, out *Output) {
	p := d.peers.byNode[node]
	if _, ok := d.recs.Get(node); !ok || p == nil || !p.refused || d.status(node) >= Down {
		return
	}
	if d.now >= d.muted {
		d.accuse(node, true, out)
	}
	if s := d.suspicions[node]; d.status(node) < Down && (s == nil || s.lacks(Accusation{From: d.self.Node, Hard: true})) {
		d.timers.add(d.now+d.cfg.Period/4, speak, node) // it has to keep still for now
	}
}

// convicted marks a node as down if enough members say that they have hard evidence.
// All others hear the same and conclude the same, so nobody is told.
func (d *Detector) convicted(r *Rec, s *suspicion, out *Output) bool {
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
