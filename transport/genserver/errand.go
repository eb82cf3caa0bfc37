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

// errandHopsMax is the length beyond which a chain of an errand's requests counts as a loop.
const errandHopsMax = 8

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

// includes reports whether a drain waits for the work of e, which is nil for that of a request. A nil window
// includes everything.
func (w *errandWindow) includes(e *errand) bool {
	if w == nil || e == nil {
		return true
	}
	isLoop := e.hops > errandHopsMax
	return !isLoop && !e.began.After(w.begunBy) && time.Since(e.began) < w.maxAge
}
