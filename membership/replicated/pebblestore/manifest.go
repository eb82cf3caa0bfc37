package pebblestore

// After a crash there is no seal. A crash can cut the manifest's last chunk short, or leave zeros in its last sectors, but
// changes no other byte. The chunks are those of a log, without the number of the log and the synced offset.

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"log/slog"
	"os"
	"path/filepath"
	"slices"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"
)

const (
	manifestHeader = 7
	sectorSize     = 512
)

// checkManifest fails if the current manifest is damaged. If it may be torn, checkManifest keeps what Pebble would delete.
func checkManifest(dir string) error {
	db, err := pebble.Peek(dir, vfs.Default)
	if err != nil {
		return nil // opening the database creates it, or reports the fault
	}
	if !db.Exists {
		return checkUnused(dir)
	}

	data, err := os.ReadFile(db.ManifestFilename)
	if err != nil {
		return nil // likewise
	}
	name := filepath.Base(db.ManifestFilename)
	switch intact := intactChunks(data); {
	case intact == len(data):
		return nil
	case intact > 0 && mayBeTorn(data, intact):
		return keepUnnamedTables(dir, dir+"."+name+damagedSuffix)
	}
	return fmt.Errorf("the file %q has a wrong checksum%.0w", name, errManifest)
}

// keepUnnamedTables links the tables that the manifest does not name into another directory. Damage can look like a
// torn record, which may have named them. It fails as a salvage does if a table or the latest state is missing.
func keepUnnamedTables(dir, kept string) error {
	// Assembling a readable copy shows which tables the manifest names. The copy itself is not needed.
	readable := dir + readableSuffix
	defer os.RemoveAll(readable)
	named, err := assembleTables(dir, readable)
	if err != nil {
		return err
	}
	entries, err := os.ReadDir(dir)
	if err != nil {
		return err
	}

	for _, e := range entries {
		if !isTable(e.Name()) || slices.Contains(named, e.Name()) {
			continue
		}
		slog.Warn("the store's manifest ends within a record: keeping a table that it does not name", "dir", kept, "table", e.Name())
		if err := os.MkdirAll(kept, 0o700); err != nil {
			return err
		}

		// The table gets a second name, because Pebble deletes the tables that its manifest does not name.
		target := filepath.Join(kept, e.Name())
		_ = os.Remove(target) // an earlier attempt may have left it
		if err := errors.Join(vfs.LinkOrCopy(vfs.Default, filepath.Join(dir, e.Name()), target), syncParents(kept), syncDir(kept)); err != nil {
			return err
		}
	}
	return nil
}

// checkUnused fails if a directory without a manifest has data, which a new database would delete.
func checkUnused(dir string) error {
	entries, err := os.ReadDir(dir)
	for _, e := range entries {
		if ext := filepath.Ext(e.Name()); ext == ".sst" || ext == ".log" {
			return fmt.Errorf("no file names the current manifest%.0w", errManifest)
		}
	}
	return err
}

// intactChunks returns the length of the intact chunks at the start of a manifest.
func intactChunks(data []byte) (at int) {
	for at < len(data) {
		if room := logBlock - at%logBlock; room < manifestHeader {
			at += room
			continue
		}
		size := chunkSize(data[at:])
		if at+size > len(data) || masked(crc32.Checksum(data[at+manifestHeader-1:at+size], castagnoli)) != binary.LittleEndian.Uint32(data[at:]) {
			return at
		}
		at += size
	}
	return len(data)
}

// chunkSize returns the size that the chunk at the start of data claims to have, with its header.
func chunkSize(data []byte) int {
	if len(data) < manifestHeader {
		return manifestHeader
	}
	return manifestHeader + int(binary.LittleEndian.Uint16(data[4:]))
}

// mayBeTorn reports whether a crash could have left the invalid chunk at an offset of a manifest.
func mayBeTorn(data []byte, at int) bool {
	end, zeros := at+chunkSize(data[at:]), len(bytes.TrimRight(data, "\x00"))
	lastSector := (end - 1) / sectorSize * sectorSize
	return end > len(data) || zeros <= max(at, lastSector)
}
