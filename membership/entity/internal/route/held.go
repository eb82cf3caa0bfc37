package route

import (
	"container/list"
	"context"
	"sync"
	"time"

	"github.com/clusterluck/clusterluck/membership/internal/random"
)

// This file orders the calls that wait while a separated instance runs a job of their key.
//
// The key rests only briefly between two jobs, and a slow update takes the whole rest. If the calls polled
// independently, a quick one could end up behind a slow one in every rest. So the call that has waited longest
// polls, and the others follow it in order. A call that has lost a slow run follows all of them, even later ones.

const (
	// heldPoll is the longest pause of the first call. A slow update at the holder halves the key's rest, and the
	// calls of the other instances must fit into that half.
	heldPoll = 20 * time.Millisecond

	// headStart is the time after the last refusal in which the calls go one at a time. The remaining ones then
	// go together, so that a hot key still shares its commits.
	headStart = 3 * heldPoll
)

// heldCalls holds a router's calls that have found their keys held. The zero value is ready for use, and is safe for
// concurrent use.
type heldCalls struct {
	mu    sync.Mutex
	byKey map[string]*heldQueue
}

// A heldQueue holds the calls of one key, in the order of their first refusals.
type heldQueue struct {
	calls   list.List // of *heldCall
	refused time.Time // the last refusal of any of them
}

// A heldCall is a call's place in a heldQueue.
type heldCall struct {
	queue   *heldQueue
	element *list.Element
	first   chan struct{} // closed once no call is ahead of it
}

// awaitHold pauses a call that has been refused with protocol.ErrHeld: a process that shares the store, but is outside
// the node's ring, is running a message or an alarm of the key. awaitHold returns when the call should try again, or
// when its time is over.
func (c *call) awaitHold(ctx context.Context) {
	held := &c.router.held

	// The call takes a place in its key's queue, or keeps the place that it has. A slow call, which has lost a long run
	// to a conflict, takes no place.
	if !c.slow {
		c.place = held.refuse(c.key, c.place)
	}

	// Every refused call pauses for at least half of heldPoll.
	timer := time.NewTimer(heldPoll/2 + random.N(heldPoll/2))
	defer timer.Stop()
	select {
	case <-timer.C:
	case <-ctx.Done():
	}

	// A slow call lets all others go first. Any other call waits until it is first in line, or until no call of the key
	// has been refused for headStart.
	if c.slow {
		c.awaitOthers(ctx)
		return
	}
	const noReserve = 0 // the call may wait until its deadline
	for !c.expired(ctx, noReserve) {
		wait := time.Until(held.lastRefusal(c.place).Add(headStart))
		if wait <= 0 {
			return
		}
		timer.Reset(wait)
		select {
		case <-c.place.first:
			return
		case <-timer.C:
		case <-ctx.Done():
		}
	}
}

// awaitOthers waits until the queue of the call's key is empty.
func (c *call) awaitOthers(ctx context.Context) {
	for !c.expired(ctx, 0) && c.router.held.has(c.key) {
		select {
		case <-time.After(heldPoll):
		case <-ctx.Done():
		}
	}
}

// yieldPlace removes the call from its key's queue, if it is in one.
func (c *call) yieldPlace() {
	if c.place != nil {
		c.router.held.remove(c.key, c.place)
		c.place = nil
	}
}

// refuse records the refusal of a call, and returns its place. That is the last one if place is nil.
func (h *heldCalls) refuse(key string, place *heldCall) *heldCall {
	h.mu.Lock()
	defer h.mu.Unlock()
	if place == nil {
		place = h.addLocked(key)
	}
	place.queue.refused = time.Now()
	return place
}

func (h *heldCalls) addLocked(key string) *heldCall {
	if h.byKey == nil {
		h.byKey = make(map[string]*heldQueue)
	}
	place := &heldCall{queue: h.byKey[key], first: make(chan struct{})}
	if place.queue == nil {
		place.queue = new(heldQueue)
		h.byKey[key] = place.queue
		close(place.first)
	}
	place.element = place.queue.calls.PushBack(place)
	return place
}

func (h *heldCalls) has(key string) bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.byKey[key] != nil
}

func (h *heldCalls) lastRefusal(place *heldCall) time.Time {
	h.mu.Lock()
	defer h.mu.Unlock()
	return place.queue.refused
}

func (h *heldCalls) remove(key string, place *heldCall) {
	h.mu.Lock()
	defer h.mu.Unlock()
	calls := &place.queue.calls
	wasFirst := calls.Front() == place.element
	calls.Remove(place.element)
	switch {
	case calls.Len() == 0:
		delete(h.byKey, key)
	case wasFirst:
		close(calls.Front().Value.(*heldCall).first)
	}
}
