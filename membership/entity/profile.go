package entity

import (
	"maps"
	"slices"
	"sync"
	"time"
)

// profileWindow is the unit in which load is kept. Windows follow the wall clock, so the counts of
// different hosts are comparable.
const profileWindow = 30 * time.Second

func currentWindow() int64 { return time.Now().UnixNano() / int64(profileWindow) }

// windows holds a value for one window, and for the window before it.
type windows[T any] struct {
	window     int64
	young, old T
}

// advance makes young the value of the given window. A caller that read the clock just before
// another may be one window behind.
func (w *windows[T]) advance(window int64) {
	switch window - w.window {
	case 0, -1:
	case 1:
		*w = windows[T]{window: window, old: w.young}
	default:
		*w = windows[T]{window: window}
	}
}

// A profile holds the recent load of a host's keys: in the meters of the active ones, and in
// sketches for the others. A call touches only its own meter; once a second, the profile sweeps
// the meters that were used. It is safe for concurrent use, and mu is taken last.
type profile struct {
	sweeping sync.Mutex

	mu        sync.Mutex
	active    map[*activation]struct{}
	listed    []*activation // for the next sweep; nil for those that have ended
	scheduled bool          // a sweep is due
	total     usage         // waiting is that of the last sweep
	slowest   windows[time.Duration]
	retired   windows[sketch]
}

// list includes a in the next sweep. a.mu must be held.
func (p *profile) list(a *activation) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.active == nil {
		p.active = make(map[*activation]struct{})
	}
	if a.meter.recent.window == 0 { // it was never swept
		p.active[a] = struct{}{}
	}
	a.meter.slot, p.listed = len(p.listed), append(p.listed, a)
	if !p.scheduled {
		p.scheduled = true
		time.AfterFunc(sweepInterval, func() {
			p.mu.Lock()
			p.scheduled = false
			p.mu.Unlock()
			p.sweep()
		})
	}
}

// retire takes over from the meter of an activation that has ended, whose usage since the last
// sweep is u.
func (p *profile) retire(a *activation, u usage, recent windows[usage]) {
	p.mu.Lock()
	defer p.mu.Unlock()
	delete(p.active, a)
	if i := a.meter.slot; i < len(p.listed) && p.listed[i] == a {
		p.listed[i] = nil
	}
	p.count(u, recent.window)
	p.retired.advance(recent.window)
	if recent.old != (usage{}) {
		p.retired.old.add(a.record.key, recent.old)
	}
	if recent.young != (usage{}) {
		p.retired.young.add(a.record.key, recent.young)
	}
}

// count adds u to the totals. p.mu must be held.
func (p *profile) count(u usage, window int64) {
	p.total.calls += u.calls
	p.total.busy += u.busy
	p.slowest.advance(window)
	p.slowest.young = max(p.slowest.young, u.slowest)
}

func (p *profile) sweep() {
	p.sweeping.Lock()
	defer p.sweeping.Unlock()
	p.mu.Lock()
	listed := p.listed
	p.listed = nil
	p.mu.Unlock()
	var sum usage
	waiting, window := 0, currentWindow()
	for _, a := range listed {
		if a == nil {
			continue
		}
		a.mu.Lock()
		if !a.meter.closed {
			u := a.collect(window)
			sum.add(u)
			if a.meter.listed, waiting = false, waiting+u.waiting; a.work.running || u.waiting > 0 {
				a.listMeter()
			}
		}
		a.mu.Unlock()
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	p.count(sum, window)
	p.total.waiting = waiting
}

// totals returns the calls and the busy time since the host started, the waiting calls, and the
// slowest recent run.
func (p *profile) totals() usage {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.slowest.advance(currentWindow())
	u := p.total
	u.slowest = max(p.slowest.young, p.slowest.old)
	return u
}

// keys returns the recent usage of the active keys, and of those in the sketches.
func (p *profile) keys() map[string]usage {
	p.sweep()
	all, window := make(map[string]usage), currentWindow()
	add := func(key string, later usage) {
		if u := all[key]; later != (usage{}) {
			u.add(later)
			all[key] = u
		}
	}
	p.mu.Lock()
	p.retired.advance(window)
	for _, e := range slices.Concat(p.retired.old.entries, p.retired.young.entries) {
		e.waiting = 0
		add(e.key, e.usage)
	}
	active := slices.Collect(maps.Keys(p.active))
	p.mu.Unlock()
	for _, a := range active {
		a.mu.Lock()
		recent := a.meter.recent
		a.mu.Unlock()
		recent.advance(window)
		recent.old.waiting = 0
		add(a.record.key, recent.old)
		add(a.record.key, recent.young)
	}
	return all
}
