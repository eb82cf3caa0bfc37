package sim

import (
	"encoding/binary"
	"time"

	"github.com/clusterluck/clusterluck/membership/internal/effect"
	"github.com/clusterluck/clusterluck/membership/internal/message"
	"github.com/clusterluck/clusterluck/membership/internal/sim/world"
)

// A call is a broadcast, with the members that must receive it.
type call struct {
	from   listener
	at     time.Duration
	within time.Duration
	to     []listener
}

// A listener identifies one process during one stay in a ring.
type listener struct{ host, boots, exits int }

func (r *Run) listener(h *world.Host) listener {
	return listener{h.Index, h.Boots(), r.views[h.Index].exits}
}

// Deadlines for the delivery of a broadcast. A member whose links were still opening recovers
// it after the next probes. In an idle cluster delivery takes only a few hops.
const (
	heardIn     = 3 * second
	heardInCalm = second / 2
)

// broadcast sends a uniquely numbered broadcast. It records the members that must receive it:
// those that are connected to the sender, directly or through others.
func (r *Run) broadcast(h *world.Host, now time.Time, out *effect.Output) message.Ticket {
	c := call{from: r.listener(h), at: r.world.Now(), within: heardIn}
	if r.calm {
		c.within = heardInCalm
	}
	reached := make([]bool, len(r.views))
	reached[h.Index] = true
	for next := []*world.Host{h}; len(next) > 0; next = next[1:] {
		for _, o := range r.members() {
			if !reached[o.Index] && !r.plan.Hosts[o.Index].Duplicate && r.linked(next[0], o) {
				reached[o.Index] = true
				next = append(next, o)
				c.to = append(c.to, r.listener(o))
			}
		}
	}
	n := uint64(len(r.calls))
	r.calls = append(r.calls, c)
	r.views[h.Index].heard[n] = true
	r.world.Wake(c.at+c.within, alarm(int(n), judges))
	return r.views[h.Index].node.Broadcast(now, "topic", binary.BigEndian.AppendUint64(nil, n), out)
}

// linked reports whether two members of one side list each other and have a link.
func (r *Run) linked(a, b *world.Host) bool {
	return r.views[a.Index].links[b.Node] && r.views[b.Index].links[a.Node] && r.lists(a, b) && r.lists(b, a) && r.sameSide(a, b)
}

// recordDelivery records that a node delivered a broadcast, and checks that it does so only
// once (I16).
func (r *Run) recordDelivery(h *world.Host, v *view, e effect.Event) {
	n := binary.BigEndian.Uint64(e.Body)
	if v.heard[n] {
		r.fail(Delivered, "%s received broadcast %d of %s twice", h.Node, n, e.Node)
	}
	v.heard[n] = true
}

// judge checks that a broadcast reached all of its recipients (I16), unless one of them or the
// sender has had a fault since.
func (r *Run) judge(n int) {
	c := r.calls[n]
	for _, l := range append(c.to, c.from) {
		h, t := r.world.Hosts()[l.host], r.trouble[l.host]
		// A host that does not list itself is leaving.
		if t.now > 0 || t.since >= c.at || r.listener(h) != l || !r.lists(h, h) {
			return
		}
	}
	r.Stats.Calls++
	for _, l := range c.to {
		if v := &r.views[l.host]; !v.heard[uint64(n)] {
			r.fail(Delivered, "%s did not receive broadcast %d of %s within %v", r.world.Hosts()[l.host].Node, n, r.world.Hosts()[c.from.host].Node, c.within)
		}
	}
}
