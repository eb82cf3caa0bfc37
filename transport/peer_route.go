package transport

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/clusterluck/clusterluck/transport/internal/session"
)

// This file moves links between paths: away from one that has gone silent, and from a
// relay back to the direct path. A link never changes its path. It ends, and the next dial
// finds the better one, so the guarantees of order and delivery need no special case.

// Suspect reports that the connection to a node may be broken, for example because only
// other nodes get replies from it. The kernel pings the node, and replaces the connection
// if it stays silent while the node answers on another path. Suspect does not block. It
// does nothing without Config.Relay, or if the node is not connected.
func (k *Kernel) Suspect(id string) {
	if p := k.peer(id); p != nil && k.relay != nil {
		if l := p.current(); l != nil {
			l.suspect()
		}
	}
}

// checkRoute suspects a link that is silent although a request or a ping waits for it. The
// ticker calls it after check.
func (l *link) checkRoute(now int64) {
	r, read := l.k.relay, l.lastRead.Load()
	if r == nil || read == l.stillAt || time.Duration(now-read) < r.After || !l.attached.Load() {
		return
	}
	if l.pinged.Load() != 0 || l.calls.len() > 0 || l.out.awaitsAck() {
		l.suspect()
	}
}

// suspect starts investigate, unless it is running.
func (l *link) suspect() {
	if l.peer.client == nil && l.isAlive() && !l.suspected.Swap(true) {
		l.k.spawn(func() {
			defer l.suspected.Store(false)
			l.investigate()
		})
	}
}

// investigate pings the peer, and ends l if there is no reply although a handshake on
// another path succeeds. A node that is paused answers on neither, and keeps its link.
func (l *link) investigate() {
	k, p, after := l.k, l.peer, l.k.relay.After
	silent := l.sess.Watch()
	silentFor := func(d time.Duration) bool { return l.lasts(d) && silent() }
	l.ping(0)
	if !silentFor(after / 2) {
		return
	}
	var worked atomic.Pointer[route]
	s := search{k: k, id: p.id, addr: p.address(), avoid: l.about.Via}
	s.try = func(ctx context.Context, r route) error {
		_, err := k.probe(ctx, r)
		if err == nil {
			worked.Store(&r)
		}
		return err
	}
	if l.isRelayed() {
		_ = s.run(k.ctx) // worked has the result
	} else {
		_, _ = s.tryRelays(k.ctx)
	}
	// A node that resumes answers on both paths at about the same time.
	if r := worked.Load(); r != nil && silentFor(after/4) {
		p.mu.Lock()
		p.detour = r.via()
		p.shunDirect = !l.isRelayed() && time.Since(l.since) < directEvery*after
		p.mu.Unlock()
		l.fail(fmt.Errorf("%w on this connection, but answers on another path", errSilent))
	}
}

// reassure is called when the peer starts a handshake on another path, perhaps because it
// suspects l. If l still delivers, or this node is the cause of its silence, a ping shows
// the peer that l works: the reply to its own ping may wait behind a slow transfer or a
// slow service.
func (l *link) reassure() {
	r := l.k.relay
	if r == nil {
		return
	}
	recent, silent := time.Duration(l.k.now()-l.lastRead.Load()) < r.After/2, l.sess.Watch()
	l.k.spawn(func() {
		if recent || l.lasts(r.After/8) && !silent() {
			l.ping(0)
		}
	})
}

// errProbed abandons a handshake that has reached its node.
var errProbed = errors.New("path probe")

// probe authenticates the node at the end of r, without creating a link. It returns the
// node's instance, or zero if the node rejected the connection as a duplicate.
func (k *Kernel) probe(ctx context.Context, r route) (instance [16]byte, err error) {
	ctx, cancel := context.WithTimeoutCause(ctx, dialTimeout, ErrTimeout)
	defer cancel()
	c, err := k.open(ctx, r)
	if err != nil {
		return instance, err
	}
	local := k.dialConfig(r)
	local.Admit = func(about Peer) error {
		instance = about.Instance
		return errProbed
	}
	if _, err = session.Initiate(ctx, c, &local, r.id); errors.Is(err, errProbed) || isDuplicate(err) {
		err = nil
	}
	return instance, err
}

