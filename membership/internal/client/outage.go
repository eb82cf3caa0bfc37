package client

import (
	"maps"

	"github.com/clusterluck/clusterluck/membership/internal/effect"
	"github.com/clusterluck/clusterluck/membership/internal/liveness"
)

// An outage is the time for which a client has had no current source. Its cluster may have been
// replaced by one with an unrelated ring. Before the client adopts that, it holds a roll call: it
// dials every member of its ring, and follows one that answers.
type outage struct {
	ticks    int
	calledAt int             // the value of ticks at the roll call; 0 before it
	called   map[string]bool // the members that have yet to answer the roll call
	lookUp   bool            // see [Client.TakeLookup]
}

// callsRoll reports whether the roll call is due. stopped is the result of [Client.ringStopped].
func (o *outage) callsRoll(stopped bool) bool {
	return o.calledAt == 0 && (stopped || o.ticks >= adoptTicks-rollCallTicks)
}

// givesUp reports whether the client has waited for its ring for long enough.
func (o *outage) givesUp(stopped bool) bool {
	unanswered := o.calledAt > 0 && o.ticks >= o.calledAt+rollCallTicks
	return o.ticks >= adoptTicks || stopped && unanswered
}

// A contact is the client's own last observation of a member. The tables cannot replace it, because
// no source is left to report the end of the last members.
type contact struct {
	state contactState
	ended int // the tick at which it ceased to be open
}

type contactState uint8

const (
	contactOpen   contactState = iota + 1 // the member has answered for the client's ring, on a link that is up
	contactClosed                         // it has since left the ring, or the link has closed gracefully
	contactBroken                         // the link has ended in any other way
)

// LinkClosed reports that the link to a node has closed gracefully. [Client.LinkDown] must follow.
func (c *Client) LinkClosed(node string) { c.endContact(node, contactClosed) }

// MayAdopt reports whether the client accepts an unrelated ring from a seed.
func (c *Client) MayAdopt() bool {
	return c.outage.ticks > 0 && (c.trustsSeeds || c.outage.givesUp(c.ringStopped()))
}

// TakeLookup reports whether the seeds should be looked up at once, and clears that request.
func (c *Client) TakeLookup() bool {
	due := c.outage.lookUp
	c.outage.lookUp = false
	return due
}

// tickOutage runs at each tick without a current source.
func (c *Client) tickOutage(out *effect.Output) {
	c.outage.ticks++
	stopped := c.ringStopped()
	if c.outage.callsRoll(stopped) {
		c.callRoll(out)
	}

	// The search has backed off while its seeds were rejected, and calls are waiting.
	c.outage.lookUp = c.outage.givesUp(stopped) && !c.Loading()
	if c.Loading() || c.trustsSeeds {
		c.replica.Ring.RingIDs = nil // so that the driver restricts no link by them
	}
}

// callRoll asks every member for a Hello. One that is listed as down may be across a partition.
func (c *Client) callRoll(out *effect.Output) {
	c.outage.calledAt = c.outage.ticks
	c.outage.called = make(map[string]bool)
	for e := range c.replica.Members() {
		id := e.Key()
		c.outage.called[id] = true
		if c.links[id] {
			c.Greet(id, out)
		} else {
			out.Link(effect.Dial, id, c.replica.AddrOf(id)) // a member greets every new link
		}
	}
}

// noteAnswer records that a node has answered for the client's ring. The first to answer a roll call become sources.
func (c *Client) noteAnswer(id string, out *effect.Output) {
	if !c.links[id] {
		return // the end of the link has overtaken the message
	}
	c.contacts[id] = contact{state: contactOpen}
	if !c.outage.called[id] {
		return
	}
	delete(c.outage.called, id)

	answering := 0
	for _, s := range c.sources {
		if c.links[s.id] && !c.outage.called[s.id] {
			answering++
		}
	}
	if answering < dialsPerTick && c.source(id) == nil {
		c.enlist(id, out)
	}
}

// endContact records how an open contact has ended. The links of a successor in another ring do not change that.
func (c *Client) endContact(id string, how contactState) {
	if c.contacts[id].state == contactOpen {
		c.contacts[id] = contact{state: how, ended: c.ticks}
	}
}

// expireContacts forgets the ends that a current source has had the time to report.
func (c *Client) expireContacts() {
	maps.DeleteFunc(c.contacts, func(_ string, k contact) bool { return k.state != contactOpen && c.ticks-k.ended > adoptTicks })
}

// ringStopped reports whether the last source has stopped gracefully, and so has every live member
// to which the client had a link.
func (c *Client) ringStopped() bool {
	if c.last == nil || c.contacts[c.last.id].state != contactClosed {
		return false
	}
	for id, k := range c.contacts {
		r, heard := c.replica.Record(id)
		live := heard && r.Status < liveness.Down && c.replica.Present(id)
		if live && k.state != contactClosed {
			return false
		}
	}
	return true
}
