package modelcheck

import (
	"slices"

	"github.com/clusterluck/clusterluck/membership/internal/placement"
	"github.com/zeebo/xxh3"
)

// A Scope defines the initial state of a search, and bounds its commands and faults.
type Scope struct {
	Name   string
	Begin  []Step // the setup, which runs without faults
	May    []Step // the permitted commands, in any order
	Ops    uint8  // the limit on commands
	Falls  []Do   // the permitted kinds of crash
	Crash  uint8  // the limit on crashes
	Saves  uint8  // the limit on saves; a disk starts with the state that Begin saved, or else its final one
	Room   int    // the limit on IDs in a table; 0: none
	Apart  bool   // b and c must not end up in one ring; a node takes only Leave until it has left
	Seeded bool   // after the setup, a is the only seed of b and c, which must end up in one ring
	Policy placement.Policy
}

// collects reports whether tombstones are collected in the scope.
func (s *Scope) collects() bool {
	return slices.ContainsFunc(slices.Concat(s.Begin, s.May), func(x Step) bool { return x.Do == Collect })
}

// A Result summarizes a search.
type Result struct {
	States      int
	Transitions int
	Left        int    // states that were reached but not expanded
	Done        bool   // the search was exhaustive
	Trace       string // the trace to a violation, and the violation; empty if there is none
}

// A cause is the transition by which a state was first reached.
type cause struct {
	from uint32
	by   Step
}

// Search explores a scope breadth-first, until it finds a violation, exhausts the states, or
// reaches the limit on transitions. It calls progress periodically, unless that is nil.
func Search(sc Scope, transitions int, progress func(Result)) Result {
	x := newSearch(&sc, progress)
	level, next := x.root.append(nil), []byte(nil)
	x.seen.add(xxh3.Hash128(level))
	more := func() bool { return x.fault == "" && x.result.Transitions < transitions }
	for at := uint32(0); len(level) > 0 && more(); {
		rest := reader(level)
		for ; len(rest) > 0 && more(); at++ {
			rest.state(&x.now)
			next = x.expand(at, next)
		}
		x.result.Done = len(rest) == 0 && len(next) == 0 && x.fault == ""
		level, next = next, level[:0]
	}
	return x.end()
}

// A search is the state of a breadth-first search.
type search struct {
	world
	progress func(Result)
	result   Result
	causes   []cause // by the number of a state, in the order in which they were reached
	seen     set     // states, by their hashes
	rested   set     // states whose convergence was checked
	root     state   // the initial state
	now      state   // the state being expanded
	then     state   // after a step
	calmed   state   // after [world.rest]
	steps    []Step
	scratch  []byte
}

// newSearch returns a search whose root is the scope's initial state.
func newSearch(sc *Scope, progress func(Result)) *search {
	x := &search{book: newBook(sc.Policy), scope: sc, progress: progress, causes: make([]cause, 1)}
	x.s = &x.root
	x.s.ops = uint8(len(x.scope.Begin))
	for _, step := range x.scope.Begin {
		x.calm = true
		x.do(step)
		x.rest()
	}
	x.calm, x.seeded = false, sc.Seeded
	x.s.ops, x.s.falls, x.s.saves = x.scope.Ops, x.scope.Crash, x.scope.Saves
	for i := range uint8(nodes) {
		if n := &x.s.node[i]; x.s.falls > 0 && n.disk == (memory{}) {
			n.disk = n.memory
		}
		x.spread(i)
	}
	return x
}

// end returns the result, with a trace if there was a violation.
func (x *search) end() Result {
	if x.fault != "" {
		x.result.Trace = x.trace()
	}
	return x.result
}

// expand takes every step from a state, and appends the new states to next.
func (x *search) expand(at uint32, next []byte) []byte {
	x.result.States++
	x.result.Left = len(x.causes) - x.result.States
	if x.progress != nil && x.result.States%50_000 == 0 {
		x.progress(x.result)
	}
	x.s = &x.now
	x.steps = x.world.steps(x.steps[:0])
	for _, step := range x.steps {
		x.then = x.now
		x.s = &x.then
		if !x.do(step) {
			continue
		}
		x.result.Transitions++
		x.scratch = x.then.append(x.scratch[:0])
		if !x.seen.add(xxh3.Hash128(x.scratch)) && x.fault == "" {
			continue
		}
		x.causes = append(x.causes, cause{at, step})
		next = append(next, x.scratch...)
		if x.fault == "" {
			x.relax()
		}
		if x.fault != "" {
			break
		}
	}
	return next
}

// relax checks that a copy of the new state converges. It first clears the fields that cannot
// affect that, and skips the check if the result has been checked before.
func (x *search) relax() {
	x.calmed = x.then
	t := &x.calmed
	t.nmessages, t.nviews, t.ops, t.falls, t.saves = 0, 0, 0, 0, 0
	for i := range t.node {
		t.node[i].disk = memory{}
	}
	x.scratch = t.append(x.scratch[:0])
	if x.rested.add(xxh3.Hash128(x.scratch)) {
		x.s = t
		x.rest()
		x.calm = false
	}
}

// A set holds 128-bit hashes. With a billion of them, a collision occurs once in 10^20
// searches.
type set struct {
	slots []xxh3.Uint128 // zero: free
	count int
}

// add reports whether a hash is new.
func (s *set) add(h xxh3.Uint128) bool {
	if 4*s.count >= 3*len(s.slots) {
		old := s.slots
		s.slots = make([]xxh3.Uint128, max(1<<12, 2*len(old)))
		for _, h := range old {
			if h != (xxh3.Uint128{}) {
				s.slots[s.find(h)] = h
			}
		}
	}
	at := s.find(h)
	if s.slots[at] == h {
		return false
	}
	s.slots[at] = h
	s.count++
	return true
}

// find returns the slot of a hash, or the free slot in which to insert it.
func (s *set) find(h xxh3.Uint128) int {
	at := int(h.Lo) & (len(s.slots) - 1)
	for s.slots[at] != h && s.slots[at] != (xxh3.Uint128{}) {
		at = (at + 1) & (len(s.slots) - 1)
	}
	return at
}
