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
	features    message.Features // from its last Hello or Meet
	epoch       uint64           // the epoch that it last stated
	toldEpoch   uint64           // the epoch that this node last sent it, because the two differed
	toldEpochAt time.Time        // when toldEpoch was sent

	welcomed bool // it was sent the tables in a Welcome on this link
	foreign  bool // a Foreign event was emitted for it on this link
	drifts   bool // a Drifted event was emitted for it, and no InTime since
}

// assumedFeatures are those of a peer that has not stated any yet.
const assumedFeatures = message.FeatureEpochs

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

// peers holds the nodes to which this node has, or wants, a link.
type peers struct {
	list    []*Peer // ascending by ID
	last    *Peer   // caches the result of get, which one message calls many times
	up      int
	opening int // number of dials in flight
}

func (p *peers) search(id string) (int, bool) {
	return slices.BinarySearchFunc(p.list, id, func(p *Peer, id string) int { return strings.Compare(p.ID, id) })
}

// get returns the peer with the given ID, or nil.
func (p *peers) get(id string) *Peer {
	if p.last == nil || p.last.ID != id {
		i, ok := p.search(id)
		if !ok {
			return nil
		}
		p.last = p.list[i]
	}
	return p.last
}

// make returns the peer with the given ID, and creates it if necessary.
func (p *peers) make(id string) *Peer {
	i, ok := p.search(id)
	if !ok {
		p.list = slices.Insert(p.list, i, &Peer{ID: id, features: assumedFeatures})
	}
	return p.list[i]
}

// forget deletes a peer unless it is linked, wanted or kept.
func (p *peers) forget(id string) {
	if i, ok := p.search(id); ok && !p.list[i].Up() && p.list[i].intent == idle {
		p.list = slices.Delete(p.list, i, i+1)
		p.last = nil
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
