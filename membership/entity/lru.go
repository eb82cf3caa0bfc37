package entity

import (
	"cmp"
	"container/heap"
	"time"
)

// firstCallGrace is how long after Init an activation is safe from eviction while the call
// that caused it is on its way. Without it, two keys could evict each other indefinitely.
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

// evictionCandidates is the number of activations among which evict looks for one that is not
// busy. They are the top of the heap, and so roughly the least recently used.
const evictionCandidates = 32

// evict stops the least recently used server, or a more recent one if that is busy. It returns
// a channel that is closed when the server has stopped, or nil if none can be stopped now.
// h.mu must be held.
func (h *Host) evict(now time.Duration) <-chan struct{} {
	for range h.lru { // bounded, because calls keep changing the order
		a := h.lru[0]
		last := a.lastCall.Load()
		if last == a.rank {
			break
		}
		a.rank = last
		heap.Fix(&h.lru, 0)
	}
	var victim *activation
	for _, a := range h.lru[:min(len(h.lru), evictionCandidates)] {
		w := a.currentWork()
		awaited := w.caller != nil && w.caller.Err() == nil
		if a.lastCall.Load() == a.first && (now-a.sampledAt < firstCallGrace || awaited && !a.started) {
			continue
		}
		watched := a.watchers.any.Load()
		if watched && now-a.created < firstCallGrace { // or watches would evict each other without pause
			continue
		}
		if !w.running && !watched {
			victim = a
			break
		}
		victim = cmp.Or(victim, a)
	}
	if victim == nil {
		return nil
	}
	h.stop(victim)
	victim.evicted = true
	victim.timer.Reset(h.checkInterval(victim))
	return victim.done
}
