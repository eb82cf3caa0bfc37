package keys

import (
	"context"
	"log/slog"
	"sync"
	"time"

	"github.com/clusterluck/clusterluck/membership/entity/internal/flow"
	"github.com/clusterluck/clusterluck/membership/entity/internal/protocol"
	"github.com/clusterluck/clusterluck/membership/entity/internal/route"
	"github.com/clusterluck/clusterluck/membership/entity/internal/store"
)

// StuckAfter is how long user code may delay the move, merge or eviction of its entity.
const StuckAfter = protocol.MoveGrace

// Config configures a [Table].
type Config struct {
	Self     string // the ID of the node
	Instance protocol.Instance
	Log      *slog.Logger

	// These fields come from the Kind. MaxKeys and Expire apply to states in memory; 0 is no limit.
	Pinned        map[string]bool
	MaxKeys       int
	Expire        time.Duration
	FailoverDelay time.Duration

	Alarms  Alarms
	Program Program

	// Queued is called when a state has been queued for its owner.
	Queued func(owner string)

	// AwaitExit blocks until ctx is done, or the process of a member is known to have ended.
	AwaitExit func(ctx context.Context, id string)

	// Discarded reports lost states.
	Discarded func(count int, cause string)
}

// Alarms is the schedule of the alarms of the table's keys.
type Alarms interface {
	// Set schedules the alarm of a key, or removes it if at is 0.
	Set(key string, at store.AlarmTime)
	Has(key string) bool

	// Backoff returns the retry state of a key's alarm, and Restore is like Set for an alarm that
	// has arrived with one.
	Backoff(key string) protocol.AlarmBackoff
	Restore(key string, at store.AlarmTime, b protocol.AlarmBackoff)
}

// A Program is the kind's user code, applied to encoded states.
type Program interface {
	// Merge applies Kind.Merge. It returns nil if the kind has none.
	Merge(key string, here, arrived []byte) ([]byte, error)

	// AlarmOf returns the time of the next alarm of a state that has the given encoded metadata.
	AlarmOf(key, state, meta string) store.AlarmTime
}

// A Table holds the keys of one host. It is safe for concurrent use.
type Table struct {
	config      Config
	life        context.Context
	started     time.Time
	mergeErrors flow.Throttle

	mu       sync.Mutex
	epoch    Epoch
	endEpoch context.CancelFunc
	changed  chan struct{}

	entries        map[string]*entry
	holders        map[*entry]Holder        // of the active keys
	tombstones     map[*entry]time.Duration // how long after its last call each is kept
	held           map[string]int           // the number of entries, by owner
	leaving        map[*entry]time.Duration // since when each holder has been asked to deactivate
	duplicates     map[string][]duplicate   // arrived states that are not merged yet, by key
	seized         map[string]bool          // the keys that are reserved; see Seize
	anyProvisional bool                     // an entry may be provisional

	queues   map[string][]*entry // by owner; most recently used last
	inFlight map[*Shipment]struct{}
	batches  uint64 // the number of the last batch
	parcelTo string // the node to which a parcel of messages is in flight, if any

	barrier  barrier
	drained  drainedHosts
	mode     mode
	failover failover
	losses   losses

	moving int // states that are queued or in flight
	counts Counts

	// Apply holds mu for O(keys) time, so Stats reads a copy under a lock of its own.
	statsMu   sync.Mutex
	published Stats
}

// An Epoch is a placement that the table has applied.
type Epoch struct {
	*route.Placement

	// Context is done when the table applies a placement with another ID, or the node joins or
	// leaves a cluster, or the host closes.
	Context context.Context
}

// New returns an empty table with a first placement. The context is the lifetime of the host; once
// it is done, the table hands out no key, and discards the states that return to it.
func New(life context.Context, config Config, p *route.Placement) *Table {
	t := &Table{
		config:     config,
		life:       life,
		started:    time.Now(),
		changed:    make(chan struct{}),
		entries:    make(map[string]*entry),
		holders:    make(map[*entry]Holder),
		tombstones: make(map[*entry]time.Duration),
		held:       make(map[string]int),
		leaving:    make(map[*entry]time.Duration),
		duplicates: make(map[string][]duplicate),
		seized:     make(map[string]bool),
		queues:     make(map[string][]*entry),
		inFlight:   make(map[*Shipment]struct{}),
		barrier:    barrier{self: config.Self, drains: make(map[string]string)},
		drained:    make(drainedHosts),
		mode:       newMode(config),
		failover:   failover{silent: make(map[string]*silence)},
	}
	t.epoch.Placement = p
	t.epoch.Context, t.endEpoch = context.WithCancel(life)
	t.publishLocked()
	return t
}

