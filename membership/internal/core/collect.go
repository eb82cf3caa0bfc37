package core

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/clusterluck/clusterluck/membership/internal/liveness"
	"github.com/clusterluck/clusterluck/membership/internal/merkle"
	"github.com/clusterluck/clusterluck/membership/internal/placement"
)

// Limits on the tombstones of one collection, which every Welcome carries.
const (
	batchMax   = 256
	batchBytes = 32 << 10
)

// Intervals, in Periods.
const (
	scanPace     = 60  // between two scans of the table, at most
	readyPauses  = 32  // between two repetitions of Ready, at most
	blockedAfter = 16  // of waiting, after which the missing members are reported
	crowdedPace  = 600 // between two Crowded events while collection is blocked
)

// A collector decides when the next epoch begins. A node can catch up with one collection but not
// with two, so that requires a vote from every member, which means that it has saved this epoch.
// Only members with Config.ForgetAfter vote, so older releases prevent the first collection.
type collector struct {
	epoch *Era
	next  time.Time // of the next tick; zero if the node does not collect

	scanAt  time.Time // when to recompute waiting
	waiting time.Time // since when a collection has been due; zero if none is
	saving  bool
	saved   bool // the epoch is on disk

	votes    []uint64 // ascending; see [Node.vote]
	changed  bool     // votes has grown since it was last sent
	pause    time.Duration
	repeatAt time.Time

	blockers  []string
	crowdedAt time.Time

	unshared placement.Table    // see [Node.noteWritten]
	carried  []*placement.Entry // see [Node.discard]
}

// Blockers returns the members for whose votes an overdue collection is waiting, in ascending
// order. The caller must not modify the slice.
func (n *Node) Blockers() []string { return n.gc.blockers }

// vote returns the number that stands for the vote of a member's current run, or 0 if the
// member has never been reached. A restart voids the vote: the member may have been downgraded.
func (n *Node) vote(id string) uint64 {
	if r, ok := n.det.Records().Get(id); ok {
		return merkle.Mix(merkle.Place(id) ^ r.Epoch)
	}
	return 0
}

// addVotes merges ascending votes, and drops those of nodes that are no longer members.
func (n *Node) addVotes(votes []uint64) {
	var all []uint64
	for e := range n.Members() {
		v := n.vote(e.Key())
		_, had := slices.BinarySearch(n.gc.votes, v)
		if _, got := slices.BinarySearch(votes, v); v != 0 && (had || got) {
			all = append(all, v)
			n.gc.changed = n.gc.changed || !had
		}
	}
	slices.Sort(all)
	n.gc.votes = all
}

// handleReady counts votes only from a node with the same table. The member that collects has
// therefore seen all that each voter had, including the members that joined through it.
func (n *Node) handleReady(now time.Time, from string, m *Ready, out *Output) {
	if !n.ring.sharesID(m.Ring) || !n.inEpoch(now, from, m.Ring.Era, out) {
		return
	}
	switch c, soon := &n.gc, now.Add(n.cfg.Period/4); {
	case c.next.IsZero() || len(m.Votes) == 0 || m.Table != n.table.Sum():
	case c.waiting.IsZero(): // if all members vote at about the same time, few messages are needed
		c.scanAt, c.next = now, earlier(c.next, soon)
	default:
		if n.addVotes(m.Votes); c.changed && !n.around.sparse {
			c.next = earlier(c.next, soon)
		}
	}
}

// sendReady sends the epoch and the votes to the neighbors.
func (n *Node) sendReady(now time.Time, out *Output) {
	m := &Ready{Ring: n.ring, Table: n.table.Sum(), Votes: n.gc.votes}
	for _, p := range n.floodLinks(now, 0) {
		n.send(p.id, m, out)
	}
}

func (n *Node) tickCollect(now time.Time, out *Output) {
	c := &n.gc
	if !due(c.next, now) {
		return
	}
	if !now.Before(c.scanAt) {
		c.scanAt = now.Add(min(max(n.cfg.ForgetAfter/4, n.cfg.Period), scanPace*n.cfg.Period))
		if len(n.batch(now)) == 0 {
			c.waiting, c.votes, c.blockers = time.Time{}, nil, nil
		} else if c.waiting.IsZero() {
			c.waiting = now
		}
	}
	if c.next = now.Add(n.cfg.Period); c.waiting.IsZero() {
		c.next = c.scanAt
		return
	}
	if n.Loading() || n.leave != nil || n.ousted || n.det.Yields() {
		return
	}
	if n.saveEpoch(now, out) {
		n.addVotes([]uint64{n.vote(n.id)})
	}
	if len(c.votes) == n.members && c.saved && n.ahead() == 0 {
		n.collect(now, out)
		return
	}
	switch {
	case c.changed:
		c.changed, c.pause = false, n.cfg.Period
		c.repeatAt = now.Add(c.pause)
		n.sendReady(now, out)
	case due(c.repeatAt, now):
		c.pause = min(2*c.pause, readyPauses*n.cfg.Period)
		c.repeatAt = now.Add(c.pause)
		n.sendReady(now, out)
	}
	n.reportBlockers(now, out)
}

