package keys

import (
	"maps"

	"github.com/clusterluck/clusterluck/hashring"
	"github.com/clusterluck/clusterluck/membership/entity/internal/route"
)

// maxUnsettledRings bounds barrier.rings. After so many changes without a settlement, all new keys
// wait for the next one.
const maxUnsettledRings = 32

// A barrier knows the keys that no other host can hold: those that this one has owned ever since it
// last settled.
type barrier struct {
	self string

	// generation counts the changes of the epoch and of drains. Two equal readings prove that no
	// state has moved to or through the host in between.
	generation uint64
	drains     map[string]string // the last drain of each peer

	// rings holds the ring at the last settlement and every ring since. The host may create a key
	// that it owns in all of them.
	rings []*hashring.Snapshot

	// busy, if not nil, holds the only keys that the host may not create in this epoch.
	busy map[string]bool
}

// settled reports whether the host has gained no key since it last settled.
func (b *barrier) settled() bool { return len(b.rings) == 1 }

// passed reports whether no other host can hold key, which this one owns.
func (b *barrier) passed(key string) bool {
	if b.busy != nil && !b.busy[key] {
		return true
	}
	for _, ring := range b.rings {
		if owner, _ := ring.Owner(key); owner != b.self {
			return false
		}
	}
	return len(b.rings) > 0
}

// follow restricts the settled keys to those that the host owns in a new placement.
func (b *barrier) follow(old, p *route.Placement) {
	b.generation++
	b.busy = nil
	// A drain that is forgotten and then repeated only counts as another change.
	maps.DeleteFunc(b.drains, func(id, _ string) bool { return p.Peers[id] == "" })
	joined := old.Alone && !p.Alone || p.JoinedOlderRing(old) // no survey has covered the other members
	switch {
	case len(b.rings) == 0: // no key is settled, so there is nothing to restrict
	case joined || !p.Ring.Has(b.self) || len(b.rings) == maxUnsettledRings:
		b.rings = nil // every new key waits for the next settlement
	case b.settled() && !gains(b.self, b.rings[0], p.Ring):
		b.rings[0] = p.Ring // a host that only loses keys stays settled
	case p.Ring != old.Ring:
		b.rings = append(b.rings, p.Ring)
	}
}

// noteDrain records that a peer is completing a drain. A host that starts after one round of a
// survey and stops before the next would otherwise go unnoticed, although states may have passed
// through it.
func (b *barrier) noteDrain(peer, drain string) {
	if drain != "" && drain != b.drains[peer] {
		b.drains[peer] = drain
		b.generation++
	}
}

// gains reports whether node id may own a key in after that it does not own in before. It cannot
// unless it gains points or another node loses some.
func gains(id string, before, after *hashring.Snapshot) bool {
	for was := range before.Nodes() {
		now, _ := after.Get(was.ID)
		if was.ID == id && now.Weight > was.Weight || was.ID != id && now.Weight < was.Weight {
			return true
		}
	}
	return before.Options() != after.Options()
}