// Apply adopts a new placement, and reassigns the keys whose owner has changed. Only one goroutine may call it. The
// caller may skip placements, because the table has then never reported or used them.
func (t *Table) Apply(p *route.Placement) {
	t.mu.Lock()
	defer t.mu.Unlock()
	old := t.epoch.Placement
	if p == old {
		return
	}
	defer t.notifyLocked()

	t.epoch.Placement = p
	t.followFailoverLocked(old)      // starts the failover delay of members that are newly down
	if p.Minority && !old.Minority { // fewer than MinMembers are live, so the entities must stop
		for _, e := range t.entries {
			t.deactivateLocked(e)
		}
	}

	// The epoch continues unless the placement's ID has changed, the node has joined an older ring, or its standing has
	// changed. The standing tells whether the node is standalone, out of its cluster, or evicted.
	joinedOlderRing := p.JoinedOlderRing(old)
	sameStanding := p.Alone == old.Alone && p.Out == old.Out && p.Evicted == old.Evicted
	if p.ID == old.ID && sameStanding && !joinedOlderRing {
		return
	}

	// A young ring has merged with an older one. Where both have a key, the older ring's state must win.
	if joinedOlderRing && time.Since(old.Founded) < newcomerAge {
		t.makeProvisionalLocked()
	}

	// Begin a new epoch, which cancels the work that depends on the old placement.
	t.endEpoch()
	t.epoch.Context, t.endEpoch = context.WithCancel(t.life)

	// The barrier makes the keys that the host has gained wait until no other host can hold them. t.drained lists the
	// hosts that have recently drained. t.mode records whether keys may have moved between hosts with and without a store.
	t.barrier.follow(old, p)
	t.drained.prune(p, time.Now())
	t.mode.follow(old, p)
	if !p.Out {
		t.losses.abandoned = 0 // it counts the states discarded since the node left its cluster
	}

	// Keys may have new owners, or none. Queue their states for those owners, after stopping the entities that are
	// active.
	if p.Ring != old.Ring || p.Out {
		t.reassignLocked()
	}
}

// Current waits until the table has applied the node's current membership, or the host has closed.
// It also returns a channel that is closed when the table next changes in a way that could end a
// wait: a placement is applied, a batch is taken or closed, or the barrier moves.
func (t *Table) Current() (_ Epoch, changed <-chan struct{}) {
	for {
		t.mu.Lock()
		epoch, changed := t.epoch, t.changed
		t.mu.Unlock()
		if !epoch.Stale() {
			return epoch, changed
		}
		select {
		case <-changed:
		case <-t.life.Done():
			return epoch, changed
		}
	}
}

// awaitMembership is [Table.Current] for a caller that then reads the epoch under the lock. Apply runs
// on another goroutine, so the table could otherwise answer from a placement that the node has
// already replaced.
func (t *Table) awaitMembership() { t.Current() }

// Discard drops the dormant and queued states of a host that has closed, and deactivates the others.
func (t *Table) Discard() {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.reassignLocked()
	t.notifyLocked()
}

// reassignLocked places all entries again. It is the only operation that holds the lock for O(keys)
// time, apart from passing the barrier after a standalone period.
func (t *Table) reassignLocked() {
	clear(t.held)
	t.clearQueuesLocked()
	closing := t.life.Err() != nil
	for key, e := range t.entries {
		owner := t.epoch.Owner(key) // unlike e.key, it does not wait for e to reach the CPU's cache
		t.held[owner]++
		stays := owner == t.config.Self && !closing
		switch {
		case stays || e.inFlight: // Unseal places a state that is in flight
		case e.held:
			t.deactivateLocked(e)
		default:
			t.placeLocked(e)
		}
	}
	t.sortQueuesLocked()
}

// notifyLocked publishes the statistics, and wakes the goroutines that wait for a change.
func (t *Table) notifyLocked() {
	t.publishLocked()
	close(t.changed)
	t.changed = make(chan struct{})
}

func (t *Table) ownsLocked(key string) bool { return t.epoch.Owner(key) == t.config.Self }

// now returns the table's monotonic time, which takes less space in an entry than a time.Time.
func (t *Table) now() time.Duration { return time.Since(t.started) }
