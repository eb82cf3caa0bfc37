package genserver

import "time"

// A phase is the progress of a supervised child. A restart takes it from running through doomed,
// halting, waiting and starting back to running.
type phase uint8

const (
	waiting  phase = iota // it has no incarnation, and is to be started
	starting              // its Init is running
	running
	doomed  // its incarnation has crashed, or is to be halted
	halting // the supervisor waits for that incarnation to terminate
	retired // it is not to be started again
)

// scope returns the range of the n children that are restarted when child i fails.
func (s Strategy) scope(i, n int) (from, to int) {
	switch s {
	case OneForAll:
		return 0, n
	case RestForOne:
		return i, n
	}
	return i, i + 1
}

// An agenda finds the children whose next step may begin: halting a doomed child, or starting a
// waiting one. It keeps counts and cursors in place of scanning the children for each step, so
// starting or restarting n children costs O(n).
type agenda struct {
	strategy Strategy
	children []*child
	count    [retired + 1]int // of the children in each phase

	reached      int // under OneForOne, the later children still wait for an earlier one's first start
	firstWaiting int // no earlier child is waiting
	lastDoomed   int // no later child is doomed
}

// newAgenda returns the agenda of children that are all waiting.
func newAgenda(s Strategy, children []*child) agenda {
	a := agenda{strategy: s, children: children}
	a.count[waiting] = len(children)
	return a
}

// move changes the phase of a child. Nothing else may.
func (a *agenda) move(c *child, to phase) {
	a.count[c.phase]--
	a.count[to]++
	c.phase = to

	switch to {
	case waiting:
		a.firstWaiting = min(a.firstWaiting, c.index)
	case doomed:
		a.lastDoomed = max(a.lastDoomed, c.index)
	}
}

// busy reports whether a step is in flight.
func (a *agenda) busy() bool { return a.count[starting]+a.count[halting] > 0 }

// due returns the children whose next step may begin, given those that have changed or whose
// backoff has ended since the last call. The caller must begin those steps.
func (a *agenda) due(now time.Time, changed []*child) []*child {
	if a.strategy == OneForOne {
		return a.dueIndependently(now, changed)
	}
	return a.dueInOrder(now)
}

// dueIndependently lets each child proceed by itself. Only their first starts are in order.
func (a *agenda) dueIndependently(now time.Time, changed []*child) (due []*child) {
	for _, c := range changed {
		if c.index <= a.reached && c.hasStep(now) {
			due = append(due, c)
		}
	}
	for a.reached+1 < len(a.children) && !a.children[a.reached].holdsUpLaterStarts() {
		a.reached++
		if c := a.children[a.reached]; c.hasStep(now) {
			due = append(due, c)
		}
	}
	return due
}

// dueInOrder allows one step at a time, because each child may depend on those before it. All
// doomed children are halted, last to first, before any is started, first to last.
func (a *agenda) dueInOrder(now time.Time) []*child {
	switch {
	case a.busy():
		return nil
	case a.count[doomed] > 0:
		for a.children[a.lastDoomed].phase != doomed {
			a.lastDoomed--
		}
		return []*child{a.children[a.lastDoomed]}
	case a.count[waiting] > 0:
		for a.children[a.firstWaiting].phase != waiting {
			a.firstWaiting++
		}
		if c := a.children[a.firstWaiting]; c.hasStep(now) {
			return []*child{c}
		}
	}
	return nil
}

// hasStep reports whether the child could be halted or started, regardless of its siblings.
func (c *child) hasStep(now time.Time) bool {
	return c.phase == doomed || c.phase == waiting && !now.Before(c.notBefore)
}

// holdsUpLaterStarts reports whether the child's first start has neither succeeded nor failed.
func (c *child) holdsUpLaterStarts() bool { return !c.begun && c.failures == 0 }
