package pebblestore

// After a crash there is no seal. A crash can cut the manifest's last chunk short, but changes none of its bytes.
// The chunks are those of a log, without the number of the log and the synced offset.

import (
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
	if err == nil && !intactManifest(data) {
		return fmt.Errorf("the file %q has a wrong checksum%.0w", filepath.Base(db.ManifestFilename), errManifest)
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

// intactManifest reports whether data is a prefix of a valid manifest.
func intactManifest(data []byte) bool {
	for at := 0; at+manifestHeader <= len(data); {
		if room := logBlock - at%logBlock; room < manifestHeader {
			at += room
			continue
		}

		sum, end := binary.LittleEndian.Uint32(data[at:]), at+manifestHeader+int(binary.LittleEndian.Uint16(data[at+4:]))
		rest := data[at+manifestHeader-1:] // the checksum covers the type
		if end > len(data) {
			return !startsWithChunk(rest, sum) // if it does, the size has changed
		}
		if masked(crc32.Checksum(data[at+manifestHeader-1:end], castagnoli)) != sum {
			return false
		}
		at = end
	}
	return true
}

// startsWithChunk reports whether some prefix of data has the given checksum.
func startsWithChunk(data []byte, sum uint32) bool {
	var crc uint32
	for i := range data {
		if crc = crc32.Update(crc, castagnoli, data[i:i+1]); masked(crc) == sum {
			return true
		}
	}
	return false
}
