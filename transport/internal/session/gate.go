package session

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"net"
	"sync"
	"time"
)

// A GateConfig limits the resources that unauthenticated clients can use. A zero field takes its
// default.
type GateConfig struct {
	Reading    int           // concurrent handshakes in total; default 256
	PerAddress int           // concurrent handshakes per address; default 16
	Waiting    int           // accepted connections queued for a handshake; default 1024
	Timeout    time.Duration // from accept to the end of the handshake, including the time queued; default 5 s
	Rate       float64       // sustained failed handshakes per second and address; default 20
	Burst      float64       // burst of failed handshakes per address; default 100

	// Logger receives a debug record about the failures that count against Rate, at most once a
	// minute for each address. By default nothing is logged.
	Logger *slog.Logger
}

func (c GateConfig) withDefaults() GateConfig {
	for _, field := range []struct {
		value *int
		def   int
	}{{&c.Reading, 256}, {&c.PerAddress, 16}, {&c.Waiting, 1024}} {
		if *field.value <= 0 {
			*field.value = field.def
		}
	}
	if c.Timeout <= 0 {
		c.Timeout = handshakeMax
	}
	if c.Rate <= 0 {
		c.Rate = 20
	}
	if c.Burst <= 0 {
		c.Burst = 100
	}
	if c.Logger == nil {
		c.Logger = slog.New(slog.DiscardHandler)
	}
	return c
}

// GateStats holds a gate's cumulative counters, and the gauges Reading and Waiting.
type GateStats struct {
	Accepted      uint64 // connections
	Authenticated uint64
	Failed        map[Reason]uint64
	Throttled     uint64 // closed unread: too many failures from their address
	Evicted       uint64 // closed unread: the queue overflowed, or Accept failed
	Expired       uint64 // closed unread: timed out in the queue
	AcceptErrors  uint64

	Reading int // handshakes in progress
	Waiting int // connections in the queue
}

// A Gate applies admission control between a listener and the handshake. At most Reading
// unauthenticated connections have a goroutine, at most Waiting more are queued unread, and each is
// closed after Timeout. The per-address limits apply to an IPv4 address or an IPv6 /64 prefix, which
// is the usual allocation of one host.
//
// The queue is served newest first. Under a flood, the newest connection has the most time left,
// whereas in FIFO order each would reach the front just as it times out.
type Gate struct {
	config GateConfig

	mu      sync.Mutex
	stats   GateStats
	reading map[string]int // handshakes in progress, by address
	waiting queue
	timer   *time.Timer // expires the oldest queued connection; nil until one is queued
	ledger  ledger
}

// NewGate returns a gate with the limits of c.
func NewGate(c GateConfig) *Gate {
	c = c.withDefaults()
	return &Gate{
		config:  c,
		reading: make(map[string]int),
		ledger:  ledger{rate: c.Rate, burst: c.Burst},
		stats:   GateStats{Failed: make(map[Reason]uint64)},
	}
}

// An acceptLoop is the state of one call of [Gate.Serve].
type acceptLoop struct {
	ctx       context.Context
	handshake func(context.Context, net.Conn) error
	running   sync.WaitGroup
}

// Serve accepts connections from l and runs handshake for each, within the limits, until ctx is done
// or l is closed. The context passed to handshake expires at the connection's deadline. If handshake
// returns nil, the peer is authenticated and the gate no longer tracks the connection. Otherwise the
// gate closes it.
//
// After any other error from Accept, Serve retries with a backoff that doubles from 5 ms to 1 s. It
// also closes the oldest queued connection, because the usual cause is a lack of file descriptors.
// Before it returns, Serve closes l and waits for its handshakes. It returns nil if ctx is done, and
// otherwise an error that wraps [net.ErrClosed]. A gate may serve several listeners, which share its
// limits.
func (g *Gate) Serve(ctx context.Context, l net.Listener, handshake func(context.Context, net.Conn) error) error {
	inner, cancel := context.WithCancel(ctx)
	stop := context.AfterFunc(inner, func() { l.Close() })
	d := &acceptLoop{ctx: inner, handshake: handshake}
	err := g.accept(d, l)
	cancel()
	stop()
	l.Close()
	g.abandon(d)
	d.running.Wait()
	if ctx.Err() != nil {
		return nil
	}
	return err
}

const (
	pauseMin = 5 * time.Millisecond
	pauseMax = time.Second
)

// accept accepts connections until the listener is closed or the loop's context is done.
func (g *Gate) accept(d *acceptLoop, l net.Listener) error {
	pause := time.Duration(0)
	for {
		c, err := l.Accept()
		if err == nil {
			pause = 0
			g.admit(&pendingConn{conn: c, from: addressOf(c.RemoteAddr()), acceptLoop: d, until: time.Now().Add(g.config.Timeout)})
			continue
		}
		if d.ctx.Err() != nil || errors.Is(err, net.ErrClosed) {
			return fmt.Errorf("accept: %w", err)
		}
		g.acceptFailed(err)
		pause = min(max(2*pause, pauseMin), pauseMax)
		select {
		case <-d.ctx.Done():
			return d.ctx.Err()
		case <-time.After(pause):
		}
	}
}

