package transport

import (
	"cmp"
	"sync"
	"time"

	"github.com/clusterluck/clusterluck/transport/wire"
)

// A path holds the estimates for the network path of a link: its round-trip time without
// queueing, and the rates at which this node consumes the peer's data. A link creates its
// path for the first transfer, and discards it when idle. A path is safe for concurrent
// use.
type path struct {
	mu      sync.Mutex
	epoch   int64         // of current
	current time.Duration // the lowest sample of that epoch; 0 if there is none
	before  time.Duration // the lowest sample of the previous epoch that had any
	probed  time.Time     // when the unanswered probe was sent; zero if there is none

	stream   int   // the window that a stream needed most recently
	bodies   meter // chunked bodies
	requests meter // the request window
}

// epochLen is the time after which the round-trip time is measured again, because routes
// change. Epochs follow the wall clock, so that all transfers through a bottleneck drain
// its queue together; see [pacer.limit].
const epochLen = 10 * time.Second

func epochOf(t time.Time) int64 { return t.UnixNano() / int64(epochLen) }

// Sequence numbers of the pings that measure the path. Those of [Kernel.Ping] count up
// from 1.
const (
	seqProbe = 1 << 62 // a probe
	seqMark  = 1 << 63 // added to the offset of a [mark]
)

// path returns the path of l, and creates it if necessary.
func (l *link) path() *path {
	for {
		if p := l.measured.Load(); p != nil {
			return p
		}
		l.measured.CompareAndSwap(nil, new(path))
	}
}

// trimPath discards the path of l, unless a stream or a probe is using it.
func (l *link) trimPath() {
	p := l.measured.Load()
	if p == nil || l.pumps.Load() > 0 || l.ins.len() > 0 {
		return
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.probed.IsZero() {
		l.measured.Store(nil)
	}
}

// probe measures the round-trip time, unless this epoch has a sample already. It is called
// before a transfer can build a queue.
func (l *link) probe(now time.Time) {
	p := l.path()
	p.mu.Lock()
	due := p.probed.IsZero() && (p.current == 0 || p.epoch != epochOf(now))
	if due {
		p.probed = now
	}
	p.mu.Unlock()
	if due {
		l.ping(seqProbe)
	}
}

// handlePong passes a PONG to the sender of its ping.
func (l *link) handlePong(seq uint64, now time.Time) {
	switch p := l.measured.Load(); {
	case seq < seqProbe:
		l.pings.end(seq, nil)
	case seq >= seqMark:
		l.out.handleMark(seq-seqMark, now)
	case p != nil:
		p.mu.Lock()
		sent := p.probed
		p.probed = time.Time{}
		p.mu.Unlock()
		if !sent.IsZero() {
			p.sample(now.Sub(sent), now)
		}
	}
}

// sample records a round-trip time, and returns the lowest recent one.
func (p *path) sample(rtt time.Duration, now time.Time) time.Duration {
	rtt = max(rtt, 1)
	p.mu.Lock()
	defer p.mu.Unlock()
	if epoch := epochOf(now); epoch != p.epoch || p.current == 0 {
		p.epoch, p.before, p.current = epoch, p.current, rtt
	}
	p.current = min(p.current, rtt)
	return p.base()
}

// base returns the lowest round-trip time of the last two epochs, or 0 if it is unknown.
// p is locked.
func (p *path) base() time.Duration { return min(p.current, cmp.Or(p.before, p.current)) }

// A meter sizes a receive window from the rate at which its bytes are consumed. The size
// is four times the bandwidth-delay product, so a window that limits the rate quadruples
// in each round trip, and a slow consumer keeps a small one.
type meter struct {
	since time.Time // the start of the current period
	bytes int64     // consumed in that period
	size  int64
}

// meterPeriodMin is the shortest period of a meter. On a short path, scheduling delays
// credit more than the network does.
const meterPeriodMin = 250 * time.Microsecond

// add records n consumed bytes, and returns the window that the rate requires. The
// round-trip time is 0 if it is unknown.
func (m *meter) add(n int, now time.Time, rtt time.Duration) int64 {
	if m.since.IsZero() {
		m.since = now
	}
	m.bytes += int64(n)
	if rtt == 0 {
		return m.size
	}
	period, elapsed := max(rtt, meterPeriodMin), now.Sub(m.since)
	if elapsed >= period {
		m.size -= m.size / 8
	}
	m.size = max(m.size, scale(4*m.bytes, period, max(elapsed, period)))
	if elapsed >= period {
		m.since, m.bytes = now, 0
	}
	return m.size
}

// scale returns n * by / over, limited to the largest credit.
func scale(n int64, by, over time.Duration) int64 {
	return int64(min(float64(n)*float64(by)/float64(over), creditMax))
}

// measure adds n consumed bytes to m, and returns the window that their rate requires, at
// most Config.WindowMax. The meter belongs to p or to the caller.
func (p *path) measure(m *meter, n int, now time.Time, c *Config) int {
	p.mu.Lock()
	defer p.mu.Unlock()
	m.size = min(m.add(n, now, p.base()), int64(c.WindowMax))
	return int(m.size)
}

// streamSize returns the window that a stream needed most recently.
func (p *path) streamSize() int {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.stream
}

// setStreamSize records the window that a stream needs, as a start for later streams.
func (p *path) setStreamSize(n int) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.stream = n
}

// appendMark appends the PING of a mark.
func (l *link) appendMark(b []byte, offset uint64) []byte {
	return wire.AppendPing(b, seqMark+offset, l.in.acknowledge())
}
