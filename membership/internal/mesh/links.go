package mesh

import (
	"slices"
	"time"

	"github.com/clusterluck/clusterluck/membership/internal/effect"
	"github.com/clusterluck/clusterluck/membership/internal/liveness"
	"github.com/clusterluck/clusterluck/membership/internal/placement"
	"github.com/clusterluck/clusterluck/membership/internal/replica"
	"github.com/clusterluck/clusterluck/membership/internal/timer"
)

// This file opens and closes the links to members. A neighbor, or wanted peer, is a member to which this node maintains
// a link. In a full mesh that is every member, and in a sparse mesh only a few. The driver is the code that executes
// the link operations in out. A peer is kept while the driver has been asked to maintain its link. A member is absent
// while it is down or stopped.

// openingMax limits concurrent dials, so that a node that joins a large ring does not connect
// to all of its peers at once.
const openingMax = 4

// linkDelayMax is the longest time, in Periods, for which opening a link is deferred. Links are
// normally opened once membership has been stable for a quarter of a Period: most links opened
// while a cluster forms would be closed again, and their handshakes would delay gossip.
const linkDelayMax = 4

// Entered links to a new member, and records it as absent if it is down.
func (m *Mesh) Entered(now time.Time, id string, out *effect.Output) {
	m.arrived(now, id)
	if m.around.sparse || m.replica.Size > m.cfg.Limit {
		m.consider(now, id, out)
	} else {
		m.want(now, id, out)
	}
	if r, known := m.replica.Record(id); known && r.Status >= liveness.Down {
		m.noteDown(now, r)
	}
}

// Exited closes the link to a node that is no longer a member, and has the entry e. It sends
// NotMember first, because the node may not know, and no other member will contact it. For a node
// that is leaving, that message is an acknowledgment.
func (m *Mesh) Exited(now time.Time, e *placement.Entry, out *effect.Output) {
	m.forgetForksAfter(e)
	id := e.Key()
	m.absent.Remove(id)
	m.foreignIDs = slices.DeleteFunc(m.foreignIDs, func(other string) bool { return other == id })
	m.replica.Detector.Unwatch(id)
	m.Fence(id, e, out)
	m.unwant(now, id)
	if p := m.peers.get(id); p != nil {
		m.drop(now, p, out)
	}
	if m.around.sparse {
		m.rearrange(now, id, out)
	}
}

// Unsettled records that a node has entered or exited the ring, which defers changes of links.
func (m *Mesh) Unsettled(now time.Time) { m.calm = now }

// Release gives up the link that a meeting has used, unless the node is a neighbor.
func (m *Mesh) Release(now time.Time, id string) {
	if m.around.sparse && !m.near(id) && !m.cfg.InUse(id) {
		m.unwant(now, id)
	}
}

// want makes a member a neighbor, and schedules a link to it. Of two members, the one that joined later dials at once.
// The other dials only after one to two Periods, so that they do not dial simultaneously.
func (m *Mesh) want(now time.Time, id string, out *effect.Output) {
	p := m.peers.make(id)
	if p.wanted() {
		return
	}
	m.peers.active.add(p)
	p.since = now // linkChangeDue limits the delay of the link from this time

	// If the member has no liveness record, the ring may have forgotten it and inserted it again. Disagree withdraws
	// any earlier trust that the member shares this node's tables.
	if !m.replica.Seen(id) {
		m.Disagree(id)
	}

	switch {
	case p.Up() || p.kept(): // there is nothing to dial
		m.keep(p, out)

		// A linked peer that has not shown that it is in this ring may not know that it is a member. Tell it with a
		// Welcome. The ticket 0 marks that message as unsolicited.
		if p.Up() && p.Unidentified {
			m.Welcome(id, 0, out)
		}
		return
	case m.cameAfter(id): // this node is the one that joined later
		p.openAt = now
	default:
		p.openAt = now.Add(m.cfg.Period + time.Duration(m.rng.Int64N(int64(m.cfg.Period))))
	}
	p.intent = scheduled // openLinks dials it when it is due
	m.next = timer.Earlier(m.next, p.openAt)
}

// unwant reverses want. The link stays open until membership is stable, because gossip may
// need it and the peer may want it.
func (m *Mesh) unwant(now time.Time, id string) {
	p := m.peers.get(id)
	if p == nil || !p.wanted() {
		return
	}
	// A neighbor that turned out to be in another ring is still probed, or nobody would
	// ever declare it down.
	if !slices.Contains(m.foreignIDs, id) {
		m.replica.Detector.Unwatch(id)
	}
	p.since = now
	if p.intent == held {
		p.intent = released
	} else {
		p.intent = idle
	}
	m.next = timer.Earlier(m.next, now.Add(m.cfg.Period/4))
	m.peers.forget(id)
}

