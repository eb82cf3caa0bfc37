package sim

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/clusterluck/clusterluck/membership/internal/merkle"
	"github.com/clusterluck/clusterluck/membership/internal/placement"
	"github.com/clusterluck/clusterluck/vectorclock"
)

// A ledger records every operation of a run with its causal history. It is the oracle that
// computes the expected entries without using placement.Merge.
type ledger struct {
	byDot   map[vectorclock.Dot]*written
	byKey   map[string][]*written
	noted   map[*placement.Entry]bool      // entries whose operations are in the ledger
	checked map[*placement.Entry]bool      // entries that were checked against it
	same    map[[2]uint64]*placement.Entry // by key and context
	counted map[string]*vectorclock.Clock  // by key: the union of all entries' causal contexts
}

// A written is an operation in the ledger.
type written struct {
	dot    vectorclock.Dot
	op     placement.Op
	key    string
	index  int  // in byKey
	host   int  // where it was written
	boot   int  // the boot number of the process that wrote it
	shown  bool // it has appeared in a table
	done   bool // it has taken effect; otherwise it is only about to be saved
	void   bool // its save failed, so it never took effect
	exited bool // it has put its node out of a ring
	before set  // the operations on the key that it supersedes

	at     time.Duration // when it was first seen
	author standing      // of its node, before it wrote
	via    standing      // of a join: the member that was met
}

// in reports whether a table holds w, or has superseded it.
func (w *written) in(table *merkle.Map[*placement.Entry]) bool {
	e, _ := table.Get(w.key)
	return e.Context().Covers(w.dot)
}

func (w *written) evictsAnother() bool { return w.op.Reason == placement.Evicted && w.op.By != w.key }

// A set is a bitmap of small integers.
type set []uint64

func (s *set) add(i int) {
	for len(*s) <= i/64 {
		*s = append(*s, 0)
	}
	(*s)[i/64] |= 1 << (i % 64)
}

func (s *set) merge(o set) {
	for i, word := range o {
		for len(*s) <= i {
			*s = append(*s, 0)
		}
		(*s)[i] |= word
	}
}

func (s set) has(i int) bool { return i/64 < len(s) && s[i/64]&(1<<(i%64)) != 0 }

func newLedger() ledger {
	return ledger{
		byDot: make(map[vectorclock.Dot]*written), byKey: make(map[string][]*written),
		noted: make(map[*placement.Entry]bool), checked: make(map[*placement.Entry]bool), same: make(map[[2]uint64]*placement.Entry),
		counted: make(map[string]*vectorclock.Clock),
	}
}

// note adds the new operations of an entry, and returns them. It reports a violation if one
// reuses a dot, or has a dot that some context already covers.
func (l *ledger) note(e *placement.Entry, host, boot int, done bool) (fresh []*written, broke Invariant, text string) {
	for dot, op := range e.Ops() {
		if old := l.byDot[dot]; old != nil {
			if old.key != e.Key() || old.op.At != op.At || old.op.Kind != op.Kind || old.op.Weight != op.Weight || old.op.By != op.By {
				return nil, Authorship, fmt.Sprintf("dot %v identifies two operations: on %s (%v) and on %s (%v)", dot, old.key, old.op, e.Key(), op)
			}
			old.done = old.done || done
			continue
		}
		if c := l.counted[e.Key()]; c != nil && c.Covers(dot) {
			return nil, Authorship, fmt.Sprintf("the causal history of an entry of %s includes operation %v, which has not been written yet", e.Key(), dot)
		}
		w := &written{dot: dot, op: op, key: e.Key(), index: len(l.byKey[e.Key()]), host: host, boot: boot, done: done}
		context := e.Context()
		for _, o := range l.byKey[e.Key()] {
			if context.Covers(o.dot) && !visible(e, o.dot) {
				w.before.add(o.index)
			}
		}
		l.byDot[dot] = w
		l.byKey[e.Key()] = append(l.byKey[e.Key()], w)
		fresh = append(fresh, w)
	}
	if l.counted[e.Key()] == nil {
		l.counted[e.Key()] = new(vectorclock.Clock)
	}
	l.counted[e.Key()].Merge(e.Context())
	return fresh, None, ""
}

