package genserver

import "slices"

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

// A childState holds the facts about a child that decide its next step.
type childState struct {
	phase   phase
	begun   bool // its first start no longer holds up those of the later children
	delayed bool // its backoff has not expired
}

func (c childState) busy() bool { return c.phase == starting || c.phase == halting }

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

// due returns the indexes of the children whose next step may begin: halting a doomed child, or
// starting a waiting one.
func (s Strategy) due(children []childState) []int {
	if s == OneForOne {
		return dueIndependently(children)
	}
	return dueInOrder(children)
}

// dueIndependently lets each child proceed by itself. Only their first starts are in order.
func dueIndependently(children []childState) (due []int) {
	for i, c := range children {
		if c.phase == doomed || c.phase == waiting && !c.delayed {
			due = append(due, i)
		}
		if !c.begun {
			break
		}
	}
	return due
}

// dueInOrder allows one step at a time, because each child may depend on those before it. All
// doomed children are halted, last to first, before any is started, first to last.
func dueInOrder(children []childState) []int {
	if slices.ContainsFunc(children, childState.busy) {
		return nil
	}
	for i, c := range slices.Backward(children) {
		if c.phase == doomed {
			return []int{i}
		}
	}
	first := slices.IndexFunc(children, func(c childState) bool { return c.phase == waiting })
	if first < 0 || children[first].delayed {
		return nil
	}
	return []int{first}
}
