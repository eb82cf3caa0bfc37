package core

import (
	"fmt"
	"slices"
	"time"

	"github.com/clusterluck/clusterluck/membership/internal/liveness"
	"github.com/clusterluck/clusterluck/membership/internal/merkle"
	"github.com/clusterluck/clusterluck/membership/internal/placement"
)

// orders is the number of circles on which a member of a large ring has two
// neighbours. Two neighbours on each of a few circles of random order make a graph
// in which news reaches everybody in few steps, and which stays whole when many
// members die.
const orders = 4

// neighbours are the members that a node has links to when there are too many for
// a link to each.
type neighbours struct {
	sparse bool
	next   [orders]string // the member after this node in each order
	prev   [orders]string // and the one before
	ahead  [orders]uint64 // how far next is from this node
	behind [orders]uint64 // and prev
}

// position returns where an id is in an order, of its place and the number of the order.
func position(place uint64, order int) uint64 {
	return merkle.Mix(place + uint64(order+1)*0x9e3779b97f4a7c15)
}

func (a *neighbours) has(id string) bool {
	for i := range orders {
		if a.next[i] == id || a.prev[i] == id {
			return true
		}
	}
	return false
}

// seen reports whether anybody has heard of a node since it was put into the ring.
func (n *Node) seen(id string) bool {
	_, ok := n.det.Records().Get(id)
	return ok
}

// near reports whether this node is to have a link to another: to its neighbours, and
// to members that nobody has heard of and that would be. Those are no neighbours: where
// many were put into the ring before they run, nobody else would be.
func (n *Node) near(id string) bool {
	if n.seen(id) {
		return n.around.has(id)
	}
	at, place := n.positions(), merkle.Place(id)
	for i := range orders {
		d := position(place, i) - at[i]
		if n.around.next[i] == "" || d < n.around.ahead[i] || -d < n.around.behind[i] {
			return true
		}
	}
	return false
}

// invite opens links to members that nobody has heard of: if they run, they do not know
// yet that they are members.
func (n *Node) invite(now time.Time, out *Output) {
	if !n.peers.invite {
		return
	}
	n.peers.invite = false
	others := 0 // entries of no nodes
	for _, key := range [...]string{placement.Config, placement.Keys} {
		if n.entry(key) != nil {
			others++
		}
	}
	for _, ringID := range n.ring.RingIDs { // of which some may be known before their entries are
		if n.entry(fmt.Sprintf("%s%016x", ringIDPrefix, ringID)) != nil {
			others++
		}
	}
	if n.table.Len()-others <= n.det.Records().Len() {
		return // as nearly always: each has a record
	}
	for e := range n.Members() {
		if id := e.Key(); id != n.id && !n.seen(id) && n.near(id) {
			n.want(now, id, out)
		}
	}
}

// inviteSoon has invite look, once those that are heard of a moment later are.
func (n *Node) inviteSoon(now time.Time) {
	n.peers.invite = true
	n.peers.next = earlier(n.peers.next, now.Add(n.cfg.Period/4))
}

// consider makes a member that came, or came back, a neighbour if it is a nearer
// one. If there are too many members by now for links to all, it begins with that.
func (n *Node) consider(now time.Time, id string, out *Output) {
	if !n.around.sparse {
		n.around.sparse = true
		n.rearrange(now, "", out)
		return
	}
	if !n.seen(id) {
		n.inviteSoon(now)
		return
	}
	before := n.around
	n.offer(n.positions(), id)
	n.relink(now, before, out)
}

// positions returns where this node is in each order.
func (n *Node) positions() (at [orders]uint64) {
	place := merkle.Place(n.id)
	for i := range at {
		at[i] = position(place, i)
	}
	return at
}

// offer puts a member among the neighbours where it is nearer than who is there, to
// this node at the given positions.
func (n *Node) offer(at [orders]uint64, id string) {
	a, place := &n.around, merkle.Place(id)
	for i := range orders {
		d := position(place, i) - at[i]
		up, down := a.next[i] == "" || d < a.ahead[i], a.prev[i] == "" || -d < a.behind[i]
		if !up && !down {
			continue
		}
		if r, ok := n.det.Records().Get(id); !ok || r.Status >= liveness.Down || slices.Contains(n.elsewhere, id) {
			return
		}
		if up {
			a.next[i], a.ahead[i] = id, d
		}
		if down {
			a.prev[i], a.behind[i] = id, -d
		}
	}
}

// rearrange finds the neighbours anew after a member was lost, if it was one of
// them, or considers it, if it came back. It costs O(members). With far fewer
// members than there may be links, everybody gets a link to everybody again.
func (n *Node) rearrange(now time.Time, id string, out *Output) {
	if e := n.entry(id); id != "" && e.Present(n.settings.Policy) && !n.absent.has(id) && !slices.Contains(n.elsewhere, id) {
		n.consider(now, id, out)
		return
	}
	if n.members <= n.cfg.MeshLimit*9/10 {
		n.around = neighbours{}
		n.wantAll(now, out)
		return
	}
	if id != "" && !n.around.has(id) {
		return
	}
	before := n.around
	n.around = neighbours{sparse: true}
	at := n.positions()
	for e := range n.Members() {
		if key := e.Key(); key != n.id {
			n.offer(at, key)
		}
	}
	n.inviteSoon(now)
	n.relink(now, before, out)
}

// wantAll has a link opened to every member.
func (n *Node) wantAll(now time.Time, out *Output) {
	for e := range n.Members() {
		if e.Key() != n.id {
			n.want(now, e.Key(), out)
		}
	}
}

// relink opens links to new neighbours and closes those to old ones, but not to one
// that this node is meeting: what the two have to say goes over it.
func (n *Node) relink(now time.Time, before neighbours, out *Output) {
	if n.around == before {
		return
	}
	for i := range orders {
		for _, id := range [...]string{n.around.next[i], n.around.prev[i]} {
			if id != "" {
				n.want(now, id, out)
			}
		}
	}
	for _, p := range slices.Clone(n.peers.list) {
		if p.wanted && !n.near(p.id) && !n.meeting(p.id) {
			n.unwant(now, p.id)
		}
	}
}
