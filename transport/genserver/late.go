package genserver

// This file tells the calls that fail for lack of time from other failures, for the shedding, the load watch and Stats.

import (
	"strings"
	"sync"
	"sync/atomic"

	"github.com/clusterluck/clusterluck/transport"
	"github.com/clusterluck/clusterluck/transport/genserver/internal/work"
)

// codeEntityShed is the code with which an entity refuses a call. Package entity spells the same code.
const codeEntityShed = "entity-shed"

// noteFailure records that the call r has failed with err.
func (r *request) noteFailure(err error) {
	state := r.state.Load()
	if r.budget == 0 || state == shed {
		return
	}

	left := r.timeLeft()
	if !work.IsStale(left, r.budget) {
		return
	}

	code, _, _ := describe(err)
	if code == codeEntityShed {
		// The entity's estimate does not know the way back to the caller, which only a margin can learn.
		r.ep.beginShedding()
		return
	}
	if !work.IsNearlyOver(left, r.budget) || left > 0 && !isForLackOfTime(state, code) {
		return
	}

	r.mark(markLate)
	if r.isLongPoll() {
		return
	}
	r.noteTimeout(left)

	// A handler that defers its reply itself may intend a timeout.
	isDeferred := r.marks.Load()&(markDeferred|markWorked) == markDeferred
	if !isDeferred {
		r.ep.late.Add(1)
		r.ep.watchLoad()
	}
}

// isForLackOfTime reports whether a call that has ended in the given state, with an error of the given code, may have
// run out of time. Any other error is the handler's answer.
func isForLackOfTime(state uint32, code string) bool {
	switch strings.TrimPrefix(code, transport.CodeOfHandler) {
	case "timeout", "canceled", "nested":
		return true
	}
	return state == expired || state == canceled
}

// A replyWatch finds the replies that are late only because of the way back to another node. A server has one while
// it sheds load, or a server that it calls does.
type replyWatch struct {
	lastStale atomic.Pointer[request] // the last stale call that has run for one of those replies; never nil

	mu      sync.Mutex
	replies work.Replies[transport.CallRef]
}

// noteReply records that the remote call r is being answered.
func (w *replyWatch) noteReply(r *request) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.replies.Add(r.more.call, r.deadline, r.budget)
}

func (w *replyWatch) wasLate(call transport.CallRef, now int64) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.replies.WasLate(call, now)
}

// noteStaleRun records that the stale call r runs for a reply of ep.
func (ep *endpoint) noteStaleRun(r *request) {
	watch := ep.replyWatch.Load()
	if watch == nil {
		watch = new(replyWatch)
	}
	watch.lastStale.Store(r)
	ep.replyWatch.CompareAndSwap(nil, watch)
}

// noteUnwantedReply records that a caller on another node gave up while its reply was on the way. The way back is as
// long for every event, so the last stale run stands in for that call's.
func (ep *endpoint) noteUnwantedReply(call transport.CallRef) {
	watch := ep.replyWatch.Load()
	if watch == nil || !watch.wasLate(call, ep.deadlines.now()) {
		return
	}

	r := watch.lastStale.Load()
	wasBlamed := r.marks.Or(markBlamed)&markBlamed != 0
	if sh := r.ep.shedder.Load(); sh != nil && !wasBlamed {
		sh.noteWaste(r)
	}
}
