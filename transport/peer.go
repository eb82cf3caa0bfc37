package transport

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"
)

// A peer is another node: where it is, the link to it, and what waits for one.
type peer struct {
	k      *Kernel
	id     string
	client *client // nil: a node

	// direct is the link when requests may be sent on it: nothing older is queued.
	direct atomic.Pointer[link]

	backlog backlog
	holders atomic.Int64 // that are about to make it worth keeping

	mu       sync.Mutex
	addr     string
	named    bool          // by this node's program; else the node came by itself
	listed   bool          // among the kernel's unnamed; k is locked too
	kept     bool          // connected without a request, and again after a break
	placed   bool          // addr was given to Keep, with a host, if the node is kept
	link     *link         // that works, or drains its queue first; nil if there is none
	links    []*link       // all that are not gone: those that end and those not agreed on too
	reader   chan struct{} // closed when the links before that one are read to their ends
	pending  int           // handshakes of this side that the other has not answered for good
	queue    queue
	draining bool // a goroutine of drain runs
	changed  cond // tells that the state below or above changed

	dialing  bool                    // a goroutine of connect runs
	redial   chan struct{}           // ends its pause; nil if none ever ran
	stopDial context.CancelCauseFunc // of the attempt that runs; nil: none does
	waiting  int                     // those who wait for a link
	patient  int                     // of these, those who wait though attempts fail
	attempts int                     // that failed since the last link
	tries    int                     // of these, those that MaxRetries bounds
	tried    time.Time               // when the last attempt began
	failed   error                   // why the last attempt failed; nil after a link
	failedAt time.Time
}

func newPeer(k *Kernel, id string) *peer {
	p := &peer{k: k, id: id, reader: closedChan}
	p.backlog.k, p.backlog.peer = k, p
	return p
}

func (p *peer) isKept() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.kept
}

// join notes a link that is about to start, and part one that is gone.
func (p *peer) join(l *link) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.links = append(p.links, l)
}

func (p *peer) part(l *link) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.links = slices.DeleteFunc(p.links, func(other *link) bool { return other == l })
}

// all returns the links that are not gone.
func (p *peer) all() []*link { return p.appendLinks(nil) }

func (p *peer) appendLinks(dst []*link) []*link {
	p.mu.Lock()
	defer p.mu.Unlock()
	return append(dst, p.links...)
}

// drain sends what was queued, and lets requests go directly after that. At most
// one runs for a peer, also while links change: what it holds and could not send
// goes back to its place before anything else is sent.
func (p *peer) drain() {
	for {
		p.mu.Lock()
		l := p.link
		if l != nil && l.restriction.Load() != nil {
			l = nil // the queue waits for a link that may carry it
		}
		e, ok := queued{}, false
		if l != nil {
			e, ok = p.queue.pop()
		}
		if !ok {
			p.draining = false
			p.direct.Store(l)
			p.changed.broadcast()
			p.mu.Unlock()
			if l == nil {
				p.k.forget(p)
			}
			return
		}
		p.mu.Unlock()
		if err := l.cast(context.Background(), e.names, &e.m); err != nil {
			p.detach(l)
			p.mu.Lock()
			p.queue.unpop(e)
			p.tend()
			p.mu.Unlock()
		}
	}
}

// detach forgets a link that takes no more requests, and sees that there is
// another if one is wanted.
func (p *peer) detach(l *link) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.link != l {
		return
	}
	p.link = nil
	p.direct.Store(nil)
	p.changed.broadcast()
	p.tend()
}

// tend sees that there is a link if one is wanted. p is locked.
func (p *peer) tend() {
	switch {
	case p.link != nil:
	case p.addr == "" || p.k.ctx.Err() != nil:
		p.dropQueue("closed") // nobody can say where to send it
	case p.kept || p.queue.len > 0:
		p.connect()
	}
}

// cast sends a cast to servers of the node, or queues it.
func (p *peer) cast(ctx context.Context, names []string, m *Message) error {
	for {
		l, wait, err := p.enqueue(names, m)
		if l != nil {
			if err := l.cast(ctx, names, m); err == nil || !unsent(err) {
				return err
			}
			p.detach(l)
			continue
		}
		if wait == nil {
			return err
		}
		select {
		case <-wait:
			continue // also if ctx has ended: what can go at once does
		default:
		}
		select {
		case <-wait:
		case <-ctx.Done():
			return ctxError(ctx)
		}
	}
}

// unsent reports whether a request was not sent because its link is closing or
// gone.
func unsent(err error) bool { return errors.Is(err, errLink) || errors.Is(err, errClosing) }

