package boltstore

// This file finds out whether a commit has room, before bbolt tries it. A commit that fails makes bbolt walk the
// whole file, which takes seconds.
//
// A commit writes its pages before it frees the old ones. It takes them from the free pages of the file, and
// otherwise from the *tail*, which is the allocated part of the file after its last page. So even a deletion needs
// room, and so does the state that the store writes at each start. The tail keeps a *spare* for such commits, which
// a commit that adds data cannot take.

import (
	"errors"
	"fmt"
	"os"
	"slices"
)

// The spare grows with the file, whose largest pages hold four values of a megabyte.
const minSpare, maxSpare = 1 << 20, 8 << 20

// errTooLarge marks the failure of a commit that may succeed in smaller parts.
var errTooLarge = errors.New("the commit is too large")

// ownKeys are the keys under which the store keeps anything but records.
var ownKeys = []string{lostKey, "seen", "serial", stateKey}

// stampGrowth is the number of bytes by which a record can grow without gaining data, because the store writes a
// later view into it.
const stampGrowth = 4

func spareFor(used int64) int64 { return min(used/minSpare*minSpare+minSpare, maxSpare) }

// A cost is an estimate of what a commit takes. All amounts are in bytes.
type cost struct {
	rewritten int64 // the pages that it copies, with the entries that it does not change
	growth    int64 // by which the copies exceed those pages
	added     int64 // by which the records grow
}

// addPage adds the cost of one page that a commit reads. The keys are those of the batch that belong below the page.
// There are none for a page that is read only as the neighbor of a deletion.
func (c *cost) addPage(p *page, keys []string, batch map[string][]byte, pageSize int) {
	if len(keys) == 0 {
		c.rewritten += int64(len(p.data) / 2) // a deletion merges a page with only one of its two neighbors
		return
	}

	// bbolt copies each page that it changes. Only the entries of a leaf can add to that.
	c.rewritten += int64(len(p.data))
	if p.branch {
		return
	}

	for _, key := range keys {
		// growth is the size of the new entry minus that of the old one. A deletion has no new entry.
		var growth, allowance int
		if value := batch[key]; value != nil {
			growth = elementSize + len(key) + len(value)
		}
		if old, found := p.lookUp([]byte(key)); found {
			growth, allowance = growth-(elementSize+len(key)+len(old)), stampGrowth
		}

		unused := min(max(0, 2*growth), pageSize) // a split leaves its pages half empty
		c.growth += int64(growth + unused)

		// The store's own keys and its stamps must be writable on a full disk, so they do not count as added data.
		if !slices.Contains(ownKeys, key) {
			c.added += int64(growth - allowance)
		}
	}
}

// A leafSet holds leaves of several pages. The copy of such a leaf needs consecutive free pages, so the file may grow by
// all of it. The zero value is empty.
type leafSet struct {
	sizes map[uint64]int // by ID
	bytes int            // their sum
}

func (l *leafSet) add(id uint64, size int) {
	if l.sizes == nil {
		l.sizes = make(map[uint64]int)
	}
	l.bytes += size - l.sizes[id]
	l.sizes[id] = size
}

// largeLeaves returns the leaves of several pages that a batch changes. It skips the leaves that it cannot read,
// because the commit reports those.
func (d *database) largeLeaves(batch map[string][]byte) (leaves leafSet) {
	_ = d.readSnapshot(func(tx *transaction) error {
		for key := range batch {
			leaf, _ := tx.tree.descend(func(branch page) int { return branch.search([]byte(key)) })
			if uint64(len(leaf.data)) > tx.tree.pageSize {
				leaves.add(leaf.id, len(leaf.data))
			}
		}
		return nil
	})
	return leaves
}

// A room is what a file knows of its tail and its free pages. Only the writer uses it.
type room struct {
	end   int64 // the file has its blocks up to here
	short error // why the last commit could not extend the tail, or nil

	// A large leaf needs consecutive pages, so a commit can fail although enough pages are free. These are the
	// size of the last commit that did, and the free bytes that it could not use.
	failedSize, fragments int64
}

// commitInRoom commits the transaction if it has room, and otherwise fails with errTooLarge. Unless usesSpare is set,
// it leaves the spare intact.
func (tx *transaction) commitInRoom(c cost, usesSpare bool) error {
	f, used := tx.file, tx.Size()
	size := c.rewritten + c.growth + 2*int64(tx.tree.pageSize) // the list of buckets, and a new root

	// Normally the volume has room to extend the tail by the whole commit, and by the spare after that.
	spare := spareFor(used)
	if f.short = f.extendTail(used, size+spare); f.short == nil {
		return tx.commit()
	}
	noRoom := fmt.Errorf("%w%.0w", f.short, errTooLarge)

	// The volume is full. The commit may still fit in the rest of the tail, and in the pages that deletions have freed.
	stats := f.db.Stats()
	tail, free := f.end-used, int64(stats.FreeAlloc)
	usable := tail + free
	f.fragments = min(f.fragments, free) // smaller commits have used the rest
	if !usesSpare {
		// A commit that adds data has two limits. It may take only free pages, and none of the tail. It must also leave
		// room of the spare's size, in the tail and the free pages together. The second limit matters once deletions
		// have used part of the tail, which cannot grow again.
		usable = min(free, usable-spare)

		// If a commit of this size has failed before, the free pages were too scattered. Do not count on those pages.
		if size >= f.failedSize {
			usable -= f.fragments
		}
		f.db.MaxSize = 1 // bbolt then takes no page of the tail
		defer func() { f.db.MaxSize = 0 }()
	}
	if size > usable {
		return noRoom
	}

	// The estimate allows the commit. If it still fails, remember its size, so that the next one need not try.
	err := tx.commit()
	if err == nil || errors.Is(err, errDamaged) {
		return err
	}
	f.failedSize, f.fragments = size, free
	return fmt.Errorf("%w, and a commit in the remaining room has failed: %w", noRoom, err)
}

// extendTail gives the file a tail of a size, or as much of it as the volume has room for.
func (f *file) extendTail(used, size int64) (err error) {
	f.end = max(f.end, used)
	if f.end >= used+size {
		return nil
	}
	if info, err := f.handle.Stat(); err != nil || info.Size() < used {
		return errors.Join(err, errCutShort) // zeros would hide that
	}
	f.end, err = occupy(f.handle, f.end, used+size)
	return err
}

// resetTail makes the tail as large as the spare, and so returns the rest to the volume. A failure only leaves the
// room where it is.
func (d *database) resetTail() {
	d.writing.Lock()
	defer d.writing.Unlock()
	_ = d.readSnapshot(func(tx *transaction) error {
		f, used := tx.file, tx.Size()
		d.size.Store(used)
		spare := spareFor(used)
		err := f.extendTail(used, spare)
		f.end = min(f.end, used+spare)
		if errors.Is(err, errCutShort) {
			return err
		}
		return f.handle.Truncate(f.end)
	})
}

// occupy gives an unused range of a file its blocks, or as many as the volume has. It returns the end of those.
func occupy(f *os.File, from, to int64) (end int64, err error) {
	if allocate(f, from, to) == nil {
		return to, nil
	}
	return writeZeros(f, from, to)
}

// writeZeros returns the end of what it has written. It writes single blocks, because Linux would otherwise cache
// the file in large units, and make each later sync handle a whole one.
func writeZeros(f *os.File, from, to int64) (end int64, err error) {
	zeros := make([]byte, blockSize)
	for end = from; end < to; end += blockSize {
		if _, err := f.WriteAt(zeros, end); err != nil {
			return end, err
		}
	}
	return end, nil
}
