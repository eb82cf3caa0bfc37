package actor

import (
	"cmp"
	"container/heap"
	"time"
)

const (
	// firstCallGrace is how long after Init an activation is safe from eviction while the call that
	// caused it is on its way. Without it, two keys could evict each other indefinitely.
	firstCallGrace = time.Second

	// evictionCandidates is the number of activations among which the pool looks for one that is not
	// busy. They are the top of the heap, and so roughly the least recently used.
	evictionCandidates = 32
)

// victimLocked returns the least recently used activation, or a more recent one if that is busy. It
// returns nil if none can be stopped now.
func (p *Pool) victimLocked() *Activation {
	p.lru.catchUp(p.calls.Load())
	now := p.now()
	var victim *Activation
	for _, a := range p.lru[:min(len(p.lru), evictionCandidates)] {
		w := a.currentWork()
		if a.stopping.Load() || a.watchers.any.Load() || a.awaitsFirstCallLocked(w, now) {
			continue
		}
		if !w.running {
			return a
		}
		victim = cmp.Or(victim, a)
	}
	return victim
}

// evictLocked stops an activation to make room for another. It returns a channel that is closed when
// it has stopped.
func (p *Pool) evictLocked(victim *Activation) <-chan struct{} {
	p.lru.remove(victim)
	victim.stop()
	victim.evicted = true
	victim.timer.Reset(p.checkIntervalLocked(victim))
	return victim.done
}

// awaitsFirstCallLocked reports whether evicting a now would waste its activation.
func (a *Activation) awaitsFirstCallLocked(w work, now time.Duration) bool {
	if a.lastCall.Load() != a.createdCall {
		return false
	}
	initAwaited := !a.started && w.caller != nil && w.caller.Err() == nil
	return initAwaited || now-a.usedAt < firstCallGrace
}

// An lru is a min-heap of the activations that may be evicted, by rank. A call only stores a counter
// in its activation, and stopping only sets a flag; the heap catches up when a victim is needed.
type lru []*Activation

// catchUp makes the least recently used activation that is not stopping the top of the heap. A watched
// one ranks after the call with the number newest.
func (l *lru) catchUp(newest uint64) {
	for range len(*l) { // bounded, because calls keep changing the order
		top := (*l)[0]
		switch last := top.lastCall.Load(); {
		case top.stopping.Load():
			l.remove(top)
		case top.watchers.any.Load() && top.rank <= newest:
			top.rank = newest + 1
			heap.Fix(l, 0)
		case last > top.rank:
			top.rank = last
			heap.Fix(l, 0)
		default:
			return
		}
	}
}

func (l *lru) remove(a *Activation) {
	if a.lruIndex >= 0 {
		heap.Remove(l, a.lruIndex)
	}
}

func (l lru) Len() int           { return len(l) }
func (l lru) Less(i, j int) bool { return l[i].rank < l[j].rank }

func (l lru) Swap(i, j int) {
	l[i], l[j] = l[j], l[i]
	l[i].lruIndex = i
	l[j].lruIndex = j
}

func (l *lru) Push(x any) {
	a := x.(*Activation)
	a.lruIndex = len(*l)
	*l = append(*l, a)
}

func (l *lru) Pop() any {
	last := len(*l) - 1
	a := (*l)[last]
	a.lruIndex = -1
	(*l)[last] = nil
	*l = (*l)[:last]
	return a
}
