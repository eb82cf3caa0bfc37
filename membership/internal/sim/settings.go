package sim

import (
	"math/rand/v2"
	"slices"

	"github.com/clusterluck/clusterluck/membership/internal/message"
	"github.com/clusterluck/clusterluck/membership/internal/placement"
	"github.com/clusterluck/clusterluck/membership/internal/sim/world"
)

// drawSettings gives each host one of three configurations or none, so that most foundings have to choose between two.
func drawSettings(p *Plan) {
	d := drawer{rand.New(rand.NewPCG(p.Seed, 0x6c61796f7574))}
	for i := range p.Hosts {
		p.Hosts[i].Copies = d.IntN(4)
	}
}

// A founding follows the messages that a standalone node receives.
type founding struct {
	hosts   bool // a standalone node has asked to meet it
	bare    bool // such a node had no settings of its own
	invited bool // another message may have brought it a ring that has settings already
}

// checkFounding checks that a standalone node keeps its settings if other standalone nodes join it, and
// takes theirs if it has none (I30).
func (r *Run) checkFounding(h *world.Host, v *view, c *world.Cause) {
	switch m := c.Msg.(type) {
	case nil:
		if c.Err != nil && v.node.Alone() {
			v.founding.hosts = false // the node could not save the ring, so it has rejected the Meet
		}
	case *message.Meet:
		if own := v.node.Ring(); own != "" && m.Ring != "" && m.Ring != own {
			break // the node rejects it, so a later founding owes nothing to its sender
		}
		v.founding.hosts = v.founding.hosts || m.Self == nil
		v.founding.bare = v.founding.bare || !slices.ContainsFunc(m.RingIDs, hasCopies)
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
	got, own := v.node.Settings().Copies, r.plan.Hosts[h.Index].Copies
	switch {
	case isFirst && own != 0 && got != own:
		r.fail(KeepsSettings, "%s has founded a ring with %d copies, want its own %d", h.Node, got, own)
	case isFirst && got == 0 && !v.founding.bare && op.By == h.Node:
		r.fail(KeepsSettings, "%s has founded a ring without the settings of the node that met it", h.Node)
	}
	v.founding.invited = true // only its first ring is checked
}

func hasCopies(e *placement.Entry) bool {
	return e.Key() == placement.Config && e.Settings().Copies != 0
}
