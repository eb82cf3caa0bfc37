package disk

// This file has the marks by which a disk is found to be restored from a backup. Package witness explains them (rule 14).
//
// A mark names one run of a disk, with the first and the last commit number of that run. Each node remembers the latest
// mark that it has seen of each disk. A disk has gone back in time if a mark of another run exceeds the start of its
// current run. An epoch is the time between two accepted losses, each of which clears all marks.

import (
	"maps"
	"slices"
	"sync"

	"github.com/fxamacker/cbor/v2"

	"github.com/clusterluck/clusterluck/membership/replicated/internal/rule"
	"github.com/clusterluck/clusterluck/membership/replicated/internal/views"
	"github.com/clusterluck/clusterluck/membership/replicated/internal/witness"
)

// An Origin is the disk of a message's sender, and its mark.
type Origin struct {
	Disk string
	Mark witness.Mark
}

// Origin returns the origin of the messages that the node sends now.
func (d *Disk) Origin() Origin { return Origin{d.state.Load().Disk, d.mark()} }

func (d *Disk) mark() witness.Mark {
	m := d.run
	m.Commit = d.commits.Load()
	return m
}

// A markTable holds the marks that a node has seen since the last accept-loss, which forgives all restores.
type markTable struct {
	mu    sync.Mutex
	now   storedMarks
	saved storedMarks // guarded by the disk's lock, and not by mu
}

type storedMarks struct {
	Epoch uint64
	Marks witness.Table
}

func (m *storedMarks) encode() ([]byte, error) {
	data, err := cbor.Marshal(m)
	return withChecksum([]byte(marksKey), data), err
}

func (t *markTable) load(data []byte) error {
	if err := cbor.Unmarshal(data, &t.saved); err != nil {
		return err
	}
	t.now = storedMarks{t.saved.Epoch, maps.Clone(t.saved.Marks)}
	return nil
}

// withMarks calls f with the node's marks, unless the fence is of another store or epoch than the node's view.
func (d *Disk) withMarks(at views.Fence, f func(witness.Table)) {
	t := &d.marks
	t.mu.Lock()
	defer t.mu.Unlock()
	v := d.newest()
	epoch := rule.Epoch(v.Number)
	if t.now.Epoch != epoch || t.now.Marks == nil {
		t.now = storedMarks{epoch, make(witness.Table)}
	}
	if at.Store == v.Store && rule.Epoch(at.View) == epoch {
		f(t.now.Marks)
	}
}

// Note records the origin of a message, and reports whether the message counts.
func (d *Disk) Note(at views.Fence, from Origin) (current bool) {
	current = true
	if from.Disk != "" {
		d.withMarks(at, func(t witness.Table) { current = t.Note(from.Disk, from.Mark) })
	}
	return current
}

// keepers is the number of further nodes to which the polls take a disk's mark. If they took it to all, their
// traffic would be quadratic.
const keepers = 4

// MarksFor returns the marks that a poll takes to a node: those of its own disk, of the disks that precede it by
// the IDs of their nodes, and of the sender's.
func (d *Disk) MarksFor(v *views.Map, node string) (marks witness.Table) {
	disks := []string{d.state.Load().Disk}
	after, _ := slices.BinarySearchFunc(v.Sorted, views.Replica{Node: node + "\x00"}, views.Replica.Compare)
	for i := range min(1+keepers, len(v.Sorted)) {
		disks = append(disks, v.Sorted[(after-1-i+len(v.Sorted))%len(v.Sorted)].Disk)
	}
	d.withMarks(v.FenceOf(views.Replica{}), func(t witness.Table) { marks = t.Select(disks) })
	return marks
}

// MergeMarks merges the marks in the reply to a poll.
func (d *Disk) MergeMarks(at views.Fence, theirs witness.Table) {
	d.withMarks(at, func(t witness.Table) { t.Merge(theirs) })
}

// CorrectMarks merges the marks of a poll, and returns those that the sender lacks of the same disks.
func (d *Disk) CorrectMarks(at views.Fence, theirs witness.Table) (later witness.Table) {
	d.withMarks(at, func(t witness.Table) {
		t.Merge(theirs)
		later = t.Select(slices.Collect(maps.Keys(theirs)))
	})
	maps.DeleteFunc(later, func(disk string, m witness.Mark) bool { return theirs[disk] == m })
	return later
}

// restored reports whether the node's disk, which has the given ID, is known to have forgotten a commit.
func (d *Disk) restored(id string) (found bool) {
	d.withMarks(d.newest().FenceOf(views.Replica{}), func(t witness.Table) { found = t.Restored(id, d.mark()) })
	return found
}

// SaveMarks forgets the disks that the view omits, and stores the other marks if they have changed.
func (d *Disk) SaveMarks() error {
	return d.locked(func() error {
		v := d.newest()

		// Wait until the newest view is stored. That view may begin a new epoch, whose marks are empty. If they were
		// stored first, a crash would leave the old view with empty marks, and a restored disk would seem intact.
		if d.state.Load().View.Number != v.Number {
			return nil
		}

		// Keep only the marks of the disks in the view. The fence names no replica, because withMarks checks only its
		// store and its epoch.
		disks := make(map[string]bool)
		for _, r := range v.Sorted {
			disks[r.Disk] = true
		}
		marks := storedMarks{Epoch: rule.Epoch(v.Number)}
		d.withMarks(v.FenceOf(views.Replica{}), func(t witness.Table) {
			t.Retain(func(disk string) bool { return disks[disk] })
			marks.Marks = maps.Clone(t)
		})
		if maps.Equal(marks.Marks, d.marks.saved.Marks) {
			return nil
		}

		c := newCommit(0)
		c.marks = &marks
		return d.commit(c)
	})
}

// BeginService ends the verification. It first makes a commit with a number, which covers the views that the disk
// has stored without one.
func (d *Disk) BeginService() error {
	return d.locked(func() error {
		d.numbering = true
		err := d.save(*d.state.Load())
		d.verified.Store(err == nil)
		return err
	})
}
