package membership

import (
	"context"
	"iter"
	"runtime/debug"
	"slices"
	"sync"
	"time"

	"github.com/clusterluck/clusterluck/membership/internal/effect"
	"github.com/clusterluck/clusterluck/membership/internal/placement"
	"github.com/clusterluck/clusterluck/transport"
)

// Limits on the retained events. A reader that falls further behind misses some.
const (
	eventsKept = 4096    // events
	bytesKept  = 8 << 20 // bytes of broadcasts
)

// An EventKind is the type of an [Event].
type EventKind string

// Event kinds. Node, By and Why below are fields of [Event].
const (
	// Entered reports that Node was added to the ring. Another node has [StatusUnheard] until
	// an event reports its status, which follows at once if the status is known.
	Entered EventKind = "entered"
	// Reweighted reports that the weight of Node changed.
	Reweighted EventKind = "reweighted"
	// Exited reports that Node left the ring or was removed from it.
	Exited EventKind = "exited"
	// Conflict reports concurrent changes to Node. The event describes the winning
	// change; see [Policy].
	Conflict EventKind = "conflict"
	// Ousted reports that another member removed this node, which is now standalone. It
	// stands for the exit of every other member, for which there is no Exited event.
	Ousted EventKind = "ousted"
	// Left reports that this node left the ring, and is now standalone. Like Ousted, it
	// stands for the exit of every other member.
	Left EventKind = "left"
	// Configured reports that the cluster-wide settings changed. See
	// [Cluster.Settings].
	Configured EventKind = "configured"
	// Up reports that Node is alive, for the first time or again. Its address and metadata
	// may have changed too: a new status or a restart yields no Changed event.
	Up EventKind = "up"
	// Suspected reports that some member suspects Node of having failed.
	Suspected EventKind = "suspected"
	// Down reports that Node was declared down. It stays in the ring until it is
	// removed; see [Eviction].
	Down EventKind = "down"
	// Stopped reports that Node shut down gracefully. Like a member that is down, it
	// stays in the ring.
	Stopped EventKind = "stopped"
	// Changed reports that the address or metadata of Node changed, and Change says how.
	// A node emits it about itself only when it starts or stops hosting a kind of entity,
	// or joins or leaves a [Pool].
	Changed EventKind = "changed"
	// Foreign reports that Node is in another cluster. Why gives one of these causes:
	//   - This ring lists Node too. Merge the two with [Cluster.Meet], or remove Node.
	//   - Both sides of a partition have evicted each other. Merge them with Meet.
	//   - The cluster of Node has evicted or removed this node, which now leaves the separate
	//     ring that it has formed. Call Meet to add it again.
	//   - Node runs a version before 1.0 that lacks Config.ForgetAfter. Upgrade it.
	Foreign EventKind = "foreign"
	// Crowded reports that three quarters of the ring's 65,536 node IDs are taken. The
	// IDs of former members count until they are forgotten; see Config.ForgetAfter. While
	// members delay that, the event repeats every 600 probe intervals, and Why names them.
	Crowded EventKind = "crowded"
	// Clash reports that another process is using this node's ID.
	Clash EventKind = "clash"
	// Rotated reports that the cluster switched to another cookie, or dropped one. Why
	// lists the cookie IDs.
	Rotated EventKind = "rotated"
	// Drifted reports that the clock of Node differs from this node's by more than a
	// minute. Either clock may be the wrong one.
	Drifted EventKind = "drifted"
	// InTime reports that the clock skew reported by Drifted has fallen to 30 seconds
	// or less.
	InTime EventKind = "in-time"
	// Unsigned reports that this node ignored a change that By made to Node, because it
	// lacks an operator's signature.
	Unsigned EventKind = "unsigned"
	// Message delivers a message that Node sent with [Cluster.Broadcast].
	Message EventKind = "message"
	// Unsaved reports that the node failed to save its state. It keeps running, but
	// changes made through it fail until it can save again.
	Unsaved EventKind = "unsaved"
	// Saved reports the first successful save after Unsaved.
	Saved EventKind = "saved"
	// Discarded reports that this node lost Count states of the kind of entity EntityKind.
	// Why gives the cause.
	Discarded EventKind = "discarded"
	// StoreFailed reports that this node cannot use the store of its entities. Why gives the cause.
	// An outage has one such event on each node, however many kinds it affects.
	StoreFailed EventKind = "store-failed"
	// StoreRecovered reports that all kinds on this node can use their store again.
	StoreRecovered EventKind = "store-recovered"
	// Relayed reports that the connection to Node now passes through the member By,
	// because the direct path is broken. See Config.NoRelay.
	Relayed EventKind = "relayed"
	// Unreachable reports that Node is alive, but that this node has failed to connect
	// to it for ten probe intervals, directly and through other members. Why is the
	// last error.
	Unreachable EventKind = "unreachable"
	// Direct reports a direct connection to Node after Relayed or Unreachable.
	Direct EventKind = "direct"
	// Resync reports that the events numbered From through Seq are lost, because the
	// reader fell behind or the node restarted. Reread the current state, for example
	// with [Cluster.Members].
	Resync EventKind = "resync"
)

