package sim

import (
	"math/rand/v2"

	"github.com/clusterluck/clusterluck/membership/internal/message"
	"github.com/clusterluck/clusterluck/membership/internal/placement"
	"github.com/clusterluck/clusterluck/membership/internal/sim/world"
)

// drawSettings gives each host one of three configurations, so that most foundings have to choose between two.
func drawSettings(p *Plan) {
	d := drawer{rand.New(rand.NewPCG(p.Seed, 0x6c61796f7574))}
	for i := range p.Hosts {
		p.Hosts[i].Copies = 1 + d.IntN(3)
	}
}

// A founding follows the messages that a standalone node receives.
type founding struct {
	hosts   bool // a standalone node has asked to meet it
	invited bool // another message may have brought it a ring that has settings already
}

// checkFounding checks that a standalone node keeps its settings if other standalone nodes join it (I30).
func (r *Run) checkFounding(h *world.Host, v *view, c *world.Cause) {
	switch m := c.Msg.(type) {
	case nil:
	case *message.Meet:
		v.founding.hosts = v.founding.hosts || m.Self == nil
		v.founding.invited = v.founding.invited || m.Self != nil
	case *message.Hello:
		v.founding.invited = v.founding.invited || m.Self != nil
	default:
		v.founding.invited = true
	}
	if v.node.Alone() {
		return
	}

	entry, _ := v.node.Entries().Get(placement.Config)
	_, op := entry.Winner(placement.Latest)
	isFirst := v.founding.hosts && !v.founding.invited && op.Reason == placement.Founded
	if got, want := v.node.Settings().Copies, r.plan.Hosts[h.Index].Copies; isFirst && got != want {
		r.fail(KeepsSettings, "%s has founded a ring with %d copies, want its own %d", h.Node, got, want)
	}
	v.founding.invited = true // only its first ring is checked
}
