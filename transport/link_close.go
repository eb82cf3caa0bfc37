package transport

import (
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/clusterluck/clusterluck/transport/wire"
)

var (
	// errLeft ends a link that one side closed in order.
	errLeft = errors.New("the connection was closed")
	// errSilent ends a link that carries nothing any more.
	errSilent = errors.New("node is unresponsive")
	// errReplaced ends a link to an earlier start of the node.
	errReplaced = errors.New("node restarted")
)

// A gracefulClose is the state of a link that is closing gracefully.
type gracefulClose struct {
	peerClosing chan struct{} // closed when the peer has said its own
	once        sync.Once
	finished    chan struct{} // closed when nothing is written any more
	finishing   atomic.Bool
	deadline    atomic.Pointer[time.Timer] // ends the link
}

// gracefulClose returns the closing state of l, and creates it on first use.
func (l *link) gracefulClose() *gracefulClose {
	if f := l.ending.Load(); f != nil {
		return f
	}
	l.ending.CompareAndSwap(nil, &gracefulClose{peerClosing: make(chan struct{}), finished: make(chan struct{})})
	return l.ending.Load()
}

// notePeerClosing records that the peer has begun to close.
func (l *link) notePeerClosing() {
	f := l.gracefulClose()
	f.once.Do(func() { close(f.peerClosing) })
}

// GOAWAY codes. A node that closes answers no calls any more; in the other
// cases each side first has the answers to its own, and streams come to their ends.
const (
	codeClosing = "closing"
	codeIdle    = "idle"
	codeDropped = "dropped"
)

// leave closes l in order. Calls that wait first have their answers and streams
// their ends, unless the node closes. Then what was accepted is sent, then the
// reason, and when the peer is done too, the end. It takes at most the drain timeout
// twice, and returns when l is gone, also if it ends already for another reason.
func (l *link) leave(code, text string) {
	left := fmt.Errorf("%w: %s", errLeft, text)
	if l.leaves.Swap(true) {
		<-l.gone
		l.fail(left) // it is told then, too
		return
	}
	l.endSoon()
	l.peer.detach(l)
	l.out.refuseRequests()
	timer := time.NewTimer(l.k.config.DrainTimeout)
	defer timer.Stop()
	l.finishWork(code, timer)
	l.until(l.out.drained(), timer)
	l.out.control(func(b []byte) []byte {
		if l.attached.Load() { // else an ACK would say that the link is wanted
			b = l.in.appendAck(b)
		}
		return wire.AppendGoAway(b, code, text, nil)
	})
	l.until(l.gracefulClose().peerClosing, timer)
	l.finishWriting()
	<-l.gone
	l.fail(left)
}

// endSoon sees that a link which is about to end is gone after the drain timeout
// twice, whatever the peer does: half of it is for what is under way, half for
// the GOAWAY exchange.
func (l *link) endSoon() {
	late := fmt.Errorf("%w: graceful close timed out", errLeft)
	timer := time.AfterFunc(2*l.k.config.DrainTimeout, func() { l.fail(late) })
	if !l.gracefulClose().deadline.CompareAndSwap(nil, timer) || l.isGone() {
		timer.Stop()
	}
}

// endNow stops the timer of a link that is gone.
func (l *link) endNow() {
	if f := l.ending.Load(); f != nil {
		if timer := f.deadline.Load(); timer != nil {
			timer.Stop()
		}
	}
}

// finishWork waits until calls have their answers and streams their ends, or, if a
// node closes, until the long casts that were sent have arrived.
func (l *link) finishWork(code string, timer *time.Timer) {
	if code != codeClosing {
		l.until(l.calls.ended(), timer)
		l.until(l.outs.ended(), timer)
		l.until(l.ins.ended(), timer)
	}
	l.until(l.outs.arrived(), timer)
}

// until waits for something, for the link to be gone, or for the timer.
func (l *link) until(done <-chan struct{}, timer *time.Timer) {
	select {
	case <-done:
	case <-l.gone:
	case <-timer.C:
		timer.Reset(0) // what comes next is late too
	}
}

// finishWriting sends what there is and the end of the stream. The first call does
// so, and others wait for it. A peer that takes nothing holds it up until the link
// is gone: see endSoon.
func (l *link) finishWriting() {
	f := l.gracefulClose()
	if f.finishing.CompareAndSwap(false, true) {
		l.out.closeWrite()
		close(f.finished)
	}
	<-f.finished
}

// handleGoAway takes the peer's GOAWAY: no more requests go to it, what is there
// is sent, and the stream ends on this side.
func (l *link) handleGoAway(m *wire.Msg) {
	code := string(m.Code)
	l.log("peer is closing the connection", "code", code, "text", string(m.Text))
	first := l.leaves.CompareAndSwap(false, true)
	l.notePeerClosing()
	if !first {
		return // both leave at once
	}
	l.endSoon()
	l.peer.detach(l)
	l.out.refuseRequests()
	l.k.spawn(func() {
		if code != codeClosing {
			timer := time.NewTimer(l.k.config.DrainTimeout)
			defer timer.Stop()
			l.finishWork(code, timer)
		}
		l.out.control(l.in.appendAck)
		l.finishWriting()
	})
}

// handleEOF takes the end of the peer's stream. This side ends too, once it has said
// all.
func (l *link) handleEOF() {
	l.leaves.Store(true)
	l.endSoon()
	l.notePeerClosing()
	l.peer.detach(l)
	l.out.refuseRequests()
	l.finishWriting()
}
