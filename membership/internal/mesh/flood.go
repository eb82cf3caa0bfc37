package mesh

import (
	"slices"
	"time"
)

// Circles is the largest number of successors that a node has.
const Circles = circles

// newcomerFor is the number of Periods for which a member that joined or returned receives
// floods on any link. It covers the time that its links to its neighbors take to open.
const newcomerFor = linkDelayMax + 2

// FloodLinks returns the peers to which a flood goes. A flood is gossip that every member forwards.
//
// In a full mesh, the result is every linked member. A large ring has a sparse mesh, in which each node keeps links to
// only a few neighbors. The result is then normally the neighbors, the former neighbors whose links are still open, and
// the members that have just joined or returned (newcomers). It omits the links that calls and indirect probes have
// opened, of which there may be one to every member.
//
// The neighbors include the node's successor on each of several circles that order all members. If successors is
// positive and that many successors are linked, the other neighbors are omitted too. Every member still receives one
// copy along each of those circles.
func (m *Mesh) FloodLinks(now time.Time, successors int) []*Peer {
	// A full mesh floods on every link to a member. So does a node that is linked to at most half of its neighbors,
	// because those few links may not spread the flood. p.Member reports whether p is non-nil, is linked, and has
	// stated that it is in this ring.
	wanted, linked := m.countNeighbors()
	if !m.around.sparse || 2*linked <= wanted {
		return slices.DeleteFunc(slices.Clone(m.peers.list), func(p *Peer) bool { return !p.Member() })
	}

	// m.around.next lists the node's successors. Choose those that are linked, up to the requested number.
	chosen := make([]string, 0, Circles)
	for _, id := range m.around.next {
		if p := m.peers.get(id); len(chosen) < successors && p.Member() {
			chosen = append(chosen, id)
		}
	}
	onlySuccessors := successors > 0 && len(chosen) == successors

	omit := func(p *Peer) bool {
		switch {
		case !p.Member():
			return true
		case m.isNewcomer(now, p):
			return false
		case onlySuccessors:
			return !slices.Contains(chosen, p.ID)
		}

		// A wanted peer is a neighbor. A kept peer that is not wanted is a former neighbor.
		return !p.wanted() && !p.kept()
	}

	// peers.active is the short list of peers that includes the neighbors, the former neighbors and the newcomers.
	return slices.DeleteFunc(slices.Clone(m.peers.active), omit)
}

// countNeighbors returns the number of neighbors, which are the wanted peers, and how many of them are linked members.
func (m *Mesh) countNeighbors() (wanted, linked int) {
	for _, p := range m.peers.active {
		if !p.wanted() {
			continue
		}
		wanted++
		if p.Member() {
			linked++
		}
	}
	return wanted, linked
}

// arrived notes that a member has joined or returned, if there is a link to it.
func (m *Mesh) arrived(now time.Time, id string) {
	if p := m.peers.get(id); p.Up() {
		p.arrived = now
		m.peers.active.add(p)
	}
}

// isNewcomer reports whether a peer has arrived within the last newcomerFor Periods.
func (m *Mesh) isNewcomer(now time.Time, p *Peer) bool {
	return now.Before(p.arrived.Add(newcomerFor * m.cfg.Period))
}
