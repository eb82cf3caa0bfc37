package pebblestore

import (
	"bytes"
	"context"
	"errors"
	"io/fs"
	"math/big"
	"os"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/objstorage/objstorageprovider"
	"github.com/cockroachdb/pebble/v2/sstable"
	"github.com/cockroachdb/pebble/v2/vfs"
)

// repairTable replaces target by a table with the readable entries of source. It leaves target alone if a database
// can scan all of them.
func repairTable(source, target string) error {
	// r is nil if the table is too damaged to be opened. Its replacement is then empty.
	r, err := openTable(source)
	if err != nil && !unreadable(err) {
		return err
	}
	if r != nil {
		defer r.Close()
		if intact(r) {
			return nil
		}
	}

	if err := os.RemoveAll(target); err != nil { // it is a link to source
		return err
	}
	f, err := vfs.Default.Create(target, vfs.WriteCategoryUnspecified)
	if err != nil {
		return err
	}
	options := sstable.WriterOptions{TableFormat: formatVersion.MaxTableFormat()}
	w := sstable.NewRawWriter(objstorageprovider.NewFileWritable(f), options)
	if r != nil {
		err = copyTable(r, w)
	}
	return errors.Join(err, w.Close())
}

func openTable(path string) (*sstable.Reader, error) {
	f, err := vfs.Default.Open(path)
	if err != nil {
		return nil, err
	}
	readable, err := sstable.NewSimpleReadable(f)
	if err != nil {
		return nil, errors.Join(err, f.Close())
	}

	r, err := sstable.NewReader(context.Background(), readable, pebble.DefaultOptions().MakeReaderOptions())
	if err != nil {
		return nil, errors.Join(err, errDamaged, readable.Close())
	}
	return r, nil
}

// unreadable reports whether an error of a read concerns the file, and not the process.
func unreadable(err error) bool {
	return damaged(err) || badSector(err) || errors.Is(err, fs.ErrNotExist)
}

func intact(r *sstable.Reader) bool {
	return r.ValidateBlockChecksums() == nil && readTable(r, nil, func(sstable.InternalKey, []byte) bool { return true }) == nil
}

// readTable shows yield the entries of a table from a key on, with their sequence numbers.
func readTable(r *sstable.Reader, from []byte, yield func(key sstable.InternalKey, value []byte) bool) error {
	it, err := r.NewIter(sstable.NoTransforms, nil, nil, sstable.AssertNoBlobHandles)
	if err != nil {
		return err
	}
	for kv := it.SeekGE(from, 0); kv != nil; kv = it.Next() {
		value, _, err := kv.Value(nil)
		if err != nil || !yield(kv.K, value) {
			return errors.Join(err, it.Close())
		}
	}
	return errors.Join(it.Error(), it.Close())
}

// copyTable copies the readable entries of a table.
func copyTable(r *sstable.Reader, w sstable.RawWriter) (err error) {
	var last []byte
	add := func(key sstable.InternalKey, value []byte) bool {
		last = append(last[:0], key.UserKey...)
		err = w.Add(key, value, false)
		return err == nil
	}
	readable := func(from []byte) bool {
		return readTable(r, from, func(sstable.InternalKey, []byte) bool { return false }) == nil
	}

	for from := []byte{}; from != nil && readTable(r, from, add) != nil && err == nil; {
		if bytes.Compare(last, from) < 0 {
			last = from // so that each round advances, even if a read fails only sometimes
		}
		from = nextReadable(last, readable)
	}
	return err
}

// nextReadable returns a key after last at which the damage ends, or nil if it finds none.
//
// Pebble does not show the bounds of a block, so nextReadable searches for that key, and treats keys as large numbers
// for the purpose. It avoids failed reads, which are slow because Pebble searches for a flipped bit.
func nextReadable(last []byte, readable func(from []byte) bool) (good []byte) {
	const (
		padding    = 16 // the bytes by which the keys that it tries are longer than last
		patience   = 3  // the number of failures in a row that end the first phase; fewer may be other bad blocks
		bisections = 32
	)

	// bad is the highest key that is known to lie before the end of the damage. step tries the key that lies 2^bits
	// after it, and keeps that as the result if it is readable.
	size := len(last) + padding
	bad := new(big.Int).Lsh(new(big.Int).SetBytes(last), 8*padding)
	limit := new(big.Int).SetBytes(bytes.Repeat([]byte{0xff}, size))
	step := func(bits int) (end *big.Int, ok bool) {
		end = new(big.Int).Add(bad, new(big.Int).Lsh(big.NewInt(1), uint(bits)))
		if end.Cmp(limit) > 0 {
			end = limit
		}
		key := end.FillBytes(make([]byte, size))
		if ok = readable(key); ok {
			good = key
		}
		return end, ok
	}

	// First find the shortest step that clears the damage, by halving the longest one.
	shortest := 8 * size
	for bits := shortest; bits >= max(0, shortest-patience); bits-- {
		if _, ok := step(bits); ok {
			shortest = bits
		}
	}

	// The damage ends within that step, so bisect it.
	for bits := shortest - 1; bits >= max(0, shortest-bisections); bits-- {
		if end, ok := step(bits); !ok {
			bad = end
		}
	}
	return good
}
