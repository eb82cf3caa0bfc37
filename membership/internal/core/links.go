package core

import (
	"slices"
	"strings"
	"time"

	"github.com/clusterluck/clusterluck/membership/internal/liveness"
	"github.com/clusterluck/clusterluck/membership/internal/placement"
)

// openingMax limits concurrent dials, so that a node that joins a large ring does not connect
// to all of its peers at once.
const openingMax = 4

// linkDelayMax is the longest time, in Periods, for which opening a link is deferred. Links are
// normally opened once membership has been stable for a quarter of a Period: most links opened
// while a cluster forms would be closed again, and their handshakes would delay gossip.
const linkDelayMax = 4

// peers holds the nodes to which this node has, or wants, a link.
type peers struct {
	list     []*peer // ascending by id
	last     *peer   // caches the result of get, which one message calls many times
	up       int
	opening  int       // number of dials in flight
	next     time.Time // when openLinks must run next
	calm     time.Time // when a member last entered or exited
	invite   bool      // some members may have no liveness record; see [Node.invite]
	notifier string    // the peer that reported this node's removal
}

// A peer is the far end of a link.
type peer struct {
	id           string
	up           bool
	wanted       bool          // this node should link to it and probe it
	kept         bool          // the driver was asked to keep the link
	opening      bool          // the first dial is in flight
	since        time.Time     // when wanted last changed
	arrived      time.Time     // when it joined or returned, if it was linked then
	openAt       time.Time     // when to dial, unless the peer connects first
	unidentified bool          // it is standalone, is in another ring, or has not stated its ring
	foreign      bool          // a Foreign event was emitted for it
	heard        bool          // its Hello has arrived on this link
	welcomed     bool          // it was sent the tables in a Welcome on this link
	told         bool          // its last digest, which is in digest, differed from this node's
	greeted      time.Time     // when it was last sent a Hello, while the link lacks agreement
	helloBackoff time.Duration // the backoff until the next Hello
	digest       Digest
	timed        time.Time // when its clock was last checked
	drifts       bool      // a Drifted event was emitted for it, and no InTime since

	agreed   bool      // see [Node.agree]
	matched  bool      // the placement hashes have been equal since it last gained agreement
	forked   bool      // it is on the other side of a fork
	forkedAt time.Time // since when

	features    Features  // from its last Hello or Meet
	legacy      bool      // it lacks FeatureEras
	epoch       uint64    // the epoch that it last stated
	toldEpoch   uint64    // the epoch that this node last sent it, because the two differed
	toldEpochAt time.Time // when toldEpoch was sent
}

func (p *peers) search(id string) (int, bool) {
	return slices.BinarySearchFunc(p.list, id, func(p *peer, id string) int { return strings.Compare(p.id, id) })
}

// get returns the peer with the given ID, or nil.
func (p *peers) get(id string) *peer {
	if p.last == nil || p.last.id != id {
		i, ok := p.search(id)
		if !ok {
			return nil
		}
		p.last = p.list[i]
	}
	return p.last
}

// make returns the peer with the given ID, and creates it if necessary.
func (p *peers) make(id string) *peer {
	i, ok := p.search(id)
	if !ok {
		p.list = slices.Insert(p.list, i, &peer{id: id})
	}
	return p.list[i]
}

// forget deletes a peer unless it is linked, wanted or kept.
func (p *peers) forget(id string) {
	if i, ok := p.search(id); ok && !p.list[i].up && !p.list[i].wanted && !p.list[i].kept {
		p.list = slices.Delete(p.list, i, i+1)
		p.last = nil
	}
}

// settled records that the dial to q has succeeded or failed, which lets the next one start.
func (p *peers) settled(now time.Time, q *peer) {
	if q.opening {
		q.opening = false
		p.opening--
		p.next = now
	}
}

func (n *Node) send(to string, m Message, out *Output) {
	if n.gc.unshared.Len() > 0 {
		n.noteSent(to, m)
	}
	out.Sends = append(out.Sends, Send{to, m})
}

// LinkUp reports a new link to a node, opened by either side.
func (n *Node) LinkUp(now time.Time, node string, out *Output) {
	if IsClient(node) {
		n.greet(node, out)
		return
	}
	p := n.peers.make(node)
	n.peers.settled(now, p)
	if !p.up {
		p.up = true
		n.peers.up++
	}
	p.told, p.unidentified, p.foreign, p.heard = false, true, false, false // until its Hello arrives
	p.legacy, p.features, p.epoch = false, 0, 0
	p.welcomed, p.agreed, p.forked = false, false, false
	n.greet(node, out)
	if p.wanted && !p.kept {
		n.keep(p, out)
	}
	p.greeted, p.helloBackoff = now, n.cfg.Period
	n.peers.next = earlier(n.peers.next, now.Add(n.cfg.Period))
	n.det.Up(now, node, &n.live)
	n.drainDetector(now, out)
	n.resumeMeetings(now, node)
}

