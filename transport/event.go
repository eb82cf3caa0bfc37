package transport

import (
	"container/list"
	"errors"
	"io"
	"net"
	"os"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/clusterluck/clusterluck/transport/internal/session"
)

// A Peer describes the remote end of a connection. Every field that comes from
// the peer is authenticated by the handshake; Remote is not. The fields are:
//
//	ID        string   // the peer's node ID
//	Instance  [16]byte // random; changes each time the peer starts
//	Addr      string   // the address that the peer advertises; may be empty
//	Remote    string   // the remote address of the socket
//	Role      Role     // the lesser of the role proved and the role claimed
//	App       []byte   // the peer's Config.App; must not be modified
//	Caps      uint64   // capability bits
//	Window    uint32   // the peer's flow-control window, in bytes
//	Initiator bool     // true if the local node dialed the connection
//	Version   byte     // the negotiated protocol version
//	Via       string   // the ID of the relay, as stated by the dialer; empty if direct
//
// [The wire format] defines the capability bits.
//
// [The wire format]: https://github.com/clusterluck/clusterluck/blob/main/docs/internals/wire-format.md
type Peer = session.Peer

// A StatusError explains why an authenticated peer was rejected. Config.Admit can
// return a *StatusError to choose the reason that a dialing peer receives; the
// peer's dial then fails with an equal one. Longer values are truncated. The
// fields are:
//
//	Code string // for programs; at most 64 bytes
//	Text string // human-readable; at most 192 bytes
type StatusError = session.StatusError

// An EventKind identifies the type of an [Event].
type EventKind int

// The kinds of events. If OnEvent falls far behind, new Dropped, Unconfirmed and
// Lost events are coalesced into events with the Reason "others" and an empty
// Server, and eventually an empty Node too.
const (
	// LinkUp reports that a connection to Node was established. Peer describes the
	// remote end, including its role.
	LinkUp EventKind = iota + 1

	// LinkDown reports that the connection to Node ended. Reason is "eof",
	// "reset", "timeout", "closed", "error" or "relay" (a relayed connection broke,
	// which is no evidence that Node has exited).
	LinkDown

	// DialFailed reports a failed attempt to connect to Node at Addr. Reason is
	// "refused", "timeout", "auth", "status" (the cookie matched, but one side
	// rejected the other) or "error".
	DialFailed

	// GaveUp reports that Config.MaxRetries attempts to connect to Node failed.
	// The kernel stops redialing and drops the casts queued for the node; but see
	// Config.RetryKept.
	GaveUp

	// Dropped reports that Count casts from this node to Server on Node were
	// discarded. Reason is "queue" (the queue overflowed), "gave-up",
	// "not-connected", "closed", or an error code sent by Node.
	//
	// "gave-up" means that Config.MaxRetries dials failed or, in a cluster of package
	// membership, that the queue for a former member expired after 90 s of failed
	// dials. An expiry causes no GaveUp event, and does not count in Stats.GaveUp.
	Dropped

	// Unconfirmed reports that a connection broke before Node acknowledged Count
	// casts to Server. They may or may not have arrived.
	Unconfirmed

	// Refused reports that an incoming connection from Addr was rejected. Reason
	// is "auth", "status", "timeout" or "error".
	Refused

	// Lost reports that Count casts from Node to the local Server were discarded
	// after their connection had ended, so the sender could not be notified.
	// Reason is "closed" or an error code such as "no-server".
	Lost

	// Flapped reports that Count connections to Node opened and closed while
	// OnEvent was behind. It replaces their LinkUp and LinkDown events. Node is
	// empty if too many nodes were affected.
	Flapped
)

var eventNames = [...]string{"", "link-up", "link-down", "dial-failed", "gave-up", "dropped", "unconfirmed", "refused", "lost", "flapped"}

// String returns the name of the kind, such as link-up.
func (k EventKind) String() string {
	if k > 0 && int(k) < len(eventNames) {
		return eventNames[k]
	}
	return "event " + strconv.Itoa(int(k))
}

// The values of Event.Reason that suggest that the remote process has exited.
const (
	// ReasonEOF is the Reason of a LinkDown event if the remote end closed the
	// connection without a graceful shutdown.
	ReasonEOF = "eof"

	// ReasonReset is the Reason of a LinkDown event if the connection was reset.
	ReasonReset = "reset"

	// ReasonRefused is the Reason of a DialFailed event if the connection was refused.
	ReasonRefused = "refused"
)