// A relayed link tries the direct path at intervals of directEvery times Relay.After. The
// interval doubles up to directEveryMax while the path works but the link is too busy.
const (
	directEvery    = 10
	directEveryMax = 60
)

// tendRelayed runs for the life of a link that this node dialed through a relay. It closes
// the link gracefully when the direct path works again, or when its carrier closes.
func (l *link) tendRelayed(r route) {
	k, carrier := l.k, r.carrier
	ctx, cancel := context.WithCancel(k.ctx)
	defer cancel()
	detached := carrier.peer.untilDetached(carrier)
	k.spawn(func() {
		defer cancel()
		select {
		case <-ctx.Done():
		case <-l.gone:
		case <-detached:
			if !carrier.isGone() {
				l.vacate(ctx)
			}
		}
	})
	every, wait := directEvery, directEvery
	if r.retry {
		wait = 1 // the node may have restarted between the direct dial and the relay's
	}
	for addr := r.addr; l.peer.awaitProbe(ctx, wait, addr); wait = every {
		addr = l.peer.address()
		if l.monitors.len() > 0 || k.registry.watchedBy(l) > 0 {
			continue // they would report the node as down
		}
		instance, err := k.probe(ctx, route{id: l.peer.id, addr: addr})
		switch {
		case err != nil || instance != l.about.Instance:
		case l.quiesce(ctx):
			l.leave(codeIdle, "the direct path works again")
		default:
			every = min(2*every, directEveryMax)
		}
	}
}

// awaitProbe waits for n times Relay.After, or until the address of p is no longer addr: a
// relay may learn the new address of a restarted node first. It reports false if ctx ends.
func (p *peer) awaitProbe(ctx context.Context, n int, addr string) bool {
	for range n {
		if !sleep(ctx, p.k.relay.After) {
			return false
		}
		if p.address() != addr {
			break
		}
	}
	return true
}

const textVacate = "the connection to the relay is closing"

// vacate closes l gracefully before its relay goes away. Both ends stop their new requests
// at once, so that their calls finish in parallel, within the time that the relay allows.
func (l *link) vacate(ctx context.Context) {
	if l.isAlive() {
		ctx, cancel := context.WithTimeout(ctx, l.k.relay.After)
		// A node without the service continues until it gets the GOAWAY.
		_, _ = l.k.Call(ctx, l.peer.id, relayName, Message{Body: []byte(relayLeave), Urgent: true})
		cancel()
	}
	l.peer.pause(l)
	l.leave(codeDropped, textVacate)
}

// quiesce pauses the new requests of both ends, and reports whether l then became unused.
// The next link is not read until l has ended, so closing l during a slow call would delay
// every other request, and might cut that call short.
func (l *link) quiesce(ctx context.Context) bool {
	const polls = 25
	k := l.k
	ctx, cancel := context.WithTimeout(ctx, k.relay.After)
	defer cancel()
	_, _ = k.Call(ctx, l.peer.id, relayName, Message{Urgent: true}) // a node without the service does not pause
	l.peer.pause(l)
	for range polls {
		if !sleep(ctx, k.relay.pauseTime()/(polls+5)) {
			break
		}
		if !l.isBusy(k.now()) {
			return true
		}
	}
	return false
}

// pauseTime is how long pause holds up requests for a link that stays open.
func (r *relay) pauseTime() time.Duration { return r.After / 4 }

// pause makes new requests to p wait, so that l can be replaced. If l closes, they wait
// for the next link for a limited time, because a fast sender would overflow the queue.
func (p *peer) pause(l *link) {
	r := p.k.relay
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.link != l || p.paused {
		return
	}
	p.direct.Store(nil)
	p.paused = p.k.spawn(func() {
		if sleep(p.k.ctx, r.pauseTime()) && p.current() == nil {
			<-l.gone // the peer may accept no other link until then
			sleep(p.k.ctx, r.After)
		}
		p.mu.Lock()
		defer p.mu.Unlock()
		if p.paused = false; p.link != nil {
			p.open()
		}
		p.changed.broadcast()
	})
}

// lasts waits for d, and reports whether l is still alive and the kernel still runs.
func (l *link) lasts(d time.Duration) bool { return sleep(l.k.ctx, d) && l.isAlive() }

// address returns the address at which p is dialed, which may be empty.
func (p *peer) address() string {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.addr
}
