package transport

import (
	"context"
	"slices"
)

// Monitors do not end by themselves, so they would keep a retired link open permanently. Each end
// moves its own to the current link. A monitor is registered on both links until no termination
// can fall between them. The peer sees only ordinary frames.

// moveBatch limits the monitors that move at once, because their frames bypass flow control.
const moveBatch = 4096

// moveMonitors runs until a retired link has none of this node's monitors, or ends.
func (l *link) moveMonitors() {
	unit := l.k.timeUnit()
	for wait := unit / 16; l.monitors.len() > 0 && l.lasts(wait); wait = min(2*wait, unit) {
		next := l.successor()
		if next == nil {
			continue
		}
		for batch := range slices.Chunk(l.monitors.list(), moveBatch) {
			l.handOver(batch, next)
		}
	}
}

// successor returns the peer's current link if it is unrestricted, or nil. It dials only to get off
// a relay: one direct connection is as good as another.
func (l *link) successor() *link {
	if l.isRelayed() {
		ctx, cancel := context.WithTimeout(l.k.ctx, dialTimeout)
		defer cancel()
		_, _ = l.k.linkTo(ctx, l.peer.id, nil, false) // after a failure, the monitors stay for now
	}
	return l.peer.direct.Load()
}

// handOver moves monitors from l to next. Those that next does not accept stay on l.
func (l *link) handOver(batch []*monitor, next *link) {
	batch = slices.DeleteFunc(batch, func(m *monitor) bool { return !m.beginMove(l, next) })
	// After the first PONG, the peer reports terminations on next. The DOWN of any earlier one
	// precedes the second.
	confirmed := len(batch) > 0 && next.roundTrip() && l.roundTrip()
	for _, m := range batch {
		m.finishMove(confirmed)
	}
}

// roundTrip reports whether the peer answers a ping before l ends.
func (l *link) roundTrip() bool {
	seq, pong, err := l.pings.add()
	if err != nil {
		return false
	}
	l.ping(seq)
	return <-pong == nil
}

// beginMove registers m on a second link, and reports whether it did.
func (m *monitor) beginMove(from, to *link) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.current.link != from { // it has ended, or is still arriving from an even older link
		return false
	}
	var err error
	m.next, err = m.registerLocked(to)
	return err == nil
}

// finishMove cancels one of the two registrations.
func (m *monitor) finishMove(confirmed bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	// If the current one has just ended, its report is on its way.
	if confirmed && m.next.link != nil && m.current.cancel() {
		m.current = m.next
	} else {
		m.next.cancel()
	}
	m.next = registration{}
}