// An Event reports a change in a connection or a loss of casts to Config.OnEvent.
// Fields that do not apply to its Kind are zero.
type Event struct {
	// Kind is the type of the event.
	Kind EventKind

	// Time is when the event occurred.
	Time time.Time

	// Node is the ID of the remote node, or empty if it is unknown.
	Node string

	// Server is the destination of the casts in a Dropped, Unconfirmed or Lost
	// event.
	Server string

	// Count depends on Kind:
	//   - Dropped, Unconfirmed, Lost: the number of casts affected.
	//   - Flapped: the number of connections that opened and closed unreported.
	//   - DialFailed, GaveUp: the number of earlier events that were coalesced into
	//     this one because OnEvent fell behind.
	Count uint64

	// Bytes is the total size of the casts in a Dropped event. It is zero if the
	// remote node dropped them.
	Bytes uint64

	// Reason is a short, machine-readable cause. Each [EventKind] lists its
	// values.
	Reason string

	// Addr is the remote address of the socket for LinkUp, LinkDown and Refused,
	// and the dialed address for DialFailed and GaveUp.
	Addr string

	// Peer describes the remote end for LinkUp and LinkDown. Check its Role: a
	// client that connected as [RoleAdmin] or [RoleObserver] is not a cluster
	// node, and Node is then only the ID that the client chose.
	Peer Peer

	// Err is the cause of a LinkDown, DialFailed, GaveUp or Refused event.
	Err error
}

// reasonDown returns the Reason of a LinkDown event.
func reasonDown(err error) string {
	switch {
	case errors.Is(err, errLeft):
		return "closed"
	case errors.Is(err, errSilent), isTimeout(err):
		return "timeout"
	case errors.Is(err, io.EOF), errors.Is(err, io.ErrUnexpectedEOF):
		return ReasonEOF
	case isReset(err):
		return ReasonReset
	}
	return "error"
}

// Further values of Event.Reason.
const (
	reasonAuth         = "auth"          // the handshake failed before authentication
	reasonStatus       = "status"        // authentication succeeded, but one side rejected the other
	reasonNotConnected = "not-connected" // a cast with NoQueue found no link, and returned an error
	reasonRelay        = "relay"         // replaces ReasonEOF and ReasonReset, which the relay may have caused
)

// reasonDial returns the Reason of a DialFailed or Refused event.
func reasonDial(err error) string {
	var status *StatusError
	switch {
	case errors.Is(err, session.ErrRefused), errors.Is(err, session.ErrAuth), errors.Is(err, session.ErrVersion), errors.Is(err, session.ErrCookie), errors.Is(err, session.ErrTLS):
		return reasonAuth
	case errors.As(err, &status), errors.Is(err, session.ErrWrongNode), errors.Is(err, session.ErrSelf), errors.Is(err, session.ErrRejected):
		return reasonStatus
	case isRefused(err):
		return ReasonRefused
	case isTimeout(err):
		return "timeout"
	}
	return "error"
}

func isTimeout(err error) bool {
	var timeout net.Error
	return errors.Is(err, os.ErrDeadlineExceeded) || errors.Is(err, ErrTimeout) || errors.As(err, &timeout) && timeout.Timeout()
}

// waitingMax is the queue length at which new events are coalesced with queued ones.
// Beyond it, the queue grows by at most one event for each open connection, each
// connection that OnEvent still considers open, and each unreachable node.
const waitingMax = 1024

// others is the Reason of losses that were coalesced across servers.
const others = "others"

// events is a queue that passes events to a callback, in order, on one goroutine. No
// lock is held during the callback, so it may use the kernel.
type events struct {
	tell func(*Event)
	told chan struct{} // closed when all events are delivered; nil if there is no callback
	late atomic.Bool   // close has timed out, so the remaining events are discarded

	mu     sync.Mutex
	queue  *list.List              // of *Event; nil if empty
	topics map[topic]*list.Element // the queued events that later ones can be coalesced with
	losses int                     // number of loss events in topics
	wake   chan struct{}
	closed bool
}

// A topic is the key by which events are coalesced. The topic of a LinkUp is only its
// link, so that the LinkDown can find it.
type topic struct {
	kind                 EventKind
	node, server, reason string
	link                 *link
}

// begin starts delivering events to tell.
func (q *events) begin(tell func(*Event)) {
	q.tell, q.told, q.wake = tell, make(chan struct{}), make(chan struct{}, 1)
	go q.deliver()
}

// report counts an event and queues it for OnEvent, EventTap and the logger.
func (k *Kernel) report(e Event) { k.reportOf(nil, e) }

// reportOf is like report, for an event about l.
func (k *Kernel) reportOf(l *link, e Event) {
	e.Time = time.Now()
	if e.Peer.Via != "" && (e.Reason == ReasonEOF || e.Reason == ReasonReset) {
		e.Reason = reasonRelay
	}
	if !k.isBestEffort(e.Server) {
		k.counters.note(&e)
	}
	k.events.report(l, e)
	k.tap.report(l, e)
	k.logs.report(l, e)
}