func (g *Gate) acceptFailed(err error) {
	g.mu.Lock()
	g.stats.AcceptErrors++
	oldest := g.waiting.popOldest()
	if oldest != nil {
		g.stats.Evicted++
	}
	g.mu.Unlock()
	if oldest != nil {
		oldest.conn.Close()
	}
	g.config.Logger.Debug("accept failed", "error", err)
}

// Stats returns a snapshot of the gate's statistics.
func (g *Gate) Stats() GateStats {
	g.mu.Lock()
	defer g.mu.Unlock()
	s := g.stats
	s.Failed = make(map[Reason]uint64, len(g.stats.Failed))
	maps.Copy(s.Failed, g.stats.Failed)
	s.Waiting = g.waiting.len
	return s
}

// admit starts the handshake of a new connection, queues it if a limit is reached, or closes it if its
// address is throttled. A full queue evicts its oldest connection.
func (g *Gate) admit(v *pendingConn) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.stats.Accepted++
	switch {
	case !g.ledger.allows(v.from, time.Now()):
		g.stats.Throttled++
		v.conn.Close()
	case g.hasCapacity(v.from):
		g.start(v)
	default:
		g.waiting.push(v)
		if g.waiting.len > g.config.Waiting {
			g.stats.Evicted++
			g.waiting.popOldest().conn.Close()
		}
		g.armTimer()
	}
}

// hasCapacity reports whether a handshake with an address may start now.
func (g *Gate) hasCapacity(from string) bool {
	return g.stats.Reading < g.config.Reading && g.reading[from] < g.config.PerAddress
}

// start runs the handshake of v in a new goroutine. g is locked.
func (g *Gate) start(v *pendingConn) {
	g.stats.Reading++
	g.reading[v.from]++
	v.acceptLoop.running.Go(func() {
		ctx, cancel := context.WithDeadline(v.acceptLoop.ctx, v.until)
		err := v.acceptLoop.handshake(ctx, v.conn)
		cancel()
		if err != nil {
			v.conn.Close()
		}
		g.finish(v, err)
	})
}

// finish records the result of a handshake, and starts queued ones in its place.
func (g *Gate) finish(v *pendingConn, err error) {
	g.mu.Lock()
	g.stats.Reading--
	if g.reading[v.from]--; g.reading[v.from] == 0 {
		delete(g.reading, v.from)
	}
	failures := 0
	switch {
	case err == nil:
		g.stats.Authenticated++
	case v.acceptLoop.ctx.Err() == nil: // a handshake that is canceled because Serve is returning is not a failure
		g.stats.Failed[ReasonOf(err)]++
		if isUnauthenticated(err) {
			failures = g.ledger.fail(v.from, time.Now())
		}
	}
	g.startQueued()
	g.mu.Unlock()
	if failures > 0 {
		g.config.Logger.Debug("handshakes failed", "address", v.from, "reason", string(ReasonOf(err)), "count", failures, "last", err)
	}
}

// startQueued starts queued handshakes, newest first, while the limits allow. g is locked.
func (g *Gate) startQueued() {
	for g.stats.Reading < g.config.Reading {
		v := g.waiting.popNewest(func(v *pendingConn) bool { return g.hasCapacity(v.from) })
		if v == nil {
			return
		}
		if !g.ledger.allows(v.from, time.Now()) {
			g.stats.Throttled++
			v.conn.Close()
			continue
		}
		g.start(v)
	}
}

// armTimer sets the timer to the deadline of the oldest queued connection. g is locked.
func (g *Gate) armTimer() {
	oldest := g.waiting.oldest
	if oldest == nil {
		return
	}
	wait := max(0, time.Until(oldest.until))
	if g.timer == nil {
		g.timer = time.AfterFunc(wait, g.expire)
	} else {
		g.timer.Reset(wait)
	}
}

// expire closes the queued connections whose deadline has passed.
func (g *Gate) expire() {
	g.mu.Lock()
	defer g.mu.Unlock()
	now := time.Now()
	for v := g.waiting.oldest; v != nil && !v.until.After(now); v = g.waiting.oldest {
		g.stats.Expired++
		g.waiting.popOldest().conn.Close()
	}
	g.armTimer()
}

// abandon closes the queued connections of an accept loop that has ended.
func (g *Gate) abandon(d *acceptLoop) {
	g.mu.Lock()
	defer g.mu.Unlock()
	for {
		v := g.waiting.popNewest(func(v *pendingConn) bool { return v.acceptLoop == d })
		if v == nil {
			break
		}
		v.conn.Close()
	}
	if g.timer != nil && g.waiting.len == 0 {
		g.timer.Stop()
	}
}
