package replica

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/clusterluck/clusterluck/membership/internal/admission"
	"github.com/clusterluck/clusterluck/membership/internal/effect"
	"github.com/clusterluck/clusterluck/membership/internal/message"
	"github.com/clusterluck/clusterluck/membership/internal/placement"
)

// This file prepares the node's own changes to the table. The author is the name under which the node numbers and signs
// its operations. A collection deletes old tombstones, which are the entries of former members, and begins a new epoch.

// A Write is a command's entries, and the callback to run once they are saved.
type Write struct {
	Seq     uint64 // of the Save that has them
	Entries []*placement.Entry
	Then    func(time.Time, error, *effect.Output)
}

// An Operation is a command's change to one entry. It supersedes Known.
type Operation struct {
	ID    string
	Known *placement.Entry
	Op    placement.Op
	Via   *placement.Entry // of a join: the entry of the member that was met
}

// Writing reports whether local changes are waiting to be saved before they take effect.
func (r *Replica) Writing() bool { return len(r.Staged) > 0 }

// Known returns the entry for id, merged with the staged writes.
func (r *Replica) Known(id string) *placement.Entry {
	e := r.Entry(id)
	for _, s := range r.Staged {
		for _, w := range s.Entries {
			if w.Key() == id {
				e = placement.Merge(e, w)
			}
		}
	}
	return e
}

// Prepare returns the entries that result from ops, written as this node's operations. It does not change the table. If
// the node is entering a ring, reserved holds the entries with that ring's IDs and settings.
func (r *Replica) Prepare(now time.Time, ops []Operation, reserved []*placement.Entry) ([]*placement.Entry, error) {
	if err := r.maySign(ops); err != nil {
		return nil, err
	}

	// An author's name begins with an ID of the ring that it writes in, so the author may have to change first.
	r.settleAuthor(ops, reserved)

	entries := make([]*placement.Entry, len(ops))
	for i, o := range ops {
		o.Op.By = r.ID

		// An admission records the earliest start time of the processes that it covers. That later decides between two
		// processes with the same ID.
		if o.Op.Kind == placement.Present && placement.IsNode(o.ID) {
			o.Op = o.Op.Admitting(r.admitted(now, o))
		}

		// Also supersede any tombstone that the last collection has deleted. If two members have collected at once,
		// this collection may be undone, and the tombstone would return.
		known := placement.Merge(o.Known, r.Epoch.Tomb(o.ID))
		if placement.IsNode(o.ID) {
			// Record what the operation supersedes, so that [placement.Entry.Only] can separate it from concurrent ones.
			o.Op = o.Op.Superseding(known)
		}
		entries[i] = r.Author.Write(now, known, o.ID, o.Op)
	}

	// Even a signed entry can be unauthorized. It must be later than the operator's operation that it supersedes, which
	// is impossible if that has the maximum timestamp.
	for _, e := range entries {
		if !r.Authorized(e) {
			return nil, fmt.Errorf("other members would reject the change as unauthorized: %w", effect.ErrUnsigned)
		}
	}
	return entries, nil
}

// admitted returns the earliest birth time of the processes that o makes, or keeps, a member.
func (r *Replica) admitted(now time.Time, o Operation) uint64 {
	switch last, seen := r.Record(o.ID); {
	case o.Known.Present(r.Policy()):
		// Neither an update nor the meeting of a duplicate ends the membership.
		return o.Known.Admitted()
	case o.ID == r.ID:
		return r.Detector.Self().Born
	case seen:
		return last.Born + 1
	case r.Epoch != nil:
		// The ring may have forgotten the last process, so only the clocks can tell it from the next.
		return uint64(max(now.UnixMilli(), 0))
	}
	return 0
}

// settleAuthor ensures that the author of ops has one of the node's ring IDs as its home.
func (r *Replica) settleAuthor(ops []Operation, reserved []*placement.Entry) {
	ring := r.Ring.With(reserved)
	for _, w := range r.Staged {
		ring = ring.With(w.Entries)
	}
	for _, o := range ops {
		if id, founds := message.ParseRingID(o.ID); founds {
			ring.RingIDs = append(ring.RingIDs, id)
		}
	}
	if len(ops) == 0 || len(ring.RingIDs) == 0 || admission.Homes(ring.RingIDs).Has(r.Author.Actor) {
		return
	}
	if r.Author.Count > 0 {
		r.RenewAuthor()
	}
	// A new member shares the home of the one that it has met. Another of the ring's IDs may come
	// from an outdated ring, whose operations would not survive a reload.
	admitted := cmp.Or(r.Known(r.ID), ops[0].Via)
	r.Author.Settle(admission.Homes(ring.RingIDs).Of(admitted))
}

// KnownTable returns a copy of the table, merged with the staged writes.
func (r *Replica) KnownTable() placement.Table {
	table := placement.Table{Map: r.Table.Clone()}
	for _, w := range r.Staged {
		for _, e := range w.Entries {
			table.Merge(e)
		}
	}
	return table
}

// State returns the state to save, including the staged writes.
func (r *Replica) State() effect.State {
	table := r.KnownTable()
	s := effect.State{Ring: r.Ring.Name, Rec: *r.Detector.Self(), Entries: table.Map, Recs: r.Detector.Records().Clone()}
	if table.Len() > 0 {
		s.Epoch = r.Epoch
	}
	return s
}

// RenewAuthor gives the node a new author, so that its later operations do not implicitly
// supersede its earlier ones.
func (r *Replica) RenewAuthor() {
	author := placement.NewAuthor(r.rng)
	author.Observe(r.Author.Last())
	author.Key = r.cfg.Sign
	r.Author = author
}

// Delete deletes a collected tombstone.
func (r *Replica) Delete(tomb *placement.Entry) {
	r.Table.Delete(tomb.Key())
	if tomb.Context().Count(r.Author.Actor) > 0 {
		// Its next operation on the ID would claim to have seen its deleted ones, but not the
		// operations that those superseded.
		r.RenewAuthor()
	}
}

// NoteWritten records a change that this node has confirmed to its caller. Until another node
// can have merged it, no deleted tombstone can have superseded it, so it may survive a reload.
// That preserves the changes made on a node that was restored from an old backup.
func (r *Replica) NoteWritten(e *placement.Entry) {
	switch _, op := e.Winner(r.Policy()); op.Reason {
	case placement.Inserted, placement.Updated, placement.Removed:
		if e.Key() != r.ID {
			r.unshared.Set(e)
		}
	}
}

// HasUnshared reports whether there are changes that no other node can have merged.
func (r *Replica) HasUnshared() bool { return r.unshared.Len() > 0 }

// NoteShared records that another node may have merged all of this node's changes.
func (r *Replica) NoteShared() { r.unshared = placement.Table{} }

// Survivors returns the entries that no collection can have outdated: the reserved ones, the
// unshared changes, and the result of salvaged for each other entry, unless that is nil.
func (r *Replica) Survivors(salvaged func(*placement.Entry) *placement.Entry) []*placement.Entry {
	survivors := slices.AppendSeq(r.Reserved(), r.unshared.All())
	for e := range r.Table.All() {
		if part := salvaged(e); part != nil && placement.IsNode(e.Key()) {
			survivors = append(survivors, part)
		}
	}
	return survivors
}
