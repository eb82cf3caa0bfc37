package transport

import (
	"fmt"
	"io"
	"slices"
	"time"

	"github.com/clusterluck/clusterluck/transport/wire"
)

// bodies holds the incomplete chunked bodies of either requests or replies.
type bodies struct {
	open []*assembly // oldest first
	held int         // bytes in open
}

// bodiesHeld limits the incomplete bodies of one kind, and also the complete bodies that full services
// have declined, in multiples of Config.BodyMax.
const bodiesHeld = 4

// States of an assembly.
const (
	assembling = iota
	assembled
	broken
)

// An assembly collects a chunked body. The oldest assembly of its kind that no other request
// holds up is exempt from the memory limit; the others get credit only while the total is within it.
//
// Request bodies are also subject to the backlog. While it holds too many complete
// bodies, only those at the head of a queue get credit, and none does while too many
// wait for full services. Replies are exempt, because a full service may itself be
// waiting for a reply.
type assembly struct {
	link    *link
	sid     uint64
	size    int    // as announced
	request bool   // it is the body of a request
	done    func() // called once, when the body is complete or aborted
	buf     []byte
	credit  int // bytes that the peer may still send
	extra   int // the most by which credit has exceeded streamCredit
	state   int
	over    bool // the body was delivered or discarded
	first   bool // its request is at the head of its backlog queue
	err     error

	// buffer is the memory of buf if a service may release it. It does not change once the body is complete.
	buffer *Buffer
}

func newAssembly(l *link, m *wire.Msg) *assembly {
	return &assembly{link: l, sid: m.Sid, size: int(m.Size), request: m.Mode.Request(), credit: ahead(m)}
}

// ahead returns how many bytes of a body may be sent without waiting for credit. For a
// request, they are charged to the window together with the OPEN frame.
func ahead(m *wire.Msg) int {
	if m.Mode.Streams() {
		return 0
	}
	return int(min(m.Size, streamCredit))
}

// kind returns the bodies to which a belongs. The streams are locked.
func (a *assembly) kind() *bodies {
	if a.request {
		return &a.link.ins.requests
	}
	return &a.link.ins.answers
}

// result returns the state of a, and the body if it is complete.
func (a *assembly) result() ([]byte, int) {
	s := &a.link.ins
	s.mu.Lock()
	defer s.mu.Unlock()
	if a.state == assembled {
		return a.buf, assembled
	}
	return nil, a.state
}

// data implements [inStream]. It appends a chunk to the body, and grants credit for more. Credit is the number of bytes
// that the peer may send without waiting.
func (a *assembly) data(chunk []byte, now time.Time) error {
	// Measure the rate and the round-trip time of the path. They determine the window: the total credit that keeps the
	// path busy.
	l := a.link
	p, s := l.path(), &l.ins
	window := p.MeasureBodies(len(chunk), now, l.k.config.WindowMax)
	l.probe(now)

	s.mu.Lock()
	s.window = window
	if a.state != assembling {
		s.mu.Unlock()
		return nil
	}
	if len(chunk) > a.credit || len(a.buf)+len(chunk) > a.size {
		s.mu.Unlock()
		return protocolError("stream %d exceeds its declared size of %d bytes or its credit", a.sid, a.size)
	}

	if cap(a.buf)-len(a.buf) < len(chunk) {
		a.growLocked()
	}
	a.buf = append(a.buf, chunk...)
	a.credit -= len(chunk)
	a.kind().held += len(chunk)
	grants := a.kind().grants() // the requests or the replies, whichever a belongs to
	s.mu.Unlock()
	a.link.grant(grants)
	return nil
}

// growLocked adds capacity for another chunk. It does not trust a declared size above streamCredit.
func (a *assembly) growLocked() {
	if a.request && a.size <= streamCredit {
		a.buffer = newBuffer(a.size)
		a.buf = a.buffer.b[:0:a.size] // the rest may hold an earlier message
		return
	}
	a.buf = append(make([]byte, 0, min(a.size, max(2*cap(a.buf), streamCredit))), a.buf...)
}

// abort stops the body of a discarded call, if it is still arriving.
func (a *assembly) abort() {
	if _, state := a.result(); state == assembling {
		a.link.stopStream(a.sid)
		a.end(ErrCanceled)
	}
}