// drop closes a link and stops redialing.
func (m *Mesh) drop(now time.Time, p *Peer, out *effect.Output) {
	out.Link(effect.Drop, p.ID, "")
	m.settled(now, p)
	p.intent = idle
	m.peers.forget(p.ID)
}

// cameAfter reports whether this node entered the ring after the node id.
func (m *Mesh) cameAfter(id string) bool {
	own := m.replica.Own()
	other := m.replica.Entry(id)
	if own == nil || other == nil {
		return true
	}
	_, mine := own.Winner(placement.Latest)
	_, its := other.Winner(placement.Latest)
	return mine.At > its.At || mine.At == its.At && m.replica.ID > id
}

// openLinks opens the links that are due, at most openingMax at a time, and closes the links that are no longer wanted.
// If hurry is set, no change waits for membership to become stable.
func (m *Mesh) openLinks(now time.Time, hurry bool, out *effect.Output) {
	if !timer.Due(m.next, now) {
		return
	}
	m.next = time.Time{} // the loop sets it to the time of the earliest change that is not due yet
	m.invite(now, out)   // also schedules links to nearby members that may not know yet that they are members

	// The loop needs a copy of the list, because drop may remove a peer from it.
	for _, p := range slices.Clone(m.peers.active) {
		// A peer has one of four intents. A scheduled link is waiting to be opened, and a released link to be closed. The
		// other two intents need no change.
		if p.intent == idle || p.intent == held {
			continue
		}

		at := m.linkChangeDue(p)
		if hurry {
			at = now
		}

		switch {
		case at.After(now):
			m.next = timer.Earlier(m.next, at)
		case !p.wanted(): // the link is released
			m.drop(now, p, out)
		case m.peers.opening < openingMax: // otherwise p waits until a dial ends, which makes m.next due again
			m.keep(p, out)
			if !p.Up() {
				p.link = dialing
				m.peers.opening++
			}
		}
	}
}

// linkChangeDue returns the time at which the link to p is to be opened or closed. That is a quarter of a Period after
// the last change of membership, but at most linkDelayMax Periods after the request.
func (m *Mesh) linkChangeDue(p *Peer) time.Time {
	at := m.calm.Add(m.cfg.Period / 4)
	if latest := p.since.Add(linkDelayMax * m.cfg.Period); latest.Before(at) {
		at = latest
	}

	// A dial also waits for the time that want has chosen.
	if p.wanted() && p.openAt.After(at) {
		at = p.openAt
	}
	return at
}

// keep asks the driver to maintain the link to a peer, and starts probing it.
func (m *Mesh) keep(p *Peer, out *effect.Output) {
	p.intent = held
	out.Link(effect.Keep, p.ID, m.replica.AddrOf(p.ID))
	if _, heard := m.replica.Record(p.ID); heard {
		// A peer without a record is not watched yet: StatusChanged starts that when its first record
		// arrives.
		m.replica.Detector.Watch(p.ID)
	}
}

// Relocated switches to a member's new address if another node has changed it in the entry.
func (m *Mesh) Relocated(old, cur *placement.Entry, out *effect.Output) {
	_, before := old.Winner(m.replica.Policy())
	if _, op := cur.Winner(m.replica.Policy()); op.Addr == before.Addr || op.By == cur.Key() {
		return
	}
	m.replica.Place(old, cur)
	if p := m.peers.get(cur.Key()); p != nil && p.kept() {
		out.Link(effect.Keep, p.ID, m.replica.AddrOf(p.ID))
	}
}

// DialEntryAddr handles an update that repeats the address in a down member's entry, although its
// record has another. It dials the entry's address. The update writes no operation, and needs
// none: once the member is reached, it gossips its own address.
func (m *Mesh) DialEntryAddr(u replica.Member, out *effect.Output) {
	_, op := m.replica.Entry(u.ID).Winner(m.replica.Policy())
	if u.Addr == "" || u.Addr != op.Addr || u.Addr == m.replica.AddrOf(u.ID) || u.ID == m.replica.ID {
		return
	}
	if m.absent.Has(u.ID) {
		m.replica.PreferEntryAddr(u.ID)
		out.Link(effect.Dial, u.ID, u.Addr)
	}
}

