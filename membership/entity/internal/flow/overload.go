package flow

import "time"

// These limits count served calls, in multiples of the queue's length at the last miss.
const (
	// strictFor ends the early refusals. Callers that repeat a call as soon as it fails could otherwise
	// sustain them, although the entity would keep up.
	strictFor = 8

	// forgetAfter ends an overload whose queue is never empty.
	forgetAfter = 16
)

// An Overload follows a queue from its first miss: a call that reaches the head too late to be answered
// in time. Refusing only the misses keeps the goodput, but makes every caller wait for its whole
// deadline. Once the misses outlast the queue in which they began, an Overload therefore refuses calls
// early. It refuses no further call of a burst, or of the queue that one stall leaves.
//
// It is not safe for concurrent use.
type Overload struct {
	began  time.Time
	served int // the calls that have run since began
	ahead  int // the calls that waited at the first miss, and still do

	lasting      bool // a call that arrived after the first miss has missed too
	queueAtMiss  int  // the length of the queue at the last miss
	servedAtMiss int  // the value of served then
}

// NewOverload returns the Overload of a queue in which a call misses now, with waiting calls behind it.
// Pass that call to [Overload.Miss] too.
func NewOverload(now time.Time, waiting int) *Overload {
	return &Overload{began: now, ahead: waiting + 1}
}

// Miss records that the call at the head, with waiting calls behind it, was refused as too late.
func (o *Overload) Miss(waiting int) {
	o.lasting = o.lasting || o.ahead == 0
	o.ahead = max(o.ahead-1, 0)
	o.queueAtMiss = waiting
	o.servedAtMiss = o.served
}

// Admit reports whether to run the call at the head, which could still be answered before its deadline.
// A zero deadline means none.
//
// During a lasting overload, the work behind the call must fit twice into the time that it has left.
// At n times the capacity, calls then wait for 1/(2n+1) of their time.
func (o *Overload) Admit(now, deadline time.Time, waiting int) bool {
	o.ahead = max(o.ahead-1, 0)

	strict := o.lasting && o.served > 0 && o.served-o.servedAtMiss < strictFor*o.queueAtMiss
	if strict && !deadline.IsZero() {
		// Unlike the time of one handler, the pace includes the other handlers and the waits for the store.
		pace := now.Sub(o.began) / time.Duration(o.served)
		if 2*pace*time.Duration(waiting) > deadline.Sub(now) {
			return false
		}
	}
	o.served++
	return true
}

// Over reports whether the last miss is so long ago that the next one begins a new overload.
func (o *Overload) Over() bool { return o.served-o.servedAtMiss >= forgetAfter*o.queueAtMiss }
