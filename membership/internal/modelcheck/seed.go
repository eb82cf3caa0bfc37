package modelcheck

import (
	"github.com/clusterluck/clusterluck/membership/internal/admission"
	"github.com/clusterluck/clusterluck/membership/internal/placement"
)

// seed is the only seed in a seeded scope.
const seed = 0

// arrivals holds the arrival by each kind of message. In a seeded scope, only a returning node asks.
var arrivals = [kindsCount]admission.Arrival{rejoining: admission.AsSeed, rejoined: admission.BySearch, welcome: admission.ByReturn}

func (w *world) staysOut(i uint8) bool { return w.alone(i) && w.s.node[i].staysOut }

// seek sends the automatic Meet of a node's seed search. A seed that stays out refers it to the
// third node, if that is a member.
func (w *world) seek(i uint8) {
	if !w.seeded || i == seed || w.staysOut(i) {
		return
	}
	to := uint8(seed)
	if third := nodes - i; w.staysOut(seed) && !w.alone(third) {
		to = third
	}

	n := &w.s.node[i]
	ringIDs := n.ringIDs
	if w.alone(i) {
		if n.fresh == 0 {
			n.fresh = w.newRingID()
		}
		ringIDs = n.fresh
	}
	w.send(packet{rejoining, i, to, ringIDs, n.table[i], n.table[to]})
}

// stopServing executes the verdict on a node that learns from a Meet that another ring has put it out.
func (w *world) stopServing(i uint8, in admission.Invitation, action admission.Action) {
	switch n, exit := &w.s.node[i], w.factsOf(i).StrayExit(in); {
	case !w.seeded:
	case action == admission.StayOut:
		n.staysOut, w.changed = true, true
	case exit != nil:
		w.take(i, w.entry(exit))
	default:
		w.write(i, i, n.table[i], 0, placement.Evicted)
	}
}

// united checks that every node of a seeded scope is in the ring of each member, or stays out.
func (w *world) united() {
	for i := range uint8(nodes) {
		for j := range uint8(nodes) {
			if w.seeded && !w.alone(i) && !w.staysOut(j) && !w.lists(i, j) {
				w.flaw("%s serves outside the ring of %s, although they have the same seed", keyName(j), keyName(i))
			}
		}
	}
}
