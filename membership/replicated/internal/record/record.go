// Package record implements the state of one key in a replicated store: a dotted version vector with
// at most one value for each actor. docs/internals/replicated.md specifies its encoding.
package record

import (
	"bytes"
	"cmp"
	"slices"
)

// A Record holds the last write of each actor, sorted by actor. The empty Record is that of an absent key.
type Record []Cell

// A Cell is the last write of an actor. It supersedes the actor's earlier writes.
type Cell struct {
	Dot
	// Stamp is the last view in which a write changed the cell.
	Stamp uint64
	// Value is nil once it was replaced or deleted, which makes the cell a tombstone.
	Value []byte
	// Deadline is the time at which the value expires, in milliseconds since 1970. It is 0 for a value
	// that never does, and for a tombstone.
	Deadline uint64
	// Confirmed is 0, unless an extension has raised Deadline and is not known to have succeeded. It is then the
	// earlier deadline; see [Cell.ConfirmedDeadline].
	Confirmed uint64
}

// Expired reports whether c has a value whose deadline is not after now.
func (c Cell) Expired(now uint64) bool { return c.Deadline != 0 && c.Deadline <= now }

// A Dot identifies one write.
type Dot struct {
	Actor Actor
	Count uint64
}

// An Actor writes one value of a key at a time. See [Pool.Reserve] and [Record.Put] for its parts.
type Actor struct{ Nonce, Slot, Branch uint64 }

func (a Actor) compare(b Actor) int {
	return cmp.Or(cmp.Compare(a.Nonce, b.Nonce), cmp.Compare(a.Slot, b.Slot), cmp.Compare(a.Branch, b.Branch))
}

// Merge merges an encoded record into r, which then shares its values with data. After an error, r is unchanged.
func (r *Record) Merge(data []byte) error {
	if _, err := Summarize(data); err != nil {
		return err
	}
	for len(data) > 0 {
		var c Cell
		c, data, _ = parseCell(data)
		r.add(c)
	}
	return nil
}

// add merges a cell into r. The higher count wins, and then the tombstone. The deadlines of one value merge by
// their maximum.
func (r *Record) add(c Cell) {
	i, found := r.find(c.Actor)
	if !found {
		*r = slices.Insert(*r, i, c)
		return
	}
	own := &(*r)[i]
	own.Stamp = max(own.Stamp, c.Stamp)
	switch {
	case c.Count > own.Count, c.Count == own.Count && c.Value == nil:
		own.Count, own.Value, own.Deadline, own.Confirmed = c.Count, c.Value, c.Deadline, c.Confirmed
	case c.Count == own.Count && own.Value != nil:
		own.raiseDeadlines(c.Deadline, c.ConfirmedDeadline())
	}
}

func (r Record) find(a Actor) (int, bool) {
	return slices.BinarySearchFunc(r, a, func(c Cell, a Actor) int { return c.Actor.compare(a) })
}

// Disputes returns the dots to which r and a valid encoded record give different values. Only damage can
// cause that. A merge keeps the values of r.
func (r Record) Disputes(data []byte) (dots []Dot) {
	for len(r) > 0 && len(data) > 0 {
		var c Cell
		c, data, _ = parseCell(data)
		if own := r.ValueOf(c.Dot); own != nil && c.Value != nil && !bytes.Equal(own, c.Value) {
			dots = append(dots, c.Dot)
		}
	}
	return dots
}

// ValueOf returns the value that the write d has added, or nil if r does not have it.
func (r Record) ValueOf(d Dot) []byte {
	if i, found := r.find(d.Actor); found && r[i].Count == d.Count {
		return r[i].Value
	}
	return nil
}

// Covers reports whether r has the write d, or a later one of its actor.
func (r Record) Covers(d Dot) bool {
	i, found := r.find(d.Actor)
	return found && d.Count <= r[i].Count
}

// Remove turns the values whose dots satisfy replaced into tombstones of the given view.
func (r Record) Remove(replaced func(Dot) bool, view uint64) {
	for i, c := range r {
		if c.Value != nil && replaced(c.Dot) {
			r[i] = Cell{Dot: c.Dot, Stamp: view}
		}
	}
}

// Expire turns the values that have expired by now into tombstones of the given view.
func (r Record) Expire(now, view uint64) {
	for i, c := range r {
		if c.Expired(now) {
			r[i] = Cell{Dot: c.Dot, Stamp: view}
		}
	}
}

// Put adds a cell, whose value must not be nil, and returns it. A dot supersedes the earlier values of its
// actor, so Put moves the cell to the first branch that holds no value.
func (r *Record) Put(c Cell) Cell {
	for r.hasValueOf(c.Actor) {
		c.Actor.Branch++
	}
	r.add(c)
	return c
}

func (r Record) hasValueOf(a Actor) bool {
	i, found := r.find(a)
	return found && r[i].Value != nil
}

// Restamp moves the changes of the view from to the view to.
func (r Record) Restamp(from, to uint64) {
	for i, c := range r {
		if c.Stamp == from {
			r[i].Stamp = to
		}
	}
}

// StampChanges gives the stamp view to the cells of r that are new since before, or have another value.
func (r Record) StampChanges(before Record, view uint64) {
	for i, c := range r {
		j, found := before.find(c.Actor)
		if !found || before[j].Count != c.Count || before[j].Value != nil && c.Value == nil {
			r[i].Stamp = max(c.Stamp, view)
		}
	}
}

// TakeStamps gives each cell of r the stamp that it has in merged, which must include r.
func (r Record) TakeStamps(merged Record) {
	for i, c := range r {
		if j, found := merged.find(c.Actor); found {
			r[i].Stamp = merged[j].Stamp
		}
	}
}

// Reclaim drops the tombstones whose stamps are below horizon.
func (r *Record) Reclaim(horizon uint64) {
	*r = slices.DeleteFunc(*r, func(c Cell) bool { return c.Value == nil && c.Stamp < horizon })
}

// Reclaimed is like [Record.Reclaim] for an encoded record. It returns data itself if it drops nothing.
// It also returns the summary of data.
func Reclaimed(data []byte, horizon uint64) (result []byte, s Summary, err error) {
	s, err = Summarize(data)
	if err != nil || s.oldestTombstone >= horizon {
		return data, s, err
	}
	var r Record
	err = r.Merge(data)
	r.Reclaim(horizon)
	return r.Encode(), s, err
}

// Values returns the values of r, without copying them.
func (r Record) Values() (values [][]byte) {
	for _, c := range r {
		if c.Value != nil {
			values = append(values, c.Value)
		}
	}
	return values
}

// Size returns the number of values in r, and their total length.
func (r Record) Size() (values, bytes int) {
	for _, c := range r {
		if c.Value != nil {
			values++
			bytes += len(c.Value)
		}
	}
	return values, bytes
}