// StatusChanged updates the links, absences and neighbors after a member's record has changed.
func (m *Mesh) StatusChanged(now time.Time, c liveness.Change, out *effect.Output) {
	id := c.New.Node

	// A record's epoch identifies a run of the node. After a partition in which both sides evicted each other (a fork),
	// a node begins a new run to change sides. It must then no longer count as being on the other side.
	if c.Old == nil || c.Old.Epoch != c.New.Epoch {
		m.forgetFork(id)
	}
	e := m.replica.Entry(id)
	if id == m.replica.ID || !e.Present(m.replica.Policy()) {
		return
	}

	if p := m.peers.get(id); p != nil && p.kept() {
		_, op := e.Winner(m.replica.Policy())
		m.updateKeptLink(c, op.Addr, out)
	}
	m.watchForeign(id) // in a sparse mesh, nothing else would probe a member that seems to be in another ring

	// A sparse mesh chooses its neighbors among the members that have a record. So a member may replace a current neighbor
	// when its first record arrives, unless that record shows it down.
	isDown := c.New.Status >= liveness.Down
	if c.Old == nil && !isDown && m.around.sparse {
		m.consider(now, id, out)
	}
	m.updateAbsence(now, c, out)
}

// updateKeptLink acts on a change of the record of a member to which the driver keeps a link. It starts to probe the
// member with its first record, and follows its address. entryAddr is the address in the member's entry.
func (m *Mesh) updateKeptLink(c liveness.Change, entryAddr string, out *effect.Output) {
	id := c.New.Node
	oldAddr := entryAddr // the only known address if the member had no record
	if c.Old == nil {
		m.replica.Detector.Watch(id)
	} else {
		oldAddr = c.Old.Addr
	}
	if oldAddr != c.New.Addr { // the next redial must use the new address
		out.Link(effect.Keep, id, m.replica.AddrOf(id))
	}
}

// updateAbsence records that a member has gone down, returned or restarted, if the change c shows that.
func (m *Mesh) updateAbsence(now time.Time, c liveness.Change, out *effect.Output) {
	id := c.New.Node
	wasDown, isDown := m.absent.Has(id), c.New.Status >= liveness.Down
	restarted := c.Old != nil && c.Old.Epoch != c.New.Epoch
	switch {
	case isDown && !wasDown:
		m.noteDown(now, c.New)
	case wasDown && !isDown:
		m.absent.Returned(now, id)
		m.arrived(now, id)
		m.redialAll(out) // a partition may have healed
	case !isDown && restarted:
		m.absent.Restarted(now, id) // so that a flapping member is recognized
	}
	if isDown != wasDown && m.around.sparse {
		m.rearrange(now, id, out)
	}
}

func (m *Mesh) noteDown(now time.Time, r *liveness.Rec) {
	m.Disagree(r.Node)
	m.absent.Add(now, r)
}

// redialAll immediately dials the wanted members that are down. It is called when one member
// returns, because a partition may have healed.
func (m *Mesh) redialAll(out *effect.Output) {
	for i := range m.absent.Len() {
		if p := m.peers.get(m.absent.At(i)); p != nil && p.wanted() && !p.Up() {
			out.Link(effect.Dial, p.ID, m.replica.AddrOf(p.ID))
		}
	}
}

// Lost returns the number of members that are down or in another ring.
func (m *Mesh) Lost() int { return m.absent.Len() + len(m.foreignIDs) }

// lostDials is how often in a Period the whole cluster dials a lost member, on average.
const lostDials = 3

// DialLost may dial one random member that is down or in another ring. The probability is chosen
// so that the whole cluster, whatever its size, dials each such member about [lostDials] times a
// Period.
//
// In a sparse mesh nothing else would dial it, because after a partition all of a node's
// neighbors are on its own side. In a full mesh it cuts short the redial backoff, which a node
// that restarts without state cannot wait for.
func (m *Mesh) DialLost(now time.Time, out *effect.Output) {
	down := m.absent.Len()
	lost := down + len(m.foreignIDs)
	if m.rng.IntN(max(m.replica.Size-lost, 1)) >= lostDials*lost {
		return
	}
	i := m.rng.IntN(lost)
	id := ""
	if i < down {
		id = m.absent.At(i)
	} else {
		id = m.foreignIDs[i-down]
	}
	if p := m.peers.get(id); !p.Up() {
		out.Link(effect.Dial, id, m.replica.AddrOf(id))
	}
}