// noteExit records that a node has come out of a ring by the given entry.
func (l *ledger) noteExit(own *placement.Entry, p placement.Policy) {
	dot, _ := own.Winner(p)
	if w := l.byDot[dot]; w != nil {
		w.exited = true
	}
}

// restatesExit reports whether w is a node's own exit from a ring that has forgotten it. That ring has
// collected everything that w supersedes, so it loses nothing with w.
func (l *ledger) restatesExit(w *written, collected func(*written) bool) bool {
	exits := w.op.Reason == placement.Left || w.op.Reason == placement.Evicted
	if !exits || w.op.By != w.key {
		return false
	}
	stillMatters := func(o *written) bool { return w.before.has(o.index) && !collected(o) }
	return !slices.ContainsFunc(l.byKey[w.key], stillMatters)
}

func visible(e *placement.Entry, dot vectorclock.Dot) bool {
	for d := range e.Ops() {
		if d == dot {
			return true
		}
	}
	return false
}

// lasting returns the operations on a key that satisfy knows, except those that another such
// operation supersedes.
func (l *ledger) lasting(key string, knows func(*written) bool) (ops []*written) {
	var known, replaced set
	for _, w := range l.byKey[key] {
		if knows(w) && !w.void {
			known.add(w.index)
			replaced.merge(w.before)
		}
	}
	for _, w := range l.byKey[key] {
		if known.has(w.index) && !replaced.has(w.index) {
			ops = append(ops, w)
		}
	}
	return ops
}

// winner returns the concurrent operation that a policy prefers.
func winner(ops []*written, p placement.Policy) *written {
	return slices.MaxFunc(ops, func(a, b *written) int {
		prefer := func(w *written) int {
			switch {
			case w.op.Reason == placement.Met || w.op.Reason == placement.Founded:
				return -1 // a node's own join loses
			case p == placement.AddWins && w.op.Kind == placement.Present, p == placement.RemoveWins && w.op.Kind == placement.Tomb:
				return 1
			}
			return 0
		}
		if prefer(a) != prefer(b) {
			return cmp.Compare(prefer(a), prefer(b))
		}
		later := cmp.Or(cmp.Compare(a.op.At, b.op.At), cmp.Compare(a.dot.Actor, b.dot.Actor), cmp.Compare(a.dot.Count, b.dot.Count))
		if prefer(a) < 0 && a.op.Settings != nil && b.op.Settings != nil {
			return -later // the settings of the older ring
		}
		return later
	})
}

// annul voids the staged operations of a process whose save has failed.
func (l *ledger) annul(host, boot int) {
	for _, w := range l.byDot {
		w.void = w.void || w.host == host && w.boot == boot && !w.done
	}
}

// check compares an entry with the operations that its causal context implies.
func (l *ledger) check(e *placement.Entry) (Invariant, string) {
	if l.checked[e] {
		return None, ""
	}
	l.checked[e] = true
	context := e.Context()
	id := [2]uint64{merkle.Place(e.Key()), context.Hash()}
	if other := l.same[id]; other == nil {
		l.same[id] = e
	} else if other.Hash() != e.Hash() {
		return SameData, fmt.Sprintf("two entries of %s have the same causal history but hold %s and %s", e.Key(), sayEntry(other), sayEntry(e))
	}
	want := l.lasting(e.Key(), func(w *written) bool { return context.Covers(w.dot) })
	for _, w := range want {
		if !visible(e, w.dot) {
			return NothingLost, fmt.Sprintf("the entry of %s holds %s; %s is missing, although nothing superseded it", e.Key(), sayEntry(e), w)
		}
	}
	if e.Len() > len(want) {
		return NoReturn, fmt.Sprintf("the entry of %s holds %s, of which all except %v were superseded", e.Key(), sayEntry(e), want)
	}
	for _, p := range [...]placement.Policy{placement.Latest, placement.AddWins, placement.RemoveWins} {
		if dot, _ := e.Winner(p); dot != winner(want, p).dot {
			return Expected, fmt.Sprintf("the winning operation of %s is %v, want %s", sayEntry(e), dot, winner(want, p))
		}
	}
	if parsed, err := placement.ParseEntry(placement.AppendEntry(nil, e)); err != nil || parsed.Hash() != e.Hash() {
		return Codec, fmt.Sprintf("%s changed after encoding and decoding: %v", sayEntry(e), err)
	}
	return None, ""
}
