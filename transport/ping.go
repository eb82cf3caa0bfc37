package transport

import (
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/clusterluck/clusterluck/transport/wire"
)

// pings are the pings of a link that somebody waits for.
type pings struct {
	mu      sync.Mutex
	last    uint64
	waiting map[uint64]chan error
	err     error
}

// add returns the number of a ping and where its answer comes.
func (p *pings) add() (uint64, chan error, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.err != nil {
		return 0, nil, p.err
	}
	if p.waiting == nil {
		p.waiting = make(map[uint64]chan error)
	}
	p.last++
	done := make(chan error, 1)
	p.waiting[p.last] = done
	return p.last, done, nil
}

// end gives a ping its answer.
func (p *pings) end(seq uint64, err error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if done := p.waiting[seq]; done != nil {
		done <- err
		delete(p.waiting, seq)
	}
}

// fail ends all pings.
func (p *pings) fail(err error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.err = err
	for _, done := range p.waiting {
		done <- err
	}
	p.waiting = nil
}

// Ping measures the round-trip time to a node. It dials the node first if
// necessary; that time is not included in the result. Pings overtake requests
// that are waiting to be sent. Ping fails when ctx is done or after
// Config.CallTimeout, whichever comes first. Every error is a [*RequestError].
func (k *Kernel) Ping(ctx context.Context, node string) (time.Duration, error) {
	ctx, cancel := context.WithTimeoutCause(ctx, k.config.CallTimeout, ErrTimeout)
	defer cancel()
	l, err := k.linkTo(ctx, node, nil, false)
	if err != nil {
		return 0, &RequestError{Node: node, Err: err}
	}
	start := time.Now()
	seq, done, err := l.pings.add()
	if err != nil {
		return 0, &RequestError{Node: node, Err: err}
	}
	l.ping(seq)
	select {
	case err = <-done:
	case <-ctx.Done():
		l.pings.end(seq, nil)
		err = ctxError(ctx)
	}
	if err != nil {
		return 0, &RequestError{Node: node, Err: err, Sent: true}
	}
	return time.Since(start), nil
}

// ping sends a ping. It is written from the caller's goroutine, if that can be: an idle
// link has no other.
func (l *link) ping(seq uint64) {
	l.controlNow(func(b []byte) []byte { return wire.AppendPing(b, seq, l.in.count()) })
}

// probeTimeout is what the peer of a doubtful connection has to answer a ping.
const probeTimeout = time.Second

// answers reports whether the peer answers a ping. If it does not, the link is
// ended.
func (l *link) answers() bool {
	timer := time.NewTimer(min(probeTimeout, l.k.config.PingTimeout))
	defer timer.Stop()
	seq, done, err := l.pings.add()
	if err != nil {
		return false
	}
	l.ping(seq)
	select {
	case err := <-done:
		return err == nil
	case <-timer.C:
		l.pings.end(seq, nil)
		l.fail(fmt.Errorf("%w: ping timed out", errSilent))
		return false
	}
}
