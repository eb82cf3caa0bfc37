package transport

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"time"

	"github.com/clusterluck/clusterluck/transport/internal/session"
)

// dialTimeout bounds one attempt to connect, handshake included.
const dialTimeout = 5 * time.Second

// codeDuplicate tells a node that there is a connection already, or is about to
// be one.
const codeDuplicate = "duplicate"

// connect sees that somebody tries to reach the node. p is locked.
func (p *peer) connect() {
	if p.dialing || p.addr == "" {
		return
	}
	if p.redial == nil {
		p.redial = make(chan struct{}, 1)
	}
	p.dialing = p.k.spawn(p.dialLoop)
}

// connectNow does the same, and ends the pause before the next attempt if cut is
// set. p is locked.
func (p *peer) connectNow(cut bool) {
	p.connect()
	if cut {
		select {
		case p.redial <- struct{}{}:
		default:
		}
	}
}

// dialLoop tries to reach the node until there is a link, nobody wants one, or
// MaxRetries attempts failed.
func (p *peer) dialLoop() {
	defer p.k.forget(p)
	least := p.k.config.Backoff.Min // between two attempts: a node that hangs up is not dialed in a tight loop
	for {
		p.mu.Lock()
		if p.link != nil || p.k.ctx.Err() != nil || p.addr == "" {
			p.endDialing()
			p.mu.Unlock()
			return
		}
		addr := p.addr
		now := time.Now()
		pause := p.tried.Add(least).Sub(now)
		var ctx context.Context
		if pause <= 0 {
			p.tried = now
			ctx, p.stopDial = context.WithCancelCause(p.k.ctx)
		}
		p.mu.Unlock()
		if ctx != nil {
			_, err := p.k.dial(ctx, addr, p.id)
			if context.Cause(ctx) == errNodeDropped {
				err = errNodeDropped
			}
			if pause = p.afterDial(addr, err); pause < 0 {
				return
			}
		}
		timer := time.NewTimer(pause)
		least = p.k.config.Backoff.Min
		select {
		case <-timer.C:
		case <-p.redial: // somebody knows more, such as that the node is about to end
			least /= 20
			timer.Stop()
		case <-p.k.ctx.Done():
			timer.Stop()
		}
	}
}

// endDialing notes that nobody tries to reach the node any more. Who waits for that
// begins anew. p is locked.
func (p *peer) endDialing() {
	p.dialing = false
	p.changed.broadcast()
}

// errNodeDropped ends a dial to a node that is dropped meanwhile.
var errNodeDropped = errors.New("node was dropped")

// afterDial notes how an attempt ended, and returns how long to pause before the
// next; less than 0 means that there is none.
func (p *peer) afterDial(addr string, err error) time.Duration {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.stopDial(nil)
	p.stopDial = nil
	kept := p.kept || p.queue.len > 0
	var status *StatusError
	switch {
	case p.link != nil, err == nil && !kept && p.waiting == 0:
		p.endDialing()
		return -1
	case err == nil: // the link broke at once
		return p.k.config.Backoff.Min / 2
	case errors.Is(err, errNodeDropped): // and may be wanted again
		return 0
	case errors.As(err, &status) && status.Code == codeDuplicate:
		return p.k.config.Backoff.Min / 2 // its connection is about to be there, or to break
	}
	p.attempts++
	p.failed, p.failedAt = err, time.Now()
	p.changed.broadcast()
	p.k.report(Event{Kind: DialFailed, Node: p.id, Addr: addr, Reason: reasonDial(err), Err: err})
	if kept && p.giveUp(addr, err) {
		kept = false
	}
	if !kept && p.patient == 0 {
		p.endDialing()
		return -1
	}
	return p.k.config.Backoff.pause(max(p.attempts, 1))
}

// giveUp counts an attempt to reach a node that is kept or for which something is
// queued, and reports whether it was the last: then nothing of that is left. A call
// tries for itself. p is locked.
func (p *peer) giveUp(addr string, err error) bool {
	most := p.k.config.MaxRetries
	if p.tries++; most == 0 || p.tries < most {
		return false
	}
	p.k.report(Event{Kind: GaveUp, Node: p.id, Addr: addr, Err: fmt.Errorf("%d attempts failed: %w", p.tries, err)})
	p.dropQueue("gave-up")
	if p.kept && p.k.config.RetryKept {
		p.tries = 0 // p.attempts stays, so the backoff does not start again
		return false
	}
	p.kept, p.attempts, p.tries = false, 0, 0
	return true
}

