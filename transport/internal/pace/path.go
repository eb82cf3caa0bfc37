// Package pace fits the transfers of a link to its network path.
//
// A [Path] estimates the round-trip time and sizes the receive windows. A [Pacer] limits the
// chunks that the sender keeps in flight. Both take the time as an argument, and send nothing
// themselves.
//
// A fixed window limits throughput to its size per round trip, so the receiver sizes each window to four
// times the bytes that it consumes in one. Windows grow up to WindowMax, within a budget. A stream's window
// shrinks when its reader slows down, and the request window after 8 s without being blocked. Credit cannot
// be revoked, so a paused reader keeps its window. Once half of a budget is in use, a window may therefore
// take only a quarter of the bytes that the others have left.
//
// Credit bounds memory, but not delay. Large transfers share the connection with small calls, in 16 KiB
// chunks at the lowest priority, and that priority ends at the socket. The sender therefore paces them. It
// follows chunks with pings, and keeps in flight what the path delivers in its base round-trip time plus an
// allowance for queueing, which is half of that time on a long path. A second connection for transfers
// would double the handshakes and file descriptors, and still share the queue at the bottleneck. A round
// trip includes the queues of both directions, so opposite transfers compete for one allowance, and one of
// them may not fill its path.
//
// On a very short path the allowance is 500 us, because a smaller one is lost in scheduling delays. There
// the processors are the bottleneck, and a large window makes calls wait for the scheduler. While calls
// share the connection, the amount in flight is therefore limited to 256 KiB, or to the bytes that 2 GB/s
// delivers in one base round trip if that is more. Up to a round trip of 1 ms, twice the measured rate
// replaces 2 GB/s if it is lower.
//
// The amount in flight shrinks by at most half per round trip, so that a paused process is not mistaken for
// a slow path. If very late PONGs keep arriving for longer than a pause explains, the bandwidth has
// collapsed, and the sender stops until the queue has drained.
//
// Cost: a body or stream above 256 KiB waits one round trip for its first grant, so send several at once on
// a long path. After a route gets longer, transfers are slow for up to 20 s. After the bandwidth drops,
// calls wait for the data that was already in flight. Each further paused reader shrinks the windows of new
// streams, down to 256 KiB. Calls and casts that fit in a frame are not paced, and a flood of them slows
// transfers down. On a 10 Gbit/s network with a round trip near 130 us, the limit for shared connections
// costs a transfer about a tenth of the bandwidth, and on loopback up to 15%.
package pace

import (
	"cmp"
	"sync"
	"time"
)

// Limits of a stream's credit, in bytes.
const (
	StreamCredit = 256 << 10 // initial window: bytes that a writer may be ahead of its reader
	CreditMax    = 1 << 30   // largest credit that a writer accepts
)

// A Path holds the estimates for the network path of a link: its round-trip time without
// queueing, and the rates at which this node consumes the peer's data. The zero value is ready
// to use, and is safe for concurrent use.
type Path struct {
	mu      sync.Mutex
	epoch   int64         // of current
	current time.Duration // the lowest sample of that epoch; 0 if there is none
	before  time.Duration // the lowest sample of the previous epoch that had any
	probed  time.Time     // when the unanswered probe was sent; zero if there is none

	stream   int   // the window that a stream needed most recently
	bodies   Meter // chunked bodies
	requests Meter // the request window
}

// epochLen is the time after which the round-trip time is measured again, because routes
// change. Epochs follow the wall clock, so that all transfers through a bottleneck drain
// its queue together; see [Pacer.limit].
const epochLen = 10 * time.Second

func epochOf(t time.Time) int64 { return t.UnixNano() / int64(epochLen) }

// BeginProbe reports whether the caller should send a probe now: this epoch has no sample, and
// no probe is in flight.
func (p *Path) BeginProbe(now time.Time) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	due := p.probed.IsZero() && (p.current == 0 || p.epoch != epochOf(now))
	if due {
		p.probed = now
	}
	return due
}

// EndProbe records the reply to the probe in flight, if there is one.
func (p *Path) EndProbe(now time.Time) {
	p.mu.Lock()
	sent := p.probed
	p.probed = time.Time{}
	p.mu.Unlock()
	if !sent.IsZero() {
		p.sample(now.Sub(sent), now)
	}
}

// UnlessProbing calls discard unless a probe is in flight. No probe begins meanwhile.
func (p *Path) UnlessProbing(discard func()) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.probed.IsZero() {
		discard()
	}
}

// MeasureRequests records n consumed bytes of requests. It returns the window that their rate
// requires, at most limit.
func (p *Path) MeasureRequests(n int, now time.Time, limit int) int {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.measureLocked(&p.requests, n, now, limit)
}

// MeasureBodies is like [Path.MeasureRequests], for chunked bodies.
func (p *Path) MeasureBodies(n int, now time.Time, limit int) int {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.measureLocked(&p.bodies, n, now, limit)
}

// MeasureStream is like [Path.MeasureRequests], for the stream that m belongs to. A new stream
// starts with the window that the last one needed, divided among the open streams. open returns
// their number.
func (p *Path) MeasureStream(m *Meter, n int, now time.Time, limit int, open func() int) int {
	sharers := 0
	if m.since.IsZero() {
		sharers = max(open(), 1)
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if sharers > 0 {
		m.size = int64(p.stream / sharers)
	}
	p.stream = p.measureLocked(m, n, now, limit)
	return p.stream
}

func (p *Path) measureLocked(m *Meter, n int, now time.Time, limit int) int {
	m.size = min(m.add(n, now, p.base()), int64(limit))
	return int(m.size)
}

// sample records a round-trip time, and returns the lowest recent one.
func (p *Path) sample(rtt time.Duration, now time.Time) time.Duration {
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
func (p *Path) base() time.Duration { return min(p.current, cmp.Or(p.before, p.current)) }

// A Meter sizes a receive window from the rate at which its bytes are consumed. The size
// is four times the bandwidth-delay product, so a window that limits the rate quadruples
// in each round trip, and a slow consumer keeps a small one.
type Meter struct {
	since time.Time // the start of the current period
	bytes int64     // consumed in that period
	size  int64
}

// meterPeriodMin is the shortest period of a meter. On a short path, scheduling delays
// credit more than the network does.
const meterPeriodMin = 250 * time.Microsecond

// add records n consumed bytes, and returns the window that the rate requires. The
// round-trip time is 0 if it is unknown.
func (m *Meter) add(n int, now time.Time, rtt time.Duration) int64 {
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
	return int64(min(float64(n)*float64(by)/float64(over), CreditMax))
}
