package boltstore

// A commit writes its pages before it frees the old ones, so even a deletion needs room, and so does the state that the
// store writes at each start. This file keeps a *spare* for them on a full disk. While the storage is open, that is a
// file of its own, which other writes cannot take. Close moves it to the unused end of the database.

import (
	"errors"
	"io"
	"os"
	"slices"
)

const spareSuffix = ".spare"

// The spare grows with the database, whose largest pages hold a few values of a megabyte.
const minSpare, maxSpare = 1 << 20, 8 << 20

// ownKeys are those under which the store keeps anything but records.
var ownKeys = []string{"seen", "serial", stateKey}

func spareFor(databaseSize int64) int {
	return int(min(databaseSize/minSpare*minSpare+minSpare, maxSpare))
}

// keepSpare takes as much of the spare as the disk has room for.
func (s *Storage) keepSpare() {
	size := spareFor(s.db.size.Load())
	if s.spare >= size {
		return
	}
	f, err := os.OpenFile(s.db.path+spareSuffix, os.O_WRONLY|os.O_CREATE, 0o600)
	if err != nil {
		return // the next write tries again
	}
	taken, err := f.Seek(0, io.SeekEnd)
	if err == nil {
		err = occupy(f, int(taken), size)
	}
	if errors.Join(err, f.Close()) == nil {
		s.spare = size
	}
}

// releaseSpare frees the room of the spare.
func (s *Storage) releaseSpare() {
	_ = os.Remove(s.db.path + spareSuffix) // there may be none
	s.spare = 0
}

// occupy gives an unused range of a file its blocks, or as many of them as the disk has.
func occupy(f *os.File, from, to int) error {
	if allocate(f, to) == nil {
		return nil
	}
	return writeZeros(f, from, to)
}

// addsData reports whether a batch adds a record, or makes one larger.
func (s *Storage) addsData(batch map[string][]byte) bool {
	for key, value := range batch {
		if value == nil || slices.Contains(ownKeys, key) {
			continue
		}
		fits := false
		if _, err := s.Get([]byte(key), func(old []byte) { fits = len(value) <= len(old) }); err != nil || !fits {
			return true
		}
	}
	return false
}

// resizeTail makes the file end after its last page, and then after the spare if withSpare is set. A failure only
// leaves the room where it is.
func (d *database) resizeTail(withSpare bool) {
	d.writing.Lock()
	defer d.writing.Unlock()
	_ = d.readSnapshot(func(tx *transaction) error {
		size, f := tx.Size(), tx.file.handle
		d.size.Store(size)
		if info, err := f.Stat(); err != nil || info.Size() < size {
			return err // zeros would hide that the file was cut short
		}
		if withSpare {
			return occupy(f, int(size), int(size)+spareFor(size))
		}
		return f.Truncate(size)
	})
}
