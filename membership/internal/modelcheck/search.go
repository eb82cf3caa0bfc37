package modelcheck

import (
	"slices"

	"github.com/clusterluck/clusterluck/membership/internal/placement"
	"github.com/zeebo/xxh3"
)

// A Scope says how the nodes begin and what may happen to them.
type Scope struct {
	Name   string
	Begin  []Step // before anything goes wrong
	May    []Step // what users may do, in any order
	Ops    uint8  // how often
	Falls  []Do   // how nodes may crash
	Crash  uint8  // how often
	Saves  uint8  // how often a node may write to its disk, that has what Begin saved, or else what it left
	Room   int    // for ids in a table, if not 0
	Apart  bool   // b and c must not come into one ring; users do nothing on a node before it has left
	Policy placement.Policy
}

// collects reports whether tombstones are collected in the scope.
func (s *Scope) collects() bool {
	return slices.ContainsFunc(slices.Concat(s.Begin, s.May), func(x Step) bool { return x.Do == Collect })
}

// A Result is what a search has seen.
type Result struct {
	States      int
	Transitions int
	Left        int    // states that were reached and not looked at yet
	Done        bool   // that was all there is
	Trace       string // the shortest way to a fault, and the fault; empty if there is none
}

// A cause is how a state was reached first.
type cause struct {
	from uint32
	by   Step
}

// Search looks at the states of a scope, those of few steps first, until it finds a
// fault, has seen them all, or has made as many transitions as it may. If progress is
// not nil, it is called now and then.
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

// A search goes through states, level by level.
type search struct {
	world
	progress func(Result)
	result   Result
	causes   []cause // by the number of a state, in the order in which they were reached
	seen     set     // states, by their hashes
	rested   set     // states that were let come to rest
	root     state   // the first
	now      state   // that is looked at
	then     state   // after a step
	calmed   state   // after a rest
	steps    []Step
	scratch  []byte
}

// newSearch returns a search that has made the first state.
func newSearch(sc *Scope, progress func(Result)) *search {
	x := &search{world: world{book: newBook(sc.Policy), scope: sc}, progress: progress, causes: make([]cause, 1)}
	x.s = &x.root
	x.s.ops = uint8(len(x.scope.Begin))
	for _, step := range x.scope.Begin {
		x.calm = true
		x.do(step)
		x.rest()
	}
	x.calm = false
	x.s.ops, x.s.falls, x.s.saves = x.scope.Ops, x.scope.Crash, x.scope.Saves
	for i := range uint8(nodes) {
		if n := &x.s.node[i]; x.s.falls > 0 && n.disk == (memory{}) {
			n.disk = n.memory
		}
		x.spread(i)
	}
	return x
}

// end returns what was seen.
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

// relax lets a copy of the new state come to rest, if no state that differs only in what
// does not matter then was looked at.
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

// A set has hashes of 128 bits: among a billion, two are equal once in 10^20 searches.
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

// find returns the place of a hash, or the free one where it belongs.
func (s *set) find(h xxh3.Uint128) int {
	at := int(h.Lo) & (len(s.slots) - 1)
	for s.slots[at] != h && s.slots[at] != (xxh3.Uint128{}) {
		at = (at + 1) & (len(s.slots) - 1)
	}
	return at
}
