package membership

import (
	"slices"
	"sync"
	"time"

	"github.com/clusterluck/clusterluck/membership/internal/effect"
	"github.com/clusterluck/clusterluck/membership/internal/placement"
)

// Limits on the retained events. A reader that falls further behind misses some.
const (
	eventsKept = 4096    // events
	bytesKept  = 8 << 20 // bytes of broadcasts
)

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
	replicatedCreated
	replicatedMoving
	replicatedMoved
	replicatedDamaged
	replicatedRepaired
)

var kinds = map[effect.EventKind]EventKind{
	unsaved: Unsaved, saved: Saved, relayed: Relayed, unreachable: Unreachable, direct: Direct, discarded: Discarded,
	storeFailed: StoreFailed, storeRecovered: StoreRecovered,
	replicatedCreated: ReplicatedCreated, replicatedMoving: ReplicatedMoving, replicatedMoved: ReplicatedMoved,
	replicatedDamaged: ReplicatedDamaged, replicatedRepaired: ReplicatedRepaired,
	effect.Entered: Entered, effect.Reweighted: Reweighted, effect.Exited: Exited, effect.Conflict: Conflict, effect.Ousted: Ousted,
	effect.Left: Left, effect.Configured: Configured, effect.Up: Up, effect.Suspected: Suspected, effect.Down: Down,
	effect.Departed: Stopped, effect.Changed: Changed, effect.Foreign: Foreign, effect.Clash: Clash, effect.Crowded: Crowded, effect.Heard: Message,
	effect.Rotated: Rotated, effect.Drifted: Drifted, effect.InTime: InTime, effect.Unsigned: Unsigned,
}

// compact returns the compact form of an event of the core.
func compact(now time.Time, e effect.Event) compactEvent {
	h := compactEvent{
		at: now.UnixNano(), kind: e.Kind, node: e.Node, by: e.By, reason: e.Reason, weight: e.Weight, was: e.Was, why: e.Why,
	}
	switch e.Kind {
	case effect.Heard:
		h.cast = &broadcastBody{Topic: e.Topic, Body: e.Body}
	case effect.Changed:
		h.change = describeChange(e.Old, e.Rec)
	}
	return h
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
