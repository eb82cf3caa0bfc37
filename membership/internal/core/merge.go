package core

import (
	"slices"
	"strings"
	"time"

	"github.com/clusterluck/clusterluck/membership/internal/liveness"
	"github.com/clusterluck/clusterluck/membership/internal/placement"
)

// settingsOf returns the settings in an entry, or the zero value.
func settingsOf(e *placement.Entry) placement.Settings {
	if _, op := e.Winner(placement.Latest); op.Settings != nil {
		return *op.Settings
	}
	return placement.Settings{}
}

// merge merges an entry into the table, and reports whether the table changed. Both remote and
// local operations are applied here.
func (n *Node) merge(now time.Time, e *placement.Entry, out *Output) bool {
	if !n.authorized(e) {
		n.refuse(e, out)
		return false
	}
	old, cur, changed := n.table.Merge(e)
	if !changed {
		return false
	}
	n.saveLater(now, n.cfg.Period)
	n.author.Observe(cur.Decided())
	if old == nil && n.table.Len() == n.limit()*3/4 {
		n.reportCrowded(now, out)
	}
	switch {
	case cur.Key() == placement.Config:
		n.configured(now, settingsOf(cur), out)
	case strings.HasPrefix(cur.Key(), ringIDPrefix):
		n.noteRingIDs([]*placement.Entry{cur})
	case cur.Key() == placement.Keys:
		n.rotated(cur, out)
	case !placement.IsNode(cur.Key()): // a key of a later release, which is stored and gossiped
	default:
		was, is := old.Present(n.settings.Policy), cur.Present(n.settings.Policy)
		if !was || !is {
			n.place(old, cur)
		}
		n.entryChanged(now, old, cur, was, is, out)
	}
	return true
}

// entryChanged updates the derived state and emits events after a node's entry has changed. was and
// is report whether the node was a member before and after.
func (n *Node) entryChanged(now time.Time, old, cur *placement.Entry, was, is bool, out *Output) {
	n.reindex(cur, is)
	n.announce(old, cur, was, is, out)
	if is != was {
		n.peers.calm = now
	}
	switch {
	case is && !was:
		n.members++
		n.det.Resize(n.members)
	case was && !is:
		n.members--
		n.det.Resize(n.members)
	}
	switch {
	case cur.Key() == n.id:
		n.ousted = !is
		if _, op := old.Winner(n.settings.Policy); was && !is {
			n.weight = op.Weight
		}
	case is && !was:
		n.memberEntered(now, cur, out)
	case was && !is:
		n.memberExited(now, cur, out)
	case is:
		n.relocated(old, cur, out)
	}
}

// memberEntered starts linking to and probing a new member, and records it as absent if it is down.
func (n *Node) memberEntered(now time.Time, e *placement.Entry, out *Output) {
	n.arrived(now, e.Key())
	n.linkMember(now, e.Key(), out)
	if r, known := n.det.Records().Get(e.Key()); known && r.Status >= liveness.Down {
		n.noteDown(now, r)
	}
}

// place prefers the address of a new insertion to that of the node's record. It does so when
// the insertion arrives, not when it wins: a policy change may decide that much later.
func (n *Node) place(old, cur *placement.Entry) {
	before, _ := old.Winner(placement.AddWins)
	switch dot, op := cur.Winner(placement.AddWins); {
	case op.Kind != placement.Present:
		delete(n.placed, cur.Key())
	case dot != before && op.Addr != "" && op.By != cur.Key():
		n.preferEntryAddr(cur.Key())
	}
}

// preferEntryAddr makes addrOf use the address in a member's entry, until its record has a new
// incarnation.
func (n *Node) preferEntryAddr(id string) {
	if r, known := n.det.Records().Get(id); known {
		if n.placed == nil {
			n.placed = make(map[string]life)
		}
		n.placed[id] = life{r.Epoch, r.Inc}
	}
}

// relocated switches to a member's new address if another node has changed it in the entry.
func (n *Node) relocated(old, cur *placement.Entry, out *Output) {
	_, before := old.Winner(n.settings.Policy)
	if _, op := cur.Winner(n.settings.Policy); op.Addr == before.Addr || op.By == cur.Key() {
		return
	}
	n.place(old, cur)
	if p := n.peers.get(cur.Key()); p != nil && p.kept {
		out.Links = append(out.Links, LinkOp{Op: Keep, Node: p.id, Addr: n.addrOf(p.id)})
	}
}

// dialEntryAddr handles an update that repeats the address in a down member's entry, although its
// record has another. It dials the entry's address. The update writes no operation, and needs
// none: once the member is reached, it gossips its own address.
func (n *Node) dialEntryAddr(m Member, out *Output) {
	_, op := n.entry(m.ID).Winner(n.settings.Policy)
	if m.Addr == "" || m.Addr != op.Addr || m.Addr == n.addrOf(m.ID) || m.ID == n.id {
		return
	}
	if n.absent.has(m.ID) {
		n.preferEntryAddr(m.ID)
		out.Links = append(out.Links, LinkOp{Op: Dial, Node: m.ID, Addr: m.Addr})
	}
}

// memberExited cleans up after a node that is no longer a member. It sends NotMember before closing
// the link, because the node may not know, and no other member will contact it. For a node
// that is leaving, that message is an acknowledgment.
func (n *Node) memberExited(now time.Time, e *placement.Entry, out *Output) {
	id := e.Key()
	n.absent.remove(id)
	n.foreignIDs = slices.DeleteFunc(n.foreignIDs, func(other string) bool { return other == id })
	n.det.Unwatch(id)
	n.send(id, &NotMember{Entry: e, Ring: n.ring}, out)
	n.unlinkMember(now, id, out)
}