// An Event reports a change that this node has observed. Fields that do not apply to
// its Kind are zero.
type Event struct {
	// Seq is the event's sequence number. Each process numbers its events consecutively
	// from 1.
	Seq uint64 `json:"seq"`
	// Time is when this node observed the event.
	Time time.Time `json:"time"`
	// Kind is the type of the event.
	Kind EventKind `json:"kind"`
	// Node is the ID of the node that the event is about.
	Node string `json:"node,omitempty"`
	// By is the ID of the member that made the change, or of the relay.
	By string `json:"by,omitempty"`
	// Reason is the cause of a ring change, with the values of Operation.Reason.
	Reason string `json:"reason,omitempty"`
	// Weight is the weight of Node after a ring change.
	Weight int `json:"weight,omitempty"`
	// Was is the previous weight in a Reweighted event.
	Was int `json:"was,omitempty"`
	// Why is a human-readable explanation. Its wording may change.
	Why string `json:"why,omitempty"`
	// Topic is the topic of a Message event.
	Topic string `json:"topic,omitempty"`
	// Body is the payload of a Message event. All readers share it, and must not modify
	// it.
	Body []byte `json:"body,omitempty"`
	// From is the sequence number of the first lost event in a Resync event.
	From uint64 `json:"from,omitempty"`
	// EntityKind is the kind of entity in a Discarded event.
	EntityKind string `json:"entity_kind,omitempty"`
	// Count is the number of lost states in a Discarded event.
	Count int `json:"count,omitempty"`
	// Change describes a Changed event, as in "started hosting board". Its wording may change.
	Change string `json:"change,omitempty"`
}

// An eventLog retains the latest events for slow readers.
type eventLog struct {
	mu     sync.Mutex
	pages  [eventsKept / pageLen]*[pageLen]logEntry // a ring buffer, whose pages are allocated on demand
	last   uint64                                   // Seq of the newest
	gone   uint64                                   // Seq of the newest event that is no longer available to readers
	bytes  int                                      // total size of the broadcasts after gone
	shared [2]*compactEvent                         // the latest distinct details
	more   chan struct{}
	ended  bool
	failed bool // the last save failed
}

// pageLen is the number of events in a page.
const pageLen = 64

// A logEntry is a retained event. A node that joins a ring logs two for each member, which
// differ only in their time and subject, so such entries share their other details.
type logEntry struct {
	at      int64 // unix ns
	node    string
	details *compactEvent // without at and node
}

// A compactEvent is the compact form of an Event.
type compactEvent struct {
	at            int64 // unix ns
	node, by, why string
	change        string
	cast          *broadcastBody
	loss          *loss
	weight, was   uint16
	kind          effect.EventKind
	reason        placement.Reason
	byNode        bool // by is omitted, because it equals node
}

// A loss holds the details of a Discarded event.
type loss struct {
	kind  string
	count int
}

