package boltstore

// bbolt finds the free pages of a file by three walks in the order of the keys, unless the last commit has stored
// their list. Storing it in each commit would be slow. But the check has just found all used pages, so this file
// stores the list for one opening, by a commit that changes nothing else.

import (
	"encoding/binary"
	"errors"
	"hash/fnv"
	"math"
	"os"
	"slices"
)

// The offsets of the fields of a meta page.
const (
	metaFreelist = 48
	metaPages    = 56
	metaID       = 64 // of the transaction
	metaChecksum = 72
)

const (
	freelistType = 0x10
	noFreelist   = math.MaxUint64
)

// storeFreelist makes the pages that are not used the file's list of free pages. Without room for that list,
// the file gets none. The transaction must be that of a read-only file, whose lock excludes writers.
func (tx *transaction) storeFreelist(path string, used []bool) (err error) {
	// A file has two meta pages, and a commit normally uses the one that the parity of its ID selects. Copy the current
	// one.
	t, id := &tx.tree, uint64(tx.ID())
	meta := slices.Clone(t.data[id%2*t.pageSize:][:t.pageSize])
	if binary.NativeEndian.Uint64(meta[metaID:]) != id {
		meta = slices.Clone(t.data[(id+1)%2*t.pageSize:][:t.pageSize]) // as in a copy that bbolt has made
	}

	f, err := os.OpenFile(path, os.O_WRONLY, 0)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, f.Close()) }()

	// The list must be durable before a meta page names it.
	at, list := encodeFreelist(used, t.pageSize)
	pages := max(t.pages(), at+uint64(len(list))/t.pageSize)
	if writeDurably(f, list, at*t.pageSize) != nil {
		// There is no room for the list. bbolt can do without one, so the meta page must change only if it names an old
		// list.
		if binary.NativeEndian.Uint64(meta[metaFreelist:]) == noFreelist {
			return nil
		}
		at, pages = noFreelist, t.pages() // bbolt must not read a list that has not been checked
	}

	// Commit as bbolt does: write the other meta page, with its own page number, the next ID and a new checksum.
	binary.NativeEndian.PutUint64(meta, (id+1)%2)
	binary.NativeEndian.PutUint64(meta[metaFreelist:], at)
	binary.NativeEndian.PutUint64(meta[metaPages:], pages)
	binary.NativeEndian.PutUint64(meta[metaID:], id+1)
	sum := fnv.New64a()
	sum.Write(meta[headerSize:metaChecksum])
	binary.NativeEndian.PutUint64(meta[metaChecksum:], sum.Sum64())
	return writeDurably(f, meta, (id+1)%2*t.pageSize)
}

// encodeFreelist returns the list of the pages that are not used, and the page at which it belongs.
func encodeFreelist(used []bool, pageSize uint64) (at uint64, list []byte) {
	// Pages 0 and 1 are the meta pages.
	var free []uint64
	for id := 2; id < len(used); id++ {
		if !used[id] {
			free = append(free, uint64(id))
		}
	}

	// The list needs consecutive pages for a header, a count and eight bytes for each ID. It takes the first run of
	// free pages that is long enough, and those are then no longer free. Otherwise it extends the file.
	length := (headerSize+8+8*len(free))/int(pageSize) + 1
	at = uint64(len(used))
	for i := 0; i+length <= len(free); i++ {
		if free[i+length-1]-free[i] == uint64(length-1) {
			at = free[i]
			free = slices.Delete(free, i, i+length)
			break
		}
	}

	// The page's header has its ID, its type, a number of elements, and the number of its overflow pages.
	list = make([]byte, 0, uint64(length)*pageSize)
	list = binary.NativeEndian.AppendUint64(list, at)
	list = binary.NativeEndian.AppendUint16(list, freelistType)
	list = binary.NativeEndian.AppendUint16(list, math.MaxUint16) // says that the real number follows the header
	list = binary.NativeEndian.AppendUint32(list, uint32(length-1))
	list = binary.NativeEndian.AppendUint64(list, uint64(len(free)))
	for _, id := range free {
		list = binary.NativeEndian.AppendUint64(list, id)
	}
	return at, list[:cap(list)]
}

func writeDurably(f *os.File, data []byte, offset uint64) error {
	if _, err := f.WriteAt(data, int64(offset)); err != nil {
		return err
	}
	return f.Sync()
}
