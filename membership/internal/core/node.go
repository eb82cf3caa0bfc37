package core

import (
	"crypto/ed25519"
	"math/rand/v2"
	"time"

	"github.com/clusterluck/clusterluck/membership/internal/liveness"
	"github.com/clusterluck/clusterluck/membership/internal/merkle"
	"github.com/clusterluck/clusterluck/membership/internal/placement"
)

// DefaultRing is the name of a ring that was not given one.
const DefaultRing = "ring"

// A Config holds a node's parameters. A zero value selects the field's default.
type Config struct {
	Weight     uint16             // the weight with which the node joins; default 1
	Settings   placement.Settings // the settings of a ring that the node founds
	Period     time.Duration      // the probe interval, and the unit of all retry timers; default 1 s
	MaxEntries int                // the limit on IDs, including those of removed nodes; default 65,536
	MeshLimit  int                // the largest ring that uses a full mesh; default 16
	Durable    bool               // local changes take effect only after [Node.Saved] confirms them

	RemoveDownAfter time.Duration // the time after which a down member is evicted; 0: never
	StableAfter     time.Duration // how long liveness must be unchanged before an eviction; default 10 Periods
	SplitBrain      SplitBrain    // the side of a partition that may evict
	Quorum          int           // the number of live members that QuorumStays requires
	AutoReadmit     bool          // an evicted node rejoins automatically, with its former weight
	ForgetAfter     time.Duration // the age at which tombstones of nodes that left or were evicted are collected; 0: never

	// Operators holds the keys that may sign operations. If it is not empty, every operation
	// needs a signature, except a node's operations on itself. Sign is the private key of one
	// operator.
	Operators []ed25519.PublicKey
	Sign      ed25519.PrivateKey

	Liveness liveness.Config
}

func (c Config) withDefaults() Config {
	if c.Weight == 0 {
		c.Weight = 1
	}
	if c.Period == 0 {
		c.Period = time.Second
	}
	if c.MeshLimit == 0 {
		c.MeshLimit = 16
	}
	if c.StableAfter == 0 {
		c.StableAfter = 10 * c.Period
	}
	return c
}

// A Node is the state machine of one member or standalone node. Its methods must be called by
// one goroutine at a time, with non-decreasing times.
type Node struct {
	cfg Config
	id  string
	rng *rand.Rand

	started time.Time // of the process; zero once the node has dropped the tables that it started with
	resumed bool      // it started with a ring from its disk

	ring     Identity
	table    placement.Table // empty if and only if the node is alone
	past     Past
	ringIDs  []*placement.Entry // while standalone: of the ring that its first meeting would found
	author   placement.Author
	members  int                // the number of members, including this node
	index    []*placement.Entry // their entries in table order; nil until [Node.Members] needs it
	settings placement.Settings // the cluster-wide settings
	det      *liveness.Detector
	live     liveness.Output // the output of det that is not yet drained
	spare    []liveness.Send // a reusable buffer for live.Sends

	peers        peers
	around       neighbours
	pending      pendingGossip
	flooded      [urgent + 1]time.Time // by priority: when the whole burst of floods is available again
	syncAt       time.Time             // when to compare tables with a peer whose digest differs; zero if none does
	synced       time.Time             // when the last Sync was sent
	transfer     transfer
	load         load
	writes       writes
	gc           collector
	meets        []*meeting
	leave        *leaving
	absent       absences
	foreignIDs   []string        // listed members that are in another ring
	placed       map[string]life // members whose entry has a newer address than this incarnation's record
	broadcasts   broadcasts
	audience     audience
	tickets      Ticket
	moved        bool      // the node has new ring IDs, and has not told unidentified peers yet
	refusals     []uint64  // hashes of the unauthorized entries that were reported
	ousted       bool      // the node's entry is a tombstone, and it has not yet reset
	changing     bool      // it is out because it changes sides; see [Node.changeSides]
	changedSides time.Time // when it last gave up its ring for the larger side of a fork
	weight       uint16    // its weight before it was removed, for readmission; 0: Config.Weight
	staysOut     bool      // it must not rejoin automatically
}

// New returns a node that resumes from s, which is the state of a [Save] or, for a first run,
// holds only a record.
func New(now time.Time, c Config, s State, rng *rand.Rand, out *Output) *Node {
	n := &Node{cfg: c.withDefaults(), id: s.Rec.Node, rng: rng, started: now, ring: Identity{Name: s.Ring}}
	n.author = placement.NewAuthor(rng)
	n.author.Key = n.cfg.Sign
	n.det = liveness.New(now, n.cfg.Liveness, liveness.Boot(now, s.Rec, rng), rng)
	n.table = n.onlyAuthorized(placement.Table{Map: s.Entries.Clone()}, out)
	n.settings = settingsOf(n.entry(placement.Config))
	n.past = s.Past.restored()
	if ringIDs := ringIDsOf(&n.table); n.present(n.id) {
		n.noteRingIDs(ringIDs)
		n.setEpoch(now, s.Era)
		n.resumed = true
	} else if n.table.Len() > 0 {
		n.past, n.table = n.past.exit(n.entry(n.id), ringIDs, s.Era.id()), placement.Table{}
	}
	n.det.Restore(&s.Recs)
	n.resume(now, out)
	return n
}