// Event kinds that originate in this package rather than in the core.
const (
	unsaved effect.EventKind = 255 - iota
	saved
	relayed
	unreachable
	direct
	discarded
	storeFailed
	storeRecovered
)

var kinds = map[effect.EventKind]EventKind{
	unsaved: Unsaved, saved: Saved, relayed: Relayed, unreachable: Unreachable, direct: Direct, discarded: Discarded,
	storeFailed: StoreFailed, storeRecovered: StoreRecovered,
	effect.Entered: Entered, effect.Reweighted: Reweighted, effect.Exited: Exited, effect.Conflict: Conflict, effect.Ousted: Ousted,
	effect.Left: Left, effect.Configured: Configured, effect.Up: Up, effect.Suspected: Suspected, effect.Down: Down,
	effect.Departed: Stopped, effect.Changed: Changed, effect.Foreign: Foreign, effect.Clash: Clash, effect.Crowded: Crowded, effect.Heard: Message,
	effect.Rotated: Rotated, effect.Drifted: Drifted, effect.InTime: InTime, effect.Unsigned: Unsigned,
}

func (l *eventLog) add(now time.Time, e effect.Event) {
	h := compactEvent{
		at: now.UnixNano(), kind: e.Kind, node: e.Node, by: e.By, reason: e.Reason, weight: e.Weight, was: e.Was, why: e.Why,
	}
	switch e.Kind {
	case effect.Heard:
		h.cast = &broadcastBody{Topic: e.Topic, Body: e.Body}
	case effect.Changed:
		h.change = describeChange(e.Old, e.Rec)
	}
	l.put(h)
}

// saved emits Unsaved when saving starts to fail, and Saved when it recovers.
func (l *eventLog) saved(now time.Time, err error) {
	failed := err != nil
	if failed == l.failed {
		return
	}
	l.failed = failed
	if failed {
		l.put(compactEvent{at: now.UnixNano(), kind: unsaved, why: err.Error()})
	} else {
		l.put(compactEvent{at: now.UnixNano(), kind: saved})
	}
}

func (l *eventLog) put(h compactEvent) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.last++
	page := &l.pages[(l.last-1)%eventsKept/pageLen]
	if *page == nil {
		*page = new([pageLen]logEntry)
	}
	if l.last-l.gone > eventsKept {
		l.drop()
	}
	(*page)[(l.last-1)%pageLen] = logEntry{h.at, h.node, l.share(h)}
	for l.bytes += h.size(); l.bytes > bytesKept && l.gone+1 < l.last; {
		l.drop()
	}
	l.signal()
}

// share returns the details of h, which are those of a recent event if possible.
func (l *eventLog) share(h compactEvent) *compactEvent {
	if h.by == h.node {
		h.by, h.byNode = "", true
	}
	h.at, h.node = 0, ""
	for _, recent := range l.shared {
		if recent != nil && *recent == h {
			return recent
		}
	}
	details := h
	l.shared = [...]*compactEvent{&details, l.shared[0]}
	return &details
}

// drop makes the oldest event unavailable to readers, and releases its broadcast. Its other
// fields remain for [Cluster.Why] until the slot is reused.
func (l *eventLog) drop() {
	l.gone++
	h := l.at(l.gone).details
	l.bytes -= h.size()
	h.cast = nil
}

// size returns the size of the event's broadcast, or 0.
func (h *compactEvent) size() int {
	if h.cast == nil {
		return 0
	}
	return len(h.cast.Topic) + len(h.cast.Body)
}

// at returns the slot of an event.
func (l *eventLog) at(seq uint64) *logEntry {
	return &l.pages[(seq-1)%eventsKept/pageLen][(seq-1)%pageLen]
}

// event expands a retained event.
func (l *eventLog) event(seq uint64) Event {
	entry := l.at(seq)
	h := entry.details
	e := Event{
		Seq: seq, Time: time.Unix(0, entry.at), Kind: kinds[h.kind], Node: entry.node, By: h.by, Reason: h.reason.String(),
		Weight: int(h.weight), Was: int(h.was), Why: h.why, Change: h.change,
	}
	if h.byNode {
		e.By = e.Node
	}
	if h.cast != nil {
		e.Topic, e.Body = h.cast.Topic, h.cast.Body
	}
	if h.loss != nil {
		e.EntityKind, e.Count = h.loss.kind, h.loss.count
	}
	return e
}

