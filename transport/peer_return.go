package transport

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/clusterluck/clusterluck/transport/internal/session"
)

// This file moves traffic off a relay: when the direct path works again, and when the relay
// is about to close. The node that dialed the relayed link decides both.

// A relayed link tests the direct path at intervals of directEvery times Relay.After. The
// interval doubles up to directEveryMax while the path works but quiesce fails.
const (
	directEvery    = 10
	directEveryMax = 60
)

// tendRelayed runs for the life of a link that this node dialed through a relay. It retires
// the link when the direct path works again, or when its carrier is retired or closes.
func (l *link) tendRelayed(r route) {
	k, carrier := l.k, l.carrier
	ctx, cancel := context.WithCancel(k.ctx)
	defer cancel()
	detached := carrier.peer.untilDetached(carrier)
	k.spawn(func() {
		defer cancel()
		select {
		case <-k.ctx.Done():
		case <-l.gone:
		case <-detached:
			cancel()
			if !carrier.isGone() {
				l.vacate()
			}
		}
	})
	wait := directEvery
	if r.retry {
		wait = 1 // the node may have restarted between the direct dial and the relay's
	}
	wait = max(wait, int(l.peer.shunnedFor()/k.relay.After))

	// A direct dial that loses one SYN loses the race against a relay. That dial would have accepted
	// the path without any echo, and a full one costs as many bytes as minutes of gossip.
	echo := session.FullEcho
	if r.raced && !l.peer.brokeRecently() {
		echo = session.ShortEcho
	}
	l.returnToDirect(ctx, wait, r.addr, echo)
}

// returnToDirect tests the direct path until it works, and then moves the traffic of l there.
// The first test comes after wait times Relay.After, and has an echo of at least the given size.
// All later ones have a full echo.
func (l *link) returnToDirect(ctx context.Context, wait int, addr string, echo int) {
	k, p := l.k, l.peer
	warned := false
	for every := directEvery; p.awaitProbe(ctx, wait, addr) && !l.retired.Load(); wait = every {
		addr = p.address()
		err := l.testDirect(ctx, addr, echo)
		echo = session.FullEcho

		switch {
		case ctx.Err() != nil || !l.isAlive() || l.retired.Load():
		case err == nil:
			l.retire(retireHealed)
			p.dialOnce()
			l.closeRetired(retireHealed)
			return
		case errors.Is(err, errNarrow):
			p.shunDirect(directEveryMax * k.relay.After)
			if !warned {
				warned = true
				k.log.Warn("the direct path passes handshakes but not large packets; check its MTU", "node", p.id, "addr", addr, "err", err)
			}
		case !errors.Is(err, session.ErrNoEcho):
		// A peer without echo tests cannot retire a link either, so the link must be unused.
		case l.monitors.len() > 0 || k.registry.watchedBy(l) > 0:
		case l.quiesce(ctx):
			p.shunDirect(0)
			l.leave(retireHealed.code, retireHealed.text)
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

// errNarrow reports a path on which a handshake succeeded, and an echo test failed.
var errNarrow = errors.New("echo test failed")

// testDirect tests the direct path to the peer of l with an echo of at least the given size, without
// creating a link. The error wraps [session.ErrNoEcho] if the peer answered, but supports only the handshake.
func (l *link) testDirect(ctx context.Context, addr string, echo int) error {
	ctx, cancel := context.WithTimeoutCause(ctx, dialTimeout, ErrTimeout)
	defer cancel()
	r := route{id: l.peer.id, addr: addr, purpose: session.PurposeEcho}
	c, err := l.k.open(ctx, r)
	if err != nil {
		return err
	}

	// An echo must fill a segment, or it would pass a path that drops only jumbo frames.
	if size, known := largestSegment(c); !known || size > echo {
		echo = session.FullEcho
	}

	local := l.k.dialConfig(r)
	local.Admit = func(about Peer) error {
		if about.Instance != l.about.Instance {
			return errReplaced
		}
		return nil
	}
	s, err := session.Initiate(ctx, c, &local, r.id)
	if err != nil {
		return err
	}
	if err := s.Echo(ctx, echo); err != nil {
		return fmt.Errorf("%w: %w", errNarrow, err)
	}
	return nil
}

// vacate moves the traffic of l off a relay that is going away.
func (l *link) vacate() {
	if l.canRetire() || l.retired.Load() {
		l.retire(retireVacated)
		l.closeRetired(retireVacated)
		return
	}
	// Both ends stop their new requests at once, so that their calls finish in parallel, within
	// the time of a graceful close.
	if l.isAlive() { // otherwise the call would use another link
		ctx, cancel := context.WithTimeout(l.k.ctx, l.k.relay.After)
		// A node without the service continues until it gets the GOAWAY.
		_, _ = l.k.Call(ctx, l.peer.id, relayName, Message{Body: []byte(relayLeave), Urgent: true})
		cancel()
	}
	l.pauseBriefly()
	l.leave(retireVacated.code, retireVacated.text)
}

// quiesce pauses the new requests of both ends, and reports whether l then became unused.
// The next link is not read until l has ended, so closing l during a slow call would delay
// every other request, and might cut that call short.
func (l *link) quiesce(ctx context.Context) bool {
	const polls = 25
	k := l.k
	ctx, cancel := context.WithTimeout(ctx, k.relay.After)
	defer cancel()
	// Ask the peer to pause its requests. The error is ignored, because a peer without the relay
	// service simply does not pause.
	_, _ = k.Call(ctx, l.peer.id, relayName, Message{Urgent: true})
	l.pauseBriefly()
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

// pauseTime is how long pauseBriefly holds up requests for a link that stays open.
func (r *relay) pauseTime() time.Duration { return r.After / 4 }

// pauseBriefly makes new requests wait, because l is about to close; see [peer.pause].
func (l *link) pauseBriefly() { time.AfterFunc(l.k.relay.pauseTime(), l.peer.pause(l)) }