// resume builds the derived state for a restored table in one pass, which is much cheaper than
// adding the members one by one.
func (n *Node) resume(now time.Time, out *Output) {
	at := n.positions()
	n.around.sparse = true
	for e := range n.table.All() {
		n.author.Observe(e.Decided())
		if e.Member(n.settings.Policy) {
			n.members++
			if id := e.Key(); id != n.id {
				n.offer(at, id)
			}
		}
	}
	n.det.Resize(n.members)
	for r := range n.det.Records().All() {
		if r.Status >= liveness.Down && n.present(r.Node) {
			n.noteDown(now, r)
		}
	}
	if n.members <= n.cfg.MeshLimit {
		n.around = neighbours{}
		n.wantAll(now, out)
		return
	}
	n.relink(now, neighbours{}, out)
	n.inviteSoon(now)
}

// ID returns the node's id.
func (n *Node) ID() string { return n.id }

// Ring returns the name of the node's ring, empty if it has none.
func (n *Node) Ring() string { return n.ring.Name }

// Alone reports whether the node is standalone, that is, in no ring.
func (n *Node) Alone() bool { return n.table.Len() == 0 }

// StaysOut reports whether the node is out of the ring and must not rejoin automatically.
// Unlike [Node.Out], it is false after an eviction from which the node may return.
func (n *Node) StaysOut() bool { return n.Alone() && n.staysOut }

// Out reports whether the node is standalone because it left or was removed. After a restart
// without a disk, it is false until a member reports the removal.
func (n *Node) Out() bool { return n.Alone() && (n.staysOut || n.past.Own.Len() > 0) }

// Sparse reports whether the node links only to its neighbors. A ring that has grown above
// Config.MeshLimit stays sparse until it shrinks to nine tenths of that.
func (n *Node) Sparse() bool { return n.around.sparse }

// Overloaded reports whether the node is in a sparse mesh that shows signs of overload.
func (n *Node) Overloaded() bool { return n.det.Overloaded() }

// Entries returns the placement table, which is empty if the node is alone. The caller may
// keep a Clone.
func (n *Node) Entries() *merkle.Map[*placement.Entry] { return &n.table.Map }

// Records returns the liveness table. The caller may keep a Clone.
func (n *Node) Records() *merkle.Map[*liveness.Rec] { return n.det.Records() }

// Digest returns the hashes of the node's tables and recent broadcasts.
func (n *Node) Digest() Digest {
	return Digest{n.table.Sum(), n.det.Records().Sum(), n.broadcasts.sum}
}

// Settings returns the cluster-wide settings.
func (n *Node) Settings() placement.Settings { return n.settings }

// entry returns the table's entry for id, or nil.
func (n *Node) entry(id string) *placement.Entry {
	e, _ := n.table.Get(id)
	return e
}

// present reports whether a node is in the ring.
func (n *Node) present(id string) bool { return n.entry(id).Present(n.settings.Policy) }

// Deadline returns when [Node.Tick] must be called next.
func (n *Node) Deadline() time.Time {
	next := n.det.Deadline()
	for _, t := range [...]time.Time{
		n.pending.due, n.syncAt, n.peers.next, n.writes.due, n.nextMeeting(), n.leave.next(), n.absent.next, n.broadcasts.next, n.nextPush(),
		n.gc.next,
	} {
		if !t.IsZero() && t.Before(next) {
			next = t
		}
	}
	return next
}

// Tick runs the timers that are due. Calls before [Node.Deadline] are harmless.
func (n *Node) Tick(now time.Time, out *Output) {
	n.det.Tick(now, &n.live)
	n.drainDetector(now, out)
	n.openLinks(now, out)
	n.repeatHellos(now, out)
	n.tickMeetings(now, out)
	n.tickLeave(now, out)
	n.tickAbsent(now, out)
	n.tickSync(now, out)
	n.tickCollect(now, out)
	n.broadcasts.tick(now)
	n.flushGossip(now, out)
	n.tickWrites(now, out)
	n.tickPush(now, out)
	n.settle(now, out)
}

// due reports whether the timer t has expired. A zero timer is unset.
func due(t, now time.Time) bool { return !t.IsZero() && !t.After(now) }

// earlier returns the earlier of two timers, ignoring one that is unset.
func earlier(a, b time.Time) time.Time {
	if a.IsZero() || !b.IsZero() && b.Before(a) {
		return b
	}
	return a
}
