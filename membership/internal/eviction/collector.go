package eviction

import (
	"cmp"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"time"

	"github.com/clusterluck/clusterluck/membership/internal/effect"
	"github.com/clusterluck/clusterluck/membership/internal/merkle"
	"github.com/clusterluck/clusterluck/membership/internal/message"
	"github.com/clusterluck/clusterluck/membership/internal/placement"
	"github.com/clusterluck/clusterluck/membership/internal/replica"
	"github.com/clusterluck/clusterluck/membership/internal/timer"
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

// A Collector decides when the next epoch begins. A node can catch up with one collection but not
// with two, so that requires a vote from every member, which means that it has saved this epoch.
// Only members with Config.ForgetAfter vote.
type Collector struct {
	cfg     Config
	replica *replica.Replica
	rng     *rand.Rand

	next    time.Time // of the next tick; zero if the node does not collect
	scanAt  time.Time // when to recompute waiting
	waiting time.Time // since when a collection has been due; zero if none is
	saving  bool
	saved   bool // the epoch is on disk

	votes    []uint64 // ascending; see [Collector.vote]
	changed  bool     // votes has grown since it was last sent
	pause    time.Duration
	repeatAt time.Time

	blockers  []string
	crowdedAt time.Time
}

// NewCollector returns a collector that is idle until [Collector.Begin].
func NewCollector(c Config, r *replica.Replica, rng *rand.Rand) *Collector {
	return &Collector{cfg: c, replica: r, rng: rng}
}

// Reset makes the collector idle.
func (c *Collector) Reset() { *c = *NewCollector(c.cfg, c.replica, c.rng) }

// Begin starts the wait for the next collection, after the node has entered an epoch.
func (c *Collector) Begin(now time.Time) {
	c.Reset()
	if c.cfg.ForgetAfter > 0 && !c.replica.Signed() {
		c.next = now
	}
}

// Deadline returns when [Collector.Tick] must be called next, or zero.
func (c *Collector) Deadline() time.Time { return c.next }

// Tick reports whether a collection is due, and it is time for the next round of its vote.
func (c *Collector) Tick(now time.Time) bool {
	if !timer.Due(c.next, now) {
		return false
	}
	if !now.Before(c.scanAt) {
		c.scanAt = now.Add(min(max(c.cfg.ForgetAfter/4, c.cfg.Period), scanPace*c.cfg.Period))
		if len(c.batch(now)) == 0 {
			c.waiting, c.votes, c.blockers = time.Time{}, nil, nil
		} else if c.waiting.IsZero() {
			c.waiting = now
		}
	}
	if c.waiting.IsZero() {
		c.next = c.scanAt
		return false
	}
	c.next = now.Add(c.cfg.Period)
	return true
}

// NeedsSave reports whether the epoch must be saved before the node can vote. The caller must then
// do that, and call [Collector.Saved].
func (c *Collector) NeedsSave() bool {
	if c.saved || c.saving {
		return false
	}
	c.saving = true
	return true
}

// Saved takes the result of saving the epoch. If it came from a disk, after the round that
// asked for it, the next round starts at once.
func (c *Collector) Saved(now time.Time, ok, disk bool) {
	c.saving, c.saved = false, ok
	if ok && disk {
		c.next = now
	}
}

// Vote adds the node's own vote, if its epoch is saved. It reports whether the node has the votes
// of all members, and is the one that collects.
func (c *Collector) Vote() bool {
	if !c.saved {
		return false
	}
	c.addVotes([]uint64{c.vote(c.replica.ID)})
	return len(c.votes) == c.replica.Size && ahead(c.replica, func(string) bool { return true }) == 0
}

// vote returns the number that stands for the vote of a member's current run, or 0 if the
// member has never been reached. A restart voids the vote: the member may have been downgraded.
func (c *Collector) vote(id string) uint64 {
	if r, ok := c.replica.Record(id); ok {
		return merkle.Mix(merkle.Place(id) ^ r.Epoch)
	}
	return 0
}

// addVotes merges ascending votes, and drops those of nodes that are no longer members.
func (c *Collector) addVotes(votes []uint64) {
	var all []uint64
	for e := range c.replica.Members() {
		v := c.vote(e.Key())
		_, had := slices.BinarySearch(c.votes, v)
		if _, got := slices.BinarySearch(votes, v); v != 0 && (had || got) {
			all = append(all, v)
			c.changed = c.changed || !had
		}
	}
	slices.Sort(all)
	c.votes = all
}

// HandleReady counts the votes from a member of this epoch, if it has the same table. The member
// that collects has therefore seen all that each voter had, including the members that joined
// through it.
func (c *Collector) HandleReady(now time.Time, m *message.Ready, sparse bool) {
	switch soon := now.Add(c.cfg.Period / 4); {
	case c.next.IsZero() || len(m.Votes) == 0 || m.Table != c.replica.Table.Sum():
	case c.waiting.IsZero(): // if all members vote at about the same time, few messages are needed
		c.scanAt, c.next = now, timer.Earlier(c.next, soon)
	default:
		c.addVotes(m.Votes)
		if c.changed && !sparse {
			c.next = timer.Earlier(c.next, soon)
		}
	}
}

// Ready returns the message that announces the epoch and the votes.
func (c *Collector) Ready() *message.Ready {
	return &message.Ready{Ring: c.replica.Ring, Table: c.replica.Table.Sum(), Votes: c.votes}
}

// ReadyDue reports whether that message is to be sent now, and schedules its repetition if so.
func (c *Collector) ReadyDue(now time.Time) bool {
	switch {
	case c.changed:
		c.changed, c.pause = false, c.cfg.Period
	case timer.Due(c.repeatAt, now):
		c.pause = min(2*c.pause, readyPauses*c.cfg.Period)
	default:
		return false
	}
	c.repeatAt = now.Add(c.pause)
	return true
}

// NextEpoch returns the epoch that the collection begins, or nil if there is nothing to collect.
func (c *Collector) NextEpoch(now time.Time) *message.Epoch {
	tombs := c.batch(now)
	if len(tombs) == 0 {
		return nil
	}
	parent := c.replica.Ring.Epoch
	id := (message.Collections(parent)+1)<<32 | uint64(c.rng.Uint32())
	return &message.Epoch{ID: id, Parent: parent, Tombs: tombs, Horizon: c.replica.Epoch.NextHorizon(now)}
}

// batch returns the oldest tombstones that have expired, if they are worth a collection: they
// fill a batch, or one of them expired a whole Config.ForgetAfter ago. In a crowded table all
// have expired, so that neither a burst of joins nor a wrong clock can fill it.
func (c *Collector) batch(now time.Time) (tombs []*placement.Entry) {
	crowded := c.replica.Crowded()
	worth := crowded
	for e := range c.replica.Table.All() {
		if !e.Collectable() {
			continue
		}
		if age := now.Sub(placement.Time(e.Latest())); crowded || age >= c.cfg.ForgetAfter {
			tombs = append(tombs, e)
			worth = worth || age/2 >= c.cfg.ForgetAfter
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

// Blockers returns the members for whose votes an overdue collection is waiting, in ascending
// order. The caller must not modify the slice.
func (c *Collector) Blockers() []string { return c.blockers }

// FindBlockers updates the list of members whose votes are overdue. warn reports whether it is
// time for [Collector.ReportCrowded].
func (c *Collector) FindBlockers(now time.Time) (warn bool) {
	if now.Before(c.waiting.Add(blockedAfter * c.cfg.Period)) {
		return false
	}
	c.blockers = nil
	for e := range c.replica.Members() {
		id := e.Key()
		if _, voted := slices.BinarySearch(c.votes, c.vote(id)); voted {
			continue
		}
		c.blockers = append(c.blockers, id)
	}
	slices.Sort(c.blockers)
	return len(c.blockers) > 0 && c.replica.Crowded() && !now.Before(c.crowdedAt)
}

// ReportCrowded emits a Crowded event, which names the blockers.
func (c *Collector) ReportCrowded(now time.Time, out *effect.Output) {
	const named = 8
	why := fmt.Sprintf("%d of %d node IDs are taken", c.replica.Table.Len(), c.replica.Limit())
	if b := c.blockers; len(b) > 0 {
		c.crowdedAt = now.Add(crowdedPace * c.cfg.Period)
		why += "; forgetting former members waits for " + strings.Join(b[:min(len(b), named)], ", ")
		if len(b) > named {
			why += fmt.Sprintf(" and %d more", len(b)-named)
		}
	}
	out.Emit(effect.Event{Kind: effect.Crowded, Why: why})
}
