package placement

import (
	"cmp"
	"encoding/binary"
	"slices"

	"github.com/clusterluck/clusterluck/vectorclock"
	"github.com/zeebo/xxh3"
)

// This file separates the operations of an entry by their authors. A dot names one operation by its author (the actor)
// and a counter. The context of an entry covers the dots of all operations that it holds or has superseded.

// pastMax limits the authors in [FieldPast], so that it leaves room for the other fields.
const pastMax = 127

// authorHashLen is the length of the hash that stands for an author in that field.
const authorHashLen = 8

// Superseding returns op with a record of its causal past, which is the context of e. An entry has
// only one context for all of its operations, so [Entry.Only] needs the record to separate them.
func (op Op) Superseding(e *Entry) Op {
	field := []byte{0} // the number of authors, which distinguishes an empty past from an unknown one
	for dot := range e.Context().Dots() {
		if field[0] == pastMax {
			field = nil
			break
		}
		field[0]++
		field = binary.BigEndian.AppendUint64(field, xxh3.HashString(dot.Actor))
		field = binary.AppendUvarint(field, dot.Count)
	}
	op.More = op.More.With(FieldPast, string(field))
	if latest := e.LatestSeen(); latest > 0 {
		op.More = op.More.With(FieldPastTime, string(binary.AppendUvarint(nil, latest)))
	}
	return op
}

// LatestSeen is like [Entry.Latest], but includes the superseded operations, as far as their successors
// have recorded them. An eviction can be older than the join that it supersedes, if the clocks differ.
func (e *Entry) LatestSeen() uint64 {
	latest := e.Latest()
	for _, op := range e.Ops() {
		past, _ := uvarint(op.More.Get(FieldPastTime)) // 0 if it is missing or malformed
		latest = max(latest, past)
	}
	return latest
}

// addPast merges the causal past of op into counts, by the hash of each author. It reports false if
// the record is missing or malformed.
func (op Op) addPast(counts map[uint64]uint64) bool {
	field := []byte(op.More.Get(FieldPast))
	if len(field) == 0 {
		return false
	}
	rest := field[1:]
	for range field[0] {
		if len(rest) < authorHashLen {
			return false
		}
		author := binary.BigEndian.Uint64(rest)
		count, n := binary.Uvarint(rest[authorHashLen:])
		if n <= 0 {
			return false
		}
		counts[author] = max(counts[author], count)
		rest = rest[authorHashLen+n:]
	}
	return len(rest) == 0
}

// pastOf returns the joint causal past of the given authors' operations, and whether all record theirs.
func (e *Entry) pastOf(author func(actor string) bool) (counts map[uint64]uint64, recorded bool) {
	counts = make(map[uint64]uint64)
	for dot, op := range e.Ops() {
		if author(dot.Actor) && !op.addPast(counts) {
			return nil, false
		}
	}
	return counts, true
}

// Separable reports whether the given authors' operations all record their causal past. Those of
// earlier releases do not.
func (e *Entry) Separable(author func(actor string) bool) bool {
	_, recorded := e.pastOf(author)
	return recorded
}

// Only returns the part of the entry that the selected authors have written. The result is nil if the entry has no
// operation of theirs. If it has only their operations, the result is the entry itself, with its whole history.
//
// A node uses such a part when it can trust only some operations of an entry to be current, as after it has missed a
// collection of tombstones.
//
// If the entry is [Entry.Separable], the part supersedes exactly what its operations did when they were written.
// Otherwise it supersedes only the earlier operations of the selected authors.
func (e *Entry) Only(selected func(actor string) bool) *Entry {
	var kept []vectorclock.Dot
	ops := make(map[vectorclock.Dot]Op)
	for dot, op := range e.Ops() {
		if selected(dot.Actor) {
			kept, ops[dot] = append(kept, dot), op
		}
	}
	switch len(kept) {
	case 0:
		return nil
	case e.Len():
		return e
	}

	// An author may have several operations in the entry. supersededBy and Put both need them in the order of their
	// counters.
	slices.SortFunc(kept, func(a, b vectorclock.Dot) int { return cmp.Compare(a.Count, b.Count) })

	// Write the kept operations again, on top of those that they have superseded. For each kept author, superseded ends
	// just before the first kept operation. Put assigns the author's next counter, and so gives each operation its
	// former dot. It only reads superseded, and cannot fail, because the dots come from a valid entry.
	superseded := e.supersededBy(kept, selected)
	var part vectorclock.Siblings[Op]
	for _, dot := range kept {
		_, _ = part.Put(&superseded, dot.Actor, ops[dot])
	}
	return newEntry(e.id, part)
}

// supersededBy returns the clock of the operations that the kept operations of e have superseded. A dot names one
// operation, by its author and that author's counter. selected reports the authors that [Entry.Only] keeps.
func (e *Entry) supersededBy(kept []vectorclock.Dot, selected func(actor string) bool) (superseded vectorclock.Clock) {
	past, recorded := e.pastOf(selected)

	// For each author in the entry's history, lower dot.Count to the last superseded operation.
	for dot := range e.Context().Dots() {
		i := slices.IndexFunc(kept, func(k vectorclock.Dot) bool { return k.Actor == dot.Actor })
		switch {
		case i >= 0: // the author's operations before the kept one are superseded
			dot.Count = kept[i].Count - 1
		case recorded: // of any other author, the kept operations have recorded what they have seen
			dot.Count = min(dot.Count, past[xxh3.HashString(dot.Actor)])
		case !selected(dot.Actor): // without a record, only the selected authors count
			continue
		}
		if dot.Count > 0 {
			_, _ = superseded.Witness(dot, 0) // cannot fail, because the dot comes from a valid entry
		}
	}
	return superseded
}
