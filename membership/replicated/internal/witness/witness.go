// Package witness detects a disk that was restored from a backup.
//
// A disk numbers its commits, and each run of its process covers an interval of those numbers. Every
// message carries its sender's interval so far, as a [Mark]. The runs of an intact disk never overlap, and the
// current one is the last. A run on a backup repeats numbers, which any node that has a later mark can tell.
package witness

import (
	"maps"
	"math"
)

// A Mark states how far one run of a process has advanced its disk.
type Mark struct {
	_ struct{} `cbor:",toarray"`
	// Run is a random number that identifies the run. It is not zero.
	Run uint64
	// Start is the last commit that the run found on the disk.
	Start uint64
	// Commit is the last durable commit of the run. It equals Start until the run has asked the
	// other nodes for their marks.
	Commit uint64
}

// restored is the mark of a disk that is known to be restored. It overlaps every run.
var restored = Mark{Commit: math.MaxUint64}

// follows reports whether m is of the same run as known, or began after it.
func (m Mark) follows(known Mark) bool { return m.Run == known.Run || m.Start >= known.Commit }

// A Table holds the latest known mark of each disk, by the disk's ID.
type Table map[string]Mark

// Note adds a mark of a disk to t. It reports false if the mark cannot be of the disk's current run, or the
// disk was restored. The caller must then not rely on the reply that carried it.
func (t Table) Note(disk string, m Mark) (current bool) {
	known := t[disk]
	switch {
	case m.follows(known):
		if m.Commit > known.Commit {
			t[disk] = m
		}
		return true
	case !known.follows(m):
		t[disk] = restored
	}
	return false
}

// Merge adds the marks of another node's table.
func (t Table) Merge(other Table) {
	for disk, m := range other {
		t.Note(disk, m)
	}
}

// Restored reports whether t shows that the caller's own disk, whose mark is own, has forgotten a commit.
// If so, it records that for the other nodes.
func (t Table) Restored(disk string, own Mark) bool {
	if own.follows(t[disk]) {
		return false
	}
	t[disk] = restored
	return true
}

// Select returns the marks of the given disks, with the zero mark for one that t lacks. It adds those of all
// disks that are known to be restored, so that this knowledge reaches them.
func (t Table) Select(disks []string) Table {
	selected := make(Table, len(disks))
	for _, disk := range disks {
		selected[disk] = t[disk]
	}
	for disk, m := range t {
		if m == restored {
			selected[disk] = m
		}
	}
	return selected
}

// Retain forgets the disks that do not satisfy keep.
func (t Table) Retain(keep func(disk string) bool) {
	maps.DeleteFunc(t, func(disk string, _ Mark) bool { return !keep(disk) })
}
