package entity

import (
	"container/heap"
	"time"
)

// firstCallGrace is how long an activation is safe from eviction while the call that
// caused it is on its way. Without it, two keys could evict each other indefinitely.
const firstCallGrace = time.Second

// An lru is a min-heap of the activations that may be evicted, by rank. A call only stores
// a counter in its activation; the heap catches up when a victim is needed.
type lru []*activation

func (l lru) Len() int           { return len(l) }
func (l lru) Less(i, j int) bool { return l[i].rank < l[j].rank }

func (l lru) Swap(i, j int) {
	l[i], l[j] = l[j], l[i]
	l[i].index, l[j].index = i, j
}

func (l *lru) Push(x any) {
	a := x.(*activation)
	a.index, *l = len(*l), append(*l, a)
}

func (l *lru) Pop() any {
	last := len(*l) - 1
	a := (*l)[last]
	a.index, (*l)[last], *l = -1, nil, (*l)[:last]
	return a
}

// evict stops the least recently used server, and returns a channel that is closed when it
// has stopped. It returns nil if none can be stopped now. h.mu must be held.
func (h *Host) evict(now time.Duration) <-chan struct{} {
	if len(h.lru) == 0 {
		return nil
	}
	for range h.lru { // bounded, because calls keep changing the order
		a := h.lru[0]
		last := a.lastCall.Load()
		if last == a.rank {
			break
		}
		a.rank = last
		heap.Fix(&h.lru, 0)
	}
	a := h.lru[0]
	if a.lastCall.Load() == a.first && now-a.sampledAt < firstCallGrace {
		return nil
	}
	h.stop(a)
	return a.done
}

// idleInterval is the interval at which activations are sampled, which spares each call
// from reading the clock.
func (h *Host) idleInterval() time.Duration { return max(h.idle/8, time.Millisecond) }

// sample updates the time of last use if a was called since the previous sample, and
// collects the count of refused calls. h.mu must be held.
func (h *Host) sample(a *activation) {
	if a.server != nil {
		overloads := a.server.Stats().Overloads
		h.stats.Refused += overloads - a.overloads
		a.overloads = overloads
	}
	if last := a.lastCall.Load(); last != a.sampled {
		a.sampled, a.sampledAt = last, h.now()
		a.record.used = a.sampledAt
	}
}

// checkIdle samples a, and stops it if it is idle and not pinned.
func (h *Host) checkIdle(a *activation) {
	h.lock()
	defer h.unlock()
	if a.stopping.Load() {
		return
	}
	h.sample(a)
	quiet := h.now() - a.sampledAt
	if a.limited && quiet >= h.idle && (a.sampled != a.first || quiet >= firstCallGrace) {
		h.stop(a)
	} else {
		a.idle.Reset(h.idleInterval())
	}
}