// end completes the body, or discards it if err is not nil. Only the first call has an effect.
func (a *assembly) end(err error) {
	s := &a.link.ins
	s.mu.Lock()
	if a.state != assembling {
		s.mu.Unlock()
		return
	}
	if err == nil && len(a.buf) != a.size {
		err = fmt.Errorf("got %d bytes, want %d: %w", len(a.buf), a.size, io.ErrUnexpectedEOF)
	}

	// The body no longer counts toward the memory of incomplete bodies, so other bodies may get credit below.
	kind := a.kind()
	kind.held -= len(a.buf)
	kind.open = slices.DeleteFunc(kind.open, func(b *assembly) bool { return b == a })

	// A complete request body counts toward the peer's backlog until its request is delivered or discarded.
	a.state, a.err = assembled, err
	switch {
	case err != nil:
		a.state, a.buf = broken, nil
	case a.over: // its request has left the backlog already
		a.buf = nil
	case a.request:
		a.link.peer.backlog.bodies.Add(int64(len(a.buf)))
	}
	a.trim()
	grants := kind.grants()
	s.mu.Unlock()

	// The lock must be released first. Both calls may write to the connection, and done takes the lock again.
	a.link.grant(grants)
	a.done()
}

// release frees a request body that was delivered or discarded, and grants credit to
// others.
func (a *assembly) release() {
	l := a.link
	l.ins.mu.Lock()
	if !a.over && a.state == assembled {
		l.peer.backlog.bodies.Add(-int64(len(a.buf)))
		a.buf = nil
	}
	a.over = true
	a.trim()
	l.ins.mu.Unlock()
	for _, open := range l.peer.all() { // the links of a peer share its backlog
		open.grantBodies()
	}
}

// trim returns the growth of a's window, unless its body is incomplete or waits in the
// backlog. The streams are locked.
func (a *assembly) trim() {
	if a.state == broken || a.state == assembled && (a.over || !a.request) {
		a.link.shrink(a.extra)
		a.extra = 0
	}
}

// lead records that the body's request has reached the head of its backlog queue.
func (a *assembly) lead() {
	a.link.ins.mu.Lock()
	was := a.first
	a.first = true
	a.link.ins.mu.Unlock()
	if !was {
		a.link.grantBodies()
	}
}

// grantBodies grants credit to the request bodies that may now continue.
func (l *link) grantBodies() {
	l.ins.mu.Lock()
	grants := l.ins.requests.grants()
	l.ins.mu.Unlock()
	l.grant(grants)
}

type grant struct {
	sid uint64
	n   int
}

func (l *link) grant(grants []grant) {
	for _, g := range grants {
		l.credit(g.sid, g.n)
	}
}

// grants computes the additional credit for each body, which is the number of further bytes that the peer may send. The
// window of a body is the most credit that it may have. Every body may have a window of streamCredit. A long network
// path needs a larger total, ins.window, which the oldest bodies get first. The streams are locked.
func (b *bodies) grants() []grant {
	var out []grant
	shared := 0 // the part of ins.window that older bodies have taken

	// One body is exempt from the memory limit of bodiesHeld times BodyMax. Otherwise incomplete bodies could fill the
	// limit, and none of them could ever complete. The exempt body is the oldest that waits for no other request: a
	// reply, or a request at the head of its backlog queue.
	exempt := slices.IndexFunc(b.open, func(a *assembly) bool { return a.first || !a.request })
	for i, a := range b.open {
		if i != exempt && b.held/bodiesHeld > a.link.k.config.BodyMax {
			continue
		}
		if a.request && !a.link.peer.backlog.allowsCredit(a.first) { // too many complete bodies wait for services
			continue
		}

		// The window of a body exceeds streamCredit only as far as the link's memory budget allows. a.extra is the
		// excess that the body has already taken from that budget.
		left := a.size - len(a.buf)
		window := min(max(a.link.ins.window-shared, streamCredit), left)
		if more := window - streamCredit - a.extra; more > 0 {
			a.extra += a.link.grow(a.extra, more)
			window = min(window, streamCredit+a.extra)
		}
		shared += window

		// Each grant costs a frame, so a small one is sent only if it lets the body complete.
		n := window - a.credit
		if n >= grantStep(max(window-streamCredit, 0)) || n > 0 && window == left {
			a.credit += n
			out = append(out, grant{a.sid, n})
		}
	}
	return out
}
