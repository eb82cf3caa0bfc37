package handoff

import (
	"context"
	"slices"
	"time"

	"github.com/clusterluck/clusterluck/membership/entity/internal/protocol"
	"github.com/clusterluck/clusterluck/membership/entity/internal/route"
)

// This file keeps a kind available to the handlers that drains are waiting for.
//
// A drain withdraws its host, and then waits for the running handlers. If one of them reads an entity of
// a kind that has no host left, each would wait for the other. So a draining host of that kind stands in:
// it announces itself again until those handlers have ended, serves their calls, and starts no other work.
//
// Delaying the withdrawal would not be enough, because hosts that stop together would each rely on the
// other. It would also keep the host's keys from a successor for as long as its slowest job.

// standInInterval is the time between two decisions of a draining host whose kind has no other host.
const standInInterval = 250 * time.Millisecond

// StandIn returns the calls for which the draining host is announced again, or protocol.NeedNothing.
func (d *Drainer) StandIn() protocol.Need { return protocol.Need(d.standIn.Load()) }

// StandsIn reports whether the draining host is announced again.
func (d *Drainer) StandsIn() bool { return d.StandIn() != protocol.NeedNothing }

// followNeed lets the host stand in whenever handlers need it, until the drain that follows the given number
// of resumes is undone. It outlasts Drain, because the node's other kinds may drain later.
func (d *Drainer) followNeed(resumes int64) {
	for d.resumes.Load() == resumes {
		p := d.Router.Placement()
		var tick <-chan time.Time
		if d.StandsIn() || !hasSuccessor(p, nil) {
			tick = time.After(standInInterval)
		}
		select {
		case <-tick:
		case <-p.Outdated:
		case <-d.Life.Done():
			return
		}
		d.setStandIn(resumes, d.need(d.Life))
	}
}

// need returns the sort of calls that this host must stand in for: the calls that the running handlers of draining
// hosts may make. It returns NeedNothing if another host would serve them.
func (d *Drainer) need(ctx context.Context) protocol.Need {
	epoch, _ := d.Table.Current()
	p := epoch.Placement

	if p.Out { // a node that is out of its cluster serves nothing
		return protocol.NeedNothing
	}

	// A successor is another reachable host of the kind, which serves the calls instead. But if this host is standing in,
	// the other host may be a draining host that stands in too. Only the peers' answers below can tell.
	if !d.StandsIn() && hasSuccessor(p, nil) {
		return protocol.NeedNothing
	}

	// The handlers on other nodes count only while a call of Drain is in progress and has time left. A drain that is
	// about to miss its deadline kills this node's handlers. It cannot kill a peer's handlers, so standing in for them
	// any longer could make the drain fail.
	awaitsPeers := d.waiting.Load() > 0 && !d.Hurried()

	// The handlers on this node always count. Take the greatest need among the kinds that are draining here.
	need := d.Exchange.drains().Need
	if !awaitsPeers && need == protocol.NeedNothing { // no answer from a peer could change the result
		return need
	}

	// Ask the peers for their needs, and for the kinds that they are draining. A peer that is draining this kind too is
	// no successor.
	draining := make(map[string]bool)
	for id, drains := range d.Exchange.peerDrains(ctx, p) {
		draining[id] = slices.Contains(drains.Kinds, d.kind)
		if awaitsPeers {
			// A greater need includes the lesser needs. A peer may send a value that this release does not know, so cap the
			// value at NeedCalls, the greatest known need.
			need = max(need, min(drains.Need, protocol.NeedCalls))
		}
	}
	if hasSuccessor(p, draining) {
		return protocol.NeedNothing
	}
	return need
}

// hasSuccessor reports whether the local node can reach another host, apart from the draining ones.
func hasSuccessor(p *route.Placement, draining map[string]bool) bool {
	for id, host := range p.Hosts {
		if !host.Local() && !draining[id] && !p.OutOfReach(id) {
			return true
		}
	}
	return false
}

// setStandIn announces or withdraws the host to meet a need. The argument resumes is the value of d.resumes at the start
// of the drain, and setStandIn does nothing if the host has resumed since. After a failure, the next call from followNeed
// tries again.
func (d *Drainer) setStandIn(resumes int64, need protocol.Need) {
	d.announcing.Lock()
	defer d.announcing.Unlock()
	if d.Life.Err() != nil || d.resumes.Load() != resumes {
		return
	}

	// Current waits until the table has applied the latest placement. The table must not miss a withdrawal, because
	// applying the withdrawal starts the time limits of the running handlers.
	epoch, _ := d.Table.Current()

	// After its drain the host may close at any time. In memory mode it must therefore not stand in beside other
	// members, whose states would move here and be lost.
	hasPeers := len(epoch.Peers)+len(epoch.Down) > 0
	if d.drained && !d.Instance.Stored() && hasPeers {
		need = protocol.NeedNothing
	}

	switch {
	case need == d.StandIn():
	case need == protocol.NeedNothing:
		d.endStandInLocked()
	case d.StandsIn(): // it continues, for another need
		d.standIn.Store(uint32(need))
	case !epoch.Ring.Has(d.cluster.ID()): // the table has applied the last withdrawal; until then, a later call tries again
		d.beginStandInLocked(need)
	}
}

// beginStandInLocked announces the host to meet a need. The caller holds d.announcing.
func (d *Drainer) beginStandInLocked(need protocol.Need) {
	d.standIn.Store(uint32(need))
	d.returns.Add(1)
	if d.announceLocked(d.Life) != nil {
		d.standIn.Store(uint32(protocol.NeedNothing))
	}
}

// endStandInLocked withdraws a host that stands in. The caller holds d.announcing.
func (d *Drainer) endStandInLocked() {
	if d.Announcer.Withdraw(d.Life, d.kind, d.Instance) != nil {
		return
	}
	d.Table.Current() // until the entities are stopping, they must turn other work back
	d.standIn.Store(uint32(protocol.NeedNothing))
}

// complete ends a drain whose handoff has finished after the given number of returns. It reports false if
// a parcel has arrived since, if handlers need the host, or if it has been announced again.
func (d *Drainer) complete(ctx context.Context, returns int64) bool {
	if d.Forwarder.Undelivered() > 0 || d.need(ctx) != protocol.NeedNothing {
		return false
	}
	d.announcing.Lock()
	defer d.announcing.Unlock()
	if d.StandsIn() || d.returns.Load() != returns {
		return false
	}
	d.drained = true
	return true
}