// configured applies new settings. A new conflict policy can change the set of members without
// changing any entry.
func (n *Node) configured(now time.Time, after placement.Settings, out *Output) {
	before := n.settings
	n.settings = after
	out.Events = append(out.Events, Event{Kind: Configured, Settings: after})
	if before.Policy == after.Policy {
		return
	}
	n.index = nil
	if own := n.entry(n.id); own.Present(before.Policy) && !own.Present(after.Policy) {
		// This node is about to drop its tables. Its peers may have no other source for the
		// new settings, and would readmit it under the old ones.
		for _, p := range n.peers.list {
			if p.up {
				n.send(p.id, &Rumor{Ring: n.ring, Self: own, Entries: []*placement.Entry{n.entry(placement.Config)}, Pass: PassAll}, out)
			}
		}
	}
	for e := range n.table.All() {
		was, is := e.Present(before.Policy), e.Present(after.Policy)
		if placement.IsNode(e.Key()) && was != is {
			n.entryChanged(now, nil, e, was, is, out)
		}
	}
}

// settle runs at the end of a step, after all of its input is merged. It acts on new ring IDs
// and on this node's removal, and refreshes a requested Save that later changes have outdated.
func (n *Node) settle(now time.Time, out *Output) {
	n.greetUnidentified(now, out)
	n.deliverCarried(now, out)
	n.applyRemoval(now, out)
	if out.Save != nil && !n.writes.due.IsZero() {
		n.save(out)
	}
}

// mustReset reports whether the node's own entry is a tombstone, and the node is neither leaving nor
// about to become a member again by a staged write.
func (n *Node) mustReset() bool {
	if !n.ousted || n.leave != nil {
		return false
	}
	return len(n.writes.staged) == 0 || !n.known(n.id).Present(n.settings.Policy)
}

// applyRemoval makes the node standalone if it must reset. An evicted node that may return then
// starts a meeting.
func (n *Node) applyRemoval(now time.Time, out *Output) {
	if !n.mustReset() {
		return
	}
	own := n.entry(n.id)
	_, op := own.Winner(n.settings.Policy)
	event := Event{Kind: Ousted, Node: n.id, By: op.By, Reason: op.Reason, Entry: own}
	if n.changing {
		event.Why = "both sides of a partition evicted; joining the larger side, through " + n.peers.notifier
	}
	out.Events = append(out.Events, event)
	returns := op.Reason == placement.Evicted && (n.cfg.AutoReadmit || n.changing)
	host := ""
	if p := n.peers.get(n.peers.notifier); returns && p != nil && p.up {
		host = p.id // other linked nodes may have been evicted together with this one
	}
	for _, m := range slices.Clone(n.meets) {
		if m.auto {
			n.endMeeting(now, m, ErrRemoved, out)
		}
	}
	// An operator's meeting goes on if it has yet to admit the node, because the removal may be
	// from the very ring that it merges with. So does one that made the node change sides.
	var meets []*meeting
	var links []string
	n.meets = slices.DeleteFunc(n.meets, func(m *meeting) bool {
		continues := !m.joined && !m.silent || m.node == host
		if continues {
			meets, links = append(meets, m), append(links, m.node)
		}
		return continues
	})
	weight, changing := n.weight, n.changing
	n.reset(now, ErrOut, append(links, host), out)
	if changing {
		n.changedSides = now
	}
	// Leave does not take this path. So a Left tombstone is from an earlier run, and the node may rejoin.
	n.staysOut = op.Reason != placement.Left && !returns
	if host != "" && !slices.Contains(links, host) {
		meets = append(meets, &meeting{ticket: n.ticket(), node: host, silent: true})
	}
	if len(meets) == 0 {
		return
	}
	n.weight, n.meets = weight, meets
	for _, m := range slices.Clone(meets) {
		m.joined, m.had, m.until = false, nil, now.Add(meetTries*n.cfg.Period)
		n.askToMeet(now, m, out)
	}
}

// nextAuthor returns a new author for this node, so that its later operations do not
// implicitly supersede its earlier ones.
func (n *Node) nextAuthor() placement.Author {
	author := placement.NewAuthor(n.rng)
	author.Observe(n.author.Last())
	author.Key = n.cfg.Sign
	return author
}

// reset makes the node standalone, and fails its pending commands with why. The node gets a
// new author, so that its later operations cannot be confused with earlier ones. All links are
// closed, except those to the nodes in keep.
func (n *Node) reset(now time.Time, why error, keep []string, out *Output) {
	old := n.past.exit(n.entry(n.id), ringIDsOf(&n.table), n.ring.Era)
	n.abandon(why, out)
	var open peers
	for _, p := range n.peers.list {
		if !slices.Contains(keep, p.id) && (p.up || p.kept) {
			out.Links = append(out.Links, LinkOp{Op: Drop, Node: p.id})
		}
		if p.up {
			open.list = append(open.list, &peer{id: p.id, up: true, unidentified: true, heard: p.heard, legacy: p.legacy, features: p.features})
			open.up++
		}
	}
	*n = Node{
		cfg: n.cfg, id: n.id, rng: n.rng, past: old, tickets: n.tickets, author: n.nextAuthor(), peers: open,
		det:        liveness.New(now, n.cfg.Liveness, liveness.Boot(now, *n.det.Self(), n.rng), n.rng),
		broadcasts: n.broadcasts, audience: audience{parked: n.audience.parked}, writes: writes{seq: n.writes.seq},
	}
	for _, p := range n.peers.list { // the dropped links are up until the driver closes them
		n.det.Up(now, p.id, &n.live)
	}
	n.saveLater(now, 0)
}
