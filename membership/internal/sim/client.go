package sim

import (
	"fmt"
	"maps"
	"time"

	"github.com/clusterluck/clusterluck/membership/internal/core"
	"github.com/clusterluck/clusterluck/membership/internal/effect"
	"github.com/clusterluck/clusterluck/membership/internal/liveness"
	"github.com/clusterluck/clusterluck/membership/internal/message"
	"github.com/clusterluck/clusterluck/membership/internal/placement"
	"github.com/clusterluck/clusterluck/membership/internal/sim/world"
)

const (
	clientID = message.ClientPrefix + "client"

	// clientLead is how long before the end of a plan's timed steps its client starts. That
	// covers the last busy spell, and spares the quiet hours before it.
	clientLead = time.Minute

	// followsIn bounds the time until a client has the ring of a cluster that has converged
	// (I23): it must give up a ring that is gone, and try each seed.
	followsIn = 45 * second
)

// A client is the process of a run that follows the ring without being in it. Its paths have
// the same faults as those of one of the hosts.
type client struct {
	host   *world.Host // nil if the plan has no client
	beside *world.Host
	node   *core.Client
	ring   map[string]uint16 // according to its events
}

// addClient adds the host of the plan's client, if there is one, after all others.
func (r *Run) addClient() {
	if r.plan.Client {
		r.client = client{host: r.world.AddGuest(clientID), beside: r.slots[int(r.plan.Seed/5)%len(r.slots)]}
		r.world.Wake(r.plan.End-clientLead, alarm(0, follows))
	}
}

func (c *client) impair(w *world.World, on bool, a, b *world.Host, f world.Fault) {
	switch c.beside {
	case a:
		a = c.host
	case b:
		b = c.host
	default:
		return
	}
	if on {
		w.Impair(a, b, f)
	} else {
		w.Mend(a, b, f)
	}
}

// watchClient checks a step of the client: it sends no items, and its events describe its ring (I14).
func (r *Run) watchClient(out *effect.Output) {
	for _, s := range out.Sends {
		switch s.Msg.(type) {
		case *message.Hello, *message.Probe, *message.Sync, *message.Branches:
		default:
			r.fail(ClientFollows, "the client sent %T to %s", s.Msg, s.To)
		}
	}
	c := &r.client
	for _, e := range out.Events {
		switch e.Kind {
		case effect.Entered, effect.Reweighted:
			c.ring[e.Node] = e.Weight
		case effect.Exited:
			delete(c.ring, e.Node)
		}
	}
	if len(out.Events) > 0 && !maps.Equal(c.ring, ringOf(c.node.Tables())) {
		r.fail(Events, "the events of the client describe the ring %v, but it has %v", c.ring, ringOf(c.node.Tables()))
	}
}

// checkServed checks a message from a member to the client, which is never probed and gets no
// gossip (I23).
func (r *Run) checkServed(h *world.Host, m message.Message) {
	switch m := m.(type) {
	case *message.Hello, *message.Branches, *message.Items:
		return
	case *message.Reject:
		if m.Referral != "" && r.views[h.Index].node.StaysOut() {
			return
		}
	case *message.Probe:
		if _, ack := m.Body.(*liveness.Ack); ack {
			return
		}
	}
	r.fail(ClientFollows, "%s sent %T to the client", h.Node, m)
}

// awaitClient waits until the client has the tables of a member, and checks that no member
// knows of it (I23).
func (r *Run) awaitClient() {
	if r.client.node == nil {
		return
	}
	if _, in := r.await(followsIn, func() bool { return r.clientLags() == "" }); !in {
		r.fail(ClientFollows, "after %v, %s", followsIn, r.clientLags())
	}
	for _, h := range r.members() {
		_, listed := r.views[h.Index].node.Entries().Get(clientID)
		if _, heard := r.views[h.Index].node.Records().Get(clientID); listed || heard {
			r.fail(ClientFollows, "the tables of %s hold the client", h.Node)
		}
	}
}

// clientLags describes how the client differs from the members that it may follow. It returns
// the empty string if it has the tables of one of them, or if there are none.
func (r *Run) clientLags() (why string) {
	c := r.client.node
	own := c.Tables().Digest()
	for _, h := range r.members() {
		n := r.views[h.Index].node
		if n.Ring() != c.Tables().Ring() || c.Loading() && removedMinority(c.Tables(), n, h.Node) {
			continue
		}
		if d := n.Digest(); !c.Isolated() && !c.Loading() && d.Placement == own.Placement && d.Liveness == own.Liveness {
			return ""
		}
		why = fmt.Sprintf("the client has %v, and %s has %v; isolated: %t", ringOf(c.Tables()), h.Node, ringOf(n), c.Isolated())
	}
	return why
}

// removedMinority reports whether a client knows that the member n, with the given ID, was removed,
// and n has no live majority. The client must refuse to follow it, even if it finds no other ring.
func removedMinority(client, n *core.Node, id string) bool {
	known, _ := client.Entries().Get(id)
	own, _ := n.Entries().Get(id)
	lead := 0
	for e := range n.Members() {
		switch rec, ok := n.Records().Get(e.Key()); {
		case !ok || rec.Status == liveness.Left:
		case rec.Status == liveness.Down:
			lead--
		default:
			lead++
		}
	}
	return lead <= 0 && placement.Fenced(known, own)
}

// endClient checks the client for the last time, and stops it before the idle traffic is counted.
func (r *Run) endClient() {
	if r.awaitClient(); r.client.host != nil {
		r.world.Kill(r.client.host, false)
	}
}
