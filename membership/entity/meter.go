package entity

import (
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/clusterluck/clusterluck/transport/genserver"
)

const (
	// sweepInterval is the longest time that a meter keeps its counts from the host's profile.
	sweepInterval = time.Second

	// A meter times the first exactRuns runs after each sweep. After that, a run that takes less
	// than fastRun stands for the next untimedRuns, which do not read the clock.
	exactRuns   = 4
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
	if !m.listed && !m.closed {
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
}

// collect moves the counts of a's meter to the host's profile, and returns the number of calls
// that wait for a. If final is set, the meter stops.
func (a *activation) collect(final bool) (waiting int) {
	a.mu.Lock()
	defer a.mu.Unlock()
	m := &a.meter
	if m.closed = m.closed || final; !m.listed {
		return 0
	}
	if m.timing {
		m.charge(a.host.now())
	} else if a.work.running { // it was expected to be fast
		m.startTiming(a.host.now())
	}
	if m.server != nil && !final {
		s := m.server.Stats()
		waiting = s.Waiting + max(s.Apart-a.watchers.len(), 0)
	}
	m.waiting, m.listed = waiting, !final && (a.work.running || waiting > 0)
	a.host.profile.add(a, m.usage, m.listed)
	m.usage, m.untimed = usage{size: m.size}, 0
	return waiting
}

// A profile holds the recent load of a host's keys. A call touches only its own meter; once a
// second, the profile sweeps the meters that were used. It is safe for concurrent use, and mu is
// taken last.
type profile struct {
	sweeping sync.Mutex

	mu         sync.Mutex
	listed     map[*activation]struct{}
	scheduled  bool  // a sweep is due
	total      usage // waiting is that of the last sweep
	window     int64 // of young, in units of profileWindow since 1970
	young, old sketch
}

// profileWindow is the time that one sketch covers. Windows follow the wall clock, so the counts
// of different hosts are comparable.
const profileWindow = 30 * time.Second

func (p *profile) list(a *activation) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.listed == nil {
		p.listed = make(map[*activation]struct{})
	}
	p.listed[a] = struct{}{}
	p.schedule()
}

// schedule arranges the next sweep. p.mu must be held.
func (p *profile) schedule() {
	if p.scheduled || len(p.listed) == 0 {
		return
	}
	p.scheduled = true
	time.AfterFunc(sweepInterval, func() {
		p.sweep()
		p.mu.Lock()
		defer p.mu.Unlock()
		p.scheduled = false
		p.schedule()
	})
}

func (p *profile) sweep() {
	p.sweeping.Lock()
	defer p.sweeping.Unlock()
	p.mu.Lock()
	p.rotate()
	listed := slices.AppendSeq(make([]*activation, 0, len(p.listed)), maps.Keys(p.listed))
	p.mu.Unlock()
	waiting := 0
	for _, a := range listed {
		waiting += a.collect(false)
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	p.total.waiting = waiting
}

func (p *profile) add(a *activation, u usage, listed bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if !listed {
		delete(p.listed, a)
	}
	p.total.calls += u.calls
	p.total.busy += u.busy
	p.young.add(a.record.key, u)
}

// rotate starts a new sketch if the window has ended. p.mu must be held.
func (p *profile) rotate() {
	switch window := time.Now().UnixNano() / int64(profileWindow); window {
	case p.window:
	case p.window + 1:
		p.window, p.young, p.old = window, sketch{}, p.young
	default:
		p.window, p.young, p.old = window, sketch{}, sketch{}
	}
}

// totals returns the calls and the busy time since the host started, the waiting calls, and the
// slowest recent run.
func (p *profile) totals() usage {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.rotate()
	u := p.total
	u.slowest = max(p.young.slowest, p.old.slowest)
	return u
}

// keys returns the recent usage of the keys in the sketches.
func (p *profile) keys() map[string]usage {
	p.sweep()
	p.mu.Lock()
	defer p.mu.Unlock()
	all := make(map[string]usage)
	for _, e := range p.old.entries {
		e.waiting = 0
		all[e.key] = e.usage
	}
	for _, e := range p.young.entries {
		u := all[e.key]
		u.add(e.usage)
		all[e.key] = u
	}
	return all
}