// isBestEffort reports whether Config.BestEffort names the server.
func (k *Kernel) isBestEffort(server string) bool {
	return server != "" && slices.Contains(k.config.BestEffort, server)
}

func (q *events) report(l *link, e Event) {
	if q.told == nil {
		return
	}
	q.mu.Lock()
	defer q.mu.Unlock()
	if !q.closed {
		q.add(l, &e)
	}
}

// lost reports discarded casts whose sender cannot be notified.
func (k *Kernel) lost(node, server string, n uint64, reason string) {
	k.report(Event{Kind: Lost, Node: node, Server: server, Count: n, Reason: reason})
}

// add queues an event, or coalesces it with a queued event of the same topic, so that neither a flood of losses nor a
// flapping node grows the queue without bound. l is the link of a LinkUp or LinkDown event. q is locked.
func (q *events) add(l *link, e *Event) {
	if q.queue == nil {
		q.queue, q.topics, q.losses = list.New(), make(map[topic]*list.Element), 0
	}
	full := q.queue.Len() >= waitingMax
	of := topic{kind: e.Kind, node: e.Node}

	// Each case that does not return queues e under its topic.
	switch e.Kind {
	case Refused:
		// Drop these events when the queue is full, because unauthenticated clients can cause any
		// number of them.
		if full {
			return
		}
	case LinkUp:
		of = topic{link: l} // so that the LinkDown of l can find it
	case LinkDown:
		// If the queue is full and still holds the LinkUp of l, a Flapped event replaces both events. Otherwise the
		// LinkUp is delivered as usual, and no later event needs to find it.
		if full && q.remove(topic{link: l}) != nil {
			q.addLoss(&Event{Kind: Flapped, Time: e.Time, Node: e.Node, Count: 1})
			return
		}
		delete(q.topics, topic{link: l})
	case DialFailed, GaveUp:
		// In a full queue, e replaces the node's earlier event of the same kind. Count is the number of events that e
		// has replaced.
		if full {
			if earlier := q.remove(of); earlier != nil {
				e.Count = earlier.Count + 1
			}
		}
	default: // Dropped, Unconfirmed, Lost, and the kinds that only the logger receives
		q.addLoss(e)
		return
	}
	q.push(of, e)
}

// addLoss coalesces a loss with a queued one of the same topic, or queues it. Peers
// control the server, reason and node, so those are cleared when there are too many
// topics. q is locked.
func (q *events) addLoss(e *Event) {
	of := topic{kind: e.Kind, node: e.Node, server: e.Server, reason: e.Reason}
	if q.topics[of] == nil && q.losses >= waitingMax {
		of.server, of.reason = "", others
	}
	if q.topics[of] == nil && q.losses >= 2*waitingMax {
		of.node = ""
	}
	e.Node, e.Server, e.Reason = of.node, of.server, of.reason
	if waits := q.topics[of]; waits != nil {
		sum := waits.Value.(*Event)
		sum.Count += e.Count
		sum.Bytes += e.Bytes
		return
	}
	q.losses++
	q.push(of, e)
}

// push queues an event under a topic. q is locked.
func (q *events) push(of topic, e *Event) {
	q.topics[of] = q.queue.PushBack(e)
	q.rouse()
}

// remove removes and returns the last queued event of a topic, or nil. q is locked.
func (q *events) remove(of topic) *Event {
	waits := q.topics[of]
	if waits == nil {
		return nil
	}
	delete(q.topics, of)
	return q.queue.Remove(waits).(*Event)
}

// take removes and returns the queued events, or nil, and reports whether q is closed.
func (q *events) take() (*list.List, bool) {
	q.mu.Lock()
	defer q.mu.Unlock()
	batch := q.queue
	q.queue, q.topics = nil, nil
	return batch, q.closed
}

// deliver runs the callback until q is closed and empty.
func (q *events) deliver() {
	defer close(q.told)
	for range q.wake {
		batch, closed := q.take()
		for ; batch != nil; batch, closed = q.take() {
			for e := batch.Front(); e != nil && !q.late.Load(); e = e.Next() {
				q.tell(e.Value.(*Event))
			}
		}
		if closed {
			return
		}
	}
}

// rouse wakes deliver.
func (q *events) rouse() {
	select {
	case q.wake <- struct{}{}:
	default:
	}
}

// close waits until all events have been delivered, or late is closed.
func (q *events) close(late <-chan struct{}) {
	if q.told == nil {
		return
	}
	q.mu.Lock()
	q.closed = true
	q.rouse()
	q.mu.Unlock()
	select {
	case <-q.told:
	case <-late:
		q.late.Store(true)
	}
}
