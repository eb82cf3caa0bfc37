package transport

import (
	"context"
	"net"
	"runtime"
	"syscall"
	"time"

	"github.com/clusterluck/clusterluck/transport/wire"
)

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

// flushNow writes from the caller's goroutine, if nobody writes and the socket
// takes it without blocking; else the writer's goroutine does. A call is not
// left waiting for a goroutine to wake up that way. It is called with the outbox
// locked, and unlocks it.
//
// Yielding once before the write lets others append first, if there may be any, so
// that one write takes the calls of all: it doubles what a connection carries with
// 64 calls outstanding.
func (l *link) flushNow(others bool) {
	first := l.out.start()
	l.out.mu.Unlock()
	switch {
	case !first:
	case l.try == nil:
		l.wakeWriter()
	default:
		if others {
			runtime.Gosched()
		}
		l.writeOnce()
	}
}

// hold keeps answers back while the reader hands out the calls of its input, some
// of which are answered at once: one write then takes them all.
func (l *link) hold() {
	l.in.holds = true
	l.out.mu.Lock()
	defer l.out.mu.Unlock()
	l.out.held = true
}

// letGo writes what was kept back.
func (l *link) letGo() {
	if !l.in.holds {
		return
	}
	l.in.holds = false
	l.out.mu.Lock()
	l.out.held = false
	if l.out.err != nil || l.out.fill == nil || l.out.fill.isEmpty() {
		l.out.mu.Unlock()
		return
	}
	l.flushNow(false)
}

// writeOnce writes one batch as far as the socket takes it, and leaves the rest
// to the writer's goroutine. The caller is the writer.
func (l *link) writeOnce() {
	b := l.out.take(nil)
	if b == nil {
		return
	}
	if err := l.seal(b); err != nil {
		l.failSoon(err)
		return
	}
	n, err := l.try.write(b.sealed)
	if err != nil {
		l.failSoon(err)
		return
	}
	l.bytesOut.Add(uint64(n))
	if n < len(b.sealed) {
		l.out.rest = append(l.out.rest, b.sealed[n:]...)
	}
	if l.out.finish(b) {
		l.wakeWriter()
	}
}

// failSoon ends the link from another goroutine. Services answer wherever they
// like, also under locks of their own, and the end of a link may deliver to them
// what waits.
func (l *link) failSoon(err error) {
	if !l.k.spawn(func() { l.fail(err) }) {
		go l.fail(err) // the kernel closes, and ends it too
	}
}

// A tryWriter writes to a socket what it takes at once.
type tryWriter struct {
	raw syscall.RawConn
	b   []byte
	n   int
	err error
	do  func(fd uintptr) bool
}

// newTryWriter returns nil if c is no socket of its own.
func newTryWriter(c net.Conn) *tryWriter {
	t, ok := c.(*net.TCPConn)
	if !ok || !canTry {
		return nil
	}
	raw, err := t.SyscallConn()
	if err != nil {
		return nil
	}
	w := &tryWriter{raw: raw}
	w.do = func(fd uintptr) bool {
		w.n, w.err = tryWrite(fd, w.b)
		return true
	}
	return w
}

// write returns how much of b the socket took: 0 if its buffer is full.
func (w *tryWriter) write(b []byte) (int, error) {
	w.b = b
	err := w.raw.Write(w.do)
	w.b = nil
	if err != nil {
		return 0, err
	}
	return w.n, w.err
}

// lockForAnswer locks the outbox to append the answer to a call. An answer does not
// wait: what it answers was admitted by the window. If too many are there, the call
// has failed instead when lockForAnswer returns. A peer that lets even such failures
// pile up is cut off.
func (l *link) lockForAnswer(corr uint64) (*[]byte, error) {
	l.use()
	l.out.mu.Lock()
	if l.out.err != nil {
		l.out.mu.Unlock()
		return nil, l.out.err
	}
	b := &l.out.filling().lanes[laneNormal]
	switch n := len(*b); {
	case n <= answersMax:
		return b, nil
	case n > answersMax+refusalsMax:
		l.out.mu.Unlock()
		l.failSoon(errSlowPeer)
		return nil, errSlowPeer
	}
	*b = wire.AppendError(*b, corr, codeRepliesFull, errRepliesFull.Error(), nil)
	l.flushAnswer()
	return nil, errRepliesFull
}

// lockForControl locks the outbox to append what waits for no room. It returns
// nil, and has locked nothing, if the link is gone. A peer that makes this node
// say much and takes nothing of it is cut off.
func (l *link) lockForControl() *[]byte {
	l.out.mu.Lock()
	if l.out.err != nil {
		l.out.mu.Unlock()
		return nil
	}
	b := &l.out.filling().lanes[laneControl]
	if len(*b) > controlMax {
		l.out.mu.Unlock()
		l.failSoon(errSlowPeer)
		return nil
	}
	return b
}

// flushAnswer writes an answer from the goroutine that gave it if it is the last
// that the peer waits for. While there are more to come, the writer's goroutine
// writes: it takes those along that are there by then, where a write for each
// would cost more than the work of most handlers. It is called with the outbox
// locked, and unlocks it.
func (l *link) flushAnswer() {
	n := l.closeCall()
	switch {
	case l.out.held:
		l.out.mu.Unlock()
	case n > 0:
		l.flushSoon()
	default:
		l.flushNow(false)
	}
}

// cancel tells the peer that the caller of a call gave up. It stands behind the
// call in the lane of requests.
func (l *link) cancel(corr uint64, name string) {
	l.out.mu.Lock()
	if l.out.err != nil {
		l.out.mu.Unlock()
		return
	}
	to := l.out.name(name)
	b := &l.out.filling().lanes[laneNormal]
	*b = wire.AppendCancel(*b, corr, to)
	l.flushSoon()
}
