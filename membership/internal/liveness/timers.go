package liveness

import "time"

// An instant is the time that a member has lived, since its detector was made and
// without what it was held up.
type instant = time.Duration

// never is later than everything.
const never instant = 1<<63 - 1

// A task is what a timer is for.
type task uint8

const (
	look   task = iota // it is this member's turn to see for itself whether a suspect answers
	expire             // the time that a suspect has to refute
	redial             // a node whose link ended hard
	speak              // the member's turn to say that it has hard evidence
)

// A timer says to look at something at some time. What it was set for may be over by
// then, or have moved: whoever is called looks before it acts.
type timer struct {
	at   instant
	task task
	node string
}

// timers are a heap: the first is the earliest.
type timers []timer

func (t timers) next() instant {
	if len(t) == 0 {
		return never
	}
	return t[0].at
}

func (t *timers) add(at instant, what task, node string) {
	h := append(*t, timer{at, what, node})
	i := len(h) - 1
	for i > 0 && h[i].at < h[(i-1)/2].at {
		h[i], h[(i-1)/2] = h[(i-1)/2], h[i]
		i = (i - 1) / 2
	}
	*t = h
}

// take removes and returns the earliest.
func (t *timers) take() timer {
	h := *t
	first, last := h[0], len(h)-1
	h[0], h[last] = h[last], timer{}
	h = h[:last]
	for i := 0; ; {
		least := i
		for child := 2*i + 1; child <= 2*i+2 && child < last; child++ {
			if h[child].at < h[least].at {
				least = child
			}
		}
		if least == i {
			break
		}
		h[i], h[least] = h[least], h[i]
		i = least
	}
	*t = h
	return first
}
