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
	"github.com/clusterluck/clusterluck/transport/wire"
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

// wakeWriter hands the writing to the writer's goroutine, and starts that one if need
// be. The caller is the writer.
func (l *link) wakeWriter() {
	if l.out.wake == nil {
		wake := make(chan struct{}, 1)
		if !l.k.spawn(func() { l.writeLoop(wake) }) {
			return // the kernel closes, and ends the link too
		}
		l.out.wake = wake
	}
	l.out.woken = true
	l.out.wake <- struct{}{}
}

// writeLoop writes when somebody found the outbox idle and did not want to
// write, or could not finish, until wake is closed.
func (l *link) writeLoop(wake <-chan struct{}) {
	for {
		select {
		case _, ok := <-wake:
			if !ok {
				return
			}
		case <-l.gone:
			return
		}
		if err := l.writeAll(); err != nil {
			l.fail(err)
			return
		}
	}
}

// writeAll writes until nothing is left. The caller is the writer.
func (l *link) writeAll() error {
	if len(l.out.rest) > 0 {
		if err := l.write(l.out.rest); err != nil {
			return err
		}
		l.out.rest = nil
	}
	var b *batch
	for {
		if b = l.out.take(b); b == nil {
			return nil
		}
		if err := l.seal(b); err != nil {
			return err
		}
		if err := l.write(b.sealed); err != nil {
			return err
		}
	}
}

// seal turns the frames of b into records.
func (l *link) seal(b *batch) error {
	b.sealed = b.sealed[:0]
	for _, lane := range b.lanes {
		if len(lane) == 0 {
			continue
		}
		var err error
		if b.sealed, err = l.sess.Seal(b.sealed, lane); err != nil {
			return err
		}
	}
	return nil
}

// write writes in pieces. While the peer takes them it is not silent: a ping may wait
// behind the rest.
func (l *link) write(sealed []byte) error {
	for {
		n, err := l.sess.Write(sealed[:min(len(sealed), laneMax)])
		l.bytesOut.Add(uint64(n))
		if sealed = sealed[n:]; err != nil || len(sealed) == 0 {
			return err
		}
		if pinged := l.pinged.Load(); pinged != 0 {
			l.pinged.CompareAndSwap(pinged, l.k.now())
		}
	}
}

// flushSoon lets the writer's goroutine write, if nobody writes. What comes first on a
// link that was idle is written by the caller: often nothing follows, and the goroutine
// would be started in vain. It is called with the outbox locked, and unlocks it.
func (l *link) flushSoon() {
	first, alone := l.out.start(), l.try != nil && !l.out.awake
	l.out.awake = true
	l.out.mu.Unlock()
	switch {
	case !first:
	case alone:
		l.writeOnce()
	default:
		l.wakeWriter()
	}
}

// control appends a frame that waits for nothing: append to b and return it.
func (l *link) control(frame func(b []byte) []byte) {
	if lane := l.lockForControl(); lane != nil {
		*lane = frame(*lane)
		l.flushSoon()
	}
}

// controlNow does so, and writes it from the caller's goroutine, if nobody writes and the
// socket takes it.
func (l *link) controlNow(frame func(b []byte) []byte) {
	if lane := l.lockForControl(); lane != nil {
		*lane = frame(*lane)
		l.flushNow(false)
	}
}

// lane returns where a request goes.
func lane(urgent bool) (int, wire.Lane) {
	if urgent {
		return laneUrgent, wire.LaneUrgent
	}
	return laneNormal, wire.LaneNormal
}

// sendCast sends a cast whose body fits into a frame. It waits until there is
// room.
func (l *link) sendCast(ctx context.Context, name string, m *Message) error {
	at, wireLane := lane(m.Urgent)
	if err := l.out.lockForRequest(ctx, time.Time{}, at); err != nil {
		return err
	}
	to := l.out.name(name)
	b := &l.out.filling().lanes[at]
	was := len(*b)
	*b = wire.AppendCast(*b, to, wireLane, m.Hdr, m.Body)
	l.out.request(at, len(*b)-was, name, true)
	l.out.owed = l.out.owed || !m.NoQueue
	if m.Urgent {
		l.flushNow(false) // it waits for nobody, a goroutine included
	} else {
		l.flushSoon()
	}
	return nil
}

// sendMulti sends one cast to several servers.
func (l *link) sendMulti(ctx context.Context, names []string, m *Message) error {
	at, wireLane := lane(m.Urgent)
	if err := l.out.lockForRequest(ctx, time.Time{}, at); err != nil {
		return err
	}
	msg := wire.Msg{Kind: wire.KindMulti, Lane: wireLane, Hdr: m.Hdr, Body: m.Body}
	for _, name := range names {
		msg.Dsts = append(msg.Dsts, l.out.name(name))
	}
	b := &l.out.filling().lanes[at]
	was := len(*b)
	*b = wire.Append(*b, &msg)
	for i, name := range names {
		n := 0
		if i == 0 {
			n = len(*b) - was
		}
		l.out.request(at, n, name, true)
	}
	l.out.owed = l.out.owed || !m.NoQueue
	l.flushSoon()
	return nil
}

// sendCall sends a call whose body fits into a frame.
func (l *link) sendCall(ctx context.Context, name string, m *Message, p *pending) error {
	at, wireLane := lane(m.Urgent)
	if err := l.out.lockForRequest(ctx, p.deadline, at); err != nil {
		return err
	}
	to := l.out.name(name)
	b := &l.out.filling().lanes[at]
	was := len(*b)
	*b = wire.AppendCall(*b, p.corr, to, millis(time.Until(p.deadline)), wireLane, m.Hdr, m.Body)
	l.out.request(at, len(*b)-was, name, false)
	l.flushNow(true)
	return nil
}

// millis returns what is left of a call's time as the wire counts it. A call
// that is sent has at least one.
func millis(d time.Duration) uint32 {
	ms := d / time.Millisecond
	if d%time.Millisecond > 0 {
		ms++
	}
	return uint32(min(max(ms, 1), 1<<32-1))
}
