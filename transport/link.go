package transport

import (
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/clusterluck/clusterluck/transport/internal/session"
)

// errClosing tells a sender that the link takes no more requests: it goes by the
// peer's queue.
var errClosing = errors.New("the connection is closing")

// errLink marks errors of a link that is gone, before the request was sent.
var errLink = errors.New("connection lost")

// A link is one authenticated connection to another node. Its reader runs in a
// goroutine of its own; its writer is whoever finds the outbox idle, or a second
// goroutine.
type link struct {
	k     *Kernel
	peer  *peer
	about Peer // what the handshake told of it
	sess  *session.Session
	try   *tryWriter // nil: only the writer goroutine writes
	since time.Time

	out   outbox
	calls calls
	in    inbox
	ins   inStreams
	outs  outStreams

	lastRead    atomic.Int64  // nanoseconds since the kernel's start
	used        atomic.Bool   // by a request or an answer, since the last check
	usedAt      int64         // when check last found it used or busy; this and the next two are for check alone
	relieved    int64         // lastRead when its reader was relieved
	stillAt     int64         // lastRead when there was nothing more to be done for it
	calledUntil atomic.Int64  // when the last call of the peer is over at the latest, on the kernel's clock
	pumps       atomic.Int32  // streams and long bodies that this node is writing
	beside      atomic.Uint32 // requests and answers since there are any
	pinged      atomic.Int64  // when a ping was sent that has no answer yet, or could not be sent yet; 0: none
	bytesIn     atomic.Uint64
	bytesOut    atomic.Uint64
	pings       pings
	monitors    monitors

	restriction atomic.Pointer[Restriction] // nil: none; written with the peer locked

	dialed   string          // the address that this node dialed; empty if the other node dialed
	dial     context.Context // of the attempt that made it; nil: the other node dialed
	attached atomic.Bool     // it is, or was, the link of its peer
	told     bool            // OnEvent was told that it is not any more; the peer is locked
	agreed   chan struct{}   // closed when the other node said yes to it; of a link that this node dialed
	before   chan struct{}   // closed when the link before was read to its end; nil: never attached
	after    chan struct{}   // closed when this one was; nil: never attached

	once    sync.Once
	torn    map[string]int                // long casts, by server, that were not known to have arrived; set before they are reported
	cause   error                         // why the link is gone; set before gone is closed
	gone    chan struct{}                 // closed when the link carries nothing any more
	leaves  atomic.Bool                   // a GOAWAY was sent or received: the end is not a failure
	open    atomic.Int64                  // calls of the peer without an answer, and those that were given up without a word
	ending  atomic.Pointer[gracefulClose] // nil: it does not leave
	watched watched                       // monitors of the peer
}

func newLink(k *Kernel, p *peer, s *session.Session, c net.Conn) *link {
	about := s.Peer()
	l := &link{
		k: k, peer: p, about: about, sess: s, since: time.Now(),
		out: outbox{window: int64(about.Window)}, gone: make(chan struct{}),
	}
	if k.config.TLS == nil {
		l.try = newTryWriter(c)
	}
	l.in.init(l)
	l.calls.late = l.cancel
	l.usedAt = k.now()
	l.lastRead.Store(l.usedAt)
	return l
}

// start lets l read.
func (l *link) start() {
	if !l.k.spawn(l.read) {
		l.readEnd(fmt.Errorf("%w: %w", errLeft, ErrClosed))
	}
}

// read reads until the link ends, or another goroutine does so.
func (l *link) read() {
	if l.before != nil {
		<-l.before
	}
	err := l.readAll()
	if err == errRelieved {
		if l.k.spawn(l.read) {
			return
		}
		err = fmt.Errorf("%w: %w", errLeft, ErrClosed)
	}
	l.readEnd(err)
}

// readEnd ends a link that nobody reads any more.
func (l *link) readEnd(err error) {
	if l.after != nil {
		close(l.after)
	}
	if errors.Is(err, io.EOF) { // the peer is done: so is this side, once it has said all
		l.onEnd()
	}
	l.fail(err)
}

// fail ends the link once: calls fail, streams break, services and the peer
// learn it. It returns when that is done, whoever does it.
func (l *link) fail(err error) {
	l.once.Do(func() {
		if l.leaves.Load() && !errors.Is(err, errLeft) {
			err = fmt.Errorf("%w: %w", errLeft, err)
		}
		l.cause = err
		l.sess.Close()
		l.out.fail(fmt.Errorf("%w: %w", errLink, err))
		close(l.gone)
		l.endNow()
		l.calls.fail(fmt.Errorf("%w: %w", ErrNodeDown, err))
		l.ins.fail(fmt.Errorf("%w: %w", ErrNodeDown, err))
		l.torn = l.outs.fail(fmt.Errorf("%w: %w", ErrNodeDown, err))
		l.pings.fail(fmt.Errorf("%w: %w", ErrNodeDown, err))
		down := func() { l.monitors.fail(fmt.Errorf("%w: %w", ErrNodeDown, err)) }
		if !l.k.spawn(down) { // who is told may end links, this one too
			l.k.spawnLoose(down)
		}
		l.peer.backlog.drop(l)
		l.peer.detach(l)
		l.tell()
		if l.attached.Load() && !l.k.spawn(l.tellServices) { // apart: l may fail in the midst of what a service does
			l.tellServices()
		}
		l.peer.part(l)
		l.k.forget(l.peer)
	})
}

// tellDown reports, once, that l is not the link of its peer any more. Nobody heard of a
// link that was turned away. The peer is locked, so that its links are told of in turn.
func (l *link) tellDown() {
	if !l.attached.Load() || l.told {
		return
	}
	l.told = true
	err := fmt.Errorf("%w: replaced by a new connection", errLeft)
	select {
	case <-l.gone:
		err = l.cause
	default: // it leaves
	}
	l.k.reportOf(l, Event{Kind: LinkDown, Node: l.about.ID, Reason: reasonDown(err), Addr: l.about.Remote, Peer: l.about, Err: err})
}

// tell reports that l is gone, and what may be lost with it.
func (l *link) tell() {
	if !l.attached.Load() {
		return
	}
	l.peer.mu.Lock()
	l.tellDown()
	l.peer.mu.Unlock()
	l.out.mu.Lock()
	lost := l.out.casts()
	l.out.mu.Unlock()
	for server, n := range l.torn {
		lost[server] += n
	}
	for _, server := range slices.Sorted(maps.Keys(lost)) {
		l.k.report(Event{Kind: Unconfirmed, Node: l.about.ID, Server: server, Count: uint64(lost[server])})
	}
}

// tellServices tells them that l is gone.
func (l *link) tellServices() {
	l.k.registry.unwatchLink(l)
	for _, s := range l.k.registry.services.all() {
		s.LinkDown(LinkID{l})
	}
	l.peer.backlog.retry() // a service tells room by a link, and this one told of none
}

// isAlive reports whether l may still carry something.
func (l *link) isAlive() bool { return !l.isGone() && !l.leaves.Load() }

func (l *link) isGone() bool {
	select {
	case <-l.gone:
		return true
	default:
		return false
	}
}

func (l *link) log(msg string, args ...any) {
	l.k.log.Debug(msg, append([]any{"node", l.about.ID, "remote", l.about.Remote}, args...)...)
}
