package world

import "github.com/clusterluck/clusterluck/membership/internal/core"

// An event is what happens at one instant. It is a value without a function in
// it: a world of ten thousand nodes has a hundred thousand of them waiting.
type event struct {
	at   int64  // virtual nanoseconds
	seq  uint64 // tells apart what happens at one instant: first come, first served
	msg  core.Message
	link *link
	host *Host
	arg  uint64 // which of several it is, by kind
	kind kind
	end  uint8 // of link: whom it reaches
	hard bool
}

// A kind says what happens.
type kind uint8

const (
	alarm       kind = iota // arg: what the program asked to be woken for
	tick                    // host: its process wants to be called
	resume                  // host: a stall ends; arg: which
	message                 // link, end: msg arrives
	linkUp                  // link, end: whoever was dialed took the link
	linkDown                // link, end: its end arrives; hard
	silence                 // link, end: nothing came for long; arg: since when
	idle                    // link: it may have been idle for long
	dialStart               // host: attempt to reach peer arg
	dialArrives             // host: it gets to where peer arg should be
	dialEnds                // host: it failed; hard if it was refused
	written                 // host: a file is on disk; arg: process
	serve                   // the shared processor is free
)

// A queue holds events by the time at which they happen, in a heap with four
// children a node.
type queue struct {
	heap []event
	seq  uint64
}

func (e *event) before(o *event) bool {
	return e.at < o.at || e.at == o.at && e.seq < o.seq
}

func (q *queue) push(e event) {
	q.seq++
	e.seq = q.seq
	q.heap = append(q.heap, e)
	i := len(q.heap) - 1
	for i > 0 {
		up := (i - 1) / 4
		if !e.before(&q.heap[up]) {
			break
		}
		q.heap[i] = q.heap[up]
		i = up
	}
	q.heap[i] = e
}

// pop takes out the first event. There must be one.
func (q *queue) pop() event {
	first := q.heap[0]
	n := len(q.heap) - 1
	last := q.heap[n]
	q.heap[n] = event{} // or the message is kept alive
	q.heap = q.heap[:n]
	if n == 0 {
		return first
	}
	i := 0
	for {
		child := 4*i + 1
		if child >= n {
			break
		}
		least := child
		for c := child + 1; c < min(child+4, n); c++ {
			if q.heap[c].before(&q.heap[least]) {
				least = c
			}
		}
		if !q.heap[least].before(&last) {
			break
		}
		q.heap[i] = q.heap[least]
		i = least
	}
	q.heap[i] = last
	return first
}
