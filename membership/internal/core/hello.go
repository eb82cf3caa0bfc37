package core

import "time"

// A link has agreement once the peer has shown that it exchanges tables with this node, and is
// alive by its record. From then on probes and anti-entropy repair every difference. Before
// that nothing else is certain to run, so the Hello is repeated, whatever the cause.

// repeatHellos greets the peers of the wanted links that lack agreement. Every tick calls it.
func (n *Node) repeatHellos(now time.Time, out *Output) {
	for _, p := range n.peers.list {
		if p.wanted && p.up && (p.unidentified || !p.agreed) {
			n.repeatHello(now, p, false, out)
			n.peers.next = earlier(n.peers.next, p.greeted.Add(p.helloBackoff))
		}
	}
}

// agree notes that a peer has sent an equal digest, or entries that this node has admitted.
func (n *Node) agree(now time.Time, id string) {
	p := n.peers.get(id)
	if p == nil || p.agreed || !n.seen(id) || n.absent.has(id) {
		return
	}
	p.agreed, p.matched, p.forked = true, false, false
	p.greeted, p.helloBackoff = now, n.cfg.Period
}

// disagree notes that the link to a node, if there is one, has lost its agreement.
func (n *Node) disagree(id string) {
	if p := n.peers.get(id); p != nil {
		p.agreed = false
	}
}

// repeatHello repeats the Hello to a peer, with exponential backoff. If the peer is alone and listed,
// it repeats the Welcome instead.
func (n *Node) repeatHello(now time.Time, p *peer, alone bool, out *Output) {
	if now.Before(p.greeted.Add(p.helloBackoff)) {
		return
	}
	p.greeted, p.helloBackoff = now, min(2*p.helloBackoff+n.cfg.Period, 60*n.cfg.Period)
	if alone && !n.Alone() {
		n.welcomeIfListed(p.id, out)
	} else {
		n.greet(p.id, out)
	}
}

// greet sends a Hello.
func (n *Node) greet(to string, out *Output) {
	n.send(to, &Hello{
		Ring: n.ring, Self: n.entry(n.id), Rec: n.det.Self(), Digest: n.Digest(), Roster: n.memberSample(), Features: features,
	}, out)
}
