package genserver

import "time"

// An errand is work that no request has caused. It begins with a timer's message, or with a request that is
// made with the context of an init function, and includes the local requests that follow from that. A
// drain need not wait for an errand that begins after it, or for one that has become a loop.
//
// Each request of an errand has its own value, which is immutable.
type errand struct {
	began time.Time
	hops  int // the number of requests that lead from its beginning to this one, up to errandHopsMax+1
}

// errandHopsMax is the length beyond which a chain of an old errand's requests counts as a loop. A shorter one
// is old because of its queues, which a drain can finish.
const errandHopsMax = 3

// next returns the errand of a request that the handler of e makes. It returns nil if e is nil.
func (e *errand) next() *errand {
	if e == nil || e.hops > errandHopsMax {
		return e
	}
	return &errand{began: e.began, hops: e.hops + 1}
}

// newErrand returns the request of a timer's message. It returns nil on a keyed server, whose requests
// all count as new work.
func (ep *endpoint) newErrand() *request {
	if ep.isKeyed() {
		return nil
	}
	tick := &struct {
		request request
		extras  extras
		errand  errand
	}{}
	tick.errand.began = time.Now()
	tick.extras.errand = &tick.errand
	tick.request.ep, tick.request.kind, tick.request.more = ep, ofCast, &tick.extras
	return &tick.request
}

// errand returns the errand to which r belongs, or nil. r may be nil.
func (r *request) errand() *errand {
	if r == nil || r.more == nil {
		return nil
	}
	return r.more.errand
}

// An errandWindow selects the errands for which a drain waits.
type errandWindow struct {
	begunBy time.Time
	maxAge  time.Duration
}

// includes reports whether a drain waits for the queued requests of e, which is nil for the work of a request. A
// nil window includes everything.
func (w *errandWindow) includes(e *errand) bool {
	if w == nil || e == nil {
		return true
	}
	isLoop := e.hops > errandHopsMax && w.isOld(e)
	return !isLoop && !e.began.After(w.begunBy)
}

// isOld reports whether e is an errand that has outlasted maxAge. Its running code may never return.
func (w *errandWindow) isOld(e *errand) bool {
	return w != nil && e != nil && time.Since(e.began) >= w.maxAge
}

// oldErrandTime is the time for which a drain waits for a handler or an Async function of an old errand.
const oldErrandTime = time.Second

// limit returns the time for which a drain waits for the running code of e, given that for a request.
func (w *errandWindow) limit(e *errand, usual time.Duration) time.Duration {
	if w.isOld(e) {
		return min(usual, oldErrandTime)
	}
	return usual
}