// saveEpoch reports whether the epoch is on disk, and asks for that if not.
func (n *Node) saveEpoch(now time.Time, out *Output) bool {
	if c, epoch := &n.gc, n.gc.epoch; !c.saved && !c.saving {
		c.saving = true
		n.write(now, nil, nil, func(now time.Time, err error, _ *Output) {
			if c.epoch == epoch {
				if c.saving, c.saved = false, err == nil; c.saved && n.cfg.Durable {
					c.next = now
				}
			}
		}, out)
	}
	return n.gc.saved
}

// collect begins the next epoch.
func (n *Node) collect(now time.Time, out *Output) {
	if tombs := n.batch(now); len(tombs) > 0 {
		id := (Collections(n.ring.Era)+1)<<32 | uint64(n.rng.Uint32())
		n.advance(now, &Era{ID: id, Parent: n.ring.Era, Tombs: tombs}, tombs, out)
	}
}

// batch returns the oldest tombstones that have expired, if they are worth a collection: they
// fill a batch, or one of them expired a whole Config.ForgetAfter ago. In a crowded table all
// have expired, so that neither a burst of joins nor a wrong clock can fill it.
func (n *Node) batch(now time.Time) (tombs []*placement.Entry) {
	crowded := n.crowded()
	worth := crowded
	for e := range n.table.All() {
		if !e.Collectable() {
			continue
		}
		if age := now.Sub(placement.Time(e.Latest())); crowded || age >= n.cfg.ForgetAfter {
			tombs = append(tombs, e)
			worth = worth || age/2 >= n.cfg.ForgetAfter
		}
	}
	if !worth && len(tombs) < batchMax {
		return nil
	}
	slices.SortStableFunc(tombs, func(a, b *placement.Entry) int { return cmp.Compare(a.Latest(), b.Latest()) })
	var encoded []byte
	for i, e := range tombs {
		if encoded = placement.AppendEntry(encoded, e); i == batchMax || i > 0 && len(encoded) > batchBytes {
			return slices.Clone(tombs[:i])
		}
	}
	return tombs
}

func (n *Node) limit() int { return cmp.Or(n.cfg.MaxEntries, placement.DefaultLimit) }

func (n *Node) crowded() bool { return n.table.Len() >= n.limit()*3/4 }

// reportBlockers updates the list of members whose votes are overdue.
func (n *Node) reportBlockers(now time.Time, out *Output) {
	c := &n.gc
	if now.Before(c.waiting.Add(blockedAfter * n.cfg.Period)) {
		return
	}
	c.blockers = nil
	for e := range n.Members() {
		if _, voted := slices.BinarySearch(c.votes, n.vote(e.Key())); !voted {
			c.blockers = append(c.blockers, e.Key())
			n.presumeDown(now, e, out)
		}
	}
	slices.Sort(c.blockers)
	if len(c.blockers) > 0 && n.crowded() && !now.Before(c.crowdedAt) {
		n.reportCrowded(now, out)
	}
}

// presumeDown makes a member evictable that joined by itself, and died before its record had
// spread. It would otherwise block collection permanently. Every real record supersedes this one.
func (n *Node) presumeDown(now time.Time, e *placement.Entry, out *Output) {
	if _, op := e.Winner(n.settings.Policy); op.By == e.Key() && !n.seen(e.Key()) && n.cfg.RemoveDownAfter > 0 {
		n.learn(now, &liveness.Rec{Node: e.Key(), Status: liveness.Down, Addr: op.Addr}, PassAll, "", out)
	}
}

func (n *Node) reportCrowded(now time.Time, out *Output) {
	const named = 8
	why := fmt.Sprintf("%d of %d node IDs are taken", n.table.Len(), n.limit())
	if b := n.gc.blockers; len(b) > 0 {
		n.gc.crowdedAt = now.Add(crowdedPace * n.cfg.Period)
		if why += "; forgetting former members waits for " + strings.Join(b[:min(len(b), named)], ", "); len(b) > named {
			why += fmt.Sprintf(" and %d more", len(b)-named)
		}
	}
	out.Events = append(out.Events, Event{Kind: Crowded, Why: why})
}
