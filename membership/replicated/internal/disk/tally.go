package disk

// This file compares what a scan has shown with the inventory, while commits change both (rule 16).
//
// The inventory has the number of records in each bucket, which is a small range of keys. A scan that shows fewer has
// missed a record, because of damage.

import (
	"errors"

	"github.com/zeebo/xxh3"

	"github.com/clusterluck/clusterluck/membership/replicated/internal/views"
)

var errRecounted = errors.New("the disk has counted its records again during a read")

// A revision is a commit in the list of those that have begun. The lock of the contents guards it.
type revision struct {
	edits   map[string]edit
	applied bool // the inventory has it
	next    *revision
}

// A tally counts the records that one scan shows. The scan may or may not show a key that a commit edits meanwhile,
// so the tally leaves exactly those keys out. A mere allowance for their number could hide a missing record.
type tally struct {
	contents *contents
	since    *revision // the last one when the scan began
	finished bool      // since had been applied by then
	recounts uint64
	shown    []shownRecord
}

type shownRecord struct {
	key     uint64 // its hash
	section views.Section
}

// beginTally must precede the scan.
func (c *contents) beginTally() tally {
	c.mu.Lock()
	defer c.mu.Unlock()
	return tally{contents: c, since: c.latest, finished: c.latest.applied, recounts: c.recounts}
}

func (t *tally) add(stored []byte) {
	t.shown = append(t.shown, shownRecord{xxh3.Hash(stored), views.SectionOf(stored)})
}

// incomplete returns the sections that lack a record, after a scan of exactly the buckets from first to last.
func (t *tally) incomplete(first, last bucket) (sections views.SectionSet, err error) {
	c := t.contents
	c.mu.Lock()
	defer c.mu.Unlock()

	// An inspection or a repair has replaced the inventory during the scan, so the two cannot be compared.
	if c.recounts != t.recounts {
		return 0, errRecounted
	}

	// For each section, start with the number of records that the inventory has.
	var missing [views.Sections]int
	for from := first; from <= last; from = from.nextSection() {
		missing[from.section()] = c.inventory.count(from, min(last, from.nextSection()-1))
	}

	// Subtract those that a commit has edited meanwhile, which the scan may or may not have shown.
	edited := t.editedLocked(first, last)
	for _, e := range edited {
		if e.counted {
			missing[e.section]--
		}
	}

	// Subtract the other records that the scan has shown. Any that remain are missing.
	for _, r := range t.shown {
		if _, isEdited := edited[r.key]; !isEdited {
			missing[r.section]--
		}
	}

	for s, n := range missing {
		if n > 0 {
			sections |= views.Section(s).Set()
		}
	}
	return sections, nil
}

type editedRecord struct {
	section views.Section
	counted bool // the inventory has it now
}

// editedLocked returns the records of some buckets that were edited during the scan, by the hashes of their keys.
func (t *tally) editedLocked(first, last bucket) map[uint64]editedRecord {
	r := t.since
	if t.finished {
		r = r.next
	}

	edited := make(map[uint64]editedRecord)
	for ; r != nil; r = r.next {
		for stored, e := range r.edits {
			data := e.before
			if r.applied {
				data = e.after
			}
			if b := bucketOf(stored); first <= b && b <= last {
				edited[xxh3.HashString(stored)] = editedRecord{b.section(), data != nil}
			}
		}
	}
	return edited
}
