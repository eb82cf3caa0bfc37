package placement

import (
	"bytes"
	"iter"

	"github.com/clusterluck/clusterluck/vectorclock"
	"github.com/zeebo/xxh3"
)

// An Entry is what is known of one id. It never changes. A nil Entry knows
// nothing, and every method but Key may be called on it.
type Entry struct {
	id     string
	hash   uint64
	latest uint64 // time of the newest operation
	sole   Kind   // of the only operation; 0 if there is none, or a conflict
	ops    vectorclock.Siblings[Op]
}

func newEntry(id string, ops vectorclock.Siblings[Op]) *Entry {
	e := &Entry{id: id, ops: ops}
	for _, op := range ops.Values() {
		e.latest, e.sole = max(e.latest, op.At), op.Kind
	}
	if ops.Len() != 1 {
		e.sole = 0
	}
	var room [512]byte
	e.hash = xxh3.Hash(AppendEntry(room[:0], e))
	return e
}

// Key returns the id.
func (e *Entry) Key() string { return e.id }

// Hash returns the hash of the entry's encoding, which covers all that it knows.
func (e *Entry) Hash() uint64 {
	if e == nil {
		return 0
	}
	return e.hash
}

// Len returns the number of operations that no other came in place of. More than
// one is a conflict.
func (e *Entry) Len() int {
	if e == nil {
		return 0
	}
	return e.ops.Len()
}

// Ops yields these operations with their dots, in the order of the dots' actors.
func (e *Entry) Ops() iter.Seq2[vectorclock.Dot, Op] {
	if e == nil {
		e = none // one result for the compiler to take apart: loops over it allocate nothing
	}
	return e.ops.Values()
}

var none = new(Entry)

// Context returns a clock of all operations on the id that were seen. It may count
// further operations of their authors, which were on other ids. The caller may
// change it.
func (e *Entry) Context() *vectorclock.Clock {
	if e == nil {
		return new(vectorclock.Clock)
	}
	context := e.ops.Context()
	return &context
}

// Winner returns the operation that counts: the only one, or the one that the
// policy picks, and which that is depends on nothing else. It returns zeros if
// there is none.
func (e *Entry) Winner(p Policy) (vectorclock.Dot, Op) {
	var dot vectorclock.Dot
	var winner Op
	for d, op := range e.Ops() {
		if dot.Count == 0 || p.compare(d, op, dot, winner) > 0 {
			dot, winner = d, op
		}
	}
	return dot, winner
}

// Latest returns the time of the newest operation that the entry shows.
func (e *Entry) Latest() uint64 {
	if e == nil {
		return 0
	}
	return e.latest
}

// Present reports whether the node is in the ring.
func (e *Entry) Present(p Policy) bool {
	if e != nil && e.sole != 0 {
		return e.sole == Present
	}
	_, op := e.Winner(p)
	return op.Kind == Present
}

// Member reports whether the entry is of a node, and the node is in the ring.
func (e *Entry) Member(p Policy) bool { return e.Present(p) && IsNode(e.id) }

// Collectable reports whether the entry may be deleted once it is old: the node left or was
// evicted, and the entry holds no decision of an operator.
func (e *Entry) Collectable() bool {
	if e.Present(AddWins) || e.Len() == 0 || !IsNode(e.id) {
		return false
	}
	for _, op := range e.Ops() {
		if op.Reason == Removed {
			return false
		}
	}
	return true
}

// Supersedes reports whether e supersedes an operation that o still holds.
func (e *Entry) Supersedes(o *Entry) bool {
	context := e.Context()
next:
	for dot := range o.Ops() {
		for d := range e.Ops() {
			if d == dot {
				continue next
			}
		}
		if context.Covers(dot) {
			return true
		}
	}
	return false
}

// Fenced reports whether a member that has the entry mine of a node must refuse
// what the node says of placement, by the entry that the node has of itself: it
// was removed and does not know it yet.
func Fenced(mine, self *Entry) bool {
	if mine == nil || mine.sole == Present {
		return false
	}
	for dot, op := range mine.Ops() {
		if op.Kind == Tomb && !self.Context().Covers(dot) {
			return true
		}
	}
	return false
}

// Merge returns what two entries of one id know together. It returns a if b knows
// nothing that a does not, and allocates nothing then; else b if a knows nothing
// that b does not. It is commutative, associative and idempotent.
func Merge(a, b *Entry) *Entry {
	switch {
	case b == nil || a == b:
		return a
	case a == nil:
		return b
	case a.forked(b):
		return a.mend(b)
	}
	ops := a.ops.Clone()
	if !ops.Sync(&b.ops) {
		return a
	}
	if theirs := b.ops.Clone(); !theirs.Sync(&a.ops) {
		return b
	}
	return newEntry(a.id, ops)
}

// forked reports whether two entries hold different operations under one dot. That
// is never so unless a disk, a memory or a program was at fault.
func (e *Entry) forked(o *Entry) bool {
	const few = 8
	switch {
	case e.hash == o.hash:
		return false
	case e.Len() > few && o.Len() > few:
		return e.forkedMany(o)
	}
	for dot, op := range e.Ops() {
		for d, other := range o.Ops() {
			if d == dot && !op.equal(other) {
				return true
			}
		}
	}
	return false
}

// forkedMany is forked for many operations: it costs O(operations), and memory.
func (e *Entry) forkedMany(o *Entry) bool {
	theirs := make(map[vectorclock.Dot]Op, o.Len())
	for dot, op := range o.Ops() {
		theirs[dot] = op
	}
	for dot, op := range e.Ops() {
		if other, ok := theirs[dot]; ok && !op.equal(other) {
			return true
		}
	}
	return false
}

// equal compares operations, settings by what they say.
func (op Op) equal(o Op) bool {
	if op.Settings != nil && o.Settings != nil && *op.Settings == *o.Settings {
		op.Settings = o.Settings
	}
	return op == o
}

// mend is Merge where dots name different operations: of those the one of the
// greatest encoding stays, so that members agree all the same.
func (e *Entry) mend(o *Entry) *Entry {
	greatest := make(map[vectorclock.Dot][]byte)
	for _, from := range [...]*Entry{e, o} {
		for dot, op := range from.Ops() {
			if encoded := appendOp(nil, op); bytes.Compare(encoded, greatest[dot]) > 0 {
				greatest[dot] = encoded
			}
		}
	}
	ops := e.ops.Clone()
	ops.Sync(&o.ops)
	merged := newEntry(e.id, rewrite(e.id, ops, greatest))
	switch merged.hash {
	case e.hash:
		return e
	case o.hash:
		return o
	}
	return merged
}
