package sim

import (
	"fmt"
	"math/rand/v2"

	"github.com/clusterluck/clusterluck/membership/internal/sim/world"
)

// drawZones gives the hosts of every third plan one of three zones. No command names a zone, so an
// inserted node has to declare its own.
func drawZones(p *Plan) {
	if p.Seed%3 != 2 {
		return
	}
	d := drawer{rand.New(rand.NewPCG(p.Seed, 0x7a6f6e65))}
	for i := range p.Hosts {
		p.Hosts[i].Zone = fmt.Sprint("z", d.IntN(3))
	}
}

// checkZones checks that each member of an idle cluster is in its configured zone (I29).
func (r *Run) checkZones() {
	for _, h := range r.members() {
		n := r.views[h.Index].node
		own, _ := n.Entries().Get(h.Node)
		_, op := own.Winner(n.Settings().Policy)
		if want := r.plan.Hosts[h.Index].Zone; op.Zone() != want && !r.mayLoseZone(h) {
			r.fail(KeepsZone, "%s is in the zone %q, want %q", h.Node, op.Zone(), want)
		}
	}
}

// mayLoseZone reports whether a fault may have destroyed the node's declaration. The next process then
// looks like the restart of a member that has served without a zone, and must leave the ring as it is.
func (r *Run) mayLoseZone(h *world.Host) bool {
	return h.Boots() > 1 || r.hadDuplicate(h)
}
