package pebblestore

// Pebble cannot skip damage: a read fails at a bad block, and so does each compaction of its table. A salvage
// therefore assembles a readable database from links to the intact files and repaired copies of the others, and
// copies its entries into a new one. That may lack entries, or show older values. The store's digests reveal both
// for its records, but not for its state, so a salvage fails unless that is the latest.

import (
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// salvage replaces the database at path by its readable entries, and keeps it under another name. It changes no
// file of that database, so a kill or a failure loses nothing.
func salvage(files vfs.FS, path string, damage error) error {
	slog.Warn("the store's files are damaged: copying their readable entries", "dir", path, "error", damage)
	readable, partial := path+readableSuffix, path+partialSuffix
	err := copyReadable(files, path, readable, partial)
	_ = os.RemoveAll(readable) // otherwise the next Open does
	if err != nil {
		_ = os.RemoveAll(partial)

		// Damage that prevents the copy is reported as it is. Any other failure is most likely a lack of room.
		if damaged(err) {
			return err
		}
		const text = "%v, and the copy of the readable entries has failed: %w; the files are unchanged: make room for that copy on their volume"
		return fmt.Errorf(text, damage, err)
	}

	// Keep the damaged database under another name, because the fault may pass, and a bad block may have the only copy
	// of a key.
	if err := os.RemoveAll(path + damagedSuffix); err != nil {
		return err
	}

	// Each rename is durable before the next. If a kill interrupts them, migrate finishes or discards the salvage.
	for _, move := range [][2]string{{partial, path + readySuffix}, {path, path + damagedSuffix}, {path + readySuffix, path}} {
		if err := errors.Join(os.Rename(move[0], move[1]), syncDir(filepath.Dir(path))); err != nil {
			return err
		}
	}
	return nil
}

// copyReadable assembles the database readable from the one at path, and copies its entries into target.
func copyReadable(files vfs.FS, path, readable, target string) error {
	// The state is read before the tables are repaired, so that a bad block cannot uncover an older one.
	tables, err := assembleTables(path, readable)
	if err != nil {
		return err
	}
	for _, name := range tables {
		if err := repairTable(filepath.Join(path, name), filepath.Join(readable, name)); err != nil {
			return err
		}
	}

	if err := errors.Join(os.RemoveAll(target), os.Mkdir(target, 0o700)); err != nil {
		return err
	}
	return withReadOnly(readable, func(db *database) error {
		scan := func(yield func(key, value []byte) bool) error {
			_, err := db.scan(nil, yield)
			return err
		}
		return copyEntries(scan, files, target)
	})
}

// assembleTables assembles the database readable from the one at path, checks its state, and returns the names of its tables.
func assembleTables(path, readable string) (names []string, err error) {
	if err := errors.Join(os.RemoveAll(readable), os.Mkdir(readable, 0o700)); err != nil {
		return nil, err
	}
	lastBatch, err := assemble(path, readable)
	if err != nil {
		return nil, err
	}

	err = withReadOnly(readable, func(db *database) error {
		levels, err := db.pebble.SSTables()
		if err != nil {
			return fmt.Errorf("%w%.0w", err, errDamaged) // a table is missing, and may still be found
		}
		for _, table := range slices.Concat(levels...) {
			names = append(names, table.BackingSSTNum.String()+".sst")
		}
		return checkState(db, lastBatch)
	})
	return names, err
}

// assemble links the manifests and the tables of a database into another directory, and copies the intact
// batches of its logs. It returns the last of those.
func assemble(from, to string) (lastBatch []byte, err error) {
	entries, err := os.ReadDir(from)
	if err != nil {
		return nil, err
	}
	var lastLog uint64
	for _, e := range entries {
		source, target := filepath.Join(from, e.Name()), filepath.Join(to, e.Name())
		number, isLog := logNumber(e.Name())
		switch {
		case isLog:
			var last []byte
			if last, err = repairLog(source, target, number); last != nil && number >= lastLog {
				lastBatch, lastLog = last, number
			}
		case isTable(e.Name()), isManifest(e.Name()), strings.HasPrefix(e.Name(), markerPrefix):
			err = vfs.LinkOrCopy(vfs.Default, source, target)
		}
		if err != nil {
			return nil, err
		}
	}
	return lastBatch, nil
}

// checkState returns an error unless the database shows the state that the last batch of its logs has recorded.
func checkState(db *database, lastBatch []byte) error {
	sum, err := db.readStateSum()
	if _, system := errors.AsType[*fs.PathError](err); system && !unreadable(err) {
		return err
	}
	if err != nil {
		return fmt.Errorf("the store's state is unreadable: %w%.0w", err, errDamaged)
	}
	if lastBatch != nil && !bytes.Equal(sum, stateSumIn(lastBatch)) {
		return fmt.Errorf("its log may have lost the store's state%.0w", errDamaged)
	}
	return nil
}

func withReadOnly(path string, f func(*database) error) error {
	db, err := openDatabase(vfs.Default, path, salvaging)
	if err != nil {
		return err
	}
	return errors.Join(db.call(func() error { return f(db) }), db.close())
}
