package boltstore

// Neighbors in the tree lie anywhere in the file, and bbolt maps that for random access. So a walk in the order of
// the keys waits for the disk at each page that is not in memory. This file walks the tree level by level instead,
// and reads each level in the order of the file, in large pieces.

import (
	"cmp"
	"encoding/binary"
	"errors"
	"slices"
	"sync"
)

const (
	pieceBytes  = 1 << 20  // a piece ends at this size,
	maxGap      = 64 << 10 // or before this many bytes that the level does not need
	maxOverflow = 4 << 20  // limits the overflow pages of a piece's last page
	piecesAhead = 8        // the number of reads in flight
)

// errStop ends a walk without a failure.
var errStop = errors.New("stop")

// A reference is an element of a branch. A level can have millions, so it is small.
type reference struct {
	id            uint64
	parent, index uint32
}

// A boundedPage is a page, and the bounds that its ancestors give it.
type boundedPage struct {
	page
	bounds bounds
}

// walk calls visit for the root and all pages below it, one level of the tree at a time. A leaf is valid only during
// the call. visit must return an error for a page that it has seen before, or a cycle would multiply the work.
func (t *tree) walk(pr *progress, visit func(p *page, b bounds, depth int) error) error {
	if err := visit(&t.root, bounds{}, 0); err != nil || !t.root.branch {
		return err
	}

	parents := []boundedPage{{page: t.root}}
	for depth := 1; len(parents) > 0; depth++ {
		// The branches of this level are the parents of the next.
		var branches []boundedPage
		var p page // outside the loop, because it escapes
		err := t.readLevel(childrenOf(parents), func(ref reference, data []byte) (err error) {
			if p, err = t.pageFrom(data, ref.id, depth); err != nil {
				return err
			}

			// A page's bounds are the keys between which its parent says that its entries lie.
			parent := &parents[ref.parent]
			b := parent.boundsOf(int(ref.index), parent.bounds)
			if p.branch {
				branches = append(branches, boundedPage{p, b})
			}
			return visit(&p, b, depth)
		}, pr)
		if err != nil {
			return err
		}
		parents = branches
	}
	return nil
}

// childrenOf returns the elements of some branches, sorted by the position of their pages.
func childrenOf(parents []boundedPage) []reference {
	var count int
	for i := range parents {
		count += parents[i].count
	}

	level := make([]reference, 0, count)
	for parent := range parents {
		for i := range parents[parent].count {
			level = append(level, reference{parents[parent].child(i), uint32(parent), uint32(i)})
		}
	}
	slices.SortFunc(level, func(a, b reference) int { return cmp.Compare(a.id, b.id) })
	return level
}

// pageFrom is like [tree.page], but takes a leaf from data if that starts with the whole of it. A branch comes
// from the mapped file, because the next level needs its keys.
func (t *tree) pageFrom(data []byte, id uint64, depth int) (page, error) {
	if len(data) >= headerSize && binary.NativeEndian.Uint16(data[8:]) == leafType {
		if size := t.sizeOf(data); size <= uint64(len(data)) {
			return parsePage(id, data[:size])
		}
	}
	return t.page(id, depth)
}

// A piece is a part of the file that holds some pages of a level.
type piece struct {
	refs []reference
	data []byte // from the first page on; short if the rest cannot be read
	read sync.WaitGroup
}

// readLevel calls f for each page of a level, in the order of the file. data starts with the page, and is short or
// empty if the page could not be read ahead.
func (t *tree) readLevel(level []reference, f func(ref reference, data []byte) error, pr *progress) error {
	// The pieces form a ring. While f works on one, the following ones are being read.
	var pieces [piecesAhead]piece

	// After an early return, no read may outlast the transaction.
	defer func() {
		for i := range pieces {
			pieces[i].read.Wait()
		}
	}()

	// readNext gives p the next pages of the level, and starts to read them. At the end of the level it gives p none.
	readNext := func(p *piece) {
		n := t.pieceLength(level)
		p.refs, level = level[:n], level[n:]
		if n > 0 {
			p.read.Go(func() { t.readPiece(p) })
		}
	}
	for i := range pieces {
		readNext(&pieces[i])
	}

	for i := 0; len(pieces[i].refs) > 0; i = (i + 1) % len(pieces) {
		p := &pieces[i]
		p.read.Wait()
		first := p.refs[0].id
		for _, ref := range p.refs {
			offset := min((ref.id-first)*t.pageSize, uint64(len(p.data)))
			if err := f(ref, p.data[offset:]); err != nil {
				return err
			}
		}
		if err := pr.report("bytes", first*t.pageSize, uint64(len(t.data))); err != nil {
			return err
		}
		readNext(p)
	}
	return nil
}

// pieceLength returns the number of pages at the start of a level that one read covers.
func (t *tree) pieceLength(level []reference) int {
	for n := 1; n < len(level); n++ {
		full := level[n].id-level[0].id >= pieceBytes/t.pageSize
		if full || level[n].id-level[n-1].id > maxGap/t.pageSize {
			return n
		}
	}
	return len(level)
}

// readPiece ignores errors, because the mapped file then shows which pages are unreadable.
func (t *tree) readPiece(p *piece) {
	p.data = p.data[:0]
	first, last := p.refs[0].id, p.refs[len(p.refs)-1].id
	if first < 2 || last >= t.pages() {
		return
	}
	extend := func(size uint64) (complete bool) {
		size = min(size, uint64(len(t.data))-first*t.pageSize)
		start := len(p.data)
		p.data = slices.Grow(p.data, int(size)-start)
		n, err := t.file.ReadAt(p.data[start:size], int64(first*t.pageSize)+int64(start))
		p.data = p.data[:start+n]
		return err == nil
	}

	lastAt := (last - first) * t.pageSize
	if extend(lastAt + t.pageSize) {
		extend(lastAt + min(t.sizeOf(p.data[lastAt:]), t.pageSize+maxOverflow))
	}
}

// scanUnordered shows yield all entries, and checks their pages as [tree.checkAll] does.
func (t *tree) scanUnordered(pr *progress, yield func(key, value []byte) bool) error {
	_, err := t.checkAll(pr, func(leaf *page) error {
		for i := range leaf.count {
			if !yield(leaf.entry(i)) {
				return errStop
			}
		}
		return nil
	})
	if errors.Is(err, errStop) {
		return nil
	}
	return err
}
