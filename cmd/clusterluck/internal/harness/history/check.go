package history

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"time"
)

// ErrEmpty reports a history without a [Run] line.
var ErrEmpty = errors.New("the history has no line that describes the run")

// violationsMax is the maximum number of violations listed for one invariant.
const violationsMax = 10

// A checker holds the lines of a history, grouped by kind and in order.
type checker struct {
	run      *Run
	end      time.Duration
	calls    map[string][]event[*Call] // by node
	views    []event[*View]
	changes  map[string][]event[*Change] // by node
	usage    []event[*Usage]
	troubles map[string]spans           // the periods of each node's faults
	lives    map[string][]time.Duration // the start time of each process of a node
	dead     []death
	found    []Violation
	counts   map[Promise]int
}

// An event is the content of a line, with its start and end times.
type event[T any] struct {
	from, to time.Duration
	T        T
}

// A death is a period in which a node was dead or hung.
type death struct {
	span
	node, kind string
}

// Check returns the violations in a history, in time order and at most ten for each
// invariant, and the total number of violations.
func Check(lines []Line) (found []Violation, count int, err error) {
	c := &checker{
		calls: make(map[string][]event[*Call]), changes: make(map[string][]event[*Change]),
		troubles: make(map[string]spans), lives: make(map[string][]time.Duration), counts: make(map[Promise]int),
	}
	c.sort(lines)
	if c.run == nil {
		return nil, 0, ErrEmpty
	}
	c.checkCalls()
	c.checkRings()
	c.checkStatus()
	c.checkAnswers()
	c.checkUsage()
	slices.SortStableFunc(c.found, func(a, b Violation) int { return cmp.Compare(a.At, b.At) })
	for _, n := range c.counts {
		count += n
	}
	return c.found, count, nil
}

func (c *checker) fail(at time.Duration, p Promise, format string, args ...any) {
	if c.counts[p]++; c.counts[p] <= violationsMax {
		c.found = append(c.found, Violation{p, at, fmt.Sprintf(format, args...)})
	}
}

// sort groups the lines by kind.
func (c *checker) sort(lines []Line) {
	open := make(map[int]Line) // the faults that have not ended, by number
	for _, l := range lines {
		to := l.At + l.Took
		c.end = max(c.end, to)
		switch {
		case l.Run != nil:
			c.run = l.Run
			for _, node := range l.Run.Nodes {
				c.changes[node] = []event[*Change]{{T: &Change{Do: "begin", Node: node, Outcome: Done}}}
			}
		case l.Call != nil:
			c.calls[l.Call.Node] = append(c.calls[l.Call.Node], event[*Call]{l.At, to, l.Call})
		case l.Change != nil:
			c.changes[l.Change.Node] = append(c.changes[l.Change.Node], event[*Change]{l.At, to, l.Change})
		case l.View != nil:
			c.views = append(c.views, event[*View]{l.At, to, l.View})
		case l.Usage != nil:
			c.usage = append(c.usage, event[*Usage]{l.At, to, l.Usage})
		case l.Life != nil:
			c.live(l)
		case l.Fault != nil && l.Fault.Over:
			c.trouble(open[l.Fault.N], to)
			delete(open, l.Fault.N)
		case l.Fault != nil:
			open[l.Fault.N] = l
		}
	}
	for _, l := range open {
		c.trouble(l, c.end)
	}
	for _, s := range c.troubles {
		s.sort()
	}
	for _, list := range c.changes {
		slices.SortStableFunc(list, func(a, b event[*Change]) int { return cmp.Compare(a.from, b.from) })
	}
	slices.SortStableFunc(c.views, func(a, b event[*View]) int { return cmp.Compare(a.to, b.to) })
}

// live records the start of a process, or reports its unexpected exit or failed start.
func (c *checker) live(l Line) {
	switch l.Life.State {
	case Up:
		c.lives[l.Life.Node] = append(c.lives[l.Life.Node], l.At+l.Took)
	case Died:
		c.fail(l.At, Lives, "%s exited unexpectedly: %s", l.Life.Node, l.Life.Text)
	case Fails:
		c.fail(l.At, Lives, "%s failed to start: %s", l.Life.Node, l.Life.Text)
	}
}

// trouble records the period of a fault, from its first line l until to, for each affected
// node.
func (c *checker) trouble(l Line, to time.Duration) {
	if l.Fault == nil {
		return
	}
	s := span{l.At, to}
	for _, node := range l.Fault.Nodes {
		c.troubles[node] = append(c.troubles[node], s)
	}
	if l.Fault.Dead != "" {
		c.dead = append(c.dead, death{s, l.Fault.Dead, l.Fault.Kind})
	}
}

// A span is a period of time.
type span struct{ from, to time.Duration }

// spans are the periods in which faults affected a node. After sorting, each end time is
// the maximum of all end times so far.
type spans []span

func (s spans) sort() {
	slices.SortFunc(s, func(a, b span) int { return cmp.Compare(a.from, b.from) })
	for i := 1; i < len(s); i++ {
		s[i].to = max(s[i].to, s[i-1].to)
	}
}

// last returns the latest end of the faults that began before at, or 0 if there are none.
func (s spans) last(at time.Duration) time.Duration {
	i, _ := slices.BinarySearchFunc(s, at, func(s span, at time.Duration) int { return cmp.Compare(s.from, at) })
	if i == 0 {
		return 0
	}
	return s[i-1].to
}

// well reports whether the nodes were free of faults between from and to, and for the
// settling time before that.
func (c *checker) well(from, to time.Duration, nodes ...string) bool {
	for _, node := range nodes {
		if c.troubles[node].last(to) > from-c.run.Settle {
			return false
		}
	}
	return from >= c.run.Settle
}