// LinkDown reports that the link to a node has ended. hard means that the peer closed or reset
// it without a graceful close, as happens when a process dies. It is false if this node closed
// the link, or timed it out.
func (n *Node) LinkDown(now time.Time, node string, hard bool, out *Output) {
	n.audience.forget(node)
	p := n.peers.get(node)
	if p == nil || !p.up {
		return
	}
	p.up, p.told = false, false
	n.peers.up--
	if n.transfer.peer == node {
		n.transfer = transfer{}
	}
	n.det.Broke(now, node, hard, &n.live)
	n.drainDetector(now, out)
	n.peers.forget(node)
}

// DialFailed reports that a node could not be reached. refused means that its host refused the
// connection, so no process listens at the address.
func (n *Node) DialFailed(now time.Time, node string, refused bool, out *Output) {
	if p := n.peers.get(node); p != nil {
		n.peers.settled(now, p)
	}
	n.clearForeign(now, node, out) // its ring is unknown again
	if p := n.peers.get(node); p != nil && p.wanted && !p.kept {
		n.keep(p, out)
	}
	n.det.Unreachable(now, node, refused, &n.live)
	n.drainDetector(now, out)
}

// linkMember arranges to link to and probe a member: always in a full mesh, and in a sparse
// mesh if it becomes a neighbor.
func (n *Node) linkMember(now time.Time, id string, out *Output) {
	if n.around.sparse || n.members > n.cfg.MeshLimit {
		n.consider(now, id, out)
		return
	}
	n.want(now, id, out)
}

// unlinkMember closes the link to a node that is out of the ring.
func (n *Node) unlinkMember(now time.Time, id string, out *Output) {
	n.unwant(now, id)
	if p := n.peers.get(id); p != nil {
		n.drop(now, p, out)
	}
	if n.around.sparse {
		n.rearrange(now, id, out)
	}
}

// want schedules a link to a member. Of two members, the one that joined later dials at once.
// The other dials only after a delay, so that they do not dial simultaneously.
func (n *Node) want(now time.Time, id string, out *Output) {
	p := n.peers.make(id)
	if p.wanted {
		return
	}
	p.wanted, p.since = true, now
	p.agreed = p.agreed && n.seen(id) // the record may have been collected
	switch {
	case p.up || p.kept:
		n.keep(p, out)
		if p.up && p.unidentified {
			n.welcome(id, 0, out)
		}
	case n.cameAfter(id):
		p.openAt = now
	default:
		p.openAt = now.Add(n.cfg.Period + time.Duration(n.rng.Int64N(int64(n.cfg.Period))))
	}
	if !p.kept {
		n.peers.next = earlier(n.peers.next, p.openAt)
	}
}

// unwant reverses want. The link stays open until membership is stable, because gossip may
// need it and the peer may want it.
func (n *Node) unwant(now time.Time, id string) {
	p := n.peers.get(id)
	if p == nil || !p.wanted {
		return
	}
	// A neighbor that turned out to be in another ring is still probed, or nobody would
	// ever declare it down.
	if !slices.Contains(n.foreignIDs, id) {
		n.det.Unwatch(id)
	}
	p.wanted, p.since = false, now
	n.peers.next = earlier(n.peers.next, now.Add(n.cfg.Period/4))
	n.peers.forget(id)
}

// drop closes a link and stops redialing.
func (n *Node) drop(now time.Time, p *peer, out *Output) {
	out.Links = append(out.Links, LinkOp{Op: Drop, Node: p.id})
	n.peers.settled(now, p)
	p.kept = false
	n.peers.forget(p.id)
}

// cameAfter reports whether this node entered the ring after the node id.
func (n *Node) cameAfter(id string) bool {
	own := n.entry(n.id)
	other := n.entry(id)
	if own == nil || other == nil {
		return true
	}
	_, mine := own.Winner(placement.Latest)
	_, its := other.Winner(placement.Latest)
	return mine.At > its.At || mine.At == its.At && n.id > id
}

// A life identifies one incarnation of one run of a node.
type life struct {
	epoch uint64
	inc   uint32
}

// addrOf returns a member's address, or "" if it is unknown. It uses the member's own record,
// unless the address in its entry is newer: a node may have moved while it was out of the
// ring, and only the insertion has its new address.
func (n *Node) addrOf(id string) string {
	if r, ok := n.det.Records().Get(id); ok && r.Addr != "" {
		if at, ok := n.placed[id]; !ok || at != (life{r.Epoch, r.Inc}) {
			return r.Addr
		}
	}
	e, ok := n.table.Get(id)
	if !ok {
		return ""
	}
	_, op := e.Winner(n.settings.Policy)
	return op.Addr
}

