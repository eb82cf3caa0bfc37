package entity

import (
	"time"

	"github.com/clusterluck/clusterluck/transport/genserver"
)

const (
	// sweepInterval is the longest time that a meter keeps its counts from the host's profile.
	sweepInterval = time.Second

	// A meter times the first exactRuns runs after each sweep. After that, a run that takes less
	// than fastRun stands for the next untimedRuns, which do not read the clock.
	exactRuns   = 2
	untimedRuns = 31
	fastRun     = 20 * time.Microsecond
)

// A usage is the load of one key during some time.
type usage struct {
	calls         uint64
	busy, slowest time.Duration
	waiting, size int // the latest values
}

// add adds a later usage to u.
func (u *usage) add(later usage) {
	*u = usage{u.calls + later.calls, u.busy + later.busy, max(u.slowest, later.slowest), later.waiting, later.size}
}

// A meter measures the runs of one activation. Its fields require activation.mu.
type meter struct {
	usage          // since the last sweep
	untimed        int
	timing         bool          // began and charged describe the running work
	began, charged time.Duration // by Host.now; busy includes the time up to charged
	last           time.Duration // the duration of the last timed run
	listed, closed bool
	server         *genserver.Server
	recent         windows[usage]
	slot           int // in profile.listed; requires profile.mu instead
}

// startMeter counts the start of a run. a.mu must be held.
func (a *activation) startMeter() {
	m := &a.meter
	if a.work.number > 1 { // the first is Kind.Init
		m.calls++
	}
	if m.untimed > 0 {
		m.untimed--
		m.busy += m.last
		return
	}
	m.startTiming(a.host.now())
	a.listMeter()
}

// listMeter includes the meter in the next sweep. a.mu must be held.
func (a *activation) listMeter() {
	if m := &a.meter; !m.listed && !m.closed {
		m.listed = true
		a.host.profile.list(a)
	}
}

// stopMeter counts the end of a run, after which the state has the given size. a.mu must be held.
func (a *activation) stopMeter(size int) {
	m := &a.meter
	if m.size = size; !m.timing {
		return
	}
	now := a.host.now()
	m.charge(now)
	if m.timing, m.last = false, now-m.began; m.last < fastRun && m.calls >= exactRuns {
		m.untimed = untimedRuns
	}
}

func (m *meter) startTiming(now time.Duration) { m.timing, m.began, m.charged = true, now, now }

func (m *meter) charge(now time.Duration) {
	m.busy, m.slowest, m.charged = m.busy+now-m.charged, max(m.slowest, now-m.began), now
}

// meterCommit counts a commit that ran outside a handler.
func (a *activation) meterCommit(took time.Duration) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.meter.slowest = max(a.meter.slowest, took)
	a.listMeter()
}

// collect returns the usage since the last sweep, and adds it to the meter's window. a.mu must be held.
func (a *activation) collect(window int64) usage {
	m := &a.meter
	if m.timing {
		m.charge(a.host.now())
	} else if a.work.running { // it was expected to be fast
		m.startTiming(a.host.now())
	}
	// Otherwise the entity is idle, and not just between two handlers or waiting for a commit.
	if m.server != nil && !m.closed && (a.work.running || m.calls > untimedRuns || a.host.tx != nil) {
		s := m.server.Stats()
		m.waiting = s.Waiting + max(s.Apart-a.watchers.len(), 0)
	}
	u := m.usage
	m.usage, m.untimed = usage{size: u.size}, 0
	m.recent.advance(window)
	m.recent.young.add(u)
	return u
}

// closeMeter moves the counts of an activation that has ended to the host's sketches.
func (a *activation) closeMeter() {
	a.mu.Lock()
	defer a.mu.Unlock()
	m, window := &a.meter, currentWindow()
	var u usage
	if m.closed = true; m.listed {
		u = a.collect(window)
	}
	m.recent.advance(window)
	a.host.profile.retire(a, u, m.recent)
}