// pause returns how long to wait after so many attempts that failed.
func (b Backoff) pause(attempts int) time.Duration {
	d := b.Max
	if shift := attempts - 1; shift < 30 && b.Min<<shift>>shift == b.Min {
		d = min(b.Max, b.Min<<shift)
	}
	return d/2 + rand.N(d/2+1)
}

// dial connects to an address, proves who is there, and makes that the link to
// the node. An empty id is any node.
func (k *Kernel) dial(ctx context.Context, addr, id string) (p *peer, err error) {
	ctx, cancel := context.WithTimeoutCause(ctx, dialTimeout, ErrTimeout)
	defer cancel()
	c, err := k.config.Network.Dial(ctx, addr)
	if err != nil {
		return nil, err
	}
	local := k.handshakeConfig()
	local.Host, _, _ = net.SplitHostPort(addr) // on a network of its own it may have another form
	local.Admit = func(about Peer) error {
		err := k.judge(about)
		if err == nil {
			p, err = k.expect(about)
		}
		return err
	}
	s, err := session.Initiate(ctx, c, &local, id)
	if p != nil {
		defer p.unexpect()
	}
	if err != nil {
		return nil, err
	}
	l := newLink(k, p, s, c)
	l.dialed, l.dial, l.agreed = addr, ctx, make(chan struct{})
	p.join(l)
	l.start()
	select {
	case <-l.agreed:
		return p, nil
	case <-l.gone:
		return nil, l.cause
	case <-ctx.Done():
		l.fail(fmt.Errorf("peer did not confirm the connection: %w", ctxError(ctx)))
		return nil, l.cause
	}
}

// Connect dials addr and returns the ID of the node that listens there. Requests
// can then be sent to that ID. If the node is already connected, the existing
// connection is kept. Connect does not retry a failed dial. If the kernel closes
// in the meantime, the error wraps [ErrClosed].
func (k *Kernel) Connect(ctx context.Context, addr string) (id string, err error) {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	defer context.AfterFunc(k.ctx, func() { cancel(ErrClosed) })()
	id, err = k.connect(ctx, addr)
	if err != nil && context.Cause(ctx) == ErrClosed {
		err = ErrClosed
	}
	if err != nil {
		return "", fmt.Errorf("transport: connect to %s: %w", addr, err)
	}
	return id, nil
}

// connect does the work of Connect.
func (k *Kernel) connect(ctx context.Context, addr string) (string, error) {
	for attempt := 0; ; attempt++ {
		p, err := k.dial(ctx, addr, "")
		var status *StatusError
		var linked *linkedError
		switch {
		case err == nil:
			return p.id, k.meet(ctx, p.id, addr)
		case errors.As(err, &linked):
			return linked.id, k.meet(ctx, linked.id, addr)
		case errors.As(err, &status) && status.Code == codeDuplicate:
			if p := k.peerAt(addr); p != nil {
				return p.id, k.meet(ctx, p.id, addr)
			}
			if attempt < 20 && sleep(ctx, k.config.Backoff.Min/2) {
				continue
			}
		}
		return "", err
	}
}

// meet names a node that is connected and listens at addr, and waits until requests may
// be sent to it.
func (k *Kernel) meet(ctx context.Context, id, addr string) error {
	if p := k.holdKnown(id); p != nil {
		defer p.release()
		p.mu.Lock()
		if p.link != nil { // else it may have been dropped already
			p.named = true
			p.addr = cmp.Or(p.addr, addr)
		}
		p.mu.Unlock()
	}
	_, err := k.linkTo(ctx, id, nil, false)
	return err
}

// sleep pauses, and reports false if ctx ends first.
func sleep(ctx context.Context, d time.Duration) bool {
	timer := time.NewTimer(d)
	defer timer.Stop()
	select {
	case <-timer.C:
		return true
	case <-ctx.Done():
		return false
	}
}

// peerAt returns the node that is connected and listens at addr.
func (k *Kernel) peerAt(addr string) *peer {
	for _, p := range k.peerList() {
		p.mu.Lock()
		found := p.client == nil && p.link != nil && (p.addr == addr || p.link.about.Remote == addr)
		p.mu.Unlock()
		if found {
			return p
		}
	}
	return nil
}