func (l *eventLog) signal() {
	if l.more != nil {
		close(l.more)
		l.more = nil
	}
}

func (l *eventLog) close() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.ended = true
	l.signal()
}

// newest returns the number of the last event.
func (l *eventLog) newest() uint64 {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.last
}

// after returns the event that follows seq, and true. That is a Resync if the event was
// dropped, or if seq is beyond the newest. If there is no next event yet, it returns false and
// a channel that is closed when there is one. The channel is nil if the log is closed.
func (l *eventLog) after(seq uint64) (Event, <-chan struct{}, bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	switch {
	case seq < l.gone:
		return Event{Kind: Resync, Time: time.Now(), From: seq + 1, Seq: l.gone}, nil, true
	case seq > l.last:
		return Event{Kind: Resync, Time: time.Now(), From: 1, Seq: l.gone}, nil, true
	case seq < l.last:
		return l.event(seq + 1), nil, true
	case l.ended:
		return Event{}, nil, false
	}
	if l.more == nil {
		l.more = make(chan struct{})
	}
	return Event{}, l.more, false
}

// evidenceMax limits the number of events in an [Explanation].
const evidenceMax = 16

// about returns the last events about a node, oldest first.
func (l *eventLog) about(id string) (events []Event) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for i := uint64(0); i < min(l.last, eventsKept) && len(events) < evidenceMax; i++ {
		if e := l.event(l.last - i); e.Node == id && e.Kind != Message {
			events = append(events, e)
		}
	}
	slices.Reverse(events)
	return events
}

// Events returns an iterator over the events that occur after the call, in the order in
// which this node observes them. Iteration stops when ctx ends or the node is closed.
//
// The events reproduce the other nodes in [Cluster.Members]. [Up], [Suspected], [Down], [Stopped]
// and [Changed] name another node only between its [Entered] and its exit, although it may have
// exited by the time of reading. No event reports a change of zone, or a new address for a member
// in [StatusUnheard]; use [Cluster.RingChanges] or [Cluster.Updated].
//
// Sequence numbers are consecutive. A slow reader never blocks the node: if it falls
// behind by more than 4,096 events or 8 MiB of broadcasts, it receives one [Resync]
// event in place of those it missed.
func (c *Cluster) Events(ctx context.Context) iter.Seq[Event] {
	return c.EventsSince(ctx, c.events.newest())
}

// EventsSince is like [Cluster.Events], but starts after the event numbered seq. Pass 0
// to start with the first event. The first events report the members that the node has restored
// from Config.Dir.
//
// Numbering starts again at 1 in each process. If seq is greater than the newest
// event's number, as it may be after a restart, the iterator yields a [Resync] event
// and then all retained events.
func (c *Cluster) EventsSince(ctx context.Context, seq uint64) iter.Seq[Event] {
	return func(yield func(Event) bool) {
		for ctx.Err() == nil {
			e, more, ok := c.events.after(seq)
			if ok {
				if seq = e.Seq; !yield(e) {
					return
				}
				continue
			}
			if more == nil {
				return
			}
			select {
			case <-more:
			case <-ctx.Done():
			}
		}
	}
}

// eventTap returns the function that passes the kernel's events to Config.OnEvent, or nil
// if that is not set.
func (c *Cluster) eventTap() func(transport.Event) {
	if c.cfg.OnEvent == nil {
		return nil
	}
	return func(e transport.Event) {
		if e.Server == gossipName { // such losses are routine, and gossip repairs them
			return
		}
		defer func() {
			if p := recover(); p != nil {
				<-c.ready // for c.kernel
				c.kernel.FailureLogger().Error("Config.OnEvent panicked", "panic", p, "stack", string(debug.Stack()))
			}
		}()
		c.cfg.OnEvent(e)
	}
}
