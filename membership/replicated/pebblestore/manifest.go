package pebblestore

// After a crash there is no seal. A crash can cut the manifest's last chunk short, or leave zeros in its place, but
// changes none of its bytes. The chunks are those of a log, without the number of the log and the synced offset.

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"hash/crc32"
	"os"
	"path/filepath"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"
)

const manifestHeader = 7

// checkManifest fails if the current manifest is damaged.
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
	switch rest := data[intactChunks(data):]; {
	case len(rest) == 0:
		return nil
	case len(rest) < len(data) && mayBeTorn(rest):
		// Damage can look the same, so a salvage keeps the tables that the rest may name.
		return fmt.Errorf("the file %q ends within a record%.0w", name, errDamaged)
	}
	return fmt.Errorf("the file %q has a wrong checksum%.0w", name, errManifest)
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

// mayBeTorn reports whether a crash could have left the rest of a manifest, which starts with an invalid chunk.
func mayBeTorn(rest []byte) bool {
	return chunkSize(rest) > len(rest) || len(bytes.TrimLeft(rest, "\x00")) == 0
}
