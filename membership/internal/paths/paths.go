// Package paths tracks the members to which a node's direct path is broken.
//
// It turns the kernel's link events into changes between the states [Direct], [Relayed] and
// [Unreachable], and rations the relays that an overloaded node tries.
package paths

import (
	"context"
	"errors"
	"log/slog"
	"maps"
	"math"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/clusterluck/clusterluck/membership/internal/liveness"
	"github.com/clusterluck/clusterluck/transport"
)

// unreachableAfter is the number of probe intervals for which the dials to a live member
// must fail before it is reported. A member that has failed is declared down sooner.
const unreachableAfter = 10

// A State is the state of the path to a member.
type State uint8

// The states of a path.
const (
	Direct      State = iota // the member is connected without a relay
	Relayed                  // the member is connected through another one
	Unreachable              // the member is alive, but no dial reaches it
)

// A Change reports the new state of the path to a member.
type Change struct {
	Time  time.Time
	Node  string
	State State
	Via   string // the relay, if State is Relayed
	Addr  string // the member's address, if State is Unreachable
	Why   string // the last error, if State is Unreachable
}

// A Config connects a [Tracker] to its node. All fields are required.
type Config struct {
	// Period is the probe interval.
	Period time.Duration
	// Log receives a line for each change. It must not block.
	Log *slog.Logger
	// Live returns the record of a member that is alive or suspect, and otherwise nil.
	Live func(id string) *liveness.Rec
	// Dial dials a member. It may block, and the result must reach the tracker as an event.
	Dial func(id string)
	// Report receives each change, in order. It must not call the tracker.
	Report func(Change)
}

// A Tracker tracks the members to which the direct path is broken. It is safe for concurrent use.
type Tracker struct {
	cfg  Config
	life context.Context

	overloaded atomic.Bool // the failure detector's verdict on this node

	mu        sync.Mutex
	byID      map[string]*path
	nextRelay time.Time // when an overloaded node may try the next relay
}

// A path is the state of one such member.
type path struct {
	via      string    // the relay that was last reported
	failing  time.Time // the first failed dial since the last link; zero if there is none
	epoch    uint64    // the member's run at that time
	reported bool      // Unreachable was the last event
	closed   int       // failed dials that were accepted, and closed without an answer
}

// New returns a tracker that dials no member once ctx has ended.
func New(ctx context.Context, c Config) *Tracker {
	return &Tracker{cfg: c, life: ctx, byID: make(map[string]*path)}
}

// SetOverloaded records the failure detector's verdict on this node.
func (t *Tracker) SetOverloaded(overloaded bool) { t.overloaded.Store(overloaded) }

// overloadedRelayEvery is the number of probe intervals between an overloaded member's
// attempts to find a relay.
const overloadedRelayEvery = 10

// RelayLimit returns the number of relays that a dial to id may try. To an overloaded member
// every peer seems silent, and handshakes through relays would keep it overloaded, so it tries
// one at intervals. That does not apply to a member that is known to need a relay.
func (t *Tracker) RelayLimit(id string, now time.Time) int {
	t.mu.Lock()
	defer t.mu.Unlock()
	switch known := t.byID[id]; {
	case !t.overloaded.Load() || known != nil && known.via != "":
		return math.MaxInt
	case now.Before(t.nextRelay):
		return 0
	}
	t.nextRelay = now.Add(overloadedRelayEvery * t.cfg.Period)
	return 1
}

// Unreachable returns the live members whose last change was to [Unreachable], in sorted order.
func (t *Tracker) Unreachable() (ids []string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for id, p := range t.byID {
		if r := t.cfg.Live(id); p.reported && r != nil && r.Epoch == p.epoch {
			ids = append(ids, id)
		}
	}
	slices.Sort(ids)
	return ids
}

// Forget discards the state of the path to a member, without a change.
func (t *Tracker) Forget(id string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	delete(t.byID, id)
}

// LinkUp handles a new link to a member.
func (t *Tracker) LinkUp(e transport.Event) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if e.Peer.Via == "" {
		if p := t.byID[e.Node]; p != nil && (p.via != "" || p.reported) {
			t.cfg.Report(Change{Time: e.Time, Node: e.Node, State: Direct})
		}
		delete(t.byID, e.Node)
		return
	}
	p := t.pathToLocked(e.Node)
	if p.via != e.Peer.Via {
		t.cfg.Report(Change{Time: e.Time, Node: e.Node, State: Relayed, Via: e.Peer.Via})
	}
	*p = path{via: e.Peer.Via}
}

// DialFailed handles a failed dial. It reports a live member as [Unreachable] once dials to it have failed for
// unreachableAfter probe intervals.
func (t *Tracker) DialFailed(e transport.Event) {
	t.mu.Lock()
	defer t.mu.Unlock()
	r := t.cfg.Live(e.Node)
	if r == nil {
		delete(t.byID, e.Node)
		return
	}

	// The first failure begins a series, and so does the first after a restart of the member, which changes its epoch.
	// Report the member once the series has lasted long enough. A suspect member is not reported, because it may be
	// dead.
	p, wait := t.pathToLocked(e.Node), unreachableAfter*t.cfg.Period
	switch {
	case p.failing.IsZero() || p.epoch != r.Epoch:
		*p = path{via: p.via, failing: e.Time, epoch: r.Epoch}
		t.redialWhileFailing(e.Node, e.Time, wait)
	case !p.reported && r.Status == liveness.Alive && e.Time.Sub(p.failing) >= wait:
		p.via, p.reported = "", true // clear the relay, so that LinkUp reports even a new link through the same one
		t.cfg.Report(Change{Time: e.Time, Node: e.Node, State: Unreachable, Addr: e.Addr, Why: e.Err.Error()})
	}

	// ErrRefused means here that the address accepted the connection, and closed it without an answer.
	if errors.Is(e.Err, transport.ErrRefused) {
		p.closed++
		if p.closed == proxiedAfter { // warn once in a series
			t.cfg.Log.Warn("member's address accepts connections and closes them; a proxy there delays the detection of crashes",
				"member", e.Node, "addr", e.Addr, "err", e.Err)
		}
	}
}

// proxiedAfter is the number of dials that must be closed without an answer to suggest a proxy.
// A process that is exiting may accept one. They are no evidence of a crash, because a proxy
// also closes connections during a partition, and so does a node with another cookie.
const proxiedAfter = 2

// redialWhileFailing dials a member at intervals until the series of failures that began at
// since has ended. In a sparse mesh nothing else may dial it, and its path would go stale.
func (t *Tracker) redialWhileFailing(id string, since time.Time, every time.Duration) {
	time.AfterFunc(every, func() {
		live := t.cfg.Live(id) != nil && t.life.Err() == nil
		t.mu.Lock()
		p := t.byID[id]
		failing := p != nil && p.failing.Equal(since)
		if failing && !live {
			delete(t.byID, id)
		}
		t.mu.Unlock()
		if failing && live {
			t.redialWhileFailing(id, since, every)
			t.cfg.Dial(id)
		}
	})
}

// pathToLocked returns the path to a node, and creates it if necessary.
func (t *Tracker) pathToLocked(id string) *path {
	p := t.byID[id]
	if p == nil {
		maps.DeleteFunc(t.byID, func(id string, _ *path) bool { return t.cfg.Live(id) == nil })
		p = new(path)
		t.byID[id] = p
	}
	return p
}
