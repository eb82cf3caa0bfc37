package boltstore

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"runtime/debug"

	bolt "go.etcd.io/bbolt"
)

// rebuildBatch is the number of bytes that a rebuild copies in one transaction.
const rebuildBatch = 4 << 20

var errCopyFailed = errors.New("the copy has failed")

// rebuild copies the readable entries of a damaged tree into the draft. It does not change the file, so a kill
// or a failure loses nothing.
func (o *opening) rebuild(t *tree, damage error) error {
	// The store keeps its state under its greatest key, and cannot start without that.
	if o.atStart && !errors.Is(damage, errDisorder) {
		if err := t.checkLastLeaf(); err != nil {
			return fmt.Errorf("the store's state is unreadable: %w", err)
		}
	}

	o.log.Warn("the store's file is damaged: copying its readable entries", "error", damage)
	draft := o.path + draftSuffix
	err := copyReadable(t, draft, newProgress(o.ctx, o.log, "copying the store's file"))
	if err == nil && !errors.Is(damage, errDisorder) {
		err = o.keepDamaged()
	}
	if err == nil {
		return nil
	}

	_ = os.Remove(draft) // otherwise the next attempt does

	// The old file stays, with its spare. The new one needs a spare too, and room for a commit, before it accepts data.
	used := int64(len(t.data))
	needed := used + spareFor(used) + minSpare
	const text = "%v, and the copy of its readable entries has failed: %w; the file is unchanged: make room for %d MB more on its volume%.0w"
	return fmt.Errorf(text, damage, err, needed/1e6+1, errCopyFailed)
}

// checkLastLeaf returns an error if the entry with the greatest key cannot be read.
func (t *tree) checkLastLeaf() error {
	p, err := t.descend(func(branch page) int { return branch.count - 1 })
	if err == nil && p.count > 0 && p.key(p.count-1) == nil {
		return p.bad()
	}
	return err
}

// copyReadable copies the readable entries of a tree into a new file.
func copyReadable(t *tree, path string, pr *progress) (err error) {
	f, err := newFile(path, false)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, f.close()) }()
	f.db.NoSync = true // the file counts only once it is complete
	if err := f.prepare(); err != nil {
		return err
	}

	s := salvage{tree: t, seen: make([]bool, t.pages()), target: f.db, progress: pr}
	if err := s.copyPage(func() (page, error) { return t.root, nil }, bounds{}, 0); err != nil {
		return err
	}
	if err := s.flush(); err != nil {
		return err
	}
	return f.db.Sync()
}

// A salvage is the state of one copy of a tree.
type salvage struct {
	tree     *tree
	seen     []bool // by page ID
	target   *bolt.DB
	progress *progress

	batch         []copiedEntry
	read, flushed uint64 // the sizes of the pages that have been read, and of those that have been copied
}

type copiedEntry struct {
	key, value []byte
	inOrder    bool
}

// copyPage copies the entries below the page that load returns. It skips the pages and the elements that cannot
// be read, so its errors are those of the target.
func (s *salvage) copyPage(load func() (page, error), b bounds, depth int) error {
	// A fault while this page is read only ends the copy of this page. The result is then nil.
	var skipped error
	defer recoverFault(&skipped, debug.SetPanicOnFault(true))

	// A damaged branch can lead to a page twice, or in a cycle.
	p, skipped := load()
	if skipped != nil || s.seen[p.id] {
		return nil
	}
	s.seen[p.id] = true
	s.read += uint64(len(p.data))

	for i := range p.count {
		switch key, value := p.entry(i); {
		case p.branch:
			child := func() (page, error) { return s.tree.page(p.child(i), depth+1) }
			if err := s.copyPage(child, p.boundsOf(i, b), depth+1); err != nil {
				return err
			}
		case key != nil:
			// The entry is copied because its memory is the mapped file, which could fault later. b holds the keys
			// between which the parent says that this page lies. A key that is out of order may be damaged, so flush
			// does not let it replace another entry.
			s.batch = append(s.batch, copiedEntry{bytes.Clone(key), bytes.Clone(value), p.inOrder(i, b)})
		}
	}

	// Commit the collected entries once enough pages have been read, to bound the memory.
	if s.read-s.flushed < rebuildBatch {
		return nil
	}
	return s.flush()
}

func (s *salvage) flush() (err error) {
	defer recoverPanic(&err, debug.SetPanicOnFault(true)) // a fault here must not pass for one of the source
	err = s.target.Update(func(tx *bolt.Tx) error {
		b := tx.Bucket([]byte(bucket))
		b.FillPercent = 0.9 // the keys arrive in order, and the default would leave each page half empty
		for _, e := range s.batch {
			if !e.inOrder && b.Get(e.key) != nil {
				continue // a changed key must not replace the intact entry that it now equals
			}
			if err := b.Put(e.key, e.value); err != nil {
				return err
			}
		}
		return b.SetSequence(s.tree.sequence)
	})
	if err != nil {
		return err
	}
	s.batch, s.flushed = nil, s.read
	return s.progress.report("bytes", s.read, uint64(len(s.tree.data)))
}
