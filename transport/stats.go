package transport

import (
	"maps"
	"sync"
	"time"
)

// Stats is a snapshot of a kernel's metrics. Fields of type int are gauges. All
// other numbers are counters, cumulative since the kernel started. Unless stated
// otherwise, the maps are keyed by the Reason of the corresponding [Event]; beyond 64
// distinct reasons, the rest are counted under "others". The counts of casts omit
// Config.BestEffort.
type Stats struct {
	// Peers is the number of known peers, and Links the number of open connections to them.
	// A peer can have several while calls and streams finish on those that were replaced.
	Peers, Links int

	// Relayed is the number of those links that pass through a relay, and Relaying the
	// number of connections that this node relays for others. See [Relay].
	Relayed, Relaying int

	// LinksUp counts established connections.
	LinksUp uint64

	// LinksDown counts connections that ended.
	LinksDown map[string]uint64

	// DialsFailed counts failed attempts to connect to a node.
	DialsFailed map[string]uint64

	// Dropped counts outgoing casts that were discarded, here or by the receiver.
	Dropped map[string]uint64

	// Lost counts incoming casts that were discarded after their connection ended.
	Lost map[string]uint64

	// Unconfirmed counts outgoing casts that were unacknowledged when their
	// connection broke.
	Unconfirmed uint64

	// Refused counts incoming connections that were rejected during the handshake.
	Refused map[string]uint64

	// GaveUp counts the times that the kernel gave up on a node after
	// Config.MaxRetries failed dials.
	GaveUp uint64

	// QueuedCasts is the number of casts waiting for a connection.
	QueuedCasts int

	// QueuedBytes is the total size of the queued casts.
	QueuedBytes int

	// CallsInFlight is the number of outgoing calls waiting for a reply.
	CallsInFlight int

	// Accepted counts incoming connections, before authentication.
	Accepted uint64

	// Authenticated counts incoming connections whose handshake succeeded.
	Authenticated uint64

	// Throttled counts incoming connections that were closed before the handshake
	// because too many handshakes from their address had failed.
	Throttled uint64

	// Evicted counts incoming connections that were closed before the handshake
	// because too many were waiting for one, or because Accept failed.
	Evicted uint64

	// Expired counts incoming connections that timed out waiting for their
	// handshake to start.
	Expired uint64

	// AcceptErrors counts errors from the listener, such as running out of file
	// descriptors.
	AcceptErrors uint64

	// Crashes counts the crashes of the GenServers that have ended, by their genserver.Label.
	// Beyond 100 labels, the rest are counted under "others". A server that is still
	// registered has its own count.
	Crashes map[string]uint64

	// Dead holds up to 100 GenServers that have crashed permanently, or whose supervisor
	// has given up, until their name is registered again. It maps each name to the time
	// when a request from another node was last refused, or to the zero time. It omits the
	// names that start with "$", and temporary children with their descendants.
	Dead map[string]time.Time
}

// reasonsMax limits the distinct reasons in each map of Stats, because peers can choose reasons.
const reasonsMax = 64

// counters accumulates the event counts of [Stats].
type counters struct {
	mu    sync.Mutex
	stats Stats
}

// note counts an event.
func (c *counters) note(e *Event) {
	c.mu.Lock()
	defer c.mu.Unlock()
	count := func(m *map[string]uint64, n uint64) {
		if *m == nil {
			*m = make(map[string]uint64)
		}
		reason := e.Reason
		if _, ok := (*m)[reason]; !ok && len(*m) >= reasonsMax {
			reason = others
		}
		(*m)[reason] += n
	}

	switch e.Kind {
	case LinkUp:
		c.stats.LinksUp++
	case LinkDown:
		count(&c.stats.LinksDown, 1)
	case DialFailed:
		count(&c.stats.DialsFailed, 1)
	case GaveUp:
		c.stats.GaveUp++
	case Dropped:
		count(&c.stats.Dropped, e.Count)
	case Lost:
		count(&c.stats.Lost, e.Count)
	case Unconfirmed:
		c.stats.Unconfirmed += e.Count
	case Refused:
		count(&c.stats.Refused, 1)
	}
}

// Stats returns a snapshot of the kernel's metrics. Its cost is linear in the
// number of peers.
func (k *Kernel) Stats() Stats {
	k.counters.mu.Lock()
	s := k.counters.stats
	for _, m := range []*map[string]uint64{&s.LinksDown, &s.DialsFailed, &s.Dropped, &s.Lost, &s.Refused} {
		*m = maps.Clone(*m)
	}
	k.counters.mu.Unlock()

	if k.gate != nil {
		g := k.gate.Stats()
		s.Accepted, s.Authenticated, s.AcceptErrors = g.Accepted, g.Authenticated, g.AcceptErrors
		s.Throttled, s.Evicted, s.Expired = g.Throttled, g.Evicted, g.Expired
	}
	k.registry.describeEnded(&s)

	s.Relaying = k.relay.len()
	for _, l := range k.links() {
		if !l.attached.Load() || l.isGone() { // a link counts from its acceptance by both nodes to its end
			continue
		}
		s.Links++
		if l.isRelayed() {
			s.Relayed++
		}
	}
	for _, p := range k.Peers() {
		s.Peers++
		s.QueuedCasts += p.Queued
		s.QueuedBytes += p.QueuedBytes
		s.CallsInFlight += p.Calls
	}
	return s
}