// openLinks opens the links that are due, at most openingMax at a time, and closes those that
// are no longer wanted.
func (n *Node) openLinks(now time.Time, out *Output) {
	if !due(n.peers.next, now) {
		return
	}
	n.peers.next = time.Time{}
	n.invite(now, out)
	for _, p := range slices.Clone(n.peers.list) {
		if p.wanted == p.kept {
			continue
		}
		at := n.peers.calm.Add(n.cfg.Period / 4)
		if latest := p.since.Add(linkDelayMax * n.cfg.Period); latest.Before(at) {
			at = latest
		}
		if p.wanted && p.openAt.After(at) {
			at = p.openAt
		}
		if n.leave != nil { // any member that is reached can acknowledge the leave
			at = now
		}
		switch {
		case at.After(now):
			n.peers.next = earlier(n.peers.next, at)
		case !p.wanted:
			n.drop(now, p, out)
		case n.peers.opening < openingMax: // otherwise this resumes when a dial completes
			if n.keep(p, out); !p.up {
				p.opening = true
				n.peers.opening++
			}
		}
	}
}

// keep asks the driver to maintain the link to a peer, and starts probing it.
func (n *Node) keep(p *peer, out *Output) {
	p.kept = true
	out.Links = append(out.Links, LinkOp{Op: Keep, Node: p.id, Addr: n.addrOf(p.id)})
	if _, heard := n.det.Records().Get(p.id); heard {
		// A peer without a record is not watched yet: statusChanged starts that when its first record
		// arrives.
		n.det.Watch(p.id)
	}
}

// pick returns a random peer that satisfies ok, or nil if there is none.
func (n *Node) pick(ok func(*peer) bool) *peer {
	var picked *peer
	seen := 0
	for _, p := range n.peers.list {
		if ok(p) {
			if seen++; n.rng.IntN(seen) == 0 {
				picked = p
			}
		}
	}
	return picked
}

// drainDetector drains the failure detector's output into messages, dials, gossip and events.
func (n *Node) drainDetector(now time.Time, out *Output) {
	if n.live.IsEmpty() {
		return
	}
	live := n.live
	n.live = liveness.Output{Sends: n.spare} // the code below may call det again
	n.spare = nil
	for _, s := range live.Sends {
		m := &Probe{Body: s.Msg}
		switch s.Msg.(type) {
		case *liveness.Ping:
			m.Digest, m.Time = n.Digest(), n.askTime(now, s.To)
		case *liveness.Ack:
			m.Digest = n.Digest()
		}
		n.send(s.To, m, out)
	}
	for _, id := range live.Dials {
		out.Links = append(out.Links, LinkOp{Op: Dial, Node: id, Addr: n.addrOf(id)})
	}
	for _, c := range live.Clashes {
		out.Events = append(out.Events, Event{Kind: Clash, Node: n.id, Rec: c.Rec, Why: c.Why})
	}
	if !n.Alone() {
		for _, r := range live.Recs {
			n.addDetected(now, r, live.Changes)
		}
		for _, a := range live.Accusations {
			n.pending.addAccusation(now, a, PassAll, "")
		}
	}
	for _, c := range live.Changes {
		n.observe(c, out)
		n.statusChanged(now, c, out)
	}
	if clear(live.Sends); cap(live.Sends) <= 16 {
		n.spare = live.Sends[:0]
	}
}

// statusChanged updates the links, absences and neighbors after a member's record has changed.
func (n *Node) statusChanged(now time.Time, c liveness.Change, out *Output) {
	id := c.New.Node
	e := n.entry(id)
	if id == n.id || !e.Present(n.settings.Policy) {
		return
	}
	if p := n.peers.get(id); p != nil && p.kept {
		_, op := e.Winner(n.settings.Policy)
		before := op.Addr // the only known address if it had no record
		if c.Old == nil {
			n.det.Watch(id)
		} else {
			before = c.Old.Addr
		}
		if before != c.New.Addr { // the next redial must use the new address
			out.Links = append(out.Links, LinkOp{Op: Keep, Node: id, Addr: n.addrOf(id)})
		}
	}
	if c.New.Status == liveness.Left || c.Old != nil && c.Old.Status == liveness.Left {
		n.saveLater(now, 0) // eviction depends on which members are stopped, also after a crash
	}
	n.watchForeign(id)
	isDown := c.New.Status >= liveness.Down
	if c.Old == nil && !isDown && n.around.sparse {
		n.consider(now, id, out)
	}
	if isDown == n.absent.has(id) {
		return
	}
	if isDown {
		n.noteDown(now, c.New)
	} else {
		n.absent.remove(id)
		n.arrived(now, id)
		n.absent.calm = n.activeTime(now)
		n.redialAll(out)
	}
	if n.around.sparse {
		n.rearrange(now, id, out)
	}
}
