package hotkeys

import (
	"maps"
	"slices"
	"sync"
	"time"
)

// sweepInterval is the longest time that a meter keeps its counts from its profile.
const sweepInterval = time.Second

// A Profile holds the recent load of a host's keys: in the meters of the active ones, and in
// sketches for the others. It is safe for concurrent use.
type Profile struct {
	started         time.Time
	deferredReplies bool

	sweeping sync.Mutex

	mu        sync.Mutex
	active    map[*Meter]struct{}
	listed    []*Meter // for the next sweep; nil for those that have closed
	scheduled bool     // a sweep is due
	total     Usage    // Waiting is that of the last sweep
	slowest   windows[time.Duration]
	retired   windows[sketch]
}

// NewProfile returns an empty profile. If deferredReplies is set, calls can wait for an entity
// that runs no handler.
func NewProfile(deferredReplies bool) *Profile {
	return &Profile{started: time.Now(), deferredReplies: deferredReplies, active: make(map[*Meter]struct{})}
}

// NewManualProfile returns a profile without a timer, for a benchmark that times [Profile.Sweep].
func NewManualProfile() *Profile {
	p := NewProfile(false)
	p.scheduled = true
	return p
}

// Totals returns the calls and the busy time since the start, the waiting calls, and the slowest
// recent run.
func (p *Profile) Totals() Usage {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.slowest.advance(currentWindow())
	u := p.total
	u.Slowest = max(p.slowest.young, p.slowest.old)
	return u
}

// Keys returns the recent usage of the active keys, and of those in the sketches.
func (p *Profile) Keys() map[string]Usage {
	p.Sweep() // recentUsage, below, returns only the counts that have been swept
	all := make(map[string]Usage)

	// add must get a key's older usage first, because the later usage determines Waiting and Size.
	add := func(key string, later Usage) {
		if later == (Usage{}) {
			return
		}
		u := all[key]
		u.add(later)
		all[key] = u
	}

	// Usage is kept for two windows of time, old and young. First add the retired keys, which are no longer active. The
	// sketches keep only the busiest retired keys. No call waits for a retired key.
	window := currentWindow()
	p.mu.Lock()
	p.retired.advance(window)
	for _, e := range slices.Concat(p.retired.old.entries, p.retired.young.entries) {
		e.Waiting = 0
		add(e.key, e.Usage)
	}
	active := slices.Collect(maps.Keys(p.active))
	p.mu.Unlock()

	// Then add the active keys. Only the young window tells how many calls are waiting now.
	for _, m := range active {
		recent := m.recentUsage(window)
		recent.old.Waiting = 0
		add(m.key, recent.old)
		add(m.key, recent.young)
	}
	return all
}

// list includes m in the next sweep.
func (p *Profile) list(m *Meter, first bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if first {
		p.active[m] = struct{}{}
	}
	m.slot = len(p.listed)
	p.listed = append(p.listed, m)
	if p.scheduled {
		return
	}
	p.scheduled = true
	time.AfterFunc(sweepInterval, func() {
		p.mu.Lock()
		p.scheduled = false
		p.mu.Unlock()
		p.Sweep()
	})
}

// retire takes over the counts of a meter that has closed.
func (p *Profile) retire(m *Meter, unswept Usage, recent windows[Usage]) {
	p.mu.Lock()
	defer p.mu.Unlock()
	delete(p.active, m)
	if m.slot < len(p.listed) && p.listed[m.slot] == m {
		p.listed[m.slot] = nil // frees the activation before the next sweep
	}
	p.countLocked(unswept, recent.window)
	p.retired.advance(recent.window)
	if recent.old != (Usage{}) {
		p.retired.old.add(m.key, recent.old)
	}
	if recent.young != (Usage{}) {
		p.retired.young.add(m.key, recent.young)
	}
}

// Sweep adds the counts of the listed meters to the totals.
func (p *Profile) Sweep() {
	p.sweeping.Lock()
	defer p.sweeping.Unlock()
	p.mu.Lock()
	listed := p.listed
	p.listed = nil
	p.mu.Unlock()

	var sum Usage
	waiting := 0
	window := currentWindow()
	for _, m := range listed {
		if m != nil {
			u := m.sweep(window)
			sum.add(u)
			waiting += u.Waiting
		}
	}

	p.mu.Lock()
	defer p.mu.Unlock()
	p.countLocked(sum, window)
	p.total.Waiting = waiting
}

func (p *Profile) countLocked(u Usage, window int64) {
	p.total.Calls += u.Calls
	p.total.Busy += u.Busy
	p.slowest.advance(window)
	p.slowest.young = max(p.slowest.young, u.Slowest)
}

// now reads only the monotonic clock, which is cheaper than time.Now.
func (p *Profile) now() time.Duration { return time.Since(p.started) }
