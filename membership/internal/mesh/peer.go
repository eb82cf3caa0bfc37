package mesh

import (
	"slices"
	"strings"
	"time"

	"github.com/clusterluck/clusterluck/membership/internal/message"
)

// A linkState is the progress of the connection to a peer.
//
//	unlinked -> dialing          the first dial of a wanted link starts
//	dialing  -> unlinked         it fails, or the link is dropped
//	any      -> linked           a connection opens, from either side
//	linked   -> greeted          the peer's Hello arrives
//	linked, greeted -> unlinked  the connection ends
type linkState uint8

const (
	unlinked linkState = iota
	dialing
	linked
	greeted
)

// An intent is what this node wants of the link to a peer, and has asked the driver for.
//
//	idle      -> scheduled  the peer becomes a neighbor
//	scheduled -> held       the driver is asked to keep the link, and the peer is probed
//	scheduled -> idle       the peer is no longer a neighbor
//	held      -> released   likewise; the link stays open until membership is stable
//	released  -> held       the peer is a neighbor again
//	released  -> idle       the driver is asked to drop the link
type intent uint8

const (
	idle intent = iota
	scheduled
	held
	released
)

// A trust is how far a peer has shown that it replicates this node's tables. Every new
// connection starts as unproven.
//
//	unproven, forked -> agreed     it is alive, and has sent an equal digest or admitted entries
//	forked           -> unproven   its record shows a new run, or this node accepts an eviction
//	agreed           -> confirmed  its placement hash equals this node's
//	agreed, confirmed -> unproven  it is down, sends NotMember, or shows another epoch
//	any              -> forked     it turns out to be on the other side of a fork
type trust uint8

const (
	unproven trust = iota
	agreed
	confirmed
	forked
)

// A Peer is the far end of a link.
type Peer struct {
	ID string

	// Unidentified is set while the peer is standalone, is in another ring, or has not stated its
	// ring. A stale message can set it, so it suspends the link's trust without ending it.
	Unidentified bool

	// Differs is the peer's last digest if that differed from this node's, and otherwise zero.
	// Package gossip maintains it.
	Differs message.Digest

	link   linkState
	intent intent
	trust  trust

	since        time.Time     // when it last became a neighbor, or ceased to be one
	openAt       time.Time     // when to dial, unless the peer connects first
	arrived      time.Time     // when it joined or returned, if it was linked then
	forkedAt     time.Time     // when its trust became forked
	greetedAt    time.Time     // when it was last sent a Hello, while the link lacks agreement
	helloBackoff time.Duration // the backoff until the next Hello
	timed        time.Time     // when its clock was last checked

	ring        message.Identity // from its last Hello
	forkedIn    message.Identity // this node's ring when it last found the peer forked
	epoch       uint64           // the epoch that it last stated
	toldEpoch   uint64           // the epoch that this node last sent it, because the two differed
	toldEpochAt time.Time        // when toldEpoch was sent

	welcomed bool // it was sent the tables in a Welcome on this link
	foreign  bool // a Foreign event was emitted for it on this link
	drifts   bool // a Drifted event was emitted for it, and no InTime since
}

// Up reports whether there is a connection to the peer, which may be nil.
func (p *Peer) Up() bool { return p != nil && p.link >= linked }

// Member reports whether the peer, which may be nil, is connected and identified.
func (p *Peer) Member() bool { return p.Up() && !p.Unidentified }

// AwaitsHello reports whether the peer, which may be nil, is connected and has sent no Hello.
func (p *Peer) AwaitsHello() bool { return p != nil && p.link == linked }

// NoteHello records a Hello of the peer, with its ring, and reports whether it is the first on the link.
func (p *Peer) NoteHello(ring message.Identity) bool {
	p.ring = ring
	first := p.link != greeted
	if p.Up() {
		p.link = greeted
	}
	return first
}

// wanted reports whether this node should link to the peer and probe it.
func (p *Peer) wanted() bool { return p.intent == scheduled || p.intent == held }

// kept reports whether the driver was asked to keep the link.
func (p *Peer) kept() bool { return p.intent == held || p.intent == released }

// agreed reports whether the link has agreement.
func (p *Peer) agreed() bool { return p.trust == agreed || p.trust == confirmed }

// peers holds the nodes to which this node has, or wants, a link. Calls may open a link to every
// member, so the work for a tick or a message must not scan list.
type peers struct {
	byID    map[string]*Peer
	list    peerList
	active  peerList // includes every peer whose intent is not idle, and every newcomer
	last    *Peer    // caches the result of get, which one message calls many times
	up      int
	opening int // number of dials in flight
}

// get returns the peer with the given ID, or nil.
func (p *peers) get(id string) *Peer {
	if p.last != nil && p.last.ID == id {
		return p.last
	}

	// Most messages come from neighbors, which are in the processor's cache.
	if i, found := p.active.search(id); found {
		p.last = p.active[i]
	} else {
		p.last = p.byID[id]
	}
	return p.last
}

// make returns the peer with the given ID, and creates it if necessary.
func (p *peers) make(id string) *Peer {
	if q := p.get(id); q != nil {
		return q
	}
	if p.byID == nil {
		p.byID = make(map[string]*Peer)
	}
	q := &Peer{ID: id}
	p.byID[id] = q
	p.list.add(q)
	return q
}

// forget deletes a peer unless it is linked, wanted or kept.
func (p *peers) forget(id string) {
	if q := p.get(id); q != nil && !q.Up() && q.intent == idle {
		delete(p.byID, id)
		p.list.remove(q)
		p.active.remove(q)
		p.last = nil
	}
}

// A peerList is a set of peers, in ascending order of ID.
type peerList []*Peer

func (l *peerList) search(id string) (int, bool) {
	return slices.BinarySearchFunc(*l, id, func(p *Peer, id string) int { return strings.Compare(p.ID, id) })
}

func (l *peerList) add(p *Peer) {
	if i, found := l.search(p.ID); !found {
		*l = slices.Insert(*l, i, p)
	}
}

func (l *peerList) remove(p *Peer) {
	if i := slices.Index(*l, p); i >= 0 {
		*l = slices.Delete(*l, i, i+1)
	}
}

// settled records that the dial to q has succeeded or failed, which lets the next one start.
func (m *Mesh) settled(now time.Time, q *Peer) {
	if q.link == dialing {
		q.link = unlinked
		m.peers.opening--
		m.next = now
	}
}