// enqueue keeps a cast until the node is connected. If there is a link, it returns
// that instead, or a channel on which the caller must wait before it tries again.
func (p *peer) enqueue(names []string, m *Message) (l *link, wait <-chan struct{}, err error) {
	if l := p.direct.Load(); l != nil {
		return l, nil, nil
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	switch {
	case p.k.ctx.Err() != nil:
		return nil, nil, ErrClosed
	case p.link != nil:
		if l, err = p.usable(names, true); l != nil || err != nil {
			return l, nil, err
		}
		return nil, p.changed.wait(), nil
	case m.NoQueue:
		p.dropped([]queued{{names: names, m: *m}}, "not-connected")
		return nil, nil, fmt.Errorf("%w%s", ErrNotConnected, p.because())
	case !p.locate():
		return nil, nil, ErrUnknownNode
	case (&queued{names: names, m: *m}).bytes() > p.k.config.QueueBytes:
		return nil, nil, fmt.Errorf("cast exceeds the QueueBytes limit of %d: %w", p.k.config.QueueBytes, ErrTooLarge)
	}
	dropped := p.queue.push(names, m, p.k.config.QueueLen, p.k.config.QueueBytes)
	p.dropped(dropped, "queue")
	p.connect()
	return nil, nil, nil
}

// dropped reports requests that were thrown away.
func (p *peer) dropped(list []queued, reason string) {
	for i := range list {
		for _, name := range list[i].names {
			p.k.report(Event{Kind: Dropped, Node: p.id, Server: name, Count: 1, Bytes: uint64(list[i].bytes()), Reason: reason})
		}
	}
}

// dropQueue throws the queue away and reports it. p is locked.
func (p *peer) dropQueue(reason string) {
	for e, ok := p.queue.pop(); ok; e, ok = p.queue.pop() {
		p.dropped([]queued{e}, reason)
	}
}

// because says why the last attempt to connect failed.
func (p *peer) because() string {
	if p.failed == nil {
		return ""
	}
	return ": " + p.failed.Error()
}

// linkTo returns a link that may carry requests to the servers. It connects if need be,
// and fails as soon as an attempt to connect does, unless persist is set: then
// only when ctx ends.
func (p *peer) linkTo(ctx context.Context, servers []string, persist bool) (*link, error) {
	patient := 0
	if persist {
		patient = 1
	}
	asked := time.Now()
	p.mu.Lock()
	defer p.mu.Unlock()
	p.waiting++
	p.patient += patient
	defer func() {
		p.waiting--
		p.patient -= patient
	}()
	for {
		l, err := p.linkNow(asked, servers, persist)
		if l != nil || err != nil {
			return l, err
		}
		changed := p.changed.wait()
		p.mu.Unlock()
		select {
		case <-changed:
		case <-ctx.Done():
			err = fmt.Errorf("%w: %w", ErrNotConnected, ctxError(ctx))
		}
		p.mu.Lock()
		if err != nil {
			return nil, err
		}
	}
}

// linkNow returns a link if there is one, and an error if nobody need wait for
// one. Else it sees that somebody connects. p is locked.
func (p *peer) linkNow(asked time.Time, servers []string, persist bool) (*link, error) {
	if p.link != nil {
		l, err := p.usable(servers, false)
		if persist {
			err = nil
		}
		return l, err
	}
	failed := p.failed != nil && (p.failedAt.After(asked) || asked.Sub(p.failedAt) < p.k.config.Backoff.Min)
	switch {
	case p.k.ctx.Err() != nil:
		return nil, ErrClosed
	case !p.locate():
		return nil, ErrUnknownNode
	case failed && !persist:
		return nil, fmt.Errorf("%w%s", ErrNotConnected, p.because())
	}
	p.connectNow(!failed)
	return nil, nil
}

// ctxError returns why ctx ended, as this package says it.
func ctxError(ctx context.Context) error {
	cause := context.Cause(ctx)
	switch {
	case errors.Is(cause, ErrTimeout), errors.Is(cause, ErrCanceled), errors.Is(cause, ErrClosed):
		return cause
	case errors.Is(cause, context.DeadlineExceeded):
		return ErrTimeout
	case errors.Is(cause, context.Canceled):
		return ErrCanceled
	}
	return fmt.Errorf("%w: %w", ErrCanceled, cause)
}

var closedChan = func() chan struct{} {
	c := make(chan struct{})
	close(c)
	return c
}()

// A queued request waits for its node to be connected.
type queued struct {
	names []string
	m     Message
}

func (q *queued) bytes() int {
	n := len(q.m.Hdr) + len(q.m.Body)
	for _, name := range q.names {
		n += len(name)
	}
	return n
}

// A queue holds requests in order, urgent ones apart. When it is full the oldest
// of those that are not urgent make room.
type queue struct {
	lanes [2][]queued // urgent, normal
	len   int
	bytes int
}

// push adds a request and returns what it drops for it.
func (q *queue) push(names []string, m *Message, lenMax, bytesMax int) []queued {
	lane := 1
	if m.Urgent {
		lane = 0
	}
	e := queued{names: names, m: *m}
	e.m.Hdr, e.m.Body = bytes.Clone(m.Hdr), bytes.Clone(m.Body)
	q.lanes[lane] = append(q.lanes[lane], e)
	q.len++
	q.bytes += e.bytes()
	var dropped []queued
	for q.len > lenMax || q.bytes > bytesMax {
		if len(q.lanes[1]) > 0 {
			dropped = append(dropped, q.take(1))
			continue
		}
		dropped = append(dropped, q.take(0))
	}
	return dropped
}

// take removes the oldest of a lane.
func (q *queue) take(lane int) queued {
	e := q.lanes[lane][0]
	q.lanes[lane][0] = queued{}
	if q.lanes[lane] = q.lanes[lane][1:]; len(q.lanes[lane]) == 0 {
		q.lanes[lane] = nil
	}
	q.len--
	q.bytes -= e.bytes()
	return e
}

// pop removes what is to be sent next.
func (q *queue) pop() (queued, bool) {
	for lane := range q.lanes {
		if len(q.lanes[lane]) > 0 {
			return q.take(lane), true
		}
	}
	return queued{}, false
}

// unpop puts back what pop returned.
func (q *queue) unpop(e queued) {
	lane := 1
	if e.m.Urgent {
		lane = 0
	}
	q.lanes[lane] = append([]queued{e}, q.lanes[lane]...)
	q.len++
	q.bytes += e.bytes()
}

// close ends links that came while the kernel closed, reports what the queue
// still holds, and wakes who waits.
func (p *peer) close() {
	for _, l := range p.all() {
		l.fail(fmt.Errorf("%w: %w", errLeft, ErrClosed))
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	p.dropQueue("closed")
	p.changed.broadcast()
}
