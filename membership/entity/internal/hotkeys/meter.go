package hotkeys

import (
	"sync"
	"time"
)

// A meter times the first exactRuns runs after each sweep. After that, a run that takes less than
// fastRun stands for the next untimedRuns, which do not read the clock.
const (
	exactRuns   = 2
	untimedRuns = 31
	fastRun     = 20 * time.Microsecond
)

// A Queue reports the calls that wait for an entity. Its method is called with Meter.mu held.
type Queue interface{ Waiting() int }

// A Meter measures the runs of one activation. It is safe for concurrent use after [Meter.Init].
type Meter struct {
	profile *Profile
	key     string
	queue   Queue
	slot    int // in Profile.listed; guarded by Profile.mu

	mu      sync.Mutex
	usage   Usage // since the last sweep
	recent  windows[Usage]
	running bool
	listed  bool // the next sweep includes the meter
	closed  bool

	untimed int           // the number of runs that last still stands for
	last    time.Duration // the duration of the last timed run
	timing  bool          // began and charged describe the current run
	began   time.Duration // by Profile.now
	charged time.Duration // usage.Busy includes the time up to it
}

// Init makes m the meter of a key in p.
func (m *Meter) Init(p *Profile, key string, queue Queue) {
	m.profile, m.key, m.queue = p, key, queue
}

// Begin counts the start of a run. Only a handler counts as a call; Kind.Init does not.
func (m *Meter) Begin(handler bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.running = true
	if handler {
		m.usage.Calls++
	}
	if m.untimed > 0 {
		m.untimed--
		m.usage.Busy += m.last
		return
	}
	m.startTimingLocked()
	m.listLocked()
}

// End counts the end of a run, after which the encoded state has the given size.
func (m *Meter) End(size int) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.running = false
	m.usage.Size = size
	if !m.timing {
		return
	}
	m.chargeLocked()
	m.timing = false
	m.last = m.charged - m.began
	if m.last < fastRun && m.usage.Calls >= exactRuns {
		m.untimed = untimedRuns
	}
}

// AddCommit counts a commit that ran outside a handler.
func (m *Meter) AddCommit(took time.Duration) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.usage.Slowest = max(m.usage.Slowest, took)
	m.listLocked()
}

// Close moves the counts of an activation that has ended to the profile's sketches.
func (m *Meter) Close() {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.closed = true
	window := currentWindow()
	var unswept Usage
	if m.listed {
		unswept = m.collectLocked(window)
	}
	m.recent.advance(window)
	m.profile.retire(m, unswept, m.recent)
}

// sweep returns the usage since the last sweep. The meter stays listed while it has work, because
// no Begin would list it again.
func (m *Meter) sweep(window int64) Usage {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.closed {
		return Usage{}
	}
	u := m.collectLocked(window)
	m.listed = false
	if m.running || u.Waiting > 0 {
		m.listLocked()
	}
	return u
}

// recentUsage returns the swept usage in the given window and the one before.
func (m *Meter) recentUsage(window int64) windows[Usage] {
	m.mu.Lock()
	defer m.mu.Unlock()
	recent := m.recent
	recent.advance(window)
	return recent
}

// collectLocked returns the usage since the last sweep, and adds it to the meter's window.
func (m *Meter) collectLocked(window int64) Usage {
	switch {
	case m.timing:
		m.chargeLocked()
	case m.running:
		// A handler is still running, but was not timed because it was expected to be fast.
		m.startTimingLocked()
	}
	// Reading the queue is costly with many keys, so skip those that are evidently idle, and not
	// just between two handlers or waiting for a commit.
	mayHaveQueue := m.running || m.usage.Calls > untimedRuns || m.profile.deferredReplies
	if mayHaveQueue && !m.closed {
		m.usage.Waiting = m.queue.Waiting()
	}
	u := m.usage
	m.usage = Usage{Size: u.Size}
	m.untimed = 0
	m.recent.advance(window)
	m.recent.young.add(u)
	return u
}

// listLocked includes the meter in the next sweep.
func (m *Meter) listLocked() {
	if m.listed || m.closed {
		return
	}
	m.listed = true
	neverSwept := m.recent.window == 0
	m.profile.list(m, neverSwept)
}

func (m *Meter) startTimingLocked() {
	m.timing = true
	m.began = m.profile.now()
	m.charged = m.began
}

// chargeLocked accounts for the current run up to now.
func (m *Meter) chargeLocked() {
	now := m.profile.now()
	m.usage.Busy += now - m.charged
	m.usage.Slowest = max(m.usage.Slowest, now-m.began)
	m.charged = now
}
